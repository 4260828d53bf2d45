package server

import (
	"context"
	"errors"
	"log/slog"
	"math/rand/v2"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/members"
	"github.com/stint-limiter/stint/node/internal/notices"
	"github.com/stint-limiter/stint/node/internal/peerjson"
	"github.com/stint-limiter/stint/node/internal/policyset"
	"github.com/stint-limiter/stint/node/internal/saver"
	"github.com/stint-limiter/stint/node/internal/wait"
	"github.com/stint-limiter/stint/node/internal/webhook"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/peer"
	"github.com/stint-limiter/stint/transport/policy"
)

const (
	// noticeEvery is how often the noticer looks at what was seen.
	noticeEvery = 250 * time.Millisecond
	// faultsEvery is how often it looks for faults.
	faultsEvery = time.Second
	// handOverMost is how long a node that stops waits for the answers of webhooks, and for members that take its notices. It is never more than a quarter of the
	// time that is left: counts are more important.
	handOverMost = 2 * time.Second
)

// A noticer tells webhooks of what happens to keys and nodes. Package notices decides, and says which member does what.
type noticer struct {
	self        notices.Member
	node        *node.Node
	view        func() *members.View
	policies    *policyset.Set
	ending      func(now time.Time) string // says that the certificate ends soon; "": it does not
	sender      *webhook.Sender
	undelivered *webhook.Undelivered // nil: there is no directory for it
	sayGivenUp  rate.Sometimes       // for the log, which names the file of undelivered notices
	path        string               // of the file of notices; "": they are not saved
	saver       *saver.Saver         // nil until start, and without a path
	written     uint64               // the changes of the machine that are in the file; only the saver uses it
	log         *slog.Logger

	watch atomic.Pointer[watcher] // nil: no policy has webhooks for its keys

	// Only run uses these.
	known []*policy.Policy // that watch was made of
	seen  *members.View    // that the machine knows

	mu      sync.Mutex // protects the following fields
	machine *notices.Machine
	faults  faults

	again   chan struct{} // has a value when a step is due at once
	tasks   sync.WaitGroup
	sending context.Context // of tasks
	cancel  context.CancelFunc
	ended   chan struct{}
	running sync.WaitGroup
}

func newNoticer(c *Config, startID uint64, policies *policyset.Set, ending func(time.Time) string, log *slog.Logger) *noticer {
	self := notices.Member{Name: c.Name, StartID: startID}
	n := &noticer{
		self: self, policies: policies, ending: ending, sender: webhook.NewSender(c.NotifyPrivate), log: log,
		machine:    notices.New(self, rand.New(rand.NewPCG(startID, rand.Uint64()))),
		sayGivenUp: rate.Sometimes{Interval: time.Minute}, again: make(chan struct{}, 1), ended: make(chan struct{}),
	}
	n.sending, n.cancel = context.WithCancel(context.Background())
	if c.Data != "" {
		n.undelivered = webhook.NewUndelivered(c.Data, c.Name)
		n.restore(notices.Path(c.Data, c.Name))
	}
	return n
}

// start begins to look. view has the members.
func (n *noticer) start(of *node.Node, view func() *members.View) {
	n.node, n.view = of, view
	n.follow()
	n.running.Go(n.run)
	if n.path != "" {
		n.saver = saver.Start("notices", saveNoticesEvery, n.save, n.log)
	}
}

func (n *noticer) run() {
	tick := time.NewTicker(noticeEvery)
	defer tick.Stop()
	var looked time.Time
	for {
		select {
		case <-n.ended:
			return
		case <-tick.C:
		case <-n.again:
		}
		now := time.Now()
		n.follow()
		if now.Sub(looked) >= faultsEvery {
			looked = now
			n.lookForFaults(now)
		}
		n.takeIn(now, n.watch.Load())
		n.step()
	}
}

