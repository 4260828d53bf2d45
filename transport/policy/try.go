package policy

import (
	"cmp"
	"errors"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/netip"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine"
	"github.com/stint-limiter/stint/transport/internal/engine/jwt"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
	"github.com/stint-limiter/stint/transport/internal/grpcstatus"
	"github.com/stint-limiter/stint/transport/internal/local"
	"github.com/stint-limiter/stint/transport/policy/internal/describe"
)

// This file implements dry runs: sample requests go through the same code as in an integration,
// with local counters.

// TryOptions describes the sample requests for [Try], [Explain] and [Keys].
type TryOptions struct {
	Method string // default: GET
	URL    string // /path?query, or http://host/path?query
	Header http.Header
	Body   []byte
	// Certificate is the client certificate, which counts as verified. It may be nil.
	Certificate Certificate
	// Claims is a JSON object that stands for the payload of a valid token. It may be nil.
	Claims []byte
	// Attributes are values that the application supplies by name. Each must be an attribute of the policy.
	Attributes map[string]string
	// Descriptor is an Envoy descriptor. If it is set, the fields above are ignored.
	Descriptor []Entry
	From       netip.Addr // the peer address; default: 192.0.2.1
	// N is the number of requests. If it is 0, Try sends requests until one is denied, up to
	// [MaxTry].
	N     int
	Every time.Duration // the interval between requests; 0 sends them all at once
	Now   time.Time     // the time of the first request; default: now
	// Answer is the API's response to each request, received before the next request is sent. If it
	// is nil, all requests stay in flight.
	Answer *TryAnswer
	// Messages makes [Try] send N messages on the WebSocket or gRPC stream that the request opens,
	// instead of N requests. Rules with `per: message` count them.
	Messages bool
	// MessageSize is the size of each message in bytes.
	MessageSize int64
}

// A TryAnswer is a simulated API response, for rules whose cost or outcome depends on it.
type TryAnswer struct {
	Status int
	Header http.Header
	Body   []byte
	Size   int64 // the body size if Body is not set; 0 if unknown
}

// MaxTry is the maximum number of requests that [Try] sends. It is enough to exhaust a limit of
// 100,000 and takes less than a second.
const MaxTry = 200_000

// trial returns the sample request, and a trial sized for a single caller.
func (o *TryOptions) trial(p *Policy) (*Trial, *Request, error) {
	now := bucket.Instant(cmp.Or(o.Now, time.Now()).UnixMicro())
	t := &Trial{policy: p, node: local.New(now, 1, 1<<16)}
	r, err := o.request(p)
	return t, r, err
}

func (o *TryOptions) request(p *Policy) (*Request, error) {
	if err := p.checkClaims(o.Claims); err != nil {
		return nil, err
	}
	if err := p.checkSupplied(o.Attributes); err != nil {
		return nil, err
	}
	if len(o.Descriptor) > 0 {
		r := OfDescriptor(o.Descriptor)
		return &r, nil
	}
	u, err := url.ParseRequestURI(o.URL)
	if err != nil {
		return nil, fmt.Errorf("invalid URL %q: expected /path?query or http://host/path?query: %w", o.URL, err)
	}
	header, length, err := o.framedHeader()
	if err != nil {
		return nil, err
	}
	peer := cmp.Or(o.From, netip.AddrFrom4([4]byte{192, 0, 2, 1}))
	r := &Request{
		Method: cmp.Or(o.Method, http.MethodGet),
		URI:    o.URL,
		Peer:   peer,
		Host:   cmp.Or(o.Header.Get("Host"), u.Host),
		Header: header.Values,
		Claims: o.Claims,
	}
	r.ContentLength, r.HasContentLength = length, true
	r.Certificate = o.Certificate
	r.Attributes = o.Attributes
	if len(o.Body) > 0 {
		r.Stream = WholeBody(o.Body)
	}
	return r, nil
}

