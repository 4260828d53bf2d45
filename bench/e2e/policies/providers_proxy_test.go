//go:build e2e

package policies

import (
	"net/http/httptest"
	"os/exec"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// The published pages also hold in front of an API: the cases of providers_test.go run through
// `stint proxy`.
func TestProvidersThroughProxy(t *testing.T) {
	for _, s := range providers {
		t.Run(s.name, func(t *testing.T) {
			t.Parallel()
			text, _ := kit.Stint(t, "policy", "example", s.name)
			api := httptest.NewServer(new(kit.RequestsSeen))
			t.Cleanup(api.Close)
			address, node := kit.StartProxy(t, api.URL, "--policy", kit.TempFile(t, s.name+".yaml", text))
			body := compact(t, s.denial(t))
			for i := range s.cases {
				a := newCaseRunner(t, []*proc.Node{node}, s, i, body)
				a.proxy = address
				a.begin(t)
				for at := range a.steps {
					if a.steps[at].policy != "" {
						break // it needs a second policy, and a proxy applies all that it has
					}
					a.step(at, &a.steps[at])
				}
			}
		})
	}
}

// The pages' own sample clients run unmodified, wait as the headers say, and get their response.
func TestSampleClientsOfProviders(t *testing.T) {
	t.Parallel()
	api := httptest.NewServer(new(kit.RequestsSeen))
	t.Cleanup(api.Close)
	address, _ := kit.StartProxy(t, api.URL, "--policy", kit.TempFile(t, "api.yaml", "name: api\nclient_ip: { trusted_proxies: [private] }\nkey: [ip]\nrules: { all: { limits: 1/1s } }\n"))
	page := func(s *provider, from, to string) string {
		t.Helper()
		_, code, found := strings.Cut(s.page(t), from)
		code, _, ended := strings.Cut(code, to)
		if !found || !ended {
			t.Fatalf("%s has no code from %q to %q", s.name, from, to)
		}
		return from + code
	}
	// The Python sample uses a package that may be missing. This is the part of it that the sample
	// needs.
	const requests = `
import sys, types, urllib.request, urllib.error
def get(url, headers):
    try: answer = urllib.request.urlopen(urllib.request.Request(url, headers=headers))
    except urllib.error.HTTPError as e: answer = e
    return types.SimpleNamespace(status_code=answer.status, headers=answer.headers, text=answer.read().decode())
sys.modules["requests"] = types.SimpleNamespace(get=get)
`
	for name, c := range map[string]struct{ program, code string }{
		"python3": {"python3", requests + page(&providerIPTO, "import time", "\nIncreasing Limits") + `
for n in range(2): print(make_request("http://%s/items", {"X-Forwarded-For": "203.0.113.1"}).text)
`},
		"node": {"node", page(&providerWeb3Market, "async function fetchWithBackoff", "\nAvoid Unnecessary Calls") + `
const ask = fetch; fetch = url => ask(url, { headers: { "X-Forwarded-For": "203.0.113.2" } });
(async () => { for (let n = 0; n < 2; n++) console.log(await (await fetchWithBackoff("http://%s/items")).text()) })();
`},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			path := prereq.Program(t, c.program)
			script := filepath.Join(t.TempDir(), "client")
			code := strings.Replace(c.code, "%s", address, 1)
			kit.WriteFile(t, script, code)
			begun := time.Now()
			out, err := exec.CommandContext(t.Context(), path, script).CombinedOutput()
			if err != nil || strings.TrimSpace(string(out)) != "GET /items \nGET /items" {
				t.Errorf("the sample returned %v and printed %s, want both requests to succeed", err, out)
			}
			if took := time.Since(begun); took < time.Second {
				t.Errorf("the second request took %v, want at least the 1s of a denial", took)
			}
		})
	}
}
