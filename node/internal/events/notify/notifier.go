// Package notify sends webhook events about keys and nodes. Package eventqueue decides which member
// delivers an event; this package has the clock, the sockets and the file.
//
//	watcher.go   compares decisions with the webhooks' triggers
//	faults.go    detects node faults
//	notifier.go  the loop: calls peers, and peeks whether keys have recovered
//	deliver.go   sends an event, or gives it up
//	file.go      keeps events across a restart
//	admin.go     test events and counters for operators
//
// Like package admin, it imports package node, which does not know of it.
package notify

import (
	"context"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/cluster/peer/peerjson"
	"github.com/stint-limiter/stint/node/internal/events/eventqueue"
	"github.com/stint-limiter/stint/node/internal/events/webhook"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

const (
	// stepInterval is how often the notifier processes new observations.
	stepInterval = 250 * time.Millisecond
	// faultPollInterval is how often it polls for node faults.
	faultPollInterval = time.Second
	// maxHandoffWait bounds how long a stopping node waits for webhooks to respond and for peers to
	// accept its events. The wait is also limited to a quarter of the remaining time, because the
	// handoff of counters matters more.
	maxHandoffWait = 2 * time.Second
)

// A Config says for which node a Notifier works.
type Config struct {
	Self     eventqueue.Member
	Data     string // the data directory; if it is empty, nothing is saved
	Private  bool   // webhooks may have private addresses
	Policies *policyset.Set
	// CertificateWarning returns a sentence if the node's certificate expires soon, or "".
	CertificateWarning func(now time.Time) string
	Log                *slog.Logger
}

// A Node is what a Notifier needs of a node.Node.
type Node interface {
	transport.Checker
	Query(ctx context.Context, member string, kind peer.QueryKind, question []byte) ([]byte, error)
	Obstacles() []node.Obstacle
}

// A Notifier sends the webhook events of one node.
type Notifier struct {
	c              Config
	node           Node
	view           func() *members.View
	sender         *webhook.Sender
	undelivered    *webhook.Undelivered // nil without Config.Data
	undeliveredLog rate.Sometimes       // limits the log lines that name the dead-letter file
	file           eventqueue.File      // its Path is empty without Config.Data
	saver          *saver.Saver         // nil until Start, and without a path
	written        uint64               // Machine.Changes at the last save; only the saver uses it

	watch atomic.Pointer[Watcher]

	// Only run uses these.
	lastPolicies []*policy.Policy // from which watch was built
	lastView     *members.View    // last passed to the machine

	mu      sync.Mutex // protects the following fields
	machine *eventqueue.Machine
	faults  faults

	wake    chan struct{} // signals that a step is due immediately
	tasks   sync.WaitGroup
	sending context.Context // of tasks
	cancel  context.CancelFunc
	ended   chan struct{}
	running sync.WaitGroup
}

// New loads the saved events. Nothing is sent before Start.
func New(c Config) *Notifier {
	n := &Notifier{
		c: c, sender: webhook.NewSender(c.Private),
		machine:        eventqueue.New(c.Self, rand.New(rand.NewPCG(c.Self.StartID, rand.Uint64()))),
		undeliveredLog: rate.Sometimes{Interval: time.Minute}, wake: make(chan struct{}, 1), ended: make(chan struct{}),
	}
	n.sending, n.cancel = context.WithCancel(context.Background())
	if c.Data != "" {
		n.undelivered = webhook.NewUndelivered(c.Data, c.Self.Name)
		n.restore(datafile.Events.Path(c.Data, c.Self.Name))
	}
	return n
}

// Start starts the notifier's loop. view returns the current members.
func (n *Notifier) Start(of Node, view func() *members.View) {
	n.node, n.view = of, view
	n.refresh()
	n.running.Go(n.run)
	if n.file.Path != "" {
		n.saver = saver.Start(saver.Config{What: "notices", Every: saveInterval, Save: n.save, Log: n.c.Log})
	}
}

// Watcher returns the observer of decisions, or nil if no policy has a webhook for key events.
func (n *Notifier) Watcher() *Watcher { return n.watch.Load() }

func (n *Notifier) run() {
	var polled time.Time
	for {
		select {
		case <-n.ended:
			return
		case <-wait.Next(stepInterval):
		case <-n.wake:
		}
		now := time.Now()
		n.refresh()
		if now.Sub(polled) >= faultPollInterval {
			polled = now
			n.pollFaults(now)
		}
		n.enqueueObserved(now, n.watch.Load())
		n.step()
	}
}

// refresh picks up changes of the policies and of the membership.
func (n *Notifier) refresh() {
	if all := n.c.Policies.All(); !slices.Equal(all, n.lastPolicies) || n.lastPolicies == nil {
		n.lastPolicies = slices.Clone(all)
		n.enqueueObserved(time.Now(), n.watch.Swap(newWatcher(all)))
		n.checkSecrets(all)
		n.mu.Lock()
		n.machine.Reopen()
		n.mu.Unlock()
	}
	v := n.view()
	if v == n.lastView {
		return
	}
	n.lastView = v
	var others []eventqueue.Member
	for _, m := range v.Members {
		if m.Name != v.Self && m.Live() && !m.Leaving && !m.Unreached {
			others = append(others, eventqueue.Member{Name: m.Name, StartID: m.StartID})
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.machine.SetMembers(time.Now(), others)
}

// enqueueObserved turns a watcher's observations into events.
func (n *Notifier) enqueueObserved(now time.Time, w *Watcher) {
	if w == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range w.policies {
		n.machine.Count(p.name, "dropped", p.dropped.Swap(0))
	}
	for _, s := range w.drain() {
		for _, event := range s.events() {
			n.machine.Add(now, event)
		}
	}
}

func (n *Notifier) pollFaults(now time.Time) {
	obstacles := n.node.Obstacles()
	n.mu.Lock()
	defer n.mu.Unlock()
	list := n.faults.poll(now, n.lastView, obstacles)
	if text := n.c.CertificateWarning(now); text != "" {
		list = append(list, eventqueue.Event{Key: n.c.Self.Name, Instance: n.c.Self.StartID, Rule: "certificate", Text: text})
	}
	for _, p := range n.lastPolicies {
		for _, to := range p.Notify() {
			if !to.NodeFault {
				continue
			}
			for _, f := range list {
				f.Policy = p.Name
				f.Target = eventqueue.TargetOf(to.URL)
				f.Trigger = policy.MarkNodeFault
				f.Seen = now.UnixMilli()
				f.Window, f.Until = sliding(day, now)
				n.machine.Add(now, f)
			}
		}
	}
}

// MissingSince returns when a member stopped responding, or the zero time.
func (n *Notifier) MissingSince(member string) time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.faults.since[[2]string{member, missing}]
}

// step starts the work that the machine has due.
func (n *Notifier) step() {
	n.mu.Lock()
	work := n.machine.Step(time.Now())
	n.mu.Unlock()
	for _, a := range work.Calls {
		n.tasks.Go(func() { n.call(a) })
	}
	for _, d := range work.Sends {
		n.tasks.Go(func() { n.deliver(d) })
	}
	if len(work.Peeks) > 0 {
		n.tasks.Go(func() { n.peek(work.Peeks) })
	}
	for _, g := range work.GivenUp {
		n.giveUp(&g.Delivery, g.Why)
	}
}

// stepSoon makes run call step.
func (n *Notifier) stepSoon() {
	select {
	case n.wake <- struct{}{}:
	default:
	}
}

// call sends a request to a peer, and passes the response to the machine.
func (n *Notifier) call(a eventqueue.Call) {
	reply := &eventqueue.Response{}
	if err := peerjson.Client(n.node.Query).Query(n.sending, a.To, peer.QueryEvents, a.Request, reply, eventqueue.MaxValues); err != nil {
		reply = nil
		n.c.Log.Debug("cannot replicate webhook events", "member", a.To, "error", err)
	}
	n.mu.Lock()
	n.machine.HandleResponse(time.Now(), &a, reply)
	n.mu.Unlock()
	if reply != nil {
		n.stepSoon()
	}
}

// HandleRequest responds to a peer.
func (n *Notifier) HandleRequest(_ peer.Member, q *eventqueue.Request) (eventqueue.Response, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	reply := n.machine.HandleRequest(time.Now(), q)
	if len(q.Events) > 0 {
		n.stepSoon()
	}
	return reply, nil
}

// peek tests whether keys have recovered, and passes the results to the machine.
func (n *Notifier) peek(list []eventqueue.Delivery) {
	now := time.Now()
	used, recovered := n.peekUsage(list)
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range list {
		n.machine.Peeked(now, &list[i], used[i], recovered[i])
	}
}

// peekUsage returns for each event how much of the limit its key has used, and whether that is
// below the lowest trigger. The latter is false if no node can decide. It spends nothing.
func (n *Notifier) peekUsage(list []eventqueue.Delivery) (used []uint32, recovered []bool) {
	r := transport.Request{Deadline: time.Now().Add(time.Second)}
	var of []int // the index of each check's event
	for i := range list {
		l, err := bucket.Parse(list[i].Limit)
		if err != nil {
			continue // the rule is blocked, or a newer release has other limits
		}
		of = append(of, i)
		limit := n.c.Policies.Limit(list[i].Policy, list[i].Rule, l)
		r.Checks = append(r.Checks, transport.Check{Key: []byte(list[i].Key), Limits: []transport.Limit{limit}})
	}
	n.node.Check(&r)
	used, recovered = make([]uint32, len(list)), make([]bool, len(list))
	for k, i := range of {
		d := &r.Decisions[k]
		used[i] = d.Limit - min(d.Remaining, d.Limit)
		recovered[i] = d.By == 0 && d.Via != transport.ViaUnavailable && uint64(used[i])*100 < uint64(list[i].Below)*uint64(d.Limit)
	}
	return used, recovered
}

// HandOver ends the notifier, and gives all events to the peers. Without peers, they stay in the file until the next start.
func (n *Notifier) HandOver(leave context.Context) {
	close(n.ended)
	n.running.Wait()
	n.enqueueObserved(time.Now(), n.watch.Swap(nil))
	maxWait := maxHandoffWait
	if end, ok := leave.Deadline(); ok {
		maxWait = min(maxWait, time.Until(end)/4)
	}
	ctx, cancel := context.WithTimeout(leave, maxWait)
	defer cancel()
	n.mu.Lock()
	n.machine.Leave(time.Now())
	n.mu.Unlock()
	var rest []eventqueue.Delivery
	wait.Until(ctx, stepInterval/10, func() bool {
		n.step()
		n.mu.Lock()
		defer n.mu.Unlock()
		var busy bool
		rest, busy = n.machine.Remaining()
		return !busy
	})
	n.cancel()
	n.tasks.Wait()
	n.sender.Close()
	if n.file.Path == "" {
		for _, d := range rest {
			n.giveUp(&d, "the last node stopped")
		}
		return
	}
	_ = n.saver.Stop(maxWait) // it logs a failure
	if len(rest) > 0 {
		n.c.Log.Info("saved pending webhook events", "notices", len(rest), "file", n.file.Path,
			"hint", "no other node has them; they are sent after the next start")
	}
}