// framedHeader returns the headers that a server passes on for this request, and the length of the
// body, which is -1 if it is chunked. An explicit Content-Length stands for a body of that size.
func (o *TryOptions) framedHeader() (header http.Header, length int64, err error) {
	header = http.Header{}
	maps.Copy(header, o.Header)
	if len(header.Values("Transfer-Encoding")) > 0 {
		header.Del("Transfer-Encoding")
		header.Del("Content-Length")
		return header, -int64(min(len(o.Body), 1)), nil
	}
	if declared := header.Get("Content-Length"); declared != "" {
		length, err = strconv.ParseInt(declared, 10, 64)
		if err != nil || length < 0 {
			return nil, 0, fmt.Errorf("invalid Content-Length %q: expected a number of bytes", declared)
		}
		return header, length, nil
	}
	if len(o.Body) > 0 {
		header.Set("Content-Length", strconv.Itoa(len(o.Body)))
	}
	return header, int64(len(o.Body)), nil
}

// Try sends the sample requests through the policy in simulated time. It writes the first, the last
// allowed and the first denied response in HTTP format, each with a label, followed by the totals.
func Try(p *Policy, o TryOptions, w io.Writer) error {
	t, r, err := o.trial(p)
	if err != nil {
		return err
	}
	if o.N < 0 || o.N > MaxTry || o.Every < 0 || o.Every > 366*24*time.Hour {
		return fmt.Errorf("cannot send %d requests at intervals of %v: the maximum is %d requests, at most 366 days apart", o.N, o.Every, MaxTry)
	}
	// delayed is the first queued request, and last the last allowed one
	var first, delayed, last, denied triedRequest
	start := t.node.Now
	a := &t.Answer
	sent := 0
	allowed := 0
	t.explainToken(r, "# ", w)
	if p.ShowsQuota(r) {
		fmt.Fprintln(w, "# this is the quota_page: stint proxy and the middleware serve it directly, and it is not counted")
		return t.showQuota(r, w)
	}
	if o.Messages {
		return t.tryMessages(r, &o, w)
	}
	if plan, _ := t.planOfMessage(r, o.MessageSize); len(plan.Checks) > 0 {
		fmt.Fprintln(w, "# rules count the messages of this request's stream; use --messages to send some")
	}
	for sent < cmp.Or(o.N, MaxTry) && (o.N > 0 || denied.n == 0) {
		arrival := start.Add(time.Duration(sent) * o.Every)
		sent++
		if err := t.admit(r, arrival); err != nil {
			return err
		}
		if len(t.Plan.Checks) == 0 && !t.failsClosed {
			fmt.Fprintf(w, "# no rule counts this request: it is not limited\n%s", describe.Response(a))
			return nil
		}
		one := triedRequest{sent, arrival.Sub(start), "", describe.Response(a)}
		if waited := t.node.Now.Sub(arrival); a.Allowed && waited > 0 && delayed.n == 0 {
			delayed = one
			delayed.by = waited.Round(time.Millisecond).String()
		}
		if sent == 1 {
			first = one
		}
		if a.Allowed {
			allowed++
			last = one
			if o.Answer != nil {
				t.settle(o.Answer)
			}
		} else if denied.n == 0 {
			denied = one
			if a.By != nil {
				denied.by = a.Rule + " " + a.By.Text
			} else if t.failsClosed {
				fmt.Fprintf(w, "# %s\n", failsClosedText)
			}
		}
	}
	first.write(w, "the first")
	if delayed.n > 0 {
		delayed.write(w, "the first queued, delayed by "+delayed.by)
	}
	if last.n > 1 && (denied.n == 0 || last.n < denied.n || last.n == sent) {
		last.write(w, "the last allowed")
	} else if last.n > 1 {
		last.write(w, "the last allowed, after denials")
	}
	if denied.n > 1 {
		denied.write(w, "the first denied, by "+denied.by)
	}
	if o.Answer == nil && slices.ContainsFunc(t.Plan.own().Settlings(), func(s engine.Settling) bool { return s.SettlementRule != nil }) {
		fmt.Fprintln(w, "# all of these requests are still in flight; use --answer STATUS to complete each one before the next")
	}
	for _, c := range t.Plan.Checks {
		if c.Tenant != nil {
			fmt.Fprintf(w, "# rule %s is fair: %s is the only tenant here, so it has the whole limit; "+
				"policy test and policy replay can mix tenants\n", c.Limits[0].Rule, c.Tenant.Name)
		}
	}
	_, err = fmt.Fprintf(w, "# %d sent, %d allowed, %d denied\n", sent, allowed, sent-allowed)
	return err
}

