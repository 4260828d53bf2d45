package manage

import (
	"context"
	"errors"
	"fmt"
	"maps"
	"strings"
	"syscall"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
)

func shopFile(limit string) pushes.File {
	return pushes.File{Name: "shop.yaml", Text: []byte("name: shop\nkey: ip\nrules: { all: { limits: " + limit + " } }\n")}
}

// Every live member must accept a push. A crashed member does not block it.
func TestEveryMemberMustBeAbleToUseAPush(t *testing.T) {
	for _, c := range []struct {
		name     string
		response string
		err      error
		dies     bool // gossip calls the member dead after 5 s
		want     string
		takes    time.Duration
	}{
		{name: "it can", response: `{"push":3}`},
		{name: "it cannot", response: `{"push":0,"no":"shop.yaml:3:1: unknown field"}`, want: "n1: shop.yaml:3:1: unknown field"},
		{name: "it does not know the question", err: fmt.Errorf("%w: unknown kind", peer.ErrRefused), want: "unknown kind"},
		{name: "its process has ended", err: fmt.Errorf("connect: %w", syscall.ECONNREFUSED)},
		{name: "it hangs", err: context.DeadlineExceeded, want: "n1: no response", takes: preflightTimeout},
		{name: "it is cut off, and dead soon", err: context.DeadlineExceeded, dies: true, takes: 5 * time.Second},
	} {
		t.Run(c.name, func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				began := time.Now()
				s := &Manager{
					view: func() *members.View {
						other := members.Member{Name: "n1"}
						if c.dies && time.Since(began) >= 5*time.Second {
							other.State = members.Dead
						}
						return &members.View{Self: "n0", Members: []members.Member{{Name: "n0"}, other}}
					},
					query: func(_ context.Context, member string, kind peer.QueryKind, question []byte) ([]byte, error) {
						if member != "n1" || kind != peer.QueryPreflight || !strings.Contains(string(question), "shop.yaml") {
							t.Errorf("queried %s with kind %d and %s; want a preflight of shop.yaml at n1", member, kind, question)
						}
						return []byte(c.response), c.err
					},
				}
				err := s.tryAtPeers(t.Context(), &pushes.Preflight{Files: pushes.Files{shopFile("5/1m")}})
				var refused pushes.RefusedError
				if (c.want != "") != errors.As(err, &refused) || !strings.Contains(string(refused), c.want) {
					t.Errorf("got %v, want %q", err, c.want)
				}
				if took := time.Since(began); took < c.takes || took > c.takes+time.Second {
					t.Errorf("it takes %v, want %v", took, c.takes)
				}
			})
		})
	}
}

// RunningAt queries only the named members that are live.
func TestRunningAtQueriesOnlyLiveMembers(t *testing.T) {
	s := &Manager{
		view: func() *members.View {
			return &members.View{Self: "n0", Members: []members.Member{
				{Name: "n0"}, {Name: "n1"}, {Name: "n2", State: members.Dead}, {Name: "n3"}}}
		},
		query: func(_ context.Context, member string, _ peer.QueryKind, _ []byte) ([]byte, error) {
			if member != "n1" {
				t.Errorf("queried %s; want only n1", member)
			}
			return []byte(`{"push":3,"refused":"push 4: no"}`), nil
		},
	}
	got := s.RunningAt(t.Context(), []string{"n1", "n2", "gone"})
	if want := map[string]pushes.Running{"n1": {Push: 3, Refused: "push 4: no"}}; !maps.Equal(got, want) {
		t.Errorf("got %+v, want %+v", got, want)
	}
}
