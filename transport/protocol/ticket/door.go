package ticket

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"runtime/debug"
	"slices"
	"sync"
	"time"

	"github.com/valyala/fasthttp"
	"golang.org/x/time/rate"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission/gate"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/door/holders"
	"github.com/stint-limiter/stint/transport/door/refusal"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/protocol/wire"
	"github.com/stint-limiter/stint/transport/server/httpcall"
)

// Config configures a [Door].
type Config struct {
	// The open tickets may take half of Config.Bodies. The Door sets Requests and Stopping.
	door.Config
	// Name and StartID identify this run of the node.
	Name    string
	StartID uint64
	// Query sends a query to another node, which passes it to [Door.HandleQuery]. Its error wraps
	// ErrGone if the node is no longer a member. It is nil without other nodes.
	Query func(ctx context.Context, member string, query []byte) ([]byte, error)
	// Peers returns the names of the other live members. It may be nil.
	Peers func() []string
	// Save stores the requests that no peer can take over, for [Door.Resume] of the next run. It may be nil.
	Save func(requests []byte) error
}

// A Door is the handler for the routes. It is safe for concurrent use.
type Door struct {
	gate  *gate.Gate
	self  owner
	table table
	relay relay
	peers func() []string
	save  func([]byte) error
	// heirs has the node that each request has moved to, by its ticket. That is "" for a saved one.
	heirs   sync.Map
	started time.Time
	recent  recentCalls
	hints   holders.Hints

	stopping                 chan struct{} // closed by Shutdown
	warned                   sync.Map      // the warnings that were logged
	policyWarnings           sync.Map      // of *policyWarnings, by the name of the policy
	closedVersions           sync.Map      // of closedVersion, by Request.Policy
	inputs                   sync.Map      // of *inputs, by Request.Policy
	warnExpired, warnRefused rate.Sometimes

	reports             map[State]*gate.Counter
	expired             gate.Counter
	badEnds             gate.Counter
	handedOver, adopted gate.Counter
}

// New returns a Door. It panics if c.Checker is nil.
func New(c Config) *Door {
	d := &Door{
		self:        owner{c.Name, c.StartID},
		relay:       relay{query: c.Query},
		stopping:    make(chan struct{}),
		peers:       c.Peers,
		save:        c.Save,
		started:     time.Now(),
		warnExpired: rate.Sometimes{Interval: time.Minute},
		warnRefused: rate.Sometimes{Interval: time.Minute},
		reports:     map[State]*gate.Counter{Running: {}, Ended: {}, Unknown: {}, Orphaned: {}, Unavailable: {}},
	}
	if d.peers == nil {
		d.peers = func() []string { return nil }
	}
	g := c.Filled()
	g.Stopping = d.stopping
	g.MaxBody = cmp.Or(g.MaxBody, request.DefaultMaxBody)
	g.MaxBody = min(g.MaxBody, max(g.MaxBody, transport.MaxRequest)-maxHead)
	g.Bodies = cmp.Or(g.Bodies, budget.NewShare("checks", "messages", defaultMemory, g.Log))
	g.Requests = budget.NewShare("checks", "tickets", g.Bodies.Guaranteed()/2/ticketBytes, g.Log)
	d.gate = gate.NewSettling(g, bucket.RenewedByTicket)
	d.table = table{count: g.Requests, memory: g.Bodies}
	return d
}

// Tickets returns the budget of open tickets.
func (d *Door) Tickets() *budget.Share { return d.gate.Requests }

// Routes returns the handlers by path.
func (d *Door) Routes() map[string]fasthttp.RequestHandler {
	return map[string]fasthttp.RequestHandler{BeginPath: d.handleBegin, WaitPath: d.handleWait, EndPath: d.handleEnd}
}

// HandleBelow responds to a path below BeginPath. There is none.
func (d *Door) HandleBelow(ctx *fasthttp.RequestCtx) {
	httpcall.Refuse(ctx, &transport.Problem{Status: fasthttp.StatusNotFound, Detail: "no route below " + BeginPath, Check: -1})
}

