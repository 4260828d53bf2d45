package manage

import (
	"context"
	"log/slog"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
)

// A syncPeer is a member as a starting node sees it.
type syncPeer struct {
	name         string
	knownAfter   time.Duration // when gossip lists it
	synchronized bool
	hasBlock     bool
	crashed      bool // though gossip lists it as alive
}

func TestInitialSync(t *testing.T) {
	const servesAfter = 10 * time.Second
	restarted := syncPeer{name: "restarted"}
	for _, c := range []struct {
		name         string
		peers        []syncPeer
		wantCurrent  bool
		wantBlocks   int
		from, before time.Duration // when the sync ends
	}{
		{name: "alone", wantCurrent: true, from: servesAfter, before: servesAfter + time.Second},
		{
			name:        "a running peer ends the wait",
			peers:       []syncPeer{{name: "running", synchronized: true, hasBlock: true}},
			wantCurrent: true, wantBlocks: 1, before: time.Second,
		},
		{
			name:        "a peer that has restarted too does not end the wait",
			peers:       []syncPeer{restarted, {name: "running", knownAfter: time.Second, synchronized: true, hasBlock: true}},
			wantCurrent: true, wantBlocks: 1, from: time.Second, before: servesAfter,
		},
		{
			name:        "the node joins late",
			peers:       []syncPeer{{name: "running", knownAfter: 8 * time.Second, synchronized: true, hasBlock: true}},
			wantCurrent: true, wantBlocks: 1, from: 8 * time.Second, before: 9 * time.Second,
		},
		{
			name:        "all nodes restart, and one has a newer file",
			peers:       []syncPeer{restarted, {name: "second"}, {name: "third"}, {name: "newer", knownAfter: servesAfter, hasBlock: true}},
			wantCurrent: true, wantBlocks: 1, from: servesAfter, before: servesAfter + time.Second,
		},
		{
			name:        "a crashed peer beside a running one",
			peers:       []syncPeer{{name: "crashed", crashed: true}, {name: "running", knownAfter: servesAfter, synchronized: true, hasBlock: true}},
			wantCurrent: true, wantBlocks: 1, from: servesAfter, before: servesAfter + time.Second,
		},
		{
			name:  "a crashed peer beside a restarted one",
			peers: []syncPeer{restarted, {name: "crashed", crashed: true}},
			from:  servesAfter + initialSyncTimeout, before: servesAfter + initialSyncTimeout + time.Second,
		},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				s := startAmong(t, c.peers, servesAfter)
				isCurrent := s.initialSync(t.Context())
				if blocks := len(s.state.Overrides.List(time.Now())); isCurrent != c.wantCurrent || blocks != c.wantBlocks {
					t.Errorf("initialSync = %v with %d blocks, want %v with %d", isCurrent, blocks, c.wantCurrent, c.wantBlocks)
				}
				if took := time.Since(began); took < c.from || took >= c.before {
					t.Errorf("it takes %v, want at least %v and less than %v", took, c.from, c.before)
				}
			})
		})
	}
}

func emptyManager(t *testing.T, startID uint64) *Manager {
	log := slog.New(slog.DiscardHandler)
	policies, err := policyset.New(nil, nil, nil, nil, false, log)
	if err != nil {
		t.Fatal(err)
	}
	s, err := New(Config{StartID: startID, Policies: policies, Changed: func() {}, Log: log})
	if err != nil {
		t.Fatal(err)
	}
	return s
}

// startAmong returns the manager of a node that starts now, and whose queries reach the peers' managers.
func startAmong(t *testing.T, peers []syncPeer, servesAfter time.Duration) *Manager {
	began := time.Now()
	managers := map[string]*Manager{}
	for i, p := range peers {
		if p.crashed {
			continue
		}
		m := emptyManager(t, uint64(i)+2)
		m.synchronized.Store(p.synchronized)
		if p.hasBlock {
			if _, err := m.state.Overrides.Put(began, overrides.Record{Kind: overrides.Block, Key: "k"}); err != nil {
				t.Fatal(err)
			}
		}
		managers[p.name] = m
	}
	s := emptyManager(t, 1)
	s.phase = func() node.Phase {
		if time.Since(began) < servesAfter {
			return node.Starting
		}
		return node.Serving
	}
	s.view = func() *members.View {
		v := &members.View{Self: "self"}
		for _, p := range peers {
			if time.Since(began) >= p.knownAfter {
				v.Members = append(v.Members, members.Member{Name: p.name})
			}
		}
		return v
	}
	s.query = func(_ context.Context, member string, _ peer.QueryKind, request []byte) ([]byte, error) {
		m, ok := managers[member]
		if !ok {
			return nil, syscall.ECONNREFUSED
		}
		return peerjson.Handler(peerjson.MaxValues, m.handleRequest)(peer.Member{Name: "self"}, request)
	}
	return s
}
