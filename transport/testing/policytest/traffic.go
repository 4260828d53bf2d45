package policytest

import (
	"fmt"
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/diagnosis/evidence"
	"github.com/stint-limiter/stint/transport/diagnosis/findings"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A Watched policy gets requests as a node would count them, one each second.
type Watched struct {
	t *testing.T
	*policy.Policy
	Now bucket.Instant
}

// Watch starts to watch a policy.
func Watch(t *testing.T, p *policy.Policy) *Watched {
	p.Watch(Day)
	return &Watched{t: t, Policy: p, Now: Now}
}

// WatchRules takes a policy without its name and its proxies. It has the table customers.
func WatchRules(t *testing.T, text string) *Watched {
	t.Helper()
	if !strings.Contains(text, "client_ip") {
		text += "\nclient_ip: { trusted_proxies: [] }"
	}
	files := []yamlfile.File{{Name: "p.yaml", Src: []byte("name: p\n" + text)}}
	if strings.Contains(text, "customers.csv") {
		files = append(files, yamlfile.File{Name: "customers.csv", Src: []byte("api_key,plan\nknown,pro\n")})
	}
	if strings.Contains(text, "empty.csv") {
		files = append(files, yamlfile.File{Name: "empty.csv", Src: []byte("api_key,plan\n")})
	}
	parsed, problems := policy.ParseAll(Day, files)
	if parsed == nil {
		t.Fatalf("%s\nhas the errors %v", text, problems)
	}
	return Watch(t, parsed[0])
}

// Count plans a request and counts it.
func (w *Watched) Count(r *request.Request, status int) {
	plan := policy.Plan{Job: 1}
	w.Now = w.Now.Add(time.Second)
	_ = w.Plan(r, w.Now, &plan) // what fits is counted
	plan.Count(status)
}

// Send sends requests from different addresses. traffic has parts such as "3x", "POST /login", "X-Plan: pro", "body {}",
// "from 10.0.0.1", "given plan=pro" and "status 400", separated by " | ". By default there are enough for a finding.
// With "status 0", the response is not known, as for a denied request.
func (w *Watched) Send(traffic string) {
	times, status, line := findings.Enough, http.StatusOK, ""
	var more []string
	header, given := http.Header{}, map[string]string{}
	for part := range strings.SplitSeq(traffic, " | ") {
		word, rest, _ := strings.Cut(part, " ")
		switch {
		case rest == "":
			times = Atoi(w.t, strings.TrimSuffix(word, "x"))
		case word == "status":
			status = Atoi(w.t, rest)
		case word == "given":
			name, value, _ := strings.Cut(rest, "=")
			given[name] = value
		case line == "":
			line = part
		default:
			more = append(more, part)
			if name, isHeader := strings.CutSuffix(word, ":"); isHeader {
				header.Add(name, rest)
			}
		}
	}
	for i := range times {
		r := NewRequest(w.t, line, append([]string{fmt.Sprint("from 198.51.100.", i%250)}, more...)...)
		r.Attributes = given
		request.SetHeaderNames(r, request.HeaderMap(header))
		w.Count(r, status)
	}
}

// Report returns what `stint rules` would show.
func (w *Watched) Report() findings.Report {
	outline, counts := w.Evidence()
	return findings.NewReport(outline, evidence.Merge(counts))
}

// Findings returns the texts of the findings, one on each line.
func (w *Watched) Findings() string {
	var texts []string
	for _, f := range w.Report().Findings {
		texts = append(texts, f.Text)
	}
	return strings.Join(texts, "\n")
}

// Stranger is the part of a text for Send that makes all requests come from one address.
const Stranger = " | from 203.0.113.66"

// Scan sends a scanner's requests, which all get one status. Each comes often enough for a finding.
func (w *Watched) Scan(status int) {
	for _, traffic := range []string{
		"POST /login", "POST /api/login", "POST /api/v1/login", "POST /login.php", "POST /index.php/login", "PUT /login", "POST /logn",
		"GET /search", "GET /api/search", "GET /api/items", "GET /healthz", "GET /health", "POST /wp-login.php | body log=admin",
		"POST /.env | X-Api-Key: a | Api-Key: b | Authorization: Bearer c", "POST /admin | X-Plan: Pro", "POST /.git/config | X-Plan: por",
	} {
		w.Send(fmt.Sprint(traffic, Stranger, " | 22x | status ", status))
	}
}