// Stats returns the counters of the verdicts.
func (d *Door) Stats() door.Stats { return d.gate.Count.Stats() }

// Reports counts the reports by their State. It also counts invalid calls, and the tickets that have expired
// or have moved between nodes.
func (d *Door) Reports() map[string]uint64 {
	all := map[string]uint64{"bad": d.badEnds.Load(), "expired": d.expired.Load(), "handed_over": d.handedOver.Load(), "adopted": d.adopted.Load()}
	for state, n := range d.reports {
		all[string(state)] = n.Load()
	}
	return all
}

// Shutdown refuses new requests, and waits for the open ones to end. Those that remain when ctx is
// done are handed over. Call it once.
func (d *Door) Shutdown(ctx context.Context) {
	close(d.stopping)
	select {
	case <-d.table.close():
		return
	case <-ctx.Done():
	}
	ctx, cancel := context.WithTimeout(context.WithoutCancel(ctx), handOverTimeout)
	defer cancel()
	d.table.seal()
	d.handOver(ctx)
	if n := len(d.allRunning()); n > 0 {
		d.gate.Log.Warn("stopping before requests in middleware have ended", "requests", n,
			"hint", "no peer or --data has taken them over, so they cost what they have reserved, and usage reports have a gap")
	}
	open := d.table.all()
	inParallel(len(open), func(i int) { open[i].stop() })
}

func (d *Door) isStopping() bool {
	select {
	case <-d.stopping:
		return true
	default:
		return false
	}
}

func (d *Door) handleBegin(ctx *fasthttp.RequestCtx) {
	b := read(ctx, "requests", (*Request).validate, &d.gate.Count.Bad, d.gate.Refused)
	if b == nil {
		return
	}
	namesHolders := string(ctx.Request.Header.Peek(wire.HoldersHeader)) == "true"
	for i := range b.items {
		b.items[i].namesHolder = namesHolders
	}
	id := string(ctx.Request.Header.Peek(wire.CallHeader))
	var verdicts []Verdict
	switch {
	case id == "" || len(id) > maxCallID:
		verdicts = d.beginAll(ctx, b, nil)
	case string(ctx.Request.Header.Peek(wire.ResentHeader)) == "true":
		began := time.Now()
		earlier := d.recallAnywhere(id, b.timeout/recallShare)
		b.timeout -= min(time.Since(began), b.timeout/recallShare)
		verdicts = d.beginAll(ctx, b, earlier)
	default:
		verdicts = d.beginAndRemember(ctx, b, id)
	}
	response := verdictList{Verdicts: d.withCallers(b.items, verdicts)}
	if namesHolders {
		response.Node, response.Holders = d.self.name, holdersOf(verdicts)
	}
	respond(ctx, &response)
}

// beginAndRemember decides the first attempt of a call.
func (d *Door) beginAndRemember(ctx *fasthttp.RequestCtx, b *batch[Request], id string) (verdicts []Verdict) {
	call, isNew := d.recent.add(id)
	if !isNew {
		return slices.Repeat([]Verdict{d.cannotDecide(errOvertaken)}, len(b.items))
	}
	defer func() { d.recent.finish(call, verdicts) }()
	return d.beginAll(ctx, b, nil)
}

// beginAll decides the requests that an earlier attempt has not. earlier has its verdicts, or is nil.
func (d *Door) beginAll(ctx *fasthttp.RequestCtx, b *batch[Request], earlier []Verdict) []Verdict {
	from := httpcall.Peer(ctx)
	verdicts := make([]Verdict, len(b.items))
	if !hasLeft(ctx) {
		inParallel(len(b.items), func(i int) {
			if len(earlier) == len(verdicts) && earlier[i].Error == "" {
				verdicts[i] = earlier[i]
				return
			}
			verdicts[i] = d.begin(&b.items[i], from, b.timeout)
		})
	}
	d.takeBackIfLeft(ctx, verdicts, b.timeout)
	return verdicts
}

