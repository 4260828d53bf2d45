//go:build e2e

package gateways

import (
	"errors"
	"fmt"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// Every integration that sees responses runs this table of hard cases.

const followedPolicy = `name: api
client_ip: { trusted_proxies: [127.0.0.0/8] }
jwt: [{ issuer: "ISSUER", audience: api }]
attributes:
  user:    { header: X-User }
  subject: { claim: sub }
  email:   { json: email }
  model:   { json: model }
key: [user]
rules:
  token:    { match: /token, key: [subject, user], limits: 1/1h }
  login:    { match: /login, key: [email], limits: 1/1h }
  queue:    { match: /queue, limits: 1/5s token_bucket, delay: 20s }
  export:   { match: /export, limits: 1 concurrent max=5s }
  work:     { match: /work, limits: 9000/1h, outcomes: { not: 5xx }, cost: { default: 100, answer: { json: used } } }
  download: { match: /download, limits: 900000/1h, cost: { default: 1, answer: { size: KiB } } }
  upload:   { match: /upload, limits: 90000000/1h, cost: { expr: request.size, max: 40000000 } }
  chat:
    match: /chat
    limits: 9000/1h
    cost:
      expr: 'model == "small" ? 10 : 100'
      max: 1000
      answer: { expr: 'response.json.used * (model == "small" ? 1 : 10)' }
`

// An outcome is what a client has seen, and what it is billed.
type outcome struct {
	responses string
	bill      billed
}

type hardCase struct {
	name string
	run  func(v *visitor)
	want outcome
	// except has the differences that the manual states, by the start of an integration's name.
	except map[string]outcome
	// isBulky says that it sends megabytes. It runs alone, because checks beside it could time out and fail open.
	isBulky bool
}

func prompt(size int, rest string) string {
	return `{"model":"small","prompt":"` + strings.Repeat("x", size) + `"` + rest + `}`
}

var hardCases = []hardCase{
	{name: "a reported cost", run: func(v *visitor) { v.get("/work") }, want: outcome{"200", billed{7, 0}}},
	{name: "a compressed response", run: func(v *visitor) { v.get("/work?gzip") }, want: outcome{"200", billed{7, 0}}},
	{name: "the API responds with an error", run: func(v *visitor) { v.get("/work?error") }, want: outcome{"failed", billed{}}},
	{name: "the API fails before its response", run: func(v *visitor) { v.get("/work?abort") }, want: outcome{"failed", billed{}}},
	{name: "the client leaves before the response", run: func(v *visitor) {
		conn := v.send("GET /work?hold", "", "")
		v.awaitAPI()
		conn.Close()
	}, want: outcome{"", billed{100, 100}}},
	{name: "a whole download", isBulky: true, run: func(v *visitor) { v.get("/download?kib=6400") }, want: outcome{"200", billed{6400, 0}}},
	{name: "the client leaves a download", run: func(v *visitor) {
		conn, _ := v.open("/download?kib=64&hold", 64<<10)
		conn.Close()
	}, want: outcome{"200", billed{64, 0}}, except: map[string]outcome{"ext_proc": {"200", billed{64, 64}}}},
	{name: "the API breaks a download", run: func(v *visitor) {
		_, response := v.open("/download?kib=64&hold&abort", 64<<10)
		v.releaseAPI()
		v.finish(response)
	}, want: outcome{"200 failed", billed{64, 0}}, except: map[string]outcome{"ext_proc": {"200 failed", billed{64, 64}}}},
	{name: "an upload breaks off", run: func(v *visitor) {
		conn := v.send("POST /upload?after=100000", "Content-Length: 9000000\r\n", strings.Repeat("x", 100_000))
		v.awaitAPI()
		conn.Close()
	}, want: outcome{"", billed{100_000, 0}}},
	{name: "an upload beyond max-body", isBulky: true, run: func(v *visitor) {
		const size = 22_000_000
		v.read(v.send("POST /upload", "Transfer-Encoding: chunked\r\n", fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", size, strings.Repeat("x", size))))
	}, want: outcome{"200", billed{22_000_000, 0}}},
	{name: "a slow body", run: func(v *visitor) {
		body := v.credentials()
		v.post("/login", body)
		conn := v.send("POST /login", lengthOf(body), body[:1])
		time.Sleep(beyondMessageTimeout)
		fmt.Fprint(conn, body[1:])
		v.read(conn)
	}, want: outcome{"200 429", billed{1, 0}}},
	{name: "a long prompt", isBulky: true, run: func(v *visitor) { v.post("/chat", prompt(4_000_000, "")) },
		want: outcome{"200", billed{7, 0}}, except: map[string]outcome{"ext_proc-0.6.0": {"200", billed{1000, 1000}}}},
	{name: "a long prompt in chunks", isBulky: true, run: func(v *visitor) {
		body := prompt(2_000_000, "")
		v.read(v.send("POST /chat", "Transfer-Encoding: chunked\r\n", fmt.Sprintf("%x\r\n%s\r\n0\r\n\r\n", len(body), body)))
	}, want: outcome{"200", billed{7, 0}}, except: map[string]outcome{"ext_proc-0.6.0": {"200", billed{1000, 1000}}}},
	{name: "a long prompt with a second model", isBulky: true, run: func(v *visitor) { v.post("/chat", prompt(1_500_000, `,"model":"large"`)) },
		want: outcome{"400", billed{10, 10}}, except: map[string]outcome{"ext_proc": {"200", billed{1000, 1000}}, "begin": {"200", billed{1000, 1000}}}},
	{name: "a token with an invented key", run: func(v *visitor) {
		v.get("/token")
		for range 2 { // the second waits out the pause between two fetches
			v.read(v.send("GET /token", "Authorization: Bearer "+kit.TokenWithUnknownKey(v.issuer)+"\r\n", ""))
		}
	}, want: outcome{"200 429 429", billed{1, 0}}},
	{name: "a long wait for a turn", run: func(v *visitor) {
		v.get("/queue")
		v.get("/queue")
	}, want: outcome{"200 200", billed{2, 0}}},
	{name: "a slot is renewed", run: func(v *visitor) {
		_, response := v.open("/export?kib=1&hold", 1<<10)
		time.Sleep(6 * time.Second)
		v.get("/export")
		v.releaseAPI()
		v.finish(response)
		v.get("/export")
	}, want: outcome{"200 429 200 200", billed{2, 0}}},
}

// beyondMessageTimeout is longer than Envoy waits for an answer.
const beyondMessageTimeout = 3500 * time.Millisecond

func (c *hardCase) wantAt(integration string) outcome {
	for start, other := range c.except {
		if strings.HasPrefix(integration, start) {
			return other
		}
	}
	return c.want
}

// These tests keep the guide's timeouts, so they do not run beside others.

func TestHardCasesAtEveryIntegration(t *testing.T) {
	s := startSite(t, "2GiB")
	bills := map[string]billed{}
	var together []func()
	for integration, address := range s.integrations() {
		for _, c := range hardCases {
			name, want := integration+"."+strings.ReplaceAll(c.name, " ", "-"), c.wantAt(integration)
			bills[name] = want.bill
			run := func() {
				t.Run(name, func(t *testing.T) {
					v := s.newVisitor(t, address, name)
					c.run(v)
					v.expect(want.responses)
				})
			}
			if c.isBulky {
				run()
			} else {
				together = append(together, run)
			}
		}
	}
	var all sync.WaitGroup
	for _, run := range together {
		all.Go(run)
	}
	all.Wait()
	kit.Within(t, 20*time.Second, func() error {
		got, isComplete := billOf(t, s.node)
		wrong := kit.Unless(isComplete, "the usage report has a gap")
		for name, want := range bills {
			wrong = errors.Join(wrong, kit.Unless(got[name] == want, "%s is billed %+v, want %+v", name, got[name], want))
		}
		return wrong
	})
}

// Middleware waits for a body in the application, so only these two integrations need the node's memory for it.
func TestStalledUploadsOfOneAddressHarmNobody(t *testing.T) {
	for _, integration := range []string{"proxy", "ext_proc"} {
		t.Run(integration, func(t *testing.T) {
			s := startSite(t, "256MiB")
			address := s.proxy
			if integration == "ext_proc" {
				address = s.startEnvoy(guideForExtProc(t))
			}
			flood := s.newVisitor(t, address, "flood")
			for i := range 2400 {
				flood.send("POST /login", "Content-Length: 100\r\n", "{")
				if i%100 == 99 { // so that the gateway keeps up
					s.newVisitor(t, address, "pace").get("/")
				}
			}
			v := s.newVisitor(t, address, "other")
			v.post("/login", v.credentials())
			v.post("/login", v.credentials())
			v.open("/export?kib=1&hold", 1<<10)
			v.get("/export")
			v.post("/chat", prompt(4_000_000, ""))
			v.expect("200 429 200 429 200")
			if n := flood.atAPI.Load(); n > 0 {
				t.Errorf("%d stalled uploads have reached the API, want none", n)
			}
		})
	}
}

func TestADownloadOutlastsAFrozenNode(t *testing.T) {
	s := startSite(t, "256MiB")
	address := s.startEnvoy(guideForExtProc(t))
	s.newVisitor(t, address, "ann").post("/chat", prompt(4_000_000, "")) // a small node has room for it too
	v := s.newVisitor(t, address, "bob")
	_, response := v.open("/download?kib=448&hold&forever", 448<<10)
	if err := s.node.Pause(); err != nil {
		t.Fatal(err)
	}
	v.releaseAPI()
	// Each part restarts Envoy's message_timeout, so only the keepalive ends this wait.
	began := time.Now()
	_, err := response.Body.Read(make([]byte, 1))
	t.Logf("the download has paused for %v", time.Since(began))
	if err := errors.Join(err, s.node.Resume()); err != nil {
		t.Fatal(err)
	}
	kit.Within(t, 20*time.Second, func() error {
		bill, _ := billOf(t, s.node)
		isMarked := bill["bob"].Hits >= 448 && bill["bob"].Estimated == bill["bob"].Hits
		return kit.Unless(isMarked && bill["ann"] == billed{7, 0}, "the bill is %+v, want 7 for ann, and an estimate of at least 448 for bob", bill)
	})
}

func TestEnvoysOwnRepliesRaiseNoAlarm(t *testing.T) {
	const earlierFilters = `stream_idle_timeout: 1s
                http_filters:
                  - { name: envoy.filters.http.cors, typed_config: { "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.Cors } }
                  - name: rbac
                    typed_config:
                      "@type": type.googleapis.com/envoy.extensions.filters.http.rbac.v3.RBAC
                      rules: { action: DENY, policies: { p: { permissions: [{ url_path: { path: { exact: /private } } }], principals: [{ any: true }] } } }`
	const cors = `typed_per_filter_config:
                        envoy.filters.http.cors:
                          { "@type": type.googleapis.com/envoy.extensions.filters.http.cors.v3.CorsPolicy, allow_origin_string_match: [{ exact: a }] }
                      domains:`
	s := startSite(t, "256MiB")
	for i, config := range []string{guideForExtProc(t), testdata(t, "ext-proc-0.6.0.yaml")} {
		v := s.newVisitor(t, s.startEnvoy(config, "http_filters:", earlierFilters, "domains:", cors), unique())
		v.read(v.send("OPTIONS /work", "Origin: a\r\nAccess-Control-Request-Method: GET\r\n", ""))
		v.get("/private")
		v.read(v.send("POST /login", "Content-Length: 100\r\n", "{"))
		v.expect("200 403 408")
		v.read(v.sendRaw("GET /work HTTP/1.0\r\n\r\n"))
		v.read(v.send("GET /work", "Bad Name: x\r\n", ""))
		if i == 0 { // otherwise Envoy closes these connections without waiting for Stint
			v.expect("426 400")
		}
	}
	if out := s.node.Tail(100); strings.Contains(out, "checks are refused") {
		t.Errorf("the node has logged %q, want no refused checks", out)
	}
	// A filter that shows Stint only the responses is a real fault.
	s.newVisitor(t, s.startEnvoy(guideForExtProc(t), "response_header_mode", "request_header_mode"), "ann").get("/work")
	kit.WaitFor(t, "a warning of refused checks", func() bool { return strings.Contains(s.node.Tail(100), "checks are refused") })
}

func TestLargeBodiesMakeNoFilterFailOpen(t *testing.T) {
	s := startSite(t, "256MiB")
	const indent = "\n                      "
	overGRPC := replace(t, kit.RecipeBlock(t, "envoy.md", "yaml", blockBootstrap), "timeout: 0.2s", "timeout: 5s"+indent+withRequestBody,
		"{ timeout: 1s", "{ timeout: 10s")
	overHTTP := replace(t, overGRPC, "grpc_service:", "http_service:", "timeout: 5s", "",
		"envoy_grpc: { cluster_name: stint }", `server_uri: { uri: "http://stint", cluster: checks, timeout: 5s }`,
		"initial_metadata: [{ key: stint-token, value: TOKEN }]", `path_prefix: "/v1/auth;timeout_ms=1000"`,
		"    - name: app\n", fmt.Sprintf("    - { name: checks, load_assignment: { cluster_name: checks, endpoints: [{ lb_endpoints: "+
			"[{ endpoint: { address: { socket_address: { address: 127.0.0.1, port_value: %d } } } }] }] } }\n    - name: app\n", s.node.Port))
	for name, config := range map[string]string{"ext_proc": guideForExtProc(t), "ext_authz": overGRPC, "ext_authz-over-HTTP": overHTTP} {
		v := s.newVisitor(t, s.startEnvoy(config), name)
		v.post("/login", v.credentials())
		v.expect("200")
		body := prompt(1_000_000, fmt.Sprintf(`,"email":%q`, name))
		var finish []func()
		for range 100 {
			conn := v.send("POST /login", lengthOf(body), body[:len(body)-1])
			finish = append(finish, func() {
				fmt.Fprint(conn, "}")
				conn.Read(make([]byte, 1))
			})
		}
		var all sync.WaitGroup
		for _, f := range finish {
			all.Go(f)
		}
		all.Wait()
		if n := v.atAPI.Load(); n != 1 {
			t.Errorf("%s: %d logins have reached the API, want 1", name, n)
		}
	}
}
