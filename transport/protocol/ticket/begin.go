package ticket

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"maps"
	"net/http"
	"net/netip"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/admission/gate"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/door/refusal"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// validate also moves the attributes that replace the method, the path and the host to their fields.
func (r *Request) validate() error {
	if len(r.Attributes) > wire.MaxAttributes {
		return fmt.Errorf("attributes has more than %d entries", wire.MaxAttributes)
	}
	r.Method, r.Path = cmp.Or(r.Attributes["method"], r.Method), cmp.Or(r.Attributes["path"], r.Path)
	if r.Attributes["path"] != "" {
		r.PathAlias = ""
	}
	if r.Headers == nil {
		r.Headers = Headers{}
	}
	if host, ok := r.Attributes["host"]; ok {
		r.Headers["Host"] = []string{host}
	}
	r.takeCallback()
	for _, own := range [...]string{"method", "path", "host"} {
		delete(r.Attributes, own)
	}
	if r.Path == "*" { // OPTIONS may have it
		r.Path = "/"
	}
	switch {
	case r.Method == "":
		return errors.New("method is missing")
	case !strings.HasPrefix(r.Path, "/") && !strings.Contains(r.Path, "://"): // no pattern would match it
		return fmt.Errorf("path is %s; it must start with /", door.Quote(r.Path))
	case r.PathAlias != "" && !strings.HasPrefix(r.PathAlias, "/"):
		return fmt.Errorf("path_alias is %s; it must start with /", door.Quote(r.PathAlias))
	case r.Size < -1:
		return errors.New("size must be the length of the body, or -1 if it is not known")
	}
	// An end user can spoof the start of an address list, and would get a new counter for each request.
	for _, ip := range [...]string{r.Peer, r.Attributes["ip"]} {
		if request.IsAddressList(ip) {
			return fmt.Errorf("%s is a list of addresses; send only one", door.Quote(ip))
		}
	}
	return nil
}

// takeCallback moves the entries that describe the application's function out of the attributes.
func (r *Request) takeCallback() {
	leftOut, hasLeftOut := r.Attributes[LeftOutEntry]
	undefined, hasUndefined := r.Attributes[UndefinedEntry]
	if !hasLeftOut && !hasUndefined {
		return
	}
	delete(r.Attributes, LeftOutEntry)
	delete(r.Attributes, UndefinedEntry)
	c := &request.Callback{LeftOut: namesIn(leftOut), Undefined: namesIn(undefined)}
	c.IsSilent = len(r.Attributes)+len(c.LeftOut)+len(c.Undefined) == 0
	r.callback = c
}

// namesIn returns at most wire.MaxAttributes names, because each source of a policy is looked up in them.
func namesIn(entry string) (names []string) {
	for name := range strings.FieldsSeq(entry) {
		if names = append(names, name); len(names) == wire.MaxAttributes {
			break
		}
	}
	return names
}

// begin decides a request, or says what must happen first.
func (d *Door) begin(r *Request, from netip.Addr, timeout time.Duration) Verdict {
	policies, err := d.policiesFor(r)
	if err != nil {
		d.gate.Count.Unavailable.Add(1)
		if refusal.CauseOf(err) == refusal.Policy {
			d.gate.Refused.Report(from, err)
		}
		return d.cannotDecide(err)
	}
	if !r.withholds() {
		return d.beginUnder(policies, r, nil, timeout)
	}
	in := d.inputsOf(r.Policy, policies)
	v := d.beginUnder(policies, r, in, timeout)
	v.Reads = in.answerTo(r)
	return v
}

// beginUnder takes nil for in if the middleware withholds nothing.
func (d *Door) beginUnder(policies []*policy.Policy, r *Request, in *inputs, timeout time.Duration) Verdict {
	request := d.requestOf(r, policies)
	if r.Peek && !r.isFirst() {
		return d.peek(policies, &request, timeout)
	}
	if in != nil {
		if sendMethod := r.lacksMethod(policies, &request); sendMethod || in.areWithheldFrom(r) {
			return Verdict{Status: http.StatusNoContent, SendMethod: sendMethod}
		}
	}
	for _, p := range policies {
		if p.ShowsQuota(&request) {
			return d.quotaPage(p, &request, timeout)
		}
	}
	b := &beginning{call: admission.NewCall(), headers: r.Headers, namesHolder: r.namesHolder, warnings: d.warnings(r, &request, policies)}
	b.inputs = in
	b.call.Request, b.call.Timeout = request, timeout
	b.call.Integration = setupcheck.Middleware
	d.setBody(b, r)
	mayLackBody := b.call.Unread != nil && (!b.isExcerpt || in.readsWholeBody)
	b.call.BodyBeforeKey = mayLackBody && slices.ContainsFunc(policies, func(p *policy.Policy) bool {
		return p.Identity().Names.MayNeedBodyOf(&b.call.Request) // middleware takes no send_body from a queue
	})
	if gate.LongestWait(policies) > 0 {
		return d.decideOrQueue(b, policies)
	}
	d.decide(b, policies)
	return d.conclude(b)
}

