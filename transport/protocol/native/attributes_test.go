package native

import (
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"strings"
	"sync"
	"sync/atomic"
	"testing"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/doortest"
	"github.com/stint-limiter/stint/transport/testing/testnode"
)

// The policy of these tests counts a login by token (or address) and by e-mail. It counts other
// requests by token (or address), and health checks not at all.
const shop = `
name: shop
attributes:
  token: { bearer: Authorization }
  email: { json: email, lower: true }
key: [token, ip]
rules:
  all:
    match: [/assets, /login]
    limits: 5/1m
  login:
    match: POST /login
    key: [email, ip]
    limits: 2/1h
  watch:
    match: /assets
    limits: 1/1d
    shadow: true
headers:
  X-Limit: ${limit}
  X-Left: ${remaining}
denied:
  body: '{"error":"slow down","rule":"${rule}"}'
`

func set(policies ...*policy.Policy) func() []*policy.Policy {
	return func() []*policy.Policy { return policies }
}

func TestAttributesGolden(t *testing.T) {
	c := doortest.New()
	d := New(Config{Checker: c, Policies: set(doortest.Policy(t, shop))})
	expectResponse(t, d, `{"checks":[{"attributes":{"method":"GET","path":"/assets?x=1","ip":"192.0.2.1","token":"t"}}]}`, 200,
		`{"decisions":[{"allowed":true,"limit":5,"remaining":4,"reset_ms":59000,"retry_ms":0,"by":"5/1m","via":"holder","rule":"all","current":1}]}`)

	// The shadow rule would deny the second one. The number of hits is that of the check.
	expectResponse(t, d, `{"checks":[{"attributes":{"method":"GET","path":"/assets","ip":"192.0.2.1","token":"t"},"hits":2}]}`, 200,
		`{"decisions":[{"allowed":true,"limit":5,"remaining":2,"reset_ms":59000,"retry_ms":0,"by":"5/1m","via":"holder","rule":"all","current":3,"shadow":["watch"]}]}`)

	// The policy's HTTP response, allowed and denied.
	expectResponse(t, d, `{"checks":[{"attributes":{"method":"GET","path":"/assets","ip":"192.0.2.2"},"policy":"shop","render":true},{"attributes":{"method":"GET","path":"/assets","ip":"192.0.2.2"},"hits":5,"render":true}]}`, 200,
		`{"decisions":[`+
			`{"allowed":true,"limit":5,"remaining":4,"reset_ms":59000,"retry_ms":0,"by":"5/1m","via":"holder","rule":"all","current":1,"status":200,"headers":{"X-Limit":"5","X-Left":"4"}},`+
			`{"allowed":false,"limit":5,"remaining":4,"reset_ms":59000,"retry_ms":59000,"by":"5/1m","via":"holder","rule":"all","current":1,"shadow":["watch"],"status":429,"headers":{"X-Limit":"5","X-Left":"4","Retry-After":"59","Cache-Control":"no-store","Content-Type":"application/json"},"body":"{\"error\":\"slow down\",\"rule\":\"all\"}"}]}`)

	// No rule matches. Some programs put a byte-order mark in front.
	expectResponse(t, d, "\uFEFF"+`{"checks":[{"attributes":{"method":"GET","path":"/health","ip":"192.0.2.1"}}]}`, 200, `{"decisions":[{"allowed":true}]}`)
	expectResponse(t, d, `{"checks":[{"attributes":{"method":"GET","path":"/health","ip":"192.0.2.1"}}]}`, 200, `{"decisions":[{"allowed":true}]}`)
	expectResponse(t, d, `{"checks":[{"attributes":{"method":"GET","path":"/health"},"render":true}]}`, 200, `{"decisions":[{"allowed":true,"status":200,"headers":{}}]}`)

	// The token is secret, so no key has it in clear.
	for _, batch := range c.Batches {
		for _, k := range batch {
			if strings.Contains(string(k.Key), `"t"`) {
				t.Errorf("key %s tells the token", k.Key)
			}
		}
	}
}

func TestAttributesSecretAndLower(t *testing.T) {
	c := doortest.New()
	d := New(Config{Checker: c, Policies: set(doortest.Policy(t, shop))})
	post(t, d, `{"checks":[{"attributes":{"method":"POST","path":"/login","ip":"192.0.2.1","email":" Bob@Example.com "}}]}`)
	post(t, d, `{"checks":[{"attributes":{"method":"POST","path":"/login","ip":"192.0.2.1","email":"bob@example.com"}}]}`)
	a, b := batchAt(t, c, 0), batchAt(t, c, 1)
	if len(a) != 2 || len(b) != 2 || string(a[1].Key) != string(b[1].Key) || !strings.Contains(string(a[1].Key), "bob@example.com") {
		t.Errorf("keys are %s and %s, want both with bob@example.com", a[len(a)-1].Key, b[len(b)-1].Key)
	}
}

