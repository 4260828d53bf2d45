//go:build e2e

package policies

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/stint-limiter/stint/bench/proc"
)

// How the cases of providers_test.go send their requests and verify the responses.

// A caseRunner sends the requests of one case, and verifies the responses.
type caseRunner struct {
	*providerCase
	t        *testing.T // the current test
	name     string
	nodes    []*proc.Node
	provider *provider
	number   int    // of the case
	body     string // of a denial
	client   *http.Client
	proxy    string // address of a proxy to call instead of forward auth; "" for none

	began       time.Time // before the first request
	lastAllowed time.Time // when the last allowed response arrived
}

func newCaseRunner(t *testing.T, nodes []*proc.Node, s *provider, number int, body string) *caseRunner {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 4}, Timeout: 30 * time.Second}
	t.Cleanup(client.CloseIdleConnections)
	return &caseRunner{providerCase: &s.cases[number], name: fmt.Sprintf("%s/%d", s.name, number), nodes: nodes, provider: s, number: number, body: body, client: client}
}

// begin hands the runner to a test, which logs the cited sentences if it fails.
func (a *caseRunner) begin(t *testing.T) {
	a.t = t
	t.Cleanup(func() {
		if t.Failed() {
			t.Logf("the page says: %s", strings.Join(a.says, " / "))
		}
	})
}

// A caseResponse is a response from any integration.
type caseResponse struct {
	status         int
	header         http.Header
	body           []byte
	sent, received time.Time
}

func (g *caseResponse) String() string {
	var b strings.Builder
	fmt.Fprintln(&b, g.status)
	g.header.Write(&b)
	return b.String() + "\n" + string(g.body)
}

// number parses a header as an integer, as `int(response.headers.get('Retry-After'))` and parseInt do.
func (g *caseResponse) number(t *testing.T, name string) int64 {
	t.Helper()
	n, err := strconv.ParseInt(g.header.Get(name), 10, 64)
	if err != nil {
		t.Fatalf("%s is %q, want an integer:\n%s", name, g.header.Get(name), g)
	}
	return n
}

// step sends a step's requests and verifies each response.
func (a *caseRunner) step(at int, s *step) {
	a.t.Helper()
	n, hits := max(s.n, 1), max(s.hits, 1)
	for i := range n {
		g := a.send(s, i)
		wrong := func(format string, args ...any) {
			a.t.Helper()
			a.t.Fatalf("step %d, request %d of %d, %s from %q with %q: %s; the response was\n%s",
				at, i+1, n, s.ask, s.from, s.with, fmt.Sprintf(format, args...), g)
		}
		if g.status != s.want {
			wrong("want status %d", s.want)
		}
		left := s.left
		if s.want == http.StatusOK {
			left += (n - 1 - i) * hits
		}
		a.verify(s, i, g, left, wrong)
	}
}

