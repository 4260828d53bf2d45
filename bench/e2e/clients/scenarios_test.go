//go:build e2e

package clients

import (
	"bytes"
	"compress/gzip"
	"context"
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"encoding/json"
	"fmt"
	"hash/crc32"
	"io"
	"maps"
	"math"
	"net"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/apps"
	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

const signingKey = "a key that signs the tokens of these scenarios"

const scenarioPolicy = `name: api
client_ip: { trusted_proxies: [127.0.0.1] }
quota_page: /rate_limit
jwt: [{ issuer: "*", audience: "*", secret_file: signing.key }]
attributes:
  user:    { header: X-User-Id }
  tenant:  { header: X-Org }
  id:      { path: id }
  name:    { header: X-Name }
  subject: { claim: sub }
  email:   [{ json: email }, { form: email }]
key: [user]
rules:
  login:    { match: POST /login, key: [ip], limits: 2/15m, outcomes: 401 }
  account:  { match: POST /account, key: [email], limits: 2/1h }
  token:    { match: GET /token, key: [subject], limits: 7/1h }
  exports:  { match: GET /exports, limits: 2 concurrent max=5s }
  header:   { match: GET /header, limits: 100/1h, cost: { default: 10, answer: { header: X-Cost } } }
  size:     { match: GET /size, limits: 10000/1h, cost: { default: 1, answer: { size: KB } } }
  chat:     { match: POST /chat, limits: 10000/1h, cost: { json: max_tokens, max: 4000, answer: { expr: response.tokens.total } } }
  upload:   { match: POST /upload, limits: 90000000/1h, cost: { expr: request.size, max: 40000000 } }
  errors:   { match: GET /errors, limits: 5/1h, outcomes: { not: 5xx } }
  queue:    { match: GET /queue, limits: 2/1s, delay: 20s }
  shared:   { match: GET /shared, limits: 20/1h, fair: { by: tenant } }
  item:     { match: "GET /item/{id}", key: [user+id+name], limits: 9/1h }
  guess:    { match: GET /guess, limits: 5/1h, outcomes: 401 }
  trial:    { match: GET /trial, limits: 1/1h, shadow: true }
`

// A scenario sends requests, and notes the responses. They must be the same through the proxy,
// through Envoy with ext_proc, and through every middleware.
type scenario struct {
	name string
	run  func(c *caller)
	want []string
}

func scenarios() []scenario {
	usage := func(tokens int) string {
		return fmt.Sprintf(`{"usage":{"prompt_tokens":10,"completion_tokens":%d}}`, tokens-10)
	}
	return []scenario{
		{"only failed logins count", func(c *caller) {
			for _, status := range []string{"200", "200", "200", "401", "401", "200"} {
				c.note(c.post("/login?status="+status, "text/plain", ""))
			}
		}, []string{"200 1", "200 1", "200 1", "401 1", "401 0", "429 0"}},
		{"a key from the body", func(c *caller) {
			email := c.user + "@example.com"
			c.note(c.post("/account", "application/json", `{"padding":"`+strings.Repeat("x", 3<<20)+`","email":"`+email+`"}`))
			c.note(c.post("/account", "application/x-www-form-urlencoded", "email="+url.QueryEscape(email)))
			c.note(c.post("/account", "application/json", `{"email":"`+email+`"}`))
		}, []string{"200 1", "200 0", "429 0"}},
		{"a claim of a token", func(c *caller) {
			c.note(c.get("/token", "Authorization", "Bearer "+signedToken(c.user, signingKey)))
			c.note(c.get("/token", "Authorization", "Bearer "+signedToken(c.user, "another key")))
		}, []string{"200 6", "200"}},
		{"slots are held beyond max, and released", func(c *caller) {
			path, release := c.heldPath("/exports?part=a&part=b")
			first, second := c.open(c.get(path)), c.open(c.get(path))
			time.Sleep(5500 * time.Millisecond)
			c.noteStatus(c.get("/exports"))
			release()
			c.finish(first, second)
			for range 3 {
				c.noteStatus(c.get("/exports"))
			}
		}, []string{"429", "200", "200", "200"}},
		{"a cost in a header", func(c *caller) {
			c.note(c.get("/header?cost=3"))
			c.note(c.get("/header?cost=30&part=a&part=b"))
			c.note(c.get("/header"))
		}, []string{"200 97", "200 67", "200 57"}},
		{"the size of a response", func(c *caller) {
			c.note(c.get("/size?part=x&repeat=700500&part=y"))
			c.note(c.get("/size"))
		}, []string{"200 9999", "200 9298"}},
		{"tokens", func(c *caller) {
			chat := func(parts ...string) *http.Request {
				return c.post("/chat?"+url.Values{"part": parts}.Encode(), "application/json", `{"max_tokens":1000}`)
			}
			c.notes = append(c.notes, c.note(chat(usage(50))).Get("X-Seen"))
			long := chat(`data: {"choices":[{"delta":{"content":"a"}}]}`+"\n\n", "data: "+usage(200)+"\n\n")
			long.URL.RawQuery += "&repeat=20000"
			c.note(long)
			c.note(chat("{}"))
			c.note(chat(`{"usage":{"input_tokens":9,"output_tokens":1,"iterations":[{"type":"compaction","input_tokens":80,"output_tokens":10}]}}`))
			c.note(chat(`{"usage":{"input_tokens":9,"output_tokens":1,"video_tokens":5}}`)) // the known tokens count
			c.notes = append(c.notes, fmt.Sprint(c.remaining("chat")))
		}, []string{"200 9000", "- -", "200 8950", "200 8750", "200 7750", "200 7650", "8640"}},
		{"a client that leaves pays for all tokens", func(c *caller) {
			path, release := c.heldPath("/chat?" + url.Values{"part": {"data: {}\n\n", "\n\ndata: " + usage(3000) + "\n\n"}}.Encode())
			before := c.remaining("chat")
			body := `{"max_tokens":100}`
			if c.user == envoyUser { // it cancels the request, so the estimate stands
				body = `{"max_tokens":3000}`
			}
			c.open(c.post(path, "application/json", body)).Body.Close()
			time.Sleep(300 * time.Millisecond) // so that the server notices it first
			release()
			kit.WaitFor(c.t, "the tokens to be charged", func() bool { return c.remaining("chat") == before-3000 })
		}, nil},
		{"a client that leaves is counted whatever the outcome", func(c *caller) {
			path, release := c.heldPath("/guess?slow=1")
			ctx, leave := context.WithCancel(c.t.Context())
			go kit.ResponseTo(c.get(path).WithContext(ctx))
			kit.WaitFor(c.t, "the request to be admitted", func() bool { return c.remaining("guess") == 4 })
			time.Sleep(time.Second) // so that the application has it
			leave()
			time.Sleep(300 * time.Millisecond)
			release()
			time.Sleep(300 * time.Millisecond) // a refund would come now, and the usage shows it in any case
			c.note(c.get("/guess"))
		}, []string{"200 3"}},
		{"paths and headers keep their bytes", func(c *caller) {
			for _, name := range []string{"k\xe9", "k\xe8", "k\xe9"} {
				c.note(c.get("/item/a%2Fb", "X-Name", name))
			}
		}, []string{"200 8", "200 8", "200 7"}},
		{"the size of an upload", func(c *caller) {
			c.note(c.post("/upload", "text/plain", strings.Repeat("x", 5000)))
			chunked := c.post("/upload", "text/plain", strings.Repeat("x", 2_000_000))
			chunked.ContentLength = -1
			c.note(chunked)
			var packed bytes.Buffer
			w := gzip.NewWriter(&packed)
			io.WriteString(w, strings.Repeat("x", 100_000))
			w.Close()
			compressed := c.post("/upload", "text/plain", packed.String())
			compressed.Header.Set("Content-Encoding", "gzip")
			c.note(compressed)
		}, []string{"200 89995000", "200 87995000", "200 87895000"}},
		{"a broken upload costs what arrived", func(c *caller) {
			want := 100_000
			if c.user == apps.ClassASGI.Name || c.user == apps.Dependency.Name { // they read the whole body before they ask
				want = 0
			}
			c = &caller{t: c.t, user: "broken-" + c.user, url: c.url, ip: c.ip} // so its usage is not compared
			before := c.remaining("upload")
			c.breakUpload("/upload", 30_000_000, 100_000)
			kit.Within(c.t, 20*time.Second, func() error {
				cost := before - c.remaining("upload")
				return kit.Unless(cost == want, "the upload of %s has cost %d, want %d", c.user, cost, want)
			})
		}, nil},
		{"an application's error is free", func(c *caller) {
			c.noteStatus(c.get("/errors?fail=1"))
			c.note(c.get("/errors"))
		}, []string{"500", "200 4"}},
		{"requests wait for their turn", func(c *caller) {
			var all sync.WaitGroup
			statuses := make([]int, 5)
			for i := range statuses {
				all.Go(func() { statuses[i], _, _ = kit.ResponseTo(c.get("/queue")) })
			}
			all.Wait()
			c.notes = append(c.notes, fmt.Sprint(statuses))
		}, []string{"[200 200 200 200 200]"}},
		{"a loud tenant leaves room", func(c *caller) {
			c.noteStatus(c.get("/shared", "X-Org", "quiet"))
			for range 30 {
				kit.Status(c.t, c.get("/shared", "X-Org", "loud"))
			}
			c.noteStatus(c.get("/shared", "X-Org", "loud"))
			c.noteStatus(c.get("/shared", "X-Org", "quiet"))
		}, []string{"200", "429", "200"}},
		{"a shadow rule tells the application", func(c *caller) {
			for range 2 {
				c.notes = append(c.notes, c.note(c.get("/trial", "Stint-Would-Deny", "spoofed")).Get("X-Seen"))
			}
		}, []string{"200", "identity -", "200", "identity trial"}},
	}
}

const envoyUser = "envoy"

func TestMiddlewareEqualsTheProxy(t *testing.T) {
	t.Parallel()
	g, dir := installApps(t)
	backend, _, err := apps.Flask.Start(t.Context(), g, dir, apps.Options{})
	if err != nil {
		t.Fatal(err)
	}
	policy := kit.TempFile(t, "api.yaml", strings.Replace(scenarioPolicy, "signing.key", kit.TempFile(t, "signing.key", signingKey), 1))
	listen := map[string]string{}
	cluster, err := g.StartCluster(t.Context(), proc.ClusterConfig{
		Binary: kit.Binary, Nodes: 2, Proxy: true, Args: []string{"--grpc", "--patience", "5", "--policy", policy, "--backend", backend},
		ArgsOf: func(name string) []string {
			listen[name] = kit.Loopback(kit.FreePorts(t, 1)[0])
			return []string{"--listen", listen[name]}
		},
	})
	if err != nil {
		t.Fatal(err)
	}
	first := cluster.Nodes[0]
	if err := first.Listening(t.Context(), listen[first.Name]); err != nil {
		t.Fatal(err)
	}
	callers := []*caller{{user: "proxy", url: "http://" + listen[first.Name]}}
	envoy, _ := kit.StartExtProc(t, backend, []string{first.GRPC(), cluster.Nodes[1].GRPC()},
		// For a client at 127.0.0.1, Envoy would append its machine's address, which the policy does not trust.
		"use_remote_address: true", "use_remote_address: true\n                skip_xff_append: true")
	callers = append(callers, &caller{user: envoyUser, url: envoy})
	for _, app := range apps.All {
		callers = append(callers, &caller{user: app.Name, url: startApp(t, g, dir, app, cluster.Checks(), patience)})
	}
	var all sync.WaitGroup
	for i, c := range callers {
		c.ip = fmt.Sprint("203.0.113.", i+1)
		all.Go(func() { t.Run(c.user, c.runScenarios) })
	}
	all.Wait()
	for _, c := range callers[1:] {
		if !slices.Equal(c.denials, callers[0].denials) {
			t.Errorf("%s denies with\n%q\nwant, as the proxy,\n%q", c.user, c.denials, callers[0].denials)
		}
	}
	for metric, warning := range map[string]string{
		"stint_rule_unknown_usage_total": "has charged an estimate",
		"stint_rule_assumed_cost_total":  "has assumed a part of the cost",
	} {
		total := 0.0
		for _, n := range cluster.Nodes {
			if count := kit.Metric(t, n, metric+`{policy="api",rule="chat"}`); count > 0 && !math.IsInf(count, 1) {
				kit.Expect(t, kit.ExitOK, "Rule api/chat "+warning, "health", "--admin", n.Admin())
				total += count
			}
		}
		if want := float64(len(callers)); total != want {
			t.Errorf("%s is %v, want %v: one for each integration", metric, total, want)
		}
	}
	kit.Within(t, 20*time.Second, func() error {
		usage := usageByCaller(t, first, callers)
		chat := usage[callers[1]]["chat user="]
		chat.Estimated -= 3000 // of the client that has left Envoy
		usage[callers[1]]["chat user="] = chat
		for _, c := range callers[1:] {
			if len(usage[c]) < strings.Count(scenarioPolicy, "match:") || !maps.Equal(usage[c], usage[callers[0]]) {
				return fmt.Errorf("the usage of %s is\n%v\nwant a row for each rule, as the proxy's:\n%v", c.user, usage[c], usage[callers[0]])
			}
		}
		return nil
	})
}

type usageCounts struct {
	Allowed, Denied, Hits int
	Estimated             int `json:"estimated_hits"`
}

// usageByCaller returns the counts of each caller by rule and key, without the caller's name.
func usageByCaller(t *testing.T, n *proc.Node, callers []*caller) map[*caller]map[string]usageCounts {
	t.Helper()
	var report struct {
		Periods []struct {
			Entries []struct {
				Key, Rule string
				usageCounts
			}
		}
	}
	out := kit.Output(t, kit.Binary, "usage", "--admin", n.Admin(), "--since", "1h", "--rows", "1000", "--json")
	if err := json.Unmarshal([]byte(out), &report); err != nil || len(report.Periods) != 1 {
		t.Fatalf("stint usage printed %s (%v), want one period", out, err)
	}
	all := map[*caller]map[string]usageCounts{}
	for _, c := range callers {
		all[c] = map[string]usageCounts{}
		for _, row := range report.Periods[0].Entries {
			if strings.Contains(row.Key, "="+c.user) || row.Key == "ip="+c.ip {
				all[c][row.Rule+" "+strings.NewReplacer(c.user, "", c.ip, "").Replace(row.Key)] = row.usageCounts
			}
		}
	}
	return all
}

// A caller is one user, who sends all requests to the proxy or to one application.
type caller struct {
	t             *testing.T
	user, ip, url string
	notes         []string // of the current scenario
	denials       []string // their header names and the start of their bodies
}

func (c *caller) runScenarios(t *testing.T) {
	c.t = t
	for _, s := range scenarios() {
		c.notes = nil
		s.run(c)
		if !slices.Equal(c.notes, s.want) {
			t.Errorf("%s: got %q, want %q", s.name, c.notes, s.want)
		}
	}
}

func (c *caller) request(method, path, body string, headers ...string) *http.Request {
	r, err := http.NewRequestWithContext(c.t.Context(), method, c.url+path, strings.NewReader(body))
	if err != nil {
		panic(err)
	}
	r.Close = true // Gunicorn closes idle connections early, and a POST is not sent again
	headers = append(headers, "X-User-Id", c.user, "X-Forwarded-For", c.ip, "Accept-Encoding", "identity")
	for pair := range slices.Chunk(headers, 2) {
		r.Header.Set(pair[0], pair[1])
	}
	return r
}

func (c *caller) get(path string, headers ...string) *http.Request {
	return c.request(http.MethodGet, path, "", headers...)
}

func (c *caller) post(path, contentType, body string) *http.Request {
	return c.request(http.MethodPost, path, body, "Content-Type", contentType)
}

// open returns when the response has started.
func (c *caller) open(r *http.Request) *http.Response {
	c.t.Helper()
	response, err := http.DefaultClient.Do(r)
	if err != nil {
		c.t.Fatal(err)
	}
	return response
}

// finish reads responses to their ends, and returns the last body.
func (c *caller) finish(responses ...*http.Response) (body []byte) {
	c.t.Helper()
	for _, response := range responses {
		var err error
		if body, err = io.ReadAll(response.Body); err != nil {
			c.t.Fatal(err)
		}
		response.Body.Close()
	}
	return body
}

// note notes the status and the remaining hits. It also checks that the application got the body.
func (c *caller) note(r *http.Request) http.Header {
	c.t.Helper()
	response := c.open(r)
	body := c.finish(response)
	c.notes = append(c.notes, strings.TrimSpace(fmt.Sprint(response.StatusCode, " ", response.Header.Get("X-RateLimit-Remaining"))))
	if response.StatusCode == http.StatusTooManyRequests {
		h := response.Header
		c.denials = append(c.denials, fmt.Sprintf("%s %s %v %.60s", h.Get("Content-Type"), h.Get("X-RateLimit-Limit"), h.Get("Retry-After") != "", body))
		return h
	}
	if isPlain := r.Header.Get("Content-Encoding") == "" && r.ContentLength > 0; isPlain { // the frameworks differ on the others
		again, _ := r.GetBody()
		sent, _ := io.ReadAll(again)
		if got, want := response.Header.Get("X-Received"), fmt.Sprint(crc32.ChecksumIEEE(sent)); got != want {
			c.t.Errorf("%s: the application got a body with the checksum %q, want %s", r.URL.Path, got, want)
		}
	}
	return response.Header
}

func (c *caller) noteStatus(r *http.Request) {
	c.notes = append(c.notes, fmt.Sprint(kit.Status(c.t, r)))
}

// breakUpload declares a body, sends a part of it, and waits for the server to give up.
func (c *caller) breakUpload(path string, declared, sent int) {
	c.t.Helper()
	conn, err := new(net.Dialer).DialContext(c.t.Context(), "tcp", strings.TrimPrefix(c.url, "http://"))
	if err != nil {
		c.t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "POST %s HTTP/1.1\r\nHost: api\r\nX-User-Id: %s\r\nContent-Type: text/plain\r\nContent-Length: %d\r\n\r\n%s",
		path, c.user, declared, strings.Repeat("x", sent))
	time.Sleep(time.Second) // so that the application has it
	conn.(*net.TCPConn).CloseWrite()
	io.Copy(io.Discard, conn)
}

// heldPath makes the response to a path last until release is called.
func (c *caller) heldPath(path string) (held string, release func()) {
	file := filepath.Join(c.t.TempDir(), "released")
	return path + "&until=" + url.QueryEscape(file), func() { os.WriteFile(file, nil, 0o644) }
}

// remaining reads a rule's hits from the quota page.
func (c *caller) remaining(rule string) int {
	c.t.Helper()
	var page struct {
		Limits []struct {
			Rule      string
			Remaining int
		}
	}
	body := c.finish(c.open(c.get("/rate_limit")))
	json.Unmarshal(body, &page)
	for _, limit := range page.Limits {
		if limit.Rule == rule {
			return limit.Remaining
		}
	}
	c.t.Fatalf("the quota page is %q, want the rule %s", body, rule)
	return 0
}

func signedToken(subject, key string) string {
	encode := base64.RawURLEncoding.EncodeToString
	text := encode([]byte(`{"alg":"HS256"}`)) + "." + encode(fmt.Appendf(nil, `{"iss":"shop","aud":"api","sub":%q,"exp":%d}`, subject, time.Now().Add(time.Hour).Unix()))
	mac := hmac.New(sha256.New, []byte(key))
	mac.Write([]byte(text))
	return text + "." + encode(mac.Sum(nil))
}