func TestPick(t *testing.T) {
	one, two := doortest.Policy(t, shop), doortest.Policy(t, strings.Replace(shop, "name: shop", "name: bar", 1))
	asset := func(name string) string {
		return `{"checks":[{"attributes":{"method":"GET","path":"/assets","ip":"192.0.2.1"}` + name + `}]}`
	}
	d := New(Config{Checker: doortest.New()})
	refused(t, d, asset(""), 400, 0, "no policy is loaded; start the server with --policy FILE")
	d = New(Config{Checker: doortest.New(), Policies: set(one)})
	refused(t, d, asset(`,"policy":"bar"`), 400, 0, `unknown policy "bar"; loaded: shop`)
	if r := post(t, d, asset("")); r.StatusCode() != 200 {
		t.Errorf("response = %s, want status 200", r.Body())
	}
	d = New(Config{Checker: doortest.New(), Policies: set(one, two)})
	refused(t, d, asset(""), 400, 0, "several policies are loaded; set policy to one of: shop, bar")
	if r := post(t, d, asset(`,"policy":"bar"`)); r.StatusCode() != 200 {
		t.Errorf("response = %s, want status 200", r.Body())
	}
}

// If the cluster has a policy that this node lacks, failure_mode applies to the checks that need
// it. The others are decided.
func TestMissingPolicy(t *testing.T) {
	missing := func(name string) bool { return name == "" || name == "bar" }
	needs := func(name string) string {
		return `{"attributes":{"method":"GET","path":"/assets","ip":"192.0.2.1"}` + name + `}`
	}
	const unavailable = `{"allowed":true,"via":"unavailable"}`
	for _, x := range []struct {
		loaded []*policy.Policy
		check  string
	}{{nil, needs("")}, {nil, needs(`,"policy":"bar"`)}, {[]*policy.Policy{doortest.Policy(t, shop)}, needs(`,"policy":"bar"`)}} {
		d := New(Config{Checker: doortest.New(), Policies: set(x.loaded...)})
		d.Missing = missing
		expectResponse(t, d, batchOf(x.check), 200, `{"decisions":[`+unavailable+`]}`)
		r := post(t, d, batchOf(x.check, `{"key":"k","limits":["1/1m"]}`, x.check))
		if want := `{"decisions":[` + unavailable + `,{"allowed":true,"limit":1,`; !strings.HasPrefix(string(r.Body()), want) || !strings.HasSuffix(string(r.Body()), unavailable+`]}`) {
			t.Errorf("response = %s, want only the middle check decided", r.Body())
		}
		if s := d.Stats(); s.Missing != 3 || s.Unplanned != 3 || s.Via[transport.ViaUnavailable] != 3 || s.Allowed != 4 || s.Bad != 0 {
			t.Errorf("Stats() = %+v, want 3 missing, unplanned and unavailable, and 4 allowed", s)
		}

		d = New(Config{Checker: doortest.New(), Policies: set(x.loaded...), FailureMode: transport.Deny})
		d.Missing = missing
		expectResponse(t, d, batchOf(x.check), 503, `{"decisions":[{"allowed":false,"via":"unavailable"}]}`)
		expectResponse(t, d, batchOf(strings.Replace(x.check, "}", `},"render":true`, 1)), 503,
			`{"decisions":[{"allowed":false,"via":"unavailable","status":503,"headers":{"Retry-After":"1"}}]}`)
	}

	d := New(Config{Checker: doortest.New(), Policies: set(doortest.Policy(t, shop), doortest.Policy(t, strings.Replace(shop, "name: shop", "name: two", 1)))})
	d.Missing = missing
	refused(t, d, batchOf(needs(`,"policy":"typo"`)), 400, 0, `unknown policy "typo"`)
	refused(t, d, batchOf(needs("")), 400, 0, "several policies are loaded")
}