// verify checks a response against its step and its page.
//
// Times are checked as bounds. A window of this case has no hit before the case began and none
// after the last allowed response, and this response was made between sent and received. The rest
// of the window is therefore at least window − (received − began), and at most window − (sent −
// lastAllowed). A stalled machine widens the bounds, but does not break them.
func (a *caseRunner) verify(s *step, i int, g *caseResponse, left int, wrong func(string, ...any)) {
	want := a.provider.allowed
	if s.want != http.StatusOK {
		want = a.provider.denied
	}
	if s.limit == 0 {
		want = nil
	}
	if got := limitHeaders(g.header); !slices.Equal(got, want) {
		wrong("its headers are %v, want %v", got, want)
	}
	if s.limit == 0 {
		return
	}
	if got := g.number(a.t, "X-RateLimit-Limit"); got != int64(s.limit) {
		wrong("want limit %d", s.limit)
	}
	if got := g.number(a.t, "X-RateLimit-Remaining"); got != int64(left) {
		wrong("want %d remaining", left)
	}
	const skew = time.Second // between a node's clock and ours, in case the system clock is adjusted
	reset := time.Time{}
	if slices.Contains(want, "X-RateLimit-Reset") {
		reset = time.Unix(g.number(a.t, "X-RateLimit-Reset"), 0)
		if reset.Before(a.began.Add(s.window).Add(-skew)) || reset.After(g.received.Add(s.window+time.Second).Add(skew)) {
			wrong("the reset, %v, is not within a window of %v", reset, s.window)
		}
	}
	if s.want == http.StatusOK {
		a.lastAllowed = g.received
		return
	}
	retry := time.Duration(g.number(a.t, "Retry-After")) * time.Second
	least, most := s.window-g.received.Sub(a.began), s.window-g.sent.Sub(a.lastAllowed)
	if retry < least || retry < time.Second || retry >= most+time.Second {
		wrong("Retry-After is %v, want at least %v and less than a second more than %v", retry, least, most)
	}
	if moment := reset.Add(-retry); !reset.IsZero() && (moment.Before(g.sent.Add(-time.Second-skew)) || moment.After(g.received.Add(time.Second+skew))) {
		wrong("X-RateLimit-Reset and Retry-After are not the same moment")
	}
	if got := g.header.Get("Content-Type"); got != "application/json" {
		wrong("Content-Type is %q, want application/json", got)
	}
	body := a.body
	if s.body != "" {
		body = compact(a.t, s.body)
	}
	body = strings.NewReplacer("${retry}", g.header.Get("Retry-After"), "${current}", strconv.Itoa(s.current+i),
		"${reset}", reset.UTC().Format("2006-01-02T15:04:05.000Z")).Replace(body)
	if got := compact(a.t, string(g.body)); got != body {
		wrong("want the body %s", body)
	}
}

// send sends the i-th request of a step.
func (a *caseRunner) send(s *step, i int) *caseResponse {
	a.t.Helper()
	turn := func(all string) string {
		of := strings.Split(all, "|")
		return strings.ReplaceAll(of[i%len(of)], "$", strconv.Itoa(a.number))
	}
	method, uri, _ := strings.Cut(turn(s.ask), " ")
	from := byte('a')
	if s.from != "" {
		from = turn(s.from)[0]
	}
	ip := a.address(from)
	name := a.provider.name
	if s.policy != "" {
		name = s.policy
	}
	node := a.nodes[i%len(a.nodes)].Checks()
	if a.began.IsZero() {
		a.began = time.Now()
	}
	with := map[string]string{}
	for _, line := range s.with {
		name, values, ok := strings.Cut(line, ": ")
		if !ok {
			a.t.Fatalf("%q is not NAME: VALUE", line)
		}
		with[name] = turn(values)
	}
	if s.door != "" {
		with["method"], with["path"], with["ip"] = method, uri, ip
		return a.native(node, s.door, name, with, max(s.hits, 1))
	}
	if a.proxy != "" {
		return a.throughProxy(method, uri, ip, with)
	}
	// Send the body along, as Traefik does if it is configured to.
	req, err := http.NewRequest("GET", "http://"+node+"/v1/auth?timeout_ms=10000&policy="+name, strings.NewReader(with["body"]))
	if err != nil {
		a.t.Fatal(err)
	}
	delete(with, "body")
	for k, v := range with {
		req.Header.Set(k, v)
	}
	req.Header.Set("X-Forwarded-Method", method)
	req.Header.Set("X-Forwarded-Uri", uri)
	req.Header.Set("X-Forwarded-Host", "api.example")
	req.Header.Set("X-Forwarded-For", ip)
	return a.do(req)
}

// throughProxy calls the API itself. The caller is a proxy on this machine, which the policies trust.
func (a *caseRunner) throughProxy(method, uri, ip string, with map[string]string) *caseResponse {
	a.t.Helper()
	req, err := http.NewRequest(method, "http://"+a.proxy+uri, strings.NewReader(with["body"]))
	if err != nil {
		a.t.Fatal(err)
	}
	delete(with, "body")
	for k, v := range with {
		req.Header.Set(k, v)
	}
	req.Host = "api.example"
	req.Header.Set("X-Forwarded-For", ip)
	return a.do(req)
}

