package policy_test

import (
	"io"
	"net/http"
	"net/netip"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/diagnosis/findings"
	"github.com/stint-limiter/stint/transport/dryrun"
	"github.com/stint-limiter/stint/transport/dryrun/testfile"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/examples"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// An exchange is a request that fits a policy, and the application's response if that is known.
type exchange struct {
	*request.Request
	response *dryrun.TryAnswer
}

// A stepRecorder keeps the request of each step of a test file.
type stepRecorder struct {
	testfile.Sender
	policy  *Policy
	traffic []exchange
}

func (c *stepRecorder) Send(s *testfile.Step, header http.Header) (*testfile.Result, error) {
	options := dryrun.TryOptions{Method: s.Method, URL: s.URL, Header: header, Body: s.Body, Descriptor: s.Descriptor, Claims: s.Claims, Attributes: s.Attributes}
	r, err := options.Request(c.policy)
	if err != nil {
		return nil, err
	}
	request.SetHeaderNames(r, request.HeaderMap(header))
	c.traffic = append(c.traffic, exchange{r, (*dryrun.TryAnswer)(s.Response)})
	return c.Sender.Send(s, header)
}

func trafficOfTests(t *testing.T, p *Policy, src []byte) []exchange {
	tests, problems := dryrun.ParseTests(p, yamlfile.File{Name: "tests.yaml", Src: src})
	if tests == nil {
		t.Fatalf("the tests of %s: %v", p.Name, problems)
	}
	recorder := &stepRecorder{policy: p}
	_, err := tests.File.Run(io.Discard, func(start time.Time) testfile.Sender {
		recorder.Sender = dryrun.NewSender(p, start)
		return recorder
	})
	if err != nil {
		t.Fatalf("the tests of %s: %v", p.Name, err)
	}
	return recorder.traffic
}

// wantNoFinding judges the traffic after each exchange, because a later one would end a false finding. Each exchange
// comes from enough callers for a finding.
func wantNoFinding(t *testing.T, where string, p *Policy, traffic []exchange) {
	w := policytest.Watch(t, p)
	for _, e := range traffic {
		status := 0
		if e.response != nil {
			status = e.response.Status
		}
		for i := range findings.Enough {
			e.Peer = netip.AddrFrom4([4]byte{198, 51, 100, byte(i)})
			w.Count(e.Request, status)
		}
		if got := w.Findings(); got != "" {
			t.Errorf("%s: after %s %s, policy %s has the findings\n%s", where, e.Method, e.URI, p.Name, got)
			return
		}
	}
	if !slices.ContainsFunc(w.Report().Rules, func(r findings.Rule) bool { return r.Requests > 0 }) {
		t.Errorf("%s: no rule of policy %s has applied; add requests that fit it to otherTraffic", where, p.Name)
	}
	for _, status := range []int{0, http.StatusNotFound} {
		if w.Scan(status); w.Findings() != "" {
			t.Errorf("%s: after a scanner with status %d, policy %s has the findings\n%s", where, status, p.Name, w.Findings())
		}
	}
}

// otherTraffic has steps for the policies that have neither tests nor a table of requests, by their names.
var otherTraffic = map[string]string{
	"my-api":         "{ request: GET /items }, { request: GET /login }, { request: POST /login, expect: { allowed: 1 } }",
	"api":            "{ request: GET /items, headers: { X-Tenant: acme, X-Api-Key: k } }, { request: POST /login, expect: { allowed: 1 } }",
	"partners":       "{ request: GET /items }, { request: GET /items, attributes: { service: billing }, expect: { allowed: 1 } }",
	"socketio":       "{ request: GET /socket.io/ }, { request: POST /socket.io/, body: hello, expect: { allowed: 1 } }",
	"from-limitador": `{ descriptor: "req_method=POST,user_id=7" }, { descriptor: "req_method=GET,user_id=7", expect: { allowed: 1 } }`,
}

func otherTrafficOf(t *testing.T, p *Policy) []exchange {
	if otherTraffic[p.Name] == "" {
		return nil
	}
	return trafficOfTests(t, p, []byte("tests: { traffic: ["+otherTraffic[p.Name]+"] }"))
}

func TestExamplesHaveNoFinding(t *testing.T) {
	for _, name := range examples.Names() {
		tests, _ := examples.Tests(name)
		wantNoFinding(t, "the examples", policytest.Example(t, name), trafficOfTests(t, policytest.Example(t, name), tests))
	}
	starter := policytest.Parse(t, string(examples.Init()))
	wantNoFinding(t, "policy init", starter, otherTrafficOf(t, starter))
}

// The traffic of a policy is that of the tables on its page, and of its tests.
func TestGuidesHaveNoFinding(t *testing.T) {
	pages, _ := filepath.Glob("../../docs/guides/*.md")
	if len(pages) == 0 {
		t.Fatal("found no guides")
	}
	for _, page := range append(pages, unprintedGuide) {
		text := readGuide(t, page)
		for i, p := range policiesOfGuide(t, page) {
			var traffic []exchange
			_, section, _ := strings.Cut(text, p.Source())
			section, _, _ = strings.Cut(section, "```yaml\nname: ")
			for _, row := range tableRow.FindAllStringSubmatch(section, -1) {
				if strings.Contains(row[1], "`plan=Pro`") { // it is misspelled on purpose, and rightly has a finding
					continue
				}
				r, answer, _ := requestOfRow(t, row[1])
				traffic = append(traffic, exchange{r, answer})
			}
			if tests, err := os.ReadFile(testsOfGuide(page, i, p)); err == nil {
				traffic = append(traffic, trafficOfTests(t, p, tests)...)
			}
			if traffic == nil {
				traffic = otherTrafficOf(t, p)
			}
			wantNoFinding(t, page, p, traffic)
		}
	}
}
