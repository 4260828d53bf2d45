package dryrun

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
	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/describe"
	"github.com/stint-limiter/stint/transport/policy/jwt"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file implements `policy try`: sample requests go through a Trial.

// TryOptions describes the sample requests for [Try], [Explain] and [Keys].
type TryOptions struct {
	Method string // default: GET
	URL    string // /path?query, or http://host/path?query
	Header http.Header
	Body   []byte
	// Certificate is the client certificate, which counts as verified. It may be nil.
	Certificate request.Certificate
	// Claims is a JSON object that stands for the payload of a valid token. It may be nil.
	Claims []byte
	// Attributes are values that the application supplies by name. Each must be an attribute of the policy.
	Attributes map[string]string
	// Descriptor is an Envoy descriptor. If it is set, the fields above are ignored.
	Descriptor []request.Entry
	From       netip.Addr // the peer address; default: 192.0.2.1
	// Direct sends the request straight to stint proxy, which trusts its headers only if From is a
	// trusted proxy. Otherwise a gateway asks about the request, and its headers are trusted.
	Direct bool
	// N is the number of requests. If it is 0, Try sends requests until one is denied, up to
	// [MaxTry]. It sends only one if so many could not reach a limit.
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

// MaxTry is the maximum number of requests that [Try] sends. It is enough to exhaust a limit of 100,000.
const MaxTry = 200_000

// trial returns the sample request, and a trial sized for a single caller.
func (o *TryOptions) trial(p *policy.Policy) (*Trial, *request.Request, error) {
	now := bucket.Instant(cmp.Or(o.Now, time.Now()).UnixMicro())
	r, err := o.Request(p)
	return newTrialAt(p, now), r, err
}

// Request returns the request that the options describe.
func (o *TryOptions) Request(p *policy.Policy) (*request.Request, error) {
	if err := checkClaims(p, o.Claims); err != nil {
		return nil, err
	}
	if err := checkSupplied(p, o.Attributes); err != nil {
		return nil, err
	}
	if len(o.Descriptor) > 0 {
		r := request.OfDescriptor(o.Descriptor)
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
	r := &request.Request{
		Method: cmp.Or(o.Method, http.MethodGet),
		URI:    o.URL,
		Peer:   peer,
		Host:   cmp.Or(o.Header.Get("Host"), u.Host),
		Header: header.Values,
		Claims: o.Claims,
	}
	r.ContentLength, r.HasContentLength = length, true
	r.Certificate, r.Edge = o.Certificate, o.Direct
	r.Attributes = o.Attributes
	if len(o.Body) > 0 {
		r.Stream = request.WholeBody(o.Body)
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
func Try(p *policy.Policy, o TryOptions, w io.Writer) error {
	t, r, err := o.trial(p)
	if err != nil {
		return err
	}
	if o.N < 0 || o.N > MaxTry || o.Every < 0 || o.Every > 366*24*time.Hour {
		return fmt.Errorf("cannot send %d requests at intervals of %v: the maximum is %d requests, at most 366 days apart", o.N, o.Every, MaxTry)
	}
	t.explainToken(r, "# ", w)
	if p.ShowsQuota(r) {
		fmt.Fprintln(w, "# this is the quota_page: stint proxy and the middleware serve it directly, and it is not counted")
		return t.showQuota(r, w)
	}
	if t.dependsOnTrust(r, &o) {
		fmt.Fprintf(w, "# this assumes that your gateway has set the headers. stint proxy does not trust them from %s: add --direct to try that\n", r.Peer)
	}
	if o.Messages {
		return t.tryMessages(r, &o, w)
	}
	if plan, _ := t.planOfMessage(r, o.MessageSize); len(plan.Checks) > 0 {
		fmt.Fprintln(w, "# rules count the messages of this request's stream; use --messages to send some")
	}
	run, err := t.sendAll(r, &o)
	if err != nil {
		return err
	}
	first, delayed, last, denied := &run.first, &run.delayed, &run.last, &run.denied
	if run.isUnlimited {
		fmt.Fprintf(w, "# no rule counts this request: it is not limited\n%s", first.text)
		return nil
	}
	if run.failsClosed {
		fmt.Fprintf(w, "# %s\n", failsClosedText)
	}
	first.write(w, "the first")
	if delayed.n > 0 {
		delayed.write(w, "the first queued, delayed by "+delayed.by)
	}
	if last.n > 1 && (denied.n == 0 || last.n < denied.n || last.n == run.sent) {
		last.write(w, "the last allowed")
	} else if last.n > 1 {
		last.write(w, "the last allowed, after denials")
	}
	if denied.n > 1 {
		denied.write(w, "the first denied, by "+denied.by)
	}
	if o.Answer == nil && run.settles {
		fmt.Fprintln(w, "# all of these requests are still in flight; use --answer STATUS to complete each one before the next")
	}
	for _, note := range run.notes {
		fmt.Fprintf(w, "# %s\n", note)
	}
	_, err = fmt.Fprintf(w, "# %d sent, %d allowed, %d denied\n", run.sent, run.allowed, run.sent-run.allowed)
	return err
}

// A tryRun has the totals of Try, and the requests that it shows.
type tryRun struct {
	sent, allowed int
	// delayed is the first queued request, last the last allowed one, and denied the first denied one.
	first, delayed, last, denied triedRequest

	// These describe the first request.
	isUnlimited, failsClosed, settles bool
	isOutOfReach                      bool // MaxTry requests of its cost fit into every limit
	notes                             []string
}

// sendAll sends the requests of Try. Those that wait get their verdicts out of order.
func (t *Trial) sendAll(r *request.Request, o *TryOptions) (run *tryRun, err error) {
	run = new(tryRun)
	start := t.Node.Now
	for run.sent < cmp.Or(o.N, MaxTry) && err == nil && !run.isUnlimited {
		one := triedRequest{n: run.sent + 1, at: time.Duration(run.sent) * o.Every}
		t.simulation().AdvanceTo(start.Add(one.at))
		if o.N == 0 && run.denied.n > 0 {
			break
		}
		allAreAlike := o.Every == 0 && (o.Answer == nil || !run.settles) // an override may expire, and a response may cost more
		if o.N == 0 && run.isOutOfReach && allAreAlike {
			run.notes = append(run.notes, fmt.Sprintf("even %d of these requests would reach no limit; use -n to send several", MaxTry))
			break
		}
		run.sent++
		err = t.send(r, o.Answer, func(c *admission.Call, waited time.Duration) {
			run.add(one, c, waited)
			c.Release()
		})
	}
	t.simulation().Finish()
	return run, err
}

func (run *tryRun) add(one triedRequest, c *admission.Call, waited time.Duration) {
	_, answer := c.PlanOf(0)
	one.text = describe.Response(answer)
	isEarlier := func(than *triedRequest) bool { return than.n == 0 || one.n < than.n }
	if one.n == 1 {
		run.first = one
		run.describe(c)
	}
	if !c.Allowed {
		if answer.By != nil {
			one.by = answer.Rule + " " + answer.By.Text
		}
		if isEarlier(&run.denied) {
			run.denied = one
		}
		return
	}
	run.allowed++
	if one.n > run.last.n {
		run.last = one
	}
	if waited > 0 && isEarlier(&run.delayed) {
		one.by = waited.Round(time.Millisecond).String()
		run.delayed = one
	}
}

func (run *tryRun) describe(c *admission.Call) {
	plan, _ := c.PlanOf(0)
	run.isUnlimited, run.failsClosed = c.Unmatched, c.Problem != nil
	run.settles = slices.ContainsFunc(plan.Settlings(), func(s policy.Settling) bool { return s.SettlementRule != nil })
	run.isOutOfReach = !slices.ContainsFunc(plan.Checks, isWithinReach)
	for _, k := range plan.Checks {
		if k.Tenant != nil {
			run.notes = append(run.notes, fmt.Sprintf("rule %s is fair: %s is the only tenant here, so it has the whole limit; "+
				"policy test and policy replay can mix tenants", k.Limits[0].Rule, k.Tenant.Name))
		}
	}
}

func isWithinReach(c transport.Check) bool {
	return slices.ContainsFunc(c.Limits, func(l transport.Limit) bool { return uint64(l.Max()) < MaxTry*uint64(c.Hits) })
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

// checkSupplied returns an error if a simulated request supplies a value that the policy would ignore.
func checkSupplied(p *policy.Policy, attributes map[string]string) error {
	known := p.Identity().AttributeNames()
	for _, name := range slices.Sorted(maps.Keys(attributes)) {
		if !slices.Contains(known, name) {
			return fmt.Errorf("the policy has no attribute %s; it has: %s", yamlfile.Quote(name), strings.Join(known, ", "))
		}
	}
	return nil
}

// checkClaims returns an error if the claims of a sample request cannot be used.
func checkClaims(p *policy.Policy, claims []byte) error {
	if claims == nil {
		return nil
	}
	if p.Identity().JWT == nil {
		return errors.New("claims have no effect, because the policy has no jwt section")
	}
	_, err := jwt.ParseClaims(claims, nil)
	return err
}

// dependsOnTrust reports whether stint proxy would count r differently, because its peer is not a
// trusted proxy.
func (t *Trial) dependsOnTrust(r *request.Request, o *TryOptions) bool {
	checks := func(r *request.Request) string {
		if o.Messages {
			plan, _ := t.planOfMessage(r, o.MessageSize)
			return checksText(plan)
		}
		plan := policy.Plan{Job: 1}
		if err := t.policy.Plan(r, t.Node.Now, &plan); err != nil {
			return err.Error()
		}
		return checksText(&plan)
	}
	direct := *r
	direct.Edge = true
	return len(o.Descriptor) == 0 && checks(r) != checks(&direct)
}