// address returns a client's address by its letter. The range of RFC 2544 is unassigned and not
// private.
func (a *caseRunner) address(letter byte) string {
	return fmt.Sprintf("198.18.%d.%d", a.number, letter)
}

func (a *caseRunner) do(req *http.Request) *caseResponse {
	a.t.Helper()
	g := &caseResponse{sent: time.Now()}
	resp, err := a.client.Do(req)
	if err != nil {
		a.t.Fatal(err)
	}
	defer resp.Body.Close()
	g.body, err = io.ReadAll(resp.Body)
	if err != nil {
		a.t.Fatal(err)
	}
	g.status, g.header, g.received = resp.StatusCode, resp.Header, time.Now()
	return g
}

// native has the check API select the rules, and returns the response that the policy renders.
func (a *caseRunner) native(node, format, policy string, attributes map[string]string, hits int) *caseResponse {
	a.t.Helper()
	ask := map[string]any{"timeout_ms": 10_000, "checks": []any{map[string]any{"policy": policy, "attributes": attributes, "hits": hits, "render": true}}}
	marshal, unmarshal := json.Marshal, json.Unmarshal
	if format == "msgpack" {
		marshal, unmarshal = msgpack.Marshal, msgpack.Unmarshal
	}
	body, err := marshal(ask)
	if err != nil {
		a.t.Fatal(err)
	}
	req, err := http.NewRequest("POST", "http://"+node+"/v1/check", bytes.NewReader(body))
	if err != nil {
		a.t.Fatal(err)
	}
	req.Header.Set("Content-Type", "application/"+format)
	g := a.do(req)
	var got struct {
		Decisions []struct {
			Status  int               `json:"status" msgpack:"status"`
			Headers map[string]string `json:"headers" msgpack:"headers"`
			Body    string            `json:"body" msgpack:"body"`
		} `json:"decisions" msgpack:"decisions"`
	}
	if err := unmarshal(g.body, &got); err != nil || g.status != http.StatusOK || len(got.Decisions) != 1 {
		a.t.Fatalf("%s check of %v: %v\n%s", format, attributes, err, g)
	}
	d := got.Decisions[0]
	g.status, g.body, g.header = d.Status, []byte(d.Body), http.Header{}
	for k, v := range d.Headers {
		if strings.HasPrefix(k, "X-") && !strings.HasPrefix(k, "X-RateLimit-") {
			a.t.Errorf("the header %q is not spelled as on the page", k)
		}
		g.header.Set(k, v)
	}
	return g
}

// limitHeaders returns the sorted names of all rate limit headers.
func limitHeaders(h http.Header) []string {
	var names []string
	for name := range h {
		if low := strings.ToLower(name); strings.Contains(low, "ratelimit") || strings.Contains(low, "retry") {
			names = append(names, strings.Replace(name, "X-Ratelimit-", "X-RateLimit-", 1))
		}
	}
	slices.Sort(names)
	return names
}

// compact removes the white space from JSON, and keeps the order and the numbers as written. It
// accepts an unquoted ${…}, because a sample's values are substituted later.
func compact(t *testing.T, text string) string {
	t.Helper()
	hidden := strings.NewReplacer(": ${retry}", `: "${retry}"`, ": ${current}", `: "${current}"`, ":${retry}", `:"${retry}"`).Replace(text)
	var b bytes.Buffer
	if err := json.Compact(&b, []byte(hidden)); err != nil {
		t.Fatalf("not JSON: %v\n%s", err, text)
	}
	return strings.NewReplacer(`"${retry}"`, "${retry}", `"${current}"`, "${current}").Replace(b.String())
}