// admit decides a request that arrives at the given time. If it is queued, the clock advances.
func (t *Trial) admit(r *Request, arrival bucket.Instant) error {
	t.node.Now = max(t.node.Now, arrival) // queued requests may have advanced the clock
	if err := t.evaluate(r, true); err != nil {
		return fmt.Errorf("evaluate the policy: %w", err)
	}
	for !t.Answer.Allowed && !t.failsClosed {
		turn := Turn{Waited: t.node.Now.Sub(arrival)}
		turn.Add(&t.Plan, t.Decisions)
		if !turn.MayWait() {
			break
		}
		t.node.Now = t.node.Now.Add(turn.Next)
		t.decide()
	}
	return nil
}

type triedRequest struct {
	n    int // the request's number, starting at 1
	at   time.Duration
	by   string // what denied it
	text []byte
}

func (t *triedRequest) write(w io.Writer, what string) {
	at := ""
	if t.at > 0 {
		at = ", after " + t.at.String()
	}
	fmt.Fprintf(w, "# request %d%s: %s\n%s\n", t.n, at, what, t.text)
}

// A Trial decides requests as a node would, with real counters, but locally and in simulated time.
// It is not safe for concurrent use.
type Trial struct {
	// Status is the API's response status for the next request, which `outcomes` uses to decide
	// whether it counts. If it is 0, every request counts.
	Status int
	// Size is the size of that response in bytes, or 0 if unknown.
	Size int64

	Plan Plan
	// Decisions are the decisions for Plan's checks, and Answer is the resulting response. Both are
	// valid until the next request.
	Decisions []transport.Decision
	Answer    Answer

	policy   *Policy
	node     *local.Node
	stream   *engine.Stream // if set, the trial decides messages instead of requests
	requests int
	received int64 // the size of the last request's body
	// failsClosed means that the last request was refused, because the key of its token is missing.
	failsClosed bool
	request     transport.Request // reused to avoid allocation
}

const (
	trialPartitions = 1 << 10
	// A trial expires the counters of one partition after this many requests. A full sweep then
	// takes 131,072 requests, so most counters of a busy trial are live.
	trialExpiresEvery = 1 << 7
)

// NewTrial returns a trial that holds at most maxLines counters. A caller needs one counter per
// limit, of about 80 bytes.
func NewTrial(p *Policy, maxLines int) *Trial {
	return &Trial{policy: p, node: local.New(0, trialPartitions, maxLines)}
}

// Ask decides one request at time now, which must not be earlier than the previous request.
//
// An error ([ErrKeys] or [ErrLimits]) means that the policy cannot be applied in full. The checks
// that fit are still decided, as on a node with failure_mode `allow`. A trial does not know how
// long requests run, so it never enforces concurrency limits.
func (t *Trial) Ask(r *Request, now time.Time) error {
	t.node.Now = bucket.Instant(now.UnixMicro())
	err := t.evaluate(r, t.Status != 0)
	if t.requests%trialExpiresEvery == 0 {
		t.node.Table.Expire(t.node.Now, 1)
	}
	if t.Plan.Job != 0 && t.Answer.Allowed {
		t.settle(&TryAnswer{Status: t.Status, Size: t.Size})
	}
	if errors.Is(err, ErrPlaces) {
		return nil
	}
	return err
}

// evaluate plans a request and decides it. seesResponse is ignored for a descriptor, because
// Envoy's rate limit filter never reports the response.
func (t *Trial) evaluate(r *Request, seesResponse bool) error {
	t.requests++
	body, _ := r.Stream.(WholeBody)
	t.received = max(r.ContentLength, body.Length())
	t.Plan.Job = 0
	err := t.plan(r, seesResponse)
	t.failsClosed = engine.LacksKey(err) && !FailureMode(err, transport.Allow).Allows()
	if t.failsClosed {
		t.refuse()
		return nil
	}
	if engine.LacksKey(err) {
		err = nil
	}
	t.Plan.Protocol = ProtocolOf(r)
	for range t.Plan.Lines { // queueing depends on every limit that denies the request
		for i := range t.Plan.Checks {
			t.Plan.Checks[i].Each = true
		}
		break
	}
	t.decide()
	return err
}