// If the last check is bad, the checks before it are not decided, though they are planned already.
func TestAttributesAllOrNothing(t *testing.T) {
	c := doortest.New()
	d := New(Config{Checker: c, Policies: set(doortest.Policy(t, shop))})
	refused(t, d, `{"checks":[{"attributes":{"method":"POST","path":"login","ip":"192.0.2.1"}}]}`, 400, 0, `path is "login"; it must start with /`)
	refused(t, d, `{"checks":[{"attributes":{"method":"POST","path":"/login","ip":"192.0.2.1","email":"e"}},`+good+`,{"key":""}]}`, 400, 2, "limits is missing")
	for _, ip := range []string{"198.51.100.11, 10.0.0.1", "1.2.3.4,unknown", "unknown, [2001:db8::1]:80", "x, 1.2.3.4, y"} {
		refused(t, d, `{"checks":[{"attributes":{"method":"POST","path":"/login","ip":"`+ip+`"}}]}`, 400, 0, "a list of addresses; send only the caller's address")
	}
	if len(c.Batches) != 0 {
		t.Errorf("the Checker got %v, want nothing", c.Batches)
	}
}

func login(token, email string) string {
	return fmt.Sprintf(`{"attributes":{"method":"POST","path":"/login","ip":"192.0.2.1","token":%q,"email":%q}}`, token, email)
}

func asset(token string) string {
	return fmt.Sprintf(`{"attributes":{"method":"GET","path":"/assets","ip":"192.0.2.1","token":%q}}`, token)
}

func batchOf(items ...string) string { return `{"checks":[` + strings.Join(items, ",") + `]}` }

// If one key denies, the other key's hits are refunded to their original slot. All refunds of a
// request go in one batch.
func TestRefundAfterDenial(t *testing.T) {
	c := doortest.New()
	d := New(Config{Checker: c, Policies: set(doortest.Policy(t, shop))})
	post(t, d, batchOf(login("t0", "e"), login("t1", "e"), login("t2", "f")))
	c.Batches = nil
	// Only e is exhausted. The three items share no keys.
	r := post(t, d, batchOf(login("t3", "e"), login("t4", "f"), login("t5", "g")))
	if want := `{"decisions":[{"allowed":false,"limit":2,"remaining":0,"reset_ms":59000,"retry_ms":59000,"by":"2/1h","via":"holder","rule":"login","current":2},{"allowed":true,`; !strings.HasPrefix(string(r.Body()), want) {
		t.Errorf("got  %s\nwant %s…", r.Body(), want)
	}
	if len(c.Batches) != 2 || len(c.Batches[0]) != 6 || len(c.Batches[1]) != 1 {
		t.Fatalf("the Checker got %v, want batches of 6 checks and 1", c.Batches)
	}
	took, back := c.Batches[0][0], c.Batches[1][0]
	if string(back.Key) != string(took.Key) || back.Hits != -1 || back.Receipt != 0xbeef {
		t.Errorf("spent %+v\nrefunded %+v\nwant 1 hit on the same key, with the receipt", took, back)
	}
	for at, n := range c.Spent {
		if at.Key == string(took.Key) && n != 0 {
			t.Errorf("%s has %d hits spent, want 0", at.Key, n)
		}
	}
}

// A check that shares a key with an earlier item of several keys waits until that item is settled.
func TestRounds(t *testing.T) {
	c := doortest.New()
	d := New(Config{Checker: c, Policies: set(doortest.Policy(t, shop))})
	post(t, d, batchOf(login("x", "e"), login("y", "e"))) // now e is full
	if len(c.Batches) != 2 {
		t.Fatalf("two items on one e-mail took %d batches", len(c.Batches))
	}
	c.Batches = nil
	// e denies four logins of t, which are refunded. So all five hits of t are left for the assets.
	post(t, d, batchOf(login("t", "e"), login("t", "e"), login("t", "e"), login("t", "e")))
	r := post(t, d, batchOf(login("t", "e"), asset("t"), asset("t"), asset("t"), asset("t"), asset("t"), asset("t")))
	if n := strings.Count(string(r.Body()), `"allowed":true`); n != 5 {
		t.Errorf("%d assets allowed, want 5: %s", n, r.Body())
	}
}