// hasLeft reports whether middleware has closed the connection of a call. It does so after a timeout,
// as when this node has stalled, and has then decided the requests elsewhere.
func hasLeft(ctx *fasthttp.RequestCtx) bool {
	client, ok := ctx.Conn().(interface{ HasClientLeft() bool }) // see package httpserver
	return ok && client.HasClientLeft()
}

var errLeft = errors.New("the connection has closed, or has sent more, before the response: keep it open, and do not pipeline")

// takeBackIfLeft takes back the tickets that nobody would receive. They would hold their slots
// until they expire, and then count whatever the outcome of their requests.
func (d *Door) takeBackIfLeft(ctx *fasthttp.RequestCtx, verdicts []Verdict, timeout time.Duration) {
	isOpen := func(v Verdict) bool {
		isUndecided := v.Status == 0 && v.SendBody == 0
		return isUndecided || v.Ticket != ""
	}
	if !slices.ContainsFunc(verdicts, isOpen) || !hasLeft(ctx) { // the latter takes a system call
		return
	}
	inParallel(len(verdicts), func(i int) {
		v := &verdicts[i]
		if v.Ticket != "" {
			d.report(&Report{Ticket: v.Ticket, Ending: lifetime.NotForwarded.String()}, timeout)
		}
		if isOpen(*v) {
			*v = d.cannotDecide(errLeft)
		}
	})
}

func (d *Door) handleWait(ctx *fasthttp.RequestCtx) {
	if b := read(ctx, "tickets", func(*string) error { return nil }, &d.gate.Count.Bad, nil); b != nil {
		verdicts := d.await(b.items, b.timeout)
		d.takeBackIfLeft(ctx, verdicts, b.timeout)
		respond(ctx, &verdictList{Verdicts: verdicts})
	}
}

func (d *Door) handleEnd(ctx *fasthttp.RequestCtx) {
	b := read(ctx, "reports", (*Report).validate, &d.badEnds, nil)
	if b == nil {
		return
	}
	results := make([]Result, len(b.items))
	inParallel(len(b.items), func(i int) {
		results[i] = d.report(&b.items[i], b.timeout)
		if n := d.reports[results[i].State]; n != nil { // a newer owner may know more states
			n.Add(1)
		}
	})
	respond(ctx, &resultList{Results: results})
}

// read returns the batch of a call. If the call is invalid, it responds and returns nil.
func read[T any](ctx *fasthttp.RequestCtx, list string, validate func(*T) error, bad *gate.Counter, refused refusal.Func) *batch[T] {
	if !ctx.IsPost() {
		bad.Add(1)
		httpcall.Refuse(ctx, &transport.Problem{
			Status: fasthttp.StatusMethodNotAllowed, Check: -1,
			Detail: fmt.Sprintf("method %s on %s; send POST", door.Quote(ctx.Method()), ctx.Path()),
		})
		ctx.Response.Header.Set(fasthttp.HeaderAllow, fasthttp.MethodPost)
		return nil
	}
	b, problem := parseBatch(ctx.Request.Body(), list, validate)
	if length := ctx.Request.Header.ContentLength(); length > len(ctx.Request.Body()) { // the server has not read it
		problem = &transport.Problem{
			Status: fasthttp.StatusRequestEntityTooLarge, Check: -1,
			Detail: fmt.Sprintf("the body is %d bytes, which exceeds --max-body; attach no more than send_body says", length),
		}
	}
	if problem != nil {
		bad.Add(1)
		refused.Report(httpcall.Peer(ctx), errors.New(problem.Detail))
		httpcall.Refuse(ctx, problem)
	}
	return b
}

func respond(ctx *fasthttp.RequestCtx, response any) {
	ctx.SetContentType("application/json")
	_ = json.NewEncoder(ctx).Encode(response) // neither the types nor the writer can fail
}

// logPanic is deferred by goroutines that outlive their call. One request must not end the process.
func (d *Door) logPanic() {
	if p := recover(); p != nil {
		d.gate.Log.Error("panic while serving a request; please report this bug", "panic", fmt.Sprint(p), "stack", string(debug.Stack()))
	}
}
