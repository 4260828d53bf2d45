package regions

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/regions/charges"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// A Config says for which node a Service works.
type Config struct {
	Region      string
	Others      []Region
	Credentials *Credentials
	// Certificate returns what the node presents to a region that requires a client certificate.
	Certificate func() *tls.Certificate
	Dial        func(ctx context.Context, address string) (net.Conn, error)

	Node    Node
	Manager Manager
	// IsLocal reports whether a rule has `regions: local`.
	IsLocal func(policy, rule string) bool
	// SharedRules returns the limits that regions count together, by POLICY/RULE.
	SharedRules func() map[string]string
	// Parts returns what else decides those limits: see inspect.Parts.
	Parts func(withFetchedRows bool) map[string]inspect.Part
	// Unshared returns the classes of the limits that the policies keep to one region.
	Unshared func() []charges.Class
	// Uncompared describes the shared quotas that those classes include.
	Uncompared func() []string
	// FreeBytes returns the unused part of the budget that [Service.Bytes] counts toward.
	FreeBytes func() int64
	Data      string // the data directory; if it is empty, the last node to stop drops its queues
	Log       *slog.Logger
}

// A Service is one node's side of the links to other regions. It is safe for concurrent use.
type Service struct {
	config      Config
	credentials atomic.Pointer[Credentials]
	collector   *charges.Collector
	history     History
	links       []*link
	// differing has the settings of the members whose own differ, by their names. It is never nil.
	differing atomic.Pointer[map[string]string]

	collecting sync.Mutex    // protects sums
	sums       []charges.Sum // reused by collect

	// mayHaveLost means that a link was down or a member is gone, so all regions should compare their totals.
	// mayLackHits means that this node should.
	mayHaveLost, mayLackHits atomic.Bool
	isCatchingUp             atomic.Bool               // a round that those have asked for is running
	raisedAt                 atomic.Pointer[time.Time] // when the latest poll with Raises came, or nil
	waiting                  atomic.Pointer[obstacle]  // why the comparison cannot start, or nil

	// isRestoring holds back the links until restore has seen what the last run has saved. savedAt is when that was.
	savedAt     bucket.Instant
	isRestoring atomic.Bool
	adopting    sync.RWMutex // HandOver locks it to set isStopping, after which adopt takes nothing

	isStopping atomic.Bool
	running    context.Context // until HandOver has sent what it can
	end        context.CancelFunc
	working    sync.WaitGroup
}

const (
	// maxQueueBytes bounds the queues of all links together, however much memory is free.
	maxQueueBytes = 256 << 20
	// minQueueBytes leaves each link room for one block, however little is.
	minQueueBytes = 800 << 10
)

// New returns a Service that collects, and sends nothing before Start.
func New(c Config) *Service {
	s := &Service{config: c, collector: &charges.Collector{Clock: c.Node.Clock(), Hash: c.Node.HashKey, IsLocal: c.IsLocal}}
	s.running, s.end = context.WithCancel(context.Background())
	s.credentials.Store(c.Credentials)
	s.differing.Store(&map[string]string{})
	for _, r := range c.Others {
		s.links = append(s.links, newLink(s, r))
	}
	rank := 0
	for _, r := range c.Others {
		if r.Name < c.Region {
			rank++
		}
	}
	c.Node.SetRegions(table.Regions{Rank: rank, Count: len(c.Others) + 1})
	s.readSaved()
	return s
}

// Collector returns the receiver of the node's records.
func (s *Service) Collector() *charges.Collector { return s.collector }

// SetCredentials replaces the credentials for new calls and connections.
func (s *Service) SetCredentials(c *Credentials) { s.credentials.Store(c) }

// Start opens the links. Other regions get their usage reports from history.
func (s *Service) Start(history History) {
	s.history = history
	s.working.Go(s.watchMembers)
	s.working.Go(s.recordMembership)
	s.working.Go(s.restore)
	s.working.Go(s.compareTotals)
	for _, l := range s.links {
		s.working.Go(l.watchRules)
	}
	s.working.Go(func() {
		tick := time.NewTicker(sendInterval)
		defer tick.Stop()
		for {
			select {
			case <-s.running.Done():
				return
			case <-tick.C:
				s.send()
			}
		}
	})
}

// send starts the calls that are due.
func (s *Service) send() {
	s.collect()
	for _, l := range s.links {
		l.tick()
	}
}

// collect moves what the node has admitted to the queue of each link.
func (s *Service) collect() {
	s.collecting.Lock()
	defer s.collecting.Unlock()
	if cap(s.sums) > 8*len(s.sums) {
		s.sums = nil // a burst is over
	}
	s.sums = s.collector.Drain(s.sums[:0])
	// The queues leave half of the budget to operators, who must be able to block during an outage.
	bytes := min((s.config.FreeBytes()+s.Bytes())/2, maxQueueBytes)
	capacity := max(int(bytes)/len(s.links), minQueueBytes)
	for _, l := range s.links {
		l.add(s.sums, capacity)
	}
}

// Bytes returns the memory of the queues.
func (s *Service) Bytes() (bytes int64) {
	for _, l := range s.links {
		bytes += l.queuedBytes.Load()
	}
	return bytes
}

// hasStarted reports whether the node has its cluster's hash key and records.
func (s *Service) hasStarted() bool {
	return s.config.Node.Phase() != node.Starting && s.config.Manager.Synchronized()
}

// AwaitRecords waits briefly until the node has tried to get the records of every other region.
func (s *Service) AwaitRecords(ctx context.Context) {
	ctx, cancel := context.WithTimeout(ctx, firstSyncTimeout)
	defer cancel()
	wait.Until(ctx, pollInterval, func() bool {
		return !slices.ContainsFunc(s.links, func(l *link) bool { return !l.hasTried.Load() })
	})
}

// HandOver ends the links. It sends what the node has admitted, for at most timeout. The rest goes to another member, or
// into the file.
func (s *Service) HandOver(timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	s.adopting.Lock()
	s.isStopping.Store(true)
	s.adopting.Unlock()
	s.send()
	wait.Until(ctx, pollInterval, func() bool { return !slices.ContainsFunc(s.links, (*link).hasUnsent) })
	s.end()
	s.working.Wait()
	s.collect()
	for _, l := range s.links {
		l.closeIdleConnections()
	}
	s.emptyQueues(timeout)
}

func (s *Service) link(region string) *link {
	if i := slices.IndexFunc(s.links, func(l *link) bool { return l.Name == region }); i >= 0 {
		return s.links[i]
	}
	return nil
}
