package ticket

import (
	"bytes"
	"compress/gzip"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"log/slog"
	"net"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/budget"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/local"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

const testPolicy = `name: api
attributes:
  user:  { header: X-User-Id }
  plan:  { header: X-Plan }
  email: { json: email }
key: [user]
rules:
  plain:   { match: GET /plain, limits: 5/1h }
  pro:     { match: GET /pro, when: { plan: { not: pro } }, limits: 5/1h }
  login:   { match: GET /login, limits: 2/1h, outcomes: 401 }
  slots:   { match: GET /slots, limits: 1 concurrent max=5m }
  account: { match: POST /account, key: [email], limits: 5/1h }
  upload:  { match: POST /upload, limits: 9000000/1h, cost: { expr: request.size, max: 8000000 } }
  tokens:  { match: GET /tokens, limits: 1000/1h, cost: { default: 100, answer: { json: used } } }
  model:   { match: GET /model, limits: [100/1h, 1 concurrent max=5m], cost: { default: 100, answer: { header: X-Cost } } }
  queue:   { match: GET /queue, limits: 1/1s, delay: 20s }
`

// A cluster is a set of doors that share real counters, and keeps the records.
type cluster struct {
	t *testing.T
	*local.Node

	mu          sync.Mutex
	endings     []string
	running     int
	doors       map[string]*Door
	unreachable error // what all queries fail with
	isClustered bool  // the doors know each other as peers
	starts      uint64
}

func inCluster(t *testing.T, test func(c *cluster, d *Door)) {
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, Node: local.New(0, 1, 1<<12), doors: map[string]*Door{}}
		test(c, c.start("n0", door.Config{}))
		time.Sleep(2 * Lifetime)
		synctest.Wait()
		c.mu.Lock()
		defer c.mu.Unlock()
		if c.running != 0 {
			t.Errorf("%d requests have no record, want 0", c.running)
		}
		for name, d := range c.doors {
			if open, used := len(d.table.all()), d.gate.Bodies.Stats().Used; open != 0 || used != 0 {
				t.Errorf("%s has %d tickets that take %d bytes, want none", name, open, used)
			}
		}
	})
}

func (c *cluster) start(name string, config door.Config) *Door {
	config.Checker, config.Policies, config.MaxBody = c, doortest.Policies(c.t, testPolicy), 200_000
	peers := func() (names []string) {
		for other := range c.doors {
			if other != name && c.isClustered {
				names = append(names, other)
			}
		}
		return names
	}
	c.starts++
	d := New(Config{Config: config, Name: name, StartID: c.starts, Query: c.query, Peers: peers})
	c.doors[name] = d
	return d
}

func (c *cluster) query(_ context.Context, member string, query []byte) ([]byte, error) {
	if c.unreachable != nil {
		return nil, c.unreachable
	}
	if c.doors[member] == nil {
		return nil, ErrGone
	}
	return c.doors[member].HandleQuery(query)
}

func (c *cluster) Check(r *transport.Request) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.Now = bucket.Instant(time.Now().UnixMicro())
	c.Node.Check(r)
}

func (c *cluster) Record(r *lifetime.Record) {
	if r.Scope == lifetime.Running {
		return
	}
	c.mu.Lock()
	defer c.mu.Unlock()
	if r.Scope == lifetime.Lost {
		c.endings = append(c.endings, "lost")
		return
	}
	hits := int64(0)
	if r.Ending.WasAllowed() && len(r.Checks) > 0 {
		hits = r.Hits(0)
	}
	c.endings = append(c.endings, fmt.Sprint(r.Ending, " ", hits))
}

func (c *cluster) Running(delta int) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.running += delta
}

func (*cluster) Denied(*transport.Request) bool { return false }
func (*cluster) Blocks([]transport.Check) bool  { return false }
func (*cluster) WatchBlocks(func()) func()      { return func() {} }

var _ lifetime.Node = (*cluster)(nil)

