package native

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"time"

	"github.com/valyala/fasthttp"
	"golang.org/x/time/rate"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission/gate"
	"github.com/stint-limiter/stint/transport/diagnosis/sentrules"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/door/holders"
	"github.com/stint-limiter/stint/transport/protocol/wire"
	"github.com/stint-limiter/stint/transport/server/httpcall"
)

// Path is the path of the endpoint.
const Path = wire.Path

// Config configures a [Door].
type Config = door.Config

// A Door is the handler for POST /v1/check. Create one with [New]. It is safe for concurrent use.
type Door struct {
	// Missing reports whether the cluster has a policy that this node has not loaded. It is called
	// when a check's policy is not found, with the policy's name, or "" if the check names none. If
	// it returns true, the failure mode applies; otherwise the request gets a 400. If nil, no
	// policy is considered missing. Set it before serving. It must be safe for concurrent use.
	Missing func(policy string) bool
	// Node is this node's name, as in the Holder of a decision. If it is empty, responses name no holders.
	// Set it before serving.
	Node string
	// Freezes may be nil. Set it before serving.
	Freezes Freezes
	// SentRules has the rules that programs have sent with their checks.
	SentRules *sentrules.Registry
	// AutoIDs bounds the automatic IDs that the node keeps.
	AutoIDs wire.AutoIDBudget

	gate          *gate.Gate
	limits        *transport.LimitCache
	warnUnmatched rate.Sometimes
	listeners     listeners
	sessions      sessions
	hints         holders.Hints
}

// New returns a Door. It panics if c.Checker is nil.
func New(c Config) *Door {
	d := &Door{
		gate:          gate.New(c),
		limits:        transport.NewLimitCache(),
		SentRules:     sentrules.NewRegistry(),
		warnUnmatched: rate.Sometimes{Interval: time.Minute},
	}
	d.sessions = sessions{record: d.gate.PassOn, log: d.gate.Log, byID: map[string]*session{}, rules: map[[2]string]bool{}}
	return d
}

// Stats holds a Door's counters. They only increase. A check is one entry of a request's "checks"
// array.
type Stats = door.Stats

// Stats returns the current counters.
func (d *Door) Stats() Stats { return d.gate.Count.Stats() }

// Programs returns the limits of each rule that clients evaluated locally, as package middleware
// does, and sent to this Door.
func (d *Door) Programs() [][]transport.Limit { return d.SentRules.Latest(time.Now()) }

// Handle serves one request. It modifies the request body, because it decodes JSON escapes in
// place.
func (d *Door) Handle(ctx *fasthttp.RequestCtx) {
	if !ctx.IsPost() {
		d.gate.Count.Bad.Add(1)
		httpcall.Refuse(ctx, &transport.Problem{
			Status: fasthttp.StatusMethodNotAllowed, Check: -1,
			Detail: fmt.Sprintf("method %s on %s; send POST", door.Quote(ctx.Method()), Path),
		})
		ctx.Response.Header.Set(fasthttp.HeaderAllow, fasthttp.MethodPost)
		return
	}
	body := bytes.TrimPrefix(ctx.Request.Body(), byteOrderMark)
	if len(body) > transport.MaxRequest {
		d.gate.Count.TooLarge.Add(1)
		httpcall.Refuse(ctx, &transport.Problem{
			Status: fasthttp.StatusRequestEntityTooLarge, Check: -1,
			Detail: fmt.Sprintf("the body is %d bytes; the maximum is %d: send the checks in several requests", len(body), transport.MaxRequest),
		})
		return
	}
	receivedAt := ctx.Time() // fasthttp has just read the clock
	if receivedAt.IsZero() {
		receivedAt = time.Now() // there is no server, as in a test
	}
	c := d.acquire(receivedAt)
	defer c.release()
	c.namesHolders = d.Node != "" && string(ctx.Request.Header.Peek(wire.HoldersHeader)) == "true"
	c.isResent = string(ctx.Request.Header.Peek(wire.ResentHeader)) == "true"
	c.undecided = string(ctx.Request.Header.Peek(wire.UndecidedHeader))
	c.modes = string(ctx.Request.Header.Peek(wire.ModesHeader))
	c.plainKeys = string(ctx.Request.Header.Peek(wire.PlainKeysHeader))
	client := clientOf(ctx.Conn())
	c.client, c.idleConn = client, client
	c.hasGivenUp = httpcall.HasGivenUp(client)
	c.sender = sentrules.UnknownSender + sentrules.Sender(ctx.ConnID())
	json := isJSON(body)
	if err := c.parse(body, json); err != nil {
		d.refuse(ctx, c, err)
		return
	}
	c.decide(ctx.Conn())
	c.checkForFreeze(client)
	if tracer := d.gate.Tracer; tracer != nil {
		tracer.Trace(context.Background(), httpcall.HeaderOf(ctx), receivedAt, c.verdict())
	}
	r := &ctx.Response
	if status := c.writeResponse(json); status != fasthttp.StatusOK {
		r.SetStatusCode(status)
		r.Header.Set(fasthttp.HeaderRetryAfter, "1")
	}
	direct := connectionDoor{
		Door: d, client: client, sender: c.sender, modes: c.modes, plainKeys: c.plainKeys,
		namesHolders: c.namesHolders, isResent: c.isResent, isJSON: json,
	}
	r.Header.SetContentType(direct.MediaType())
	// The fast path does not see the headers, which carry the trace context and what was undecided.
	if k, ok := ctx.Conn().(httpcall.Keeper); ok && d.gate.Tracer == nil && c.undecided == "" {
		k.Keep(&ctx.Request.Header, direct)
	}
	r.SetBody(c.out)
}