// The items of a batch are decided as if they had arrived one after the other.
func TestBatchIsOneByOne(t *testing.T) {
	p := doortest.Policy(t, shop)
	rnd := rand.New(rand.NewPCG(3, 4))
	rounds := 0
	for range 300 {
		parseResult, single := doortest.New(), doortest.New()
		batch := New(Config{Checker: parseResult, Policies: set(p)})
		each := New(Config{Checker: single, Policies: set(p)})
		for range 3 {
			var items []string
			for range 1 + rnd.IntN(12) {
				token, email := string('a'+rune(rnd.IntN(3))), string('e'+rune(rnd.IntN(3)))
				hits := fmt.Sprintf(`,"hits":%d}`, rnd.IntN(4)-1)
				switch rnd.IntN(4) {
				case 0:
					items = append(items, strings.TrimSuffix(asset(token), "}")+hits)
				case 1:
					items = append(items, `{"key":"`+token+`","limits":["3/1m"]`+hits)
				default:
					items = append(items, strings.TrimSuffix(login(token, email), "}")+hits)
				}
			}
			var got, want struct{ Decisions []json.RawMessage }
			if err := json.Unmarshal(post(t, batch, batchOf(items...)).Body(), &got); err != nil {
				t.Fatal(err)
			}
			for i, item := range items {
				if err := json.Unmarshal(post(t, each, batchOf(item)).Body(), &want); err != nil {
					t.Fatal(err)
				}
				if string(got.Decisions[i]) != string(want.Decisions[0]) {
					t.Fatalf("%s\nitem %d %s\ntogether %s\nalone    %s", batchOf(items...), i, item, got.Decisions[i], want.Decisions[0])
				}
			}
		}
		rounds += len(parseResult.Batches)
		if len(parseResult.Batches) > len(single.Batches) {
			t.Errorf("%d batches for what takes %d one by one", len(parseResult.Batches), len(single.Batches))
		}
	}
	if rounds == 0 {
		t.Error("nothing was decided")
	}
}

// No node can decide one of several keys.
func TestAttributesUndecided(t *testing.T) {
	c := doortest.New()
	p := doortest.Policy(t, strings.Replace(shop, "headers:", "failure_mode: deny\nheaders:", 1))
	d := New(Config{Checker: c, Policies: set(p)})
	c.Answer = func(k *transport.Check, d *transport.Decision) {
		if k.Unavailable != transport.Deny {
			t.Errorf("check %s has failure mode %v, want deny", k.Key, k.Unavailable)
		}
		doortest.Unavailable(k.Unavailable.Allows())(k, d)
	}
	r := post(t, d, `{"checks":[{"attributes":{"method":"POST","path":"/login","ip":"192.0.2.1","email":"e"},"render":true}]}`)
	if want := `{"decisions":[{"allowed":false,"via":"unavailable","status":503,"headers":{`; r.StatusCode() != 503 || !strings.HasPrefix(string(r.Body()), want) || !strings.Contains(string(r.Body()), `"Retry-After":"1"`) {
		t.Errorf("response = %d %s, want a rendered 503 with Retry-After", r.StatusCode(), r.Body())
	}
}

// If a policy cannot be applied in full, failure_mode applies. If it fails open, the keys in the
// plan still count.
func TestUnplanned(t *testing.T) {
	var text strings.Builder
	text.WriteString("name: many\nattributes:\n")
	for i := range 9 {
		fmt.Fprintf(&text, "  a%d: { header: X-A%d }\n", i, i)
	}
	text.WriteString("rules:\n")
	for i := range 9 {
		fmt.Fprintf(&text, "  r%d: { match: /x, key: [a%d], limits: %d/1m }\n", i, i, i+1)
	}
	p := doortest.Policy(t, text.String())
	body := `{"checks":[{"attributes":{"path":"/x","a0":"0","a1":"1","a2":"2","a3":"3","a4":"4","a5":"5","a6":"6","a7":"7","a8":"8"},"render":true}]}`
	c := doortest.New()
	d := New(Config{Checker: c, Policies: set(p), FailureMode: transport.Deny})
	expectResponse(t, d, body, 503, `{"decisions":[{"allowed":false,"via":"unavailable","status":503,"headers":{"Retry-After":"1"}}]}`)
	if len(c.Batches) != 0 {
		t.Error("the Checker was called, want no checks")
	}
	d = New(Config{Checker: c, Policies: set(p)})
	for _, want := range []string{`"allowed":true`, `"allowed":false`} { // r0 allows one
		if r := post(t, d, body); !strings.Contains(string(r.Body()), want) {
			t.Errorf("response = %s, want %s", r.Body(), want)
		}
	}
	if n := d.Stats().Unplanned; n != 2 {
		t.Errorf("Unplanned = %d, want 2", n)
	}
}