// expectRecords compares the ending and the hits of each record.
func (c *cluster) expectRecords(want ...string) {
	c.t.Helper()
	synctest.Wait()
	c.mu.Lock()
	defer c.mu.Unlock()
	if got, want := strings.Join(c.endings, ", "), strings.Join(want, ", "); got != want {
		c.t.Errorf("the records are %q, want %q", got, want)
	}
}

func post(d *Door, path, body string) (status int, response []byte) {
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetMethod("POST")
	ctx.Request.SetBodyString(body)
	d.Routes()[path](&ctx)
	return ctx.Response.StatusCode(), ctx.Response.Body()
}

func one[T any](c *cluster, d *Door, path, list string, item any, attachment string) T {
	c.t.Helper()
	text, _ := json.Marshal(map[string][]any{list: {item}})
	status, response := post(d, path, string(text)+"\n"+attachment)
	var out map[string][]T
	if err := json.Unmarshal(response, &out); err != nil || status != 200 {
		c.t.Fatalf("POST %s %s = %d %s, want 200", path, text, status, response)
	}
	return append(out["verdicts"], out["results"]...)[0]
}

func (c *cluster) begin(d *Door, r Request) Verdict {
	c.t.Helper()
	return one[Verdict](c, d, BeginPath, "requests", r, "")
}

func get(path string) Request {
	return Request{Method: "GET", Path: path, Peer: "10.0.0.9", Headers: Headers{"x-user-id": {"ann"}}}
}

func (c *cluster) expectState(d *Door, r Report, want State) Result {
	c.t.Helper()
	result := one[Result](c, d, EndPath, "reports", r, "")
	if result.State != want {
		c.t.Errorf("the report %+v got the state %s, want %s", r, result.State, want)
	}
	return result
}

func (c *cluster) expectAllowed(d *Door, path string, want bool) Verdict {
	c.t.Helper()
	v := c.begin(d, get(path))
	if v.Allowed != want {
		c.t.Errorf("GET %s got %+v, want allowed: %v", path, v, want)
	}
	return v
}

func TestAFinalCostNeedsNoTicket(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		if v := c.begin(d, get("/plain")); v.Ticket != "" || v.Headers["X-RateLimit-Remaining"] != "4" || v.Rule != "plain" {
			t.Errorf("the verdict is %+v, want 4 remaining under plain, and no ticket", v)
		}
		c.expectRecords("answered 1")
	})
}

func TestEndings(t *testing.T) {
	for want, report := range map[string]Report{
		"answered 0":      {Status: 200},
		"answered 1":      {Status: 401},
		"cut 0":           {Ending: "cut"},
		"abandoned 1":     {Ending: "abandoned", Status: 500},
		"not_forwarded 0": {Ending: "not_forwarded"},
		"admitted 1":      {},
	} {
		inCluster(t, func(c *cluster, d *Door) {
			report.Ticket = c.begin(d, get("/login")).Ticket
			c.expectState(c.start("n1", door.Config{}), report, Ended)
			c.expectState(d, report, Unknown)
			c.expectRecords(want)
		})
	}
}

func TestAChangedTicketDoesNothing(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		other := c.start("n1", door.Config{})
		ticket := c.expectAllowed(d, "/slots", true).Ticket
		forged := []string{"x", ticket[:len(ticket)-4], newTicket(d.self, nil)}
		for i := range ticket {
			forged = append(forged, ticket[:i]+string(ticket[i]^1)+ticket[i+1:])
		}
		for _, text := range forged {
			c.expectState(d, Report{Ticket: text}, Unknown)
			c.expectState(other, Report{Ticket: text}, Unknown)
		}
		// A forger knows the key and the limit, but not the job.
		_, slots, _ := parseTicket(ticket)
		guess := slotChecks(slots, bucket.Renew)
		guess[0].Job++
		c.unreachable = ErrGone
		other.started = other.started.Add(-Lifetime)
		c.expectState(other, Report{Ticket: newTicket(d.self, guess)}, Orphaned)
		c.expectAllowed(d, "/slots", false)
	})
}