// follow takes in which policies and members there are now.
func (n *noticer) follow() {
	if all := n.policies.All(); !slices.Equal(all, n.known) || n.known == nil {
		n.known = slices.Clone(all)
		n.takeIn(time.Now(), n.watch.Swap(newWatcher(all)))
		n.checkSecrets(all)
		n.mu.Lock()
		n.machine.Reopen()
		n.mu.Unlock()
	}
	v := n.view()
	if v == n.seen {
		return
	}
	n.seen = v
	var others []notices.Member
	for _, m := range v.Members {
		if m.Name != v.Self && m.Live() && !m.Leaving && !m.Unreached {
			others = append(others, notices.Member{Name: m.Name, StartID: m.StartID})
		}
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	n.machine.SetMembers(time.Now(), others)
}

// checkSecrets warns of files that cannot be used, before the first notice needs them.
func (n *noticer) checkSecrets(all []*policy.Policy) {
	for _, p := range all {
		for _, to := range p.Notify() {
			if to.SecretFile == "" {
				continue
			}
			if _, err := webhook.Secrets(to.SecretFile); err != nil {
				n.log.Warn("notices of a policy cannot be signed, and are not sent", "policy", p.Name, "webhook", webhook.Host(to.URL), "error", err)
			}
		}
	}
}

// takeIn makes notices of what a watcher has seen.
func (n *noticer) takeIn(now time.Time, w *watcher) {
	if w == nil {
		return
	}
	n.mu.Lock()
	defer n.mu.Unlock()
	for _, p := range w.policies {
		n.machine.Count(p.name, "dropped", p.dropped.Swap(0))
	}
	for _, s := range w.take() {
		for _, notice := range s.notices() {
			n.machine.Add(now, notice)
		}
	}
}

func (n *noticer) lookForFaults(now time.Time) {
	obstacles := n.node.Obstacles()
	n.mu.Lock()
	defer n.mu.Unlock()
	list := n.faults.look(now, n.seen, obstacles)
	if text := n.ending(now); text != "" {
		list = append(list, notices.Notice{Key: n.self.Name, Case: n.self.StartID, Rule: "certificate", Text: text})
	}
	for _, p := range n.known {
		for _, to := range p.Notify() {
			if !to.NodeFault {
				continue
			}
			for _, f := range list {
				f.Policy, f.Target, f.Mark, f.Seen = p.Name, notices.TargetOf(to.URL), policy.MarkNodeFault, now.UnixMilli()
				f.Window, f.Until = sliding(day, now)
				n.machine.Add(now, f)
			}
		}
	}
}

// missingSince returns when a member stopped answering, or zero.
func (n *noticer) missingSince(member string) time.Time {
	n.mu.Lock()
	defer n.mu.Unlock()
	return n.faults.since[[2]string{member, missing}]
}

// step does what the machine says.
func (n *noticer) step() {
	n.mu.Lock()
	work := n.machine.Step(time.Now())
	n.mu.Unlock()
	for _, a := range work.Asks {
		n.tasks.Go(func() { n.ask(a) })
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
func (n *noticer) stepSoon() {
	select {
	case n.again <- struct{}{}:
	default:
	}
}

// ask asks another member.
func (n *noticer) ask(a notices.Ask) {
	reply := &notices.Reply{}
	if err := peerjson.Asker(n.node.Ask).Ask(n.sending, a.To, peer.QueryNotices, a.Question, reply, notices.MaxValues); err != nil {
		reply = nil
		n.log.Debug("a member was not told of notices", "member", a.To, "error", err)
	}
	n.mu.Lock()
	n.machine.Heard(time.Now(), &a, reply)
	n.mu.Unlock()
	if reply != nil {
		n.stepSoon()
	}
}

// answer answers another member.
func (n *noticer) answer(_ peer.Member, q *notices.Question) (notices.Reply, error) {
	n.mu.Lock()
	defer n.mu.Unlock()
	reply := n.machine.Answer(time.Now(), q)
	if len(q.Notices) > 0 {
		n.stepSoon()
	}
	return reply, nil
}

// peek looks whether keys have room again.
func (n *noticer) peek(list []notices.Delivery) {
	now := time.Now()
	used, room := n.room(list)
	n.mu.Lock()
	defer n.mu.Unlock()
	for i := range list {
		n.machine.Peeked(now, &list[i], used[i], room[i])
	}
}

// room returns for each notice how much of the limit its key has used, and whether that is less than the lowest mark. It is false where nobody can say. It spends nothing.
func (n *noticer) room(list []notices.Delivery) (used []uint32, room []bool) {
	r := transport.Request{Deadline: time.Now().Add(time.Second)}
	var of []int // the notice of each check
	for i := range list {
		l, err := bucket.Parse(list[i].Limit)
		if err != nil {
			continue // the rule is blocked, or a newer release has other limits
		}
		of = append(of, i)
		r.Checks = append(r.Checks, transport.Check{Key: []byte(list[i].Key), Limits: []transport.Limit{n.policies.Limit(list[i].Policy, list[i].Rule, l)}})
	}
	n.node.Check(&r)
	used, room = make([]uint32, len(list)), make([]bool, len(list))
	for k, i := range of {
		d := &r.Decisions[k]
		used[i] = d.Limit - min(d.Remaining, d.Limit)
		room[i] = d.By == 0 && d.Via != transport.ViaUnavailable && uint64(used[i])*100 < uint64(list[i].Below)*uint64(d.Limit)
	}
	return used, room
}

// deliver sends a notice once.
func (n *noticer) deliver(d notices.Delivery) {
	result, why := notices.Stranger, "no policy of this node has its webhook"
	busy := &webhook.BusyError{}
	if to := n.find(&d); to != nil {
		err := n.sender.Send(n.sending, to.URL, to.SecretFile, webhook.Message{ID: d.ID.String(), Body: d.Body()})
		switch {
		case err == nil:
			result = notices.Delivered
		case err == webhook.ErrGone:
			result, why = notices.Ended, err.Error()
		default:
			result, why = notices.Failed, err.Error()
			errors.As(err, &busy)
		}
	}
	n.mu.Lock()
	givenUp, changed := n.machine.Sent(time.Now(), &d, result, busy.For)
	n.mu.Unlock()
	log := n.log.With("policy", d.Policy, "webhook", n.hostOf(&d))
	switch {
	case result == notices.Ended:
		log.Warn("a webhook answers 410 Gone: it gets no notices until the nodes read their policies again (SIGHUP)")
	case !changed || n.sending.Err() != nil:
	case result == notices.Failed:
		log.Warn("a webhook takes no notices: they are sent again until it does", "error", why)
	default:
		log.Info("a webhook takes notices again")
	}
	if givenUp {
		n.giveUp(&d, why)
	}
	n.stepSoon()
}

// find returns the webhook of a notice; nil: the policy has it no more, or not yet.
func (n *noticer) find(d *notices.Delivery) *policy.Notification {
	for _, p := range n.policies.All() {
		if p.Name != d.Policy {
			continue
		}
		for i, to := range p.Notify() {
			if notices.TargetOf(to.URL) == d.Target {
				return &p.Notify()[i]
			}
		}
	}
	return nil
}

// hostOf returns as much of a notice's webhook as may be shown.
func (n *noticer) hostOf(d *notices.Delivery) string {
	if to := n.find(d); to != nil {
		return webhook.Host(to.URL)
	}
	return "?"
}

// giveUp writes down a notice that could not be delivered.
func (n *noticer) giveUp(d *notices.Delivery, why string) {
	log := n.log.With("policy", d.Policy, "webhook", n.hostOf(d), "why", why)
	if n.undelivered == nil {
		log.Error("a notice could not be delivered, and is lost: there is no --data", "key", d.Key, "at", d.Mark)
		return
	}
	if err := n.undelivered.Add(time.Now(), n.hostOf(d), why, webhook.Message{ID: d.ID.String(), Body: d.Body()}); err != nil {
		log.Error("a notice could not be delivered, and is lost", "key", d.Key, "at", d.Mark, "error", err)
		return
	}
	n.sayGivenUp.Do(func() { log.Warn("notices could not be delivered", "file", n.undelivered.Path()) })
}

// stop hands all notices to the other members. If there are none, they stay in the file until the next start.
func (n *noticer) stop(leave context.Context) {
	close(n.ended)
	n.running.Wait()
	n.takeIn(time.Now(), n.watch.Swap(nil))
	most := handOverMost
	if end, ok := leave.Deadline(); ok {
		most = min(most, time.Until(end)/4)
	}
	ctx, cancel := context.WithTimeout(leave, most)
	defer cancel()
	n.mu.Lock()
	n.machine.Leave(time.Now())
	n.mu.Unlock()
	var rest []notices.Delivery
	wait.Until(ctx, noticeEvery/10, func() bool {
		n.step()
		n.mu.Lock()
		defer n.mu.Unlock()
		var busy bool
		rest, busy = n.machine.Rest()
		return !busy
	})
	n.cancel()
	n.tasks.Wait()
	n.sender.Close()
	if n.path == "" {
		for _, d := range rest {
			n.giveUp(&d, "the last node was stopped")
		}
		return
	}
	n.saver.Stop(most)
	if len(rest) > 0 {
		n.log.Info("no other node has these notices: this one sends them after its next start", "notices", len(rest), "file", n.path)
	}
}