// Answer implements [httpcall.Direct] for valid MessagePack requests. It leaves invalid ones to Handle,
// which reports the error, and those that wait.
func (d *Door) Answer(out, body []byte, receivedAt time.Time) (response []byte, status int) {
	return connectionDoor{Door: d, sender: sentrules.UnknownSender}.Answer(out, body, receivedAt)
}

// A connectionDoor is the httpcall.Direct of one connection. It has what the fast path cannot read from a request.
type connectionDoor struct {
	*Door
	client       clientConn // may be nil
	sender       sentrules.Sender
	modes        string
	plainKeys    string
	namesHolders bool
	isResent     bool
	isJSON       bool // it declines the other format, because the connection caches the head of the response
}

func (d connectionDoor) MediaType() string {
	if d.isJSON {
		return wire.TypeJSON
	}
	return wire.TypeMsgpack
}

func (d connectionDoor) Answer(out, body []byte, receivedAt time.Time) (response []byte, status int) {
	if len(body) == 0 || isJSON(body) != d.isJSON {
		return out, 0
	}
	c := d.acquire(receivedAt)
	c.sender = d.sender
	c.modes, c.plainKeys, c.namesHolders, c.isResent = d.modes, d.plainKeys, d.namesHolders, d.isResent
	if d.client != nil && receivedAt.UnixNano()-d.client.Waits() >= int64(minAbandonedAge) {
		c.client, c.idleConn = d.client, d.client
		c.hasGivenUp = httpcall.HasGivenUp(d.client)
	}
	own := c.out
	defer func() {
		c.out = own // out belongs to the connection
		c.release()
	}()
	if d.isJSON { // escapes are decoded in place, and Handle may yet need the original
		c.bodyCopy = append(c.bodyCopy[:0], body...)
		body = c.bodyCopy
	}
	if err := c.parse(body, d.isJSON); err != nil || c.wait > 0 {
		return out, 0
	}
	c.decide(nil)
	c.checkForFreeze(d.client)
	c.out = out
	status = c.writeResponse(d.isJSON)
	return c.out, status
}

// MediaType implements httpcall.Direct.
func (d *Door) MediaType() string { return wire.TypeMsgpack }

// Windows programs put byteOrderMark in front of UTF-8. No MessagePack map starts with it.
var byteOrderMark = []byte("\uFEFF")

// isUTF16 reports whether a body is JSON in UTF-16 or UTF-32. Such a body has a byte-order mark or
// a NUL beside its brace.
func isUTF16(body []byte) bool {
	if len(body) < 2 {
		return false
	}
	switch string(body[:2]) {
	case "\xff\xfe", "\xfe\xff", "{\x00", "\x00{", "\x00\x00":
		return true
	}
	return false
}

// isJSON reports whether the body is JSON. JSON begins with white space or a brace, and a
// MessagePack map with neither.
func isJSON(body []byte) bool {
	for _, b := range body {
		switch b {
		case ' ', '\t', '\n', '\r':
		default:
			return b == '{'
		}
	}
	return false
}

// parse reads the body into the call.
func (c *call) parse(body []byte, json bool) error {
	c.policies = c.door.gate.Policies()
	c.mayWait = len(c.policies) > 0 && bytes.Contains(body, []byte("wait_ms"))
	if isUTF16(body) {
		return errors.New("the body is UTF-16 or UTF-32; send UTF-8")
	}
	if json {
		c.json.reset(body)
		return c.read(&c.json)
	}
	if len(body) == 0 {
		return errors.New(`the body is empty; send {"checks":[{"key":"…","limits":["100/1m"]}]} or the same in msgpack`)
	}
	if t := body[0]; t&0xf0 != 0x80 && t != 0xde && t != 0xdf {
		return errors.New("the body is neither a JSON object nor a msgpack map; compressed bodies are not supported")
	}
	c.mp.reset(body)
	return c.read(&c.mp)
}

// decide submits all checks to the Checker. conn is that of the client, or nil.
func (c *call) decide(conn net.Conn) {
	c.round.Deadline = c.receivedAt.Add(c.timeout)
	c.applyModes()
	if c.lacksKeys {
		c.planAfterKeys()
	}
	if c.wait > 0 || c.hasTurn {
		c.decideWaiting(conn)
	} else {
		c.door.gate.Decide(&c.round)
	}
	c.replaceUndecided()
	c.door.gate.RecordLatency(&c.round)
}

// refuse responds to an invalid request, and identifies the offending check.
func (d *Door) refuse(ctx *fasthttp.RequestCtx, c *call, err error) {
	p := &transport.Problem{Status: fasthttp.StatusBadRequest, Detail: err.Error(), Check: c.checkIndex}
	if errors.Is(err, errTooMany) {
		p.Status = fasthttp.StatusRequestEntityTooLarge
		d.gate.Count.TooLarge.Add(1)
	} else {
		d.gate.Count.Bad.Add(1)
	}
	d.gate.Refused.Report(httpcall.Peer(ctx), err)
	httpcall.Refuse(ctx, p)
}