func TestATicketExpiresUnlessItIsRenewed(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		v := c.expectAllowed(d, "/slots", true)
		for range 30 {
			time.Sleep(time.Duration(v.RenewMs) * time.Millisecond)
			if c.expectState(d, Report{Ticket: v.Ticket, Running: true}, Running).SlotLost {
				t.Fatal("the slot is lost, although it was renewed")
			}
		}
		time.Sleep(Lifetime - time.Second)
		c.expectAllowed(d, "/slots", false)
		time.Sleep(2 * time.Second)
		c.expectState(d, Report{Ticket: v.Ticket}, Unknown)
		c.expectRecords("denied 0", "abandoned 1")
		c.expectAllowed(d, "/slots", true)
	})
}

func TestSlotsOutliveTheirOwner(t *testing.T) {
	for want, cause := range map[State]error{Orphaned: ErrGone, Unavailable: errors.New("timeout")} {
		inCluster(t, func(c *cluster, d *Door) {
			other := c.start("n1", door.Config{})
			time.Sleep(Lifetime) // a node that has just started calls no ticket orphaned
			ticket := c.expectAllowed(d, "/slots", true).Ticket
			ctx, cancel := context.WithTimeout(context.Background(), time.Second)
			defer cancel()
			d.Shutdown(ctx)
			c.expectRecords("stopped 1")
			if v := c.begin(d, get("/plain")); v.Error == "" {
				t.Errorf("a stopped node gave the verdict %+v, want an error", v)
			}
			c.unreachable = cause
			for range 15 { // for longer than the limit's max
				time.Sleep(50 * time.Second)
				c.expectState(other, Report{Ticket: ticket, Running: true}, want)
			}
			c.expectAllowed(other, "/slots", false)
			c.expectState(other, Report{Ticket: ticket}, want)
			c.expectAllowed(other, "/slots", true)
		})
	}
}

func TestAnOwnerThatWasUnreachableStillSettlesTheCost(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		other := c.start("n1", door.Config{})
		end := Report{Ticket: c.expectAllowed(d, "/model", true).Ticket, Status: 200, Headers: Headers{"x-cost": {"0"}}}
		c.unreachable = errors.New("timeout")
		c.expectState(other, end, Unavailable)
		c.unreachable = nil
		c.expectState(other, end, Ended)
		c.expectAllowed(d, "/model", true)
	})
}

func TestShutdownWaitsForRunningRequests(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		ticket := c.begin(d, get("/login")).Ticket
		time.AfterFunc(time.Second, func() { c.expectState(d, Report{Ticket: ticket, Status: 200}, Ended) })
		d.Shutdown(context.Background())
		c.expectRecords("answered 0")
	})
}

func TestABodyIsSentOnlyWhereItIsRead(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		const body = `{"email":"ann@example.com"}`
		r := Request{Method: "POST", Path: "/other", Size: int64(len(body)), Headers: Headers{"Content-Type": {"application/json"}}}
		if v := c.begin(d, r); !v.Allowed {
			t.Errorf("POST /other got %+v, want it allowed without its body", v)
		}
		r.Path = "/account"
		if v := c.begin(d, r); v.Allowed || v.SendBody != 200_000 {
			t.Errorf("POST /account got %+v, want send_body", v)
		}
		c.expectRecords("answered 0")
		text, attached, long := r, r, r
		text.Body, attached.Attached, long.TooLong = new(body), new(len(body)), true
		got := []uint32{
			c.begin(d, text).Remaining, one[Verdict](c, d, BeginPath, "requests", attached, body).Remaining,
			c.begin(d, long).Remaining, c.begin(d, long).Remaining,
		}
		if fmt.Sprint(got) != "[4 3 4 3]" {
			t.Errorf("the remaining hits are %v, want 4 and 3 for the address, and the same for unreadable bodies", got)
		}
	})
}

