//go:build e2e

package clients

import (
	"bytes"
	"fmt"
	"hash/crc32"
	"net/http"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/apps"
	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// secretsPolicy takes the source of the attribute token.
const secretsPolicy = `name: api
attributes:
  email:   [{ json: email }, { form: email }]
  session: { cookie: sid }
  team:    { query: team }
  token:   { %s, secret: true }
rules:
  login:    { match: POST /login, key: [email], limits: 50/1h, outcomes: [200] }
  reads:    { match: GET /, key: [session], limits: 1000/1h }
  teams:    { match: GET /teams, key: [team], limits: 20/1h }
  tokens:   { match: GET /plain, key: [token], limits: 100/1h }
  searches: { match: POST /search, key: [session], limits: 900/1h, cost: { expr: size(request.json), max: 9 } }
`

var secretMarker = regexp.MustCompile(`MARK_[a-z]+`)

// A wiretap is between an application and its node.
type wiretap struct {
	t    *testing.T
	name string
	url  string
	*balancer
	calls [][]byte // protected by balancer.mu
}

func newWiretap(t *testing.T, name string, node *proc.Node) *wiretap {
	w := &wiretap{t: t, name: name, balancer: newBalancer(t, node.Checks(), 1, nil)}
	w.locked(func() {
		w.tamper = func(body []byte, _ *http.Response) { w.locked(func() { w.calls = append(w.calls, body) }) }
	})
	return w
}

// A secretRequest has a marker in each place that may have a secret.
type secretRequest struct {
	line, contentType, body string
	// sends has the markers that must reach the node. No others may.
	sends     string
	remaining int // 0 is any number
	begins    int // the calls to /v1/begin; 0 is any number
}

func (w *wiretap) expect(x secretRequest) http.Header {
	w.t.Helper()
	w.locked(func() { w.calls = nil })
	method, path, _ := strings.Cut(x.line, " ")
	path, body := strings.ReplaceAll(path, "USER", w.name), strings.ReplaceAll(x.body, "USER", w.name)
	r, _ := http.NewRequestWithContext(w.t.Context(), method, w.url+path, strings.NewReader(body))
	r.Header.Set("Content-Type", x.contentType)
	r.Header.Set("Cookie", "theme=MARK_cookie; sid=MARK_session"+strings.ToUpper(w.name))
	r.Header.Set("Authorization", "Bearer MARK_bearer"+strings.ToUpper(w.name))
	r.Header.Set("X-Other", "MARK_header"+strings.ToUpper(w.name))
	response, err := http.DefaultTransport.RoundTrip(r) // it follows no redirect
	if err != nil {
		w.t.Fatal(err)
	}
	response.Body.Close()
	var wire []byte
	w.locked(func() { wire = bytes.Join(w.calls, []byte("\n")) })

	markers := secretMarker.FindAllString(string(wire), -1)
	slices.Sort(markers)
	if got := strings.ReplaceAll(strings.Join(slices.Compact(markers), " "), "MARK_", ""); got != x.sends {
		w.t.Errorf("%s: %s %q has sent the secrets %q, want %q:\n%s", w.name, x.line, body, got, x.sends, wire)
	}
	if bytes.Contains(bytes.ToLower(wire), []byte("x-received")) {
		w.t.Errorf("%s: %s has reported a header of the response that no rule reads:\n%s", w.name, x.line, wire)
	}
	if got := response.Header.Get("X-RateLimit-Remaining"); x.remaining > 0 && got != fmt.Sprint(x.remaining) {
		w.t.Errorf("%s: %s %q got %s with %q remaining, want %d:\n%s", w.name, x.line, body, response.Status, got, x.remaining, wire)
	}
	if got := bytes.Count(wire, []byte(`{"requests":`)); x.begins > 0 && got != x.begins {
		w.t.Errorf("%s: %s %q took %d calls to /v1/begin, want %d:\n%s", w.name, x.line, body, got, x.begins, wire)
	}
	if got, want := response.Header.Get("X-Received"), fmt.Sprint(crc32.ChecksumIEEE([]byte(body))); body != "" && got != want {
		w.t.Errorf("%s: the application has read a body with the checksum %s from %q, want %s", w.name, got, body, want)
	}
	return response.Header
}

// A secret goes only where a rule needs it, and is never stored or logged.
func TestMiddlewareSendsOnlyWhatThePolicyReads(t *testing.T) {
	t.Parallel()
	const (
		form, json, multipart = "application/x-www-form-urlencoded", "application/json", "multipart/form-data; boundary=b"
		part                  = "--b\r\nContent-Disposition: form-data; name=\"%s\"\r\n\r\n%s\r\n"
		dotNETPart            = "--b\r\nContent-Type: text/plain; charset=utf-8\r\nContent-Disposition: form-data; name=%s\r\n\r\n%s\r\n"
	)
	g, dir := installApps(t)
	policy, data := filepath.Join(dir, "api.yaml"), t.TempDir()
	kit.WriteFile(t, policy, fmt.Sprintf(secretsPolicy, "bearer: Authorization"))
	node := kit.StartCluster(t, 1, "--policy", policy, "--data", data, "--drain", "0s").Nodes[0]

	var taps []*wiretap
	for _, app := range apps.All {
		w := newWiretap(t, app.Name, node)
		w.url = startApp(t, g, dir, app, w.addrs, patience)
		taps = append(taps, w)
		for _, x := range []secretRequest{
			{line: "GET /plain", remaining: 99},
			{line: "POST /login", contentType: form, body: "email=USER&password=MARK_password", remaining: 49, begins: 1},
			{line: "POST /login", contentType: form, body: "email=USER&Email%5B0%5D=USER&email_password=MARK_password", remaining: 48, begins: 1},
			{line: "POST /login", contentType: json, body: `{"user":{"password":"MARK_password"},"email":"USER"}`, remaining: 47, begins: 1},
			{line: "POST /login", contentType: multipart, remaining: 46, begins: 1,
				body: fmt.Sprintf(part, "password", "MARK_password") + fmt.Sprintf(part, "email", "USER") + "--b--\r\n"},
			{line: "POST /Login", contentType: form, body: "email=USER&password=MARK_password", remaining: 45, begins: 2},
			{line: "POST /login", contentType: multipart, remaining: 44, begins: 1,
				body: fmt.Sprintf(dotNETPart, "password", "MARK_password") + fmt.Sprintf(dotNETPart, "email", "USER") + "--b--\r\n"},
			{line: "POST /login", contentType: json, body: `{"email":{"password":"MARK_password"}}`, begins: 1},
			{line: "GET /teams?access_token=MARK_query&team=USER&MARK_bare", remaining: 19, begins: 1},
			{line: "GET /Teams?status=308&to=/teams&access_token=MARK_query&team=USER", begins: 1}, // its hit goes back, and its Location has a fragment
			{line: "GET /teams?team=USER", remaining: 18, begins: 1},
			{line: "POST /login", contentType: json, remaining: 43, begins: 2,
				body: `{"password":"MARK_password","photo":"` + strings.Repeat("p", 70_000) + `","email":"USER"}`},
			{line: "POST /login", contentType: json, body: "\uFEFF" + `{"email":"USER","password":"MARK_password"}`, remaining: 42, begins: 1},
			{line: "POST /plain", contentType: form, body: "password=MARK_password&_method=get", remaining: 98, begins: 1},
		} {
			x.sends = "bearer session"
			w.expect(x)
		}
		// The node must see a field that is given twice, and all that an expression reads.
		for _, x := range []secretRequest{
			{line: "POST /login", contentType: form, body: "email=USER&password=MARK_password;%20EMAIL[]=MARK_value", begins: 1},
			{line: "POST /login", contentType: json, body: `{"email":"USER","password":["MARK_password"],"\u0045mail":"MARK_value"}`, begins: 1},
			{line: "POST /login", contentType: form, body: `{"email":"USER","note":"&email=MARK_value&"}`, begins: 2},
			{line: "POST /search", contentType: json, body: `["MARK_value",2]`, remaining: 898, begins: 2},
		} {
			x.sends = "bearer session value"
			w.expect(x)
		}
	}

	if err := apps.BuildGo(t.Context(), dir); err != nil {
		t.Fatal(err)
	}
	inGo := newWiretap(t, "Go", node)
	url, _, err := apps.Go.Start(t.Context(), g, dir, apps.Options{Nodes: inGo.addrs, Limiter: apps.Policy})
	if err != nil {
		t.Fatal(err)
	}
	inGo.url = url
	kit.WaitFor(t, "a node to decide for Go", func() bool { // its timeout is short
		return inGo.expect(secretRequest{line: "GET /plain"}).Get("X-RateLimit-Remaining") != ""
	})

	// The first request after a push is decided by the header that the policy now reads.
	kit.Expect(t, 0, "", "policy", "push", kit.TempFile(t, "api.yaml", fmt.Sprintf(secretsPolicy, "header: X-Other")), "--admin", node.Admin())
	for _, w := range taps {
		w.expect(secretRequest{line: "GET /plain", sends: "bearer header session", remaining: 99, begins: 2})
		w.expect(secretRequest{line: "GET /plain", sends: "header session", remaining: 98, begins: 1})
	}

	if err := node.Stop(time.Minute); err != nil {
		t.Fatal(err)
	}
	expectNoMarker(t, node.Log)
	expectNoMarker(t, data)
}

// expectNoMarker searches a file, or the files in a directory.
func expectNoMarker(t *testing.T, root string) {
	t.Helper()
	texts := filesBelow(t, root)
	if len(texts) == 0 {
		t.Errorf("%s has no file", root)
	}
	for path, text := range texts {
		if marker := secretMarker.FindString(text); marker != "" {
			t.Errorf("%s has the secret %s", path, marker)
		}
	}
}
