package regions

import (
	"context"
	"errors"
	"fmt"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/regions/charges"
	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/usage/historyservice"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// A regionState is what tests change about a region.
type regionState struct {
	urls        []string // of the other region
	data        string
	fingerprint uint64
	since       int64 // 0: not known
	freeBytes   int64
	rules       map[string]string
	unshared    []charges.Class
	missing     []node.MissingMember
	rejection   string // of all pushed files

	isStarting     bool
	hasOlderMember bool
	lacksRecords   bool
	hasNoHolders   bool
	withoutRegions string                  // the member that has no --regions
	isSilent       func(query []byte) bool // members handle such a query, but their response is lost
}

// A member implements Node, Manager and History for one service.
type member struct {
	*region
	name    string
	startID uint64
	clock   *transport.Clock
	service *Service
	place   table.Regions

	hasOlderRegion atomic.Bool
}

var hasher = table.NewHasher(nil)

func (m *member) Name() string                     { return m.name }
func (m *member) Clock() *transport.Clock          { return m.clock }
func (m *member) HashKey(key []byte) table.KeyHash { return hasher.Key(key) }
func (m *member) HashKeyFingerprint() uint64       { return m.state().fingerprint }
func (m *member) Stats() node.Stats                { return node.Stats{Missing: m.state().missing} }
func (m *member) State() *state.State              { return m.records }
func (m *member) Synchronized() bool               { return !m.state().lacksRecords }
func (m *member) HasOlderMember() bool             { return m.state().hasOlderMember }
func (m *member) SetOlderRegion(exists bool)       { m.hasOlderRegion.Store(exists) }
func (m *member) Gossip() node.Gossip              { return gossip{of: m} }

func (m *member) SetRegions(r table.Regions) {
	m.place = r
	m.counters.SetRegions(r)
}

func (m *member) Phase() node.Phase {
	if m.state().isStarting {
		return node.Starting
	}
	return node.Serving
}

type gossip struct {
	node.Gossip
	of *member
}

func (g gossip) View() *members.View {
	view := &members.View{Self: g.of.name}
	for _, m := range g.of.live() {
		view.Members = append(view.Members, members.Member{Name: m.name, StartID: m.startID, State: members.Alive})
	}
	return view
}

func (m *member) LivePeers() (names []string) {
	for _, other := range m.live() {
		if other != m {
			names = append(names, other.name)
		}
	}
	return names
}

func (m *member) Query(_ context.Context, name string, _ peer.QueryKind, query []byte) ([]byte, error) {
	state := m.state()
	if name == state.withoutRegions {
		return nil, peer.ErrRefused
	}
	for _, other := range m.live() {
		if other.name != name || other == m {
			continue
		}
		response, err := handleJSON(query, func(q *memberQuery) (memberResponse, error) { return other.service.handleMemberQuery(peer.Member{}, q) })
		if err != nil {
			return nil, fmt.Errorf("%w: %w", peer.ErrRefused, err)
		}
		if state.isSilent == nil || !state.isSilent(query) {
			return response, nil
		}
	}
	return nil, errors.New("no response")
}

func (m *member) RegionSettingsAt(_ context.Context, name string) (string, error) {
	if name == m.state().withoutRegions {
		return "", nil
	}
	return m.service.Settings(), nil
}

func (m *member) HolderOf(partition int) (name string) {
	m.w.change(func() {
		if len(m.members) > 0 && !m.hasNoHolders {
			name = m.members[partition%len(m.members)].name
		}
	})
	return name
}

func (m *member) AppendTotals(to []table.Total, partition int) ([]table.Total, bool) {
	if m.HolderOf(partition) != m.name {
		return to, false
	}
	return m.counters.AppendTotals(to, m.clock.Now(), partition)
}

func (m *member) CompareTotal(total *table.Total, raises bool) table.Standing {
	if m.HolderOf(total.ID.Partition(ring.Partitions)) != m.name {
		return table.Standing{Comparison: table.Unsettled}
	}
	return m.counters.CompareTotal(m.clock.Now(), total, raises)
}

func (m *member) TakeBack(total *table.Total, other table.Ends) bool {
	return m.counters.TakeBack(m.clock.Now(), total, other)
}

func (m *member) CheckHashed(r *transport.Request, keys []table.KeyHash) {
	for i := range r.Checks {
		c := &r.Checks[i]
		job := table.Job{Op: c.Op, ID: c.Job}
		if job.ID != 0 {
			job.Op = max(job.Op, table.InSeries)
		}
		r.Decisions[i] = transport.Decision{Via: transport.ViaUnavailable}
		if !m.state().hasNoHolders {
			r.Decisions[i] = m.decide(keys[i], c, job)
		}
	}
}

func (m *member) decide(key table.KeyHash, c *transport.Check, job table.Job) (d transport.Decision) {
	l, now := &c.Limits[0], m.clock.Now()
	limits := []table.LimitRequest{{ID: key.ID(l.Window, l.Scope), Limit: l.Limit, Calendar: l.CalendarAt(now)}}
	if c.Hits < 0 {
		limits[0].Refundable = table.RefundsEverywhere
	}
	if err := m.counters.Partition(key.Partition(ring.Partitions)).Do(now, limits, job, c.Hits, &d.Outcome); err != nil {
		m.w.Errorf("the table rejects %+v: %v", c, err)
	}
	return d
}

func (m *member) Write(v replica.Value) (state.Receipt, error) {
	entries, err := m.records.Put(time.Now(), v)
	m.applyResets(entries, false)
	return state.Receipt{}, err
}

func (m *member) SyncWithRegion(_ string, send func(replica.Request) (replica.Response, error)) (bool, error) {
	accepted, _, err := m.records.Sync(time.Now(), send)
	m.applyResets(accepted, true)
	return false, err
}

func (m *member) HandleRegionRequest(_ string, q *replica.Request) (replica.Response, error) {
	response, accepted, err := m.records.HandleRequest(time.Now(), q)
	m.applyResets(accepted, true)
	return response, err
}

func (m *member) applyResets(records []*replica.Entry, isFromRegion bool) {
	for _, e := range records {
		if r, is := e.Value.(*facts.Reset); is {
			m.service.ApplyReset(r, isFromRegion)
		}
	}
}

func (m *member) TryInRegion(context.Context, *pushes.Preflight) string { return m.state().rejection }
func (m *member) Since(context.Context) (int64, bool)                   { return m.state().since, m.state().since != 0 }

func (m *member) Members() historyservice.Members {
	return historyservice.Members{Live: append(m.LivePeers(), m.name)}
}

func (m *member) Relay(_ context.Context, node string, request []byte) ([]byte, error) {
	return fmt.Appendf(nil, "%s at %s/%s", request, m.region.name, node), nil
}

func checkOf(key, limit string, hits int64) transport.Check {
	return transport.Check{Key: []byte(key), Hits: hits, Limits: []transport.Limit{transport.NewLimit("", transport.Inline, must(bucket.Parse(limit)))}}
}

// spendUnsent changes a counter as if its charge were lost. Negative hits are a refund.
func (m *member) spendUnsent(key, limit string, hits int64) { m.charge(key, limit, hits) }

func (m *member) charge(key, limit string, hits int64) transport.Decision {
	job := table.Job{Op: bucket.Charge}
	if hits < 0 {
		job = table.Job{Op: bucket.Once, ID: bucket.NewJobID(fmt.Append(nil, key, limit, hits, time.Now()))}
	}
	return m.decide(hasher.Key([]byte(key)), new(checkOf(key, limit, hits)), job)
}

func (m *member) spend(key, limit string, hits int64) {
	d := m.charge(key, limit, hits)
	m.service.Collector().Record(&lifetime.Record{Checks: []transport.Check{checkOf(key, limit, hits)}, Decisions: []transport.Decision{d}})
}

// reset is an operator's reset.
func (m *member) reset(key, limit string) {
	m.spendUnsent(key, limit, -bucket.MaxHits)
	for _, r := range m.service.Resets([]transport.Check{checkOf(key, limit, 0)}) {
		must(m.Write(r))
	}
}

func (m *member) wantSpent(key, limit string, want uint64) {
	m.w.Helper()
	if got := m.charge(key, limit, 0).Current; got != want {
		m.w.Errorf("%s has spent %d of %s in %s, want %d", key, got, limit, m.region.name, want)
	}
}

// link returns the status of the link to the other region.
func (m *member) link() adminapi.Region { return m.service.Status().Others[0] }

func (m *member) wantLink(state, problem string) {
	m.w.Helper()
	if got := m.link(); got.State != state || !strings.Contains(got.Error, problem) {
		m.w.Errorf("the link of %s is %+v, want %s with the error %q", m.region.name, got, state, problem)
	}
}