// A beginning is a request until middleware has its verdict.
type beginning struct {
	call     *admission.Call
	headers  Headers
	warnings []string
	received int64 // the least size of a body that is too long to send

	inputs    *inputs // nil if the middleware withholds nothing
	isExcerpt bool    // the body has only the fields of inputs
	wholeBody wholeBodyNeed

	namesHolder bool
}

var errStopping = errors.New("the node is shutting down")

// policiesFor returns the named policy, or else the default ones.
func (d *Door) policiesFor(r *Request) ([]*policy.Policy, error) {
	if d.isStopping() {
		return nil, errStopping
	}
	if defaults := d.gate.Unnamed(); r.Policy == "" && len(defaults) > 0 {
		return defaults, nil
	}
	p, err := d.gate.Named(d.gate.Policies(), r.Policy)
	if err != nil {
		return nil, err
	}
	return []*policy.Policy{p}, nil
}

func (d *Door) cannotDecide(err error) Verdict {
	v := Verdict{Allowed: true}
	if !d.gate.FailureMode.Allows() {
		v = problemVerdict(&transport.Problem{Status: http.StatusServiceUnavailable, Detail: "the rate limiter is temporarily unavailable", Check: -1})
	}
	v.Via, v.Error = transport.ViaUnavailable.String(), err.Error()
	return v
}

var loopback = netip.AddrFrom4([4]byte{127, 0, 0, 1})

func (d *Door) requestOf(r *Request, policies []*policy.Policy) request.Request {
	out := request.Request{
		Method: r.Method, URI: r.Path, Host: r.Headers.first("Host"), Header: r.Headers.values,
		Peer: caller.ParseAddr(r.Peer), Attributes: r.Attributes, Callback: r.callback, Edge: true,
	}
	request.SetAlias(&out, r.PathAlias)
	request.SetFormMethods(&out, r.Headers[MethodEntry])
	request.SetHeaderNames(&out, request.HeaderMap(r.Headers))
	_, hasIP := r.Attributes["ip"]
	switch {
	case out.Peer.IsValid() || hasIP:
	case r.Peer != "": // a test client, for example, reports a name
		out.Attributes = map[string]string{"ip": r.Peer}
		maps.Copy(out.Attributes, r.Attributes)
	case trustsLoopback(policies): // the peer of a Unix socket is local
		out.Peer = loopback
	}
	return out
}

func trustsLoopback(policies []*policy.Policy) bool {
	return slices.ContainsFunc(policies, func(p *policy.Policy) bool { return p.TrustsPeer(loopback) })
}

func (d *Door) quotaPage(p *policy.Policy, r *request.Request, timeout time.Duration) Verdict {
	page := p.ReadQuota(d.gate.Checker, r, d.gate.Clock.Now(), time.Now().Add(timeout))
	if page == nil {
		return problemVerdict(&transport.Problem{Status: http.StatusServiceUnavailable, Detail: "quota information is temporarily unavailable", Check: -1})
	}
	headers := map[string]string{"Content-Type": "application/json", "Cache-Control": "no-store"}
	return Verdict{Status: http.StatusOK, Headers: headers, Body: string(page)}
}

func (d *Door) setBody(b *beginning, r *Request) {
	body := gate.RemoteBody{Declared: r.Size, IsWhole: r.isGiven(), Bytes: r.bytes}
	if r.TooLong && !body.IsWhole {
		body.Declared = cmp.Or(r.Size, -1)
		body.AtLeast = d.gate.MaxBody + 1
	}
	d.gate.SetBody(b.call, body)
	b.received = body.AtLeast
	request.WatchWholeBody(&b.call.Request, &b.wholeBody.isNeeded)
	if b.isExcerpt = b.inputs != nil && r.Headers[excerptEntry] != nil; b.isExcerpt {
		b.call.Unread = &b.wholeBody
	}
}