func TestALongUploadIsSettled(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		r := get("/upload")
		r.Method, r.Size, r.TooLong = "POST", -1, true
		for _, received := range []int64{3_000_000, 0} {
			c.expectState(d, Report{Ticket: c.begin(d, r).Ticket, Status: 200, Received: received}, Ended)
		}
		c.expectRecords("answered 3000000", "answered 200001")
	})
}

func TestPartsOfAResponse(t *testing.T) {
	var packed bytes.Buffer
	w := gzip.NewWriter(&packed)
	io.WriteString(w, `{"used":12}`)
	w.Close()
	type part struct {
		offset int64
		text   string
	}
	for name, test := range map[string]struct {
		encoding string
		parts    []part
		want     string
	}{
		"in order":   {"", []part{{0, `{"used":1`}, {9, `2}`}}, "answered 12"},
		"repeated":   {"", []part{{0, `{"used":1`}, {0, `{"used":1`}, {8, `12}`}}, "answered 12"},
		"one lost":   {"", []part{{0, `{"used":1`}, {10, `2}`}}, "answered 100"},
		"compressed": {"gzip", []part{{0, packed.String()[:9]}, {9, packed.String()[9:]}}, "answered 12"},
	} {
		t.Run(name, func(t *testing.T) {
			inCluster(t, func(c *cluster, d *Door) {
				other, ticket := c.start("n1", door.Config{}), c.begin(d, get("/tokens")).Ticket
				for i, p := range test.parts {
					r := Report{Ticket: ticket, Running: i < len(test.parts)-1, Status: 200, Offset: p.offset}
					r.Headers, r.Attached = Headers{"content-encoding": {test.encoding}}, new(len(p.text))
					one[Result](c, other, EndPath, "reports", r, p.text)
				}
				c.expectRecords(test.want)
			})
		})
	}
}

func TestQueuedRequests(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		other, began := c.start("n1", door.Config{}), time.Now()
		c.expectAllowed(d, "/queue", true)
		left, silent, patient := c.begin(d, get("/queue")), c.begin(d, get("/queue")), c.begin(d, get("/queue"))
		if !left.Queued || !silent.Queued || time.Since(began) > 10*time.Millisecond {
			t.Fatalf("the verdicts are %+v and %+v after %v, want both queued at once", left, silent, time.Since(began))
		}
		c.expectState(other, Report{Ticket: left.Ticket, Ending: "not_forwarded"}, Ended)
		for patient.Queued {
			patient = one[Verdict](c, other, WaitPath, "tickets", patient.Ticket, "")
		}
		if waited := time.Since(began); !patient.Allowed || waited < 2*time.Second || waited > 2500*time.Millisecond {
			t.Errorf("the last request got %+v after %v, want it allowed after two seconds", patient, waited)
		}
		time.Sleep(queuedLifetime)
		if v := one[Verdict](c, d, WaitPath, "tickets", silent.Ticket, ""); v.Error == "" {
			t.Errorf("a verdict that nobody has asked for is %+v, want an error", v)
		}
		c.expectRecords("answered 1", "undecided 0", "answered 1", "not_forwarded 0")
	})
}

// A node that stalls aborts its queries. The request must not pass before its turn because of that.
func TestAnInterruptedQueryKeepsTheTurn(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		other := c.start("n1", door.Config{})
		other.relay.query = func(context.Context, string, []byte) ([]byte, error) {
			other.relay.query = c.query
			return nil, net.ErrClosed
		}
		c.expectAllowed(d, "/queue", true)
		v := c.begin(d, get("/queue"))
		for v.Queued {
			v = one[Verdict](c, other, WaitPath, "tickets", v.Ticket, "")
		}
		if !v.Allowed || v.Error != "" {
			t.Errorf("the verdict is %+v, want it allowed without an error", v)
		}
	})
}