// Policies change while requests are in flight, and each request uses only one version of them.
func TestPoliciesSwapped(t *testing.T) {
	one, two := doortest.Policy(t, shop), doortest.Policy(t, strings.Replace(shop, "5/1m", "500/1m", 1))
	var now atomic.Pointer[policy.Policy]
	now.Store(one)
	c := doortest.New()
	c.SkipBatches = true
	d := New(Config{Checker: c, Policies: func() []*policy.Policy { return []*policy.Policy{now.Load()} }})
	var wg sync.WaitGroup
	for g := range 4 {
		wg.Go(func() {
			for i := range 200 {
				r := post(t, d, batchOf(asset(fmt.Sprint(g, i)), login(fmt.Sprint(g, i), fmt.Sprint(g, i))))
				var got struct{ Decisions []struct{ Allowed bool } }
				if err := json.Unmarshal(r.Body(), &got); err != nil || len(got.Decisions) != 2 || !got.Decisions[0].Allowed || !got.Decisions[1].Allowed {
					t.Errorf("response = %d %s, want two allowed decisions", r.StatusCode(), r.Body())
					return
				}
				now.Store([]*policy.Policy{one, two}[i%2])
			}
		})
	}
	wg.Wait()
}

// Attribute values need not be UTF-8. They do not invalidate the request, and count as they do at
// the doors for proxies.
func TestAttributesThatAreNotText(t *testing.T) {
	p := doortest.Policy(t, "name: p\nattributes: { user: { header: X-User } }\nrules: { each: { key: [user], limits: 9/1m }, all: { match: OPTIONS /, key: [user], limits: 5/1m } }\n")
	c := doortest.New()
	d := New(Config{Checker: c, Policies: set(p)})
	for _, user := range []string{"ann\xff", `ann\udcff`} {
		if r := post(t, d, `{"checks":[{"attributes":{"path":"/x","user":"`+user+`"}},{"attributes":{"path":"*","method":"OPTIONS","user":"bob"}}]}`); r.StatusCode() != 200 {
			t.Errorf("%q: response = %s, want status 200", user, r.Body())
		}
		if got := c.Batches[len(c.Batches)-1]; string(got[0].Key) != `user="ann\xff"` || len(got[1].Limits) != 2 {
			t.Errorf("%q has the key %s, want the invalid byte escaped", user, got[0].Key)
		}
	}
	if r := post(t, d, `{"checks":[{"attributes":{"path":"/x","user":"\ud834"}}]}`); r.StatusCode() != 200 {
		t.Errorf("unpaired surrogate: response = %s, want status 200", r.Body())
	}
}

// A peek reports whether the whole request would be allowed, and spends nothing.
func TestPeekWithACost(t *testing.T) {
	p := doortest.Policy(t, "name: p\nkey: [ip]\nrules: { old: { match: /old, limits: blocked }, big: { match: /big, limits: 5/1m, cost: 3 } }\n")
	d := New(Config{Checker: testnode.New(), Policies: set(p)})
	for i, c := range []struct {
		path string
		hits int
		want string
	}{
		{"/old", 0, `"allowed":false,"limit":0,"remaining":0`}, {"/big", 0, `"allowed":true,"limit":5,"remaining":5`}, {"/big", 1, `"allowed":true,"limit":5,"remaining":2`},
		{"/big", 0, `"allowed":false,"limit":5,"remaining":2`}, {"/big", 0, `"allowed":false,"limit":5,"remaining":2`},
	} {
		if r := post(t, d, fmt.Sprintf(`{"checks":[{"attributes":{"path":%q,"ip":"192.0.2.1"},"hits":%d}]}`, c.path, c.hits)); !strings.Contains(string(r.Body()), c.want) {
			t.Errorf("step %d: %s, want %s", i, r.Body(), c.want)
		}
	}
}

// A program that omits or misspells the address would otherwise bypass the limit unnoticed.
func TestAnUncountedCheckShowsInTheLog(t *testing.T) {
	for attributes, reported := range map[string]bool{
		`"method":"GET","path":"/x","ip":"192.0.2.1"`: false, `"method":"GET","path":"/x","IP":"192.0.2.1"`: true, `"method":"GET","url":"/x","ip":"192.0.2.1"`: true,
	} {
		var log strings.Builder
		d := New(Config{Checker: testnode.New(), Policies: set(doortest.Policy(t, "name: p\nkey: [ip]\nrules: { all: { match: /x, limits: 5/1m } }\n")), Log: slog.New(slog.NewTextHandler(&log, nil))})
		for range 3 {
			post(t, d, `{"checks":[{"attributes":{`+attributes+`}}]}`)
		}
		if n := strings.Count(log.String(), "check with incomplete attributes"); n > 1 || (n == 1) != reported {
			t.Errorf("%s: log = %q, want one warning: %v", attributes, log.String(), reported)
		}
	}
}