func (d *Door) decide(b *beginning, policies []*policy.Policy) {
	if d.gate.Tracer != nil {
		b.call.Span = gate.StartSpan(context.Background(), b.headers.first)
	}
	d.gate.Begin(b.call, policies...)
}

var tooManyRunning = transport.Problem{Status: http.StatusServiceUnavailable, Detail: "too many requests are in progress; retry shortly", Check: -1}

// conclude returns the verdict of a decided request. It ends the request unless that gets a ticket.
func (d *Door) conclude(b *beginning) Verdict {
	c := b.call
	if c.Problem == &admission.BodyRequired {
		c.Release()
		fieldsWillDo := b.inputs != nil && !b.isExcerpt && !b.wholeBody.isNeeded
		return Verdict{SendBody: d.gate.MaxBody, SendFields: fieldsWillDo}
	}
	v := verdictOf(c)
	if b.namesHolder {
		v.holder = d.holderOf(c.Round())
	}
	if c.Allowed {
		v.RequestHeaders = b.requestHeaders()
	}
	if !c.Allowed || c.Work == nil || !d.run(b, &v) {
		d.endAtOnce(c, &v)
	}
	v.Warnings = b.warnings
	n := &d.gate.Count
	n.Allowed.AddIf(v.Allowed)
	n.Denied.AddIf(!v.Allowed)
	n.Unavailable.AddIf(v.Via == transport.ViaUnavailable.String())
	return v
}

// endAtOnce ends a request that has no ticket. If it needed one, the failure mode decides.
func (d *Door) endAtOnce(c *admission.Call, v *Verdict) {
	defer c.Release()
	d.gate.Count.Unplanned.AddIf(c.PlanError != nil)
	switch {
	case !c.Allowed:
		return
	case c.Work == nil:
		c.End(0, nil)
		return
	case !d.gate.FailureMode.Allows() || c.Work.MustBeFollowed():
		*v = problemVerdict(&tooManyRunning)
	}
	v.Via = transport.ViaUnavailable.String()
	c.EndUnfollowed(v.Allowed)
}

// requestHeaders returns the changes that the proxy makes to an allowed request.
func (b *beginning) requestHeaders() map[string]string {
	changes := map[string]string{}
	if c := b.call; len(c.WouldDeny) > 0 || b.headers.values(admission.WouldDenyHeader) != nil {
		changes[admission.WouldDenyHeader] = strings.Join(c.WouldDeny, ", ")
	}
	if w := b.call.Work; w != nil && b.headers.values("Accept-Encoding") != nil {
		if _, enforced := w.Needs(); enforced.Body {
			changes["Accept-Encoding"] = ""
		}
	}
	return changes
}

func verdictOf(c *admission.Call) Verdict {
	v := Verdict{Allowed: c.Allowed, Status: c.Status, Headers: headersOf(c), Body: string(c.Body), Shadow: c.WouldDeny}
	if c.Problem != nil {
		v = problemVerdict(c.Problem)
	}
	if d := c.Decision; d != nil && c.By != nil {
		v.By, v.Rule, v.Via = c.By.Text, c.By.Rule, d.Via.String()
		v.Current, v.Never = d.Current, d.Never && !c.Allowed
		v.ResetMs, v.RetryMs = milliseconds(d.Reset), milliseconds(d.Retry)
		if !c.By.IsBlock() {
			v.Limit, v.Remaining = d.Limit, d.Remaining
		}
	}
	if c.Unavailable && (c.Allowed || v.Via == "") {
		v.Via = transport.ViaUnavailable.String()
	}
	return v
}

func problemVerdict(p *transport.Problem) Verdict {
	headers := map[string]string{"Content-Type": transport.ProblemType, "Retry-After": "1"}
	return Verdict{Status: p.Status, Headers: headers, Body: string(p.AppendJSON(nil))}
}

// headersOf returns the headers of a call, of which a later one replaces an earlier one.
func headersOf(c *admission.Call) map[string]string {
	all := make(map[string]string, len(c.Headers))
	for i, h := range c.Headers {
		if !slices.ContainsFunc(c.Headers[i+1:], func(later response.Header) bool { return strings.EqualFold(later.Name, h.Name) }) {
			all[h.Name] = h.Value
		}
	}
	return all
}

func milliseconds(d time.Duration) int64 { return int64((d + time.Millisecond - 1) / time.Millisecond) }