func TestTheApplicationsAttributesAreTrusted(t *testing.T) {
	inCluster(t, func(c *cluster, d *Door) {
		spoofed, given := get("/pro"), get("/pro")
		spoofed.Headers["X-Plan"], given.Attributes = []string{"pro"}, map[string]string{"plan": "pro"}
		if a, b := c.begin(d, spoofed), c.begin(d, given); a.Rule != "pro" || b.Rule != "" {
			t.Errorf("the rules are %q with the header and %q with the attribute, want only the first limited", a.Rule, b.Rule)
		}
	})
}

// A leavingConn is closed by its client once it has been asked some times.
type leavingConn struct {
	net.Conn
	asked, stays int
}

func (*leavingConn) RemoteAddr() net.Addr { return &net.TCPAddr{} }

func (c *leavingConn) HasClientLeft() bool {
	c.asked++
	return c.asked > c.stays
}

func TestACallThatWasGivenUpHoldsNothing(t *testing.T) {
	for stays, want := range [][]string{nil, {"not_forwarded 0", "not_forwarded 0"}} {
		inCluster(t, func(c *cluster, d *Door) {
			var ctx fasthttp.RequestCtx
			ctx.Init2(&leavingConn{stays: stays}, nil, false)
			ctx.Request.Header.SetMethod("POST")
			json.NewEncoder(ctx.Request.BodyWriter()).Encode(map[string][]Request{"requests": {get("/login"), get("/slots")}})
			d.handleBegin(&ctx)
			if got := ctx.Response.Body(); bytes.Count(got, []byte(`"error"`)) != 2 {
				t.Errorf("the response is %s, want two errors", got)
			}
			c.expectRecords(want...)
			c.expectAllowed(d, "/slots", true)
		})
	}
}

func TestWhatHasNoEffectIsLoggedOnce(t *testing.T) {
	const text = `name: api
attributes: { service: { certificate: spiffe_id } }
rules: { chat: { per: message, key: [service], limits: 5/1s } }
`
	var log bytes.Buffer
	d := New(Config{Config: door.Config{Checker: doortest.New(), Policies: doortest.Policies(t, text), Log: slog.New(slog.NewTextHandler(&log, nil))}})
	for range 2 {
		_, response := post(d, BeginPath, `{"requests":[{"method":"GET","path":"/"}]}`)
		for _, want := range []string{"client certificates", "count messages", "no client address"} {
			if !bytes.Contains(response, []byte(want)) || strings.Count(log.String(), want) != 1 {
				t.Errorf("the response is %s and the log\n%swant %q in both, and once in the log", response, &log, want)
			}
		}
	}
}

func TestWithoutRoomForATicketTheFailureModeDecides(t *testing.T) {
	for mode, want := range map[transport.Mode]string{transport.Allow: "admitted 0", transport.Deny: "not_forwarded 0"} {
		inCluster(t, func(c *cluster, _ *Door) {
			d := c.start("small", door.Config{FailureMode: mode, Bodies: budget.NewShare("", "", 2*ticketBytes, nil)})
			c.expectAllowed(d, "/login", true)
			if v := c.expectAllowed(d, "/login", mode == transport.Allow); v.Via != "unavailable" || v.Ticket != "" {
				t.Errorf("the verdict is %+v, want the failure mode's", v)
			}
			c.expectRecords(want)
		})
	}
}