func (t *Trial) plan(r *Request, seesResponse bool) error {
	if t.stream != nil {
		return t.policy.own().PlanMessage(r, t.stream, t.node.Now, t.Plan.own())
	}
	if seesResponse && len(r.Descriptor) == 0 {
		t.Plan.Job = bucket.JobID(t.requests)
	}
	return t.policy.Plan(r, t.node.Now, &t.Plan)
}

// refuse responds as a node does if the failure mode denies a request. It spends nothing.
func (t *Trial) refuse() {
	t.Decisions = make([]transport.Decision, len(t.Plan.Checks))
	for i := range t.Decisions {
		t.Decisions[i].By, t.Decisions[i].Via = -1, transport.ViaUnavailable
	}
	problem := transport.Problem{Status: http.StatusServiceUnavailable, Detail: "the rate limiter is temporarily unavailable", Check: -1}
	t.Answer = Answer{
		Status:  problem.Status,
		Headers: []Header{{Name: "Content-Type", Value: transport.ProblemType}, {Name: "Retry-After", Value: "1"}},
		Body:    problem.AppendJSON(nil),
	}
}

// failsClosedText explains the response of refuse.
const failsClosedText = "the key to verify the request's token is missing, and failure_mode is deny"

func (t *Trial) decide() {
	t.request.Checks = t.Plan.Checks
	transport.Together(t.node, &t.request)
	t.Decisions = t.request.Decisions
	t.policy.Render(&t.Plan, t.Decisions, t.node.Now, &t.Answer)
}

// settle settles an allowed request with the API's response.
func (t *Trial) settle(with *TryAnswer) {
	work := t.Plan.Work(t.Decisions)
	if work == nil {
		return
	}
	work.Received(t.received)
	work.Read(with.Body)
	if size := cmp.Or(int64(len(with.Body)), with.Size); size > 0 {
		work.Sent(size)
	}
	status := grpcstatus.HTTPStatus(with.Status, with.Header[grpcstatus.Header])
	t.node.Check(&transport.Request{Checks: work.Settle(status, with.Header.Values)})
}

// Counts reports whether the last request counts under the plan's check with the given index,
// taking the API's response into account.
func (t *Trial) Counts(check int) bool {
	if t.Plan.Job == 0 || t.Plan.own().Settlings()[check].SettlementRule == nil {
		return true
	}
	outcomes := &t.Plan.own().Settlings()[check].Outcomes
	return outcomes.Count(t.Status) || (t.Status == grpcstatus.ClientClosed && outcomes.CountUnknown())
}

// Hits returns the final cost of the last request under the plan's check with the given index.
func (t *Trial) Hits(check int) int64 {
	if !t.Counts(check) {
		return 0
	} else if s := t.Plan.own().Settlings(); t.Plan.Job != 0 && t.Size > 0 && s[check].SettlementRule != nil && s[check].Cost.Size != "" {
		return s[check].Cost.HitsOf(t.Size)
	}
	return t.Plan.own().Estimate(check)
}

// Forgotten returns the number of counters that were evicted before their windows ended, or could
// not be created, because the trial was full. Their callers may have been allowed too many
// requests.
func (t *Trial) Forgotten() uint64 {
	s := t.node.Table.Stats()
	return s.Evicted + s.Full
}

// checkSupplied returns an error if a simulated request supplies a value that the policy would ignore.
func (p *Policy) checkSupplied(attributes map[string]string) error {
	known := p.own().Identity().AttributeNames()
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if !slices.Contains(known, name) {
			return fmt.Errorf("the policy has no attribute %s; it has: %s", yamlfile.Quote(name), strings.Join(known, ", "))
		}
	}
	return nil
}

// checkClaims returns an error if the claims of a sample request cannot be used.
func (p *Policy) checkClaims(claims []byte) error {
	if claims == nil {
		return nil
	}
	if p.own().Identity().JWT == nil {
		return errors.New("claims have no effect, because the policy has no jwt section")
	}
	_, err := jwt.ParseClaims(claims, nil)
	return err
}