func TestInvalidCallsSpendNothing(t *testing.T) {
	const valid = `{"method":"GET","path":"/plain","headers":{"X-User-Id":"ann"}}`
	inCluster(t, func(c *cluster, d *Door) {
		for _, test := range []struct{ path, body, want string }{
			{BeginPath, ``, "must be a JSON object"},
			{BeginPath, `{"requests":[]}`, "requests is missing or empty"},
			{BeginPath, `{"requests":[` + valid, "incomplete"},
			{BeginPath, `{"requests":[` + valid + `],"timeout_ms":0}`, "timeout_ms is 0"},
			{BeginPath, `{"requests":[` + valid + `]}{}`, "no item claims"},
			{BeginPath, `{"requests":[` + strings.Repeat(valid+",", MaxBatch) + valid + `]}`, "at most 256"},
			{BeginPath, `{"requests":[` + valid + `,{"method":"GET","path":"plain"}]}`, "requests[1]: path is"},
			{BeginPath, `{"requests":[{"method":"GET","path":"/","header":{}}]}`, `unknown field \"header\"`},
			{BeginPath, `{"requests":[{"method":"GET","path":"/","headers":{"a":1}}]}`, "strings or lists"},
			{BeginPath, `{"requests":[{"method":"GET","path":"/","headers":["a"]}]}`, "requests[0]: headers must be"},
			{BeginPath, `{"requests":[{"method":"GET","path":"/","headers":{"a":"b`, "incomplete"},
			{BeginPath, `{"requests":[{"method":"GET","path":"/","headers":{"a":"b",}}]}`, "invalid character"},
			{BeginPath, `{"requests":[` + valid + `,]}`, "invalid character"},
			{BeginPath, `{"requests":[` + valid + `],7}`, "must be a string"},
			{BeginPath, `{"requests":[{"method":"GET","path":"/","size":1.5}]}`, "size: unexpected number 1.5;"},
			{BeginPath, `{"requests":[{"method":"GET","path":"/` + strings.Repeat("a", transport.MaxRequest) + `"}]}`, "the JSON exceeds"},
			{BeginPath, `{"requests":[{"method":"GET","path":"/","size":"1"}]}`, "size: unexpected string"},
			{BeginPath, `{"requests":[{"method":"GET","path":"/","attached":2}]}` + "\na", "attached is 2, but 1 bytes"},
			{BeginPath, `{"requests":[{"method":"GET","path":"/","peer":"192.0.2.1, 192.0.2.2"}]}`, "list of addresses"},
			{EndPath, `{"reports":[{"ticket":"t","ending":"denied"}]}`, "it must be answered"},
			{EndPath, `{"reports":[{"ticket":"t","sent":-1}]}`, "negative"},
			{WaitPath, `{"tickets":[7]}`, "tickets[0]: unexpected number"},
		} {
			if status, response := post(d, test.path, test.body); status < 400 || !bytes.Contains(response, []byte(test.want)) {
				t.Errorf("POST %s %.100s = %d %s, want an error with %q", test.path, test.body, status, response, test.want)
			}
		}
		c.expectRecords()
	})
}

func FuzzCalls(f *testing.F) {
	f.Add(`{"requests":[{"method":"POST","path":"/account","headers":{"a":["b"]},"attached":2}]}` + "\n{}")
	f.Add(`{"reports":[{"ticket":"` + newTicket(owner{"n9", 1}, nil) + `","status":200,"body":"a","offset":1}]}`)
	f.Add(`[{"k":"YQ==","j":1,"l":[{"t":"1 concurrent max=5m"}]}]`)
	policies := []*policy.Policy{doortest.Policy(f, strings.ReplaceAll(testPolicy, ", delay: 20s", ""))}
	f.Fuzz(func(t *testing.T, body string) {
		d := New(Config{Config: door.Config{Checker: doortest.New(), Policies: func() []*policy.Policy { return policies }, MaxBody: 1000}})
		for _, path := range []string{BeginPath, EndPath} {
			if status, response := post(d, path, body); !json.Valid(response) {
				t.Errorf("POST %s = %d %s, want JSON", path, status, response)
			}
		}
		_, _ = d.HandleQuery([]byte(body))
		slotChecks([]byte(body), bucket.Settle)
		over, cancel := context.WithCancel(t.Context())
		cancel()
		d.Shutdown(over)
	})
}
