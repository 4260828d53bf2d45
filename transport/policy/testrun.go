package policy

import (
	"bytes"
	"cmp"
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/internal/local"
	"github.com/stint-limiter/stint/transport/policy/internal/yamlfile"
)

// An expectation compares one property of a step's result with what the file expects.
type expectation struct {
	line       int
	what, want string
	got        func(*stepResult) string
}

// A stepResult has the totals of a step, and what happened to its last request.
type stepResult struct {
	allowed, denied int
	answer          *Answer
	status          int      // as the client sees it: that of the API if the request was allowed
	rules           []string // those that counted the request
	delay           time.Duration
}

// Run runs every test with empty counters, in simulated time. It writes one line for each test,
// the differences of those that fail, and the totals. It returns how many tests failed.
func (t *Tests) Run(w io.Writer) (failed int, err error) {
	var b bytes.Buffer
	for _, c := range t.cases {
		if report := t.run(c); report == "" {
			fmt.Fprintf(&b, "ok    %s\n", yamlfile.Printable(c.name))
		} else {
			failed++
			fmt.Fprintf(&b, "FAIL  %s\n%s", yamlfile.Printable(c.name), indented(report, "      "))
		}
	}
	fmt.Fprintf(&b, "%s: %d passed, %d failed\n", yamlfile.Printable(t.file), len(t.cases)-failed, failed)
	_, err = b.WriteTo(w)
	return failed, err
}

// run returns the differences of the first step that fails, or "". Later steps would only repeat them.
func (t *Tests) run(c testCase) string {
	now := bucket.Instant(t.start.UnixMicro())
	trial := &Trial{policy: t.policy, node: local.New(now, 1, 1<<16)}
	for i, s := range c.steps {
		heading := fmt.Sprintf("step %d: %s", i+1, yamlfile.Printable(s.label))
		if s.N > 1 {
			heading += fmt.Sprintf(", %d times", s.N)
		}
		result, err := t.send(trial, s, i == 0)
		if err != nil {
			return fmt.Sprintf("%s\n%s:%d: %v\n", heading, t.file, s.line, err)
		}
		var differences strings.Builder
		for _, e := range s.expected {
			if got := e.got(result); got != e.want {
				fmt.Fprintf(&differences, "%s:%d: %s: got %s, want %s\n", t.file, e.line, e.what, got, e.want)
			}
		}
		if differences.Len() > 0 {
			return fmt.Sprintf("%s\n%sthe last request (rules: %s) got:\n%s",
				heading, &differences, ruleList(result.rules), indented(string(httpText(result.answer)), "  "))
		}
	}
	return ""
}

// send sends the requests of a step. Only the first step of a test may set the clock back.
func (t *Tests) send(trial *Trial, s *testStep, isFirst bool) (*stepResult, error) {
	start := trial.node.Now.Add(s.after)
	if !s.Now.IsZero() {
		start = bucket.Instant(s.Now.UnixMicro())
	}
	if isFirst {
		trial.node = local.New(start, 1, 1<<16)
	} else if start < trial.node.Now {
		return nil, fmt.Errorf("at is earlier than the previous request, at %s", time.UnixMicro(int64(trial.node.Now)).UTC().Format(time.RFC3339))
	}
	options := s.TryOptions
	options.Header = t.headersOf(s)
	request, err := options.request()
	if err != nil {
		return nil, err
	}
	result := &stepResult{answer: &trial.Answer}
	for i := range s.N {
		arrival := start.Add(time.Duration(i) * s.Every)
		if err := trial.admit(request, arrival); err != nil {
			return nil, err
		}
		result.delay = trial.node.Now.Sub(arrival)
		result.status = trial.Answer.Status
		if !trial.Answer.Allowed {
			result.denied++
			continue
		}
		result.allowed++
		if s.Answer != nil {
			result.status = s.Answer.Status
			trial.settle(s.Answer)
		}
	}
	for _, check := range trial.Plan.Checks {
		for _, limit := range check.Limits {
			result.rules = yamlfile.AppendUnique(result.rules, limit.Rule)
		}
	}
	return result, nil
}

// headersOf merges a step's headers over the file's, and adds a default Content-Type for a body.
func (t *Tests) headersOf(s *testStep) http.Header {
	headers := http.Header{}
	if body := bytes.TrimSpace(s.Body); len(body) > 0 && (body[0] == '{' || body[0] == '[') {
		headers.Set("Content-Type", "application/json")
	} else if len(body) > 0 {
		headers.Set("Content-Type", "application/x-www-form-urlencoded")
	}
	maps.Copy(headers, t.headers)
	maps.Copy(headers, s.Header)
	return headers
}

func (r *stepResult) header(name string) (values []string) {
	for _, h := range r.answer.Headers {
		if strings.EqualFold(h.Name, name) {
			values = append(values, h.Value)
		}
	}
	return values
}

func headerList(values []string) string {
	return orNone(yamlfile.Join(values, ", ", func(v *string) string { return strconv.Quote(*v) }))
}

func ruleList(names []string) string {
	return "[" + strings.Join(slices.Sorted(slices.Values(names)), ", ") + "]"
}

func orNone(text string) string { return cmp.Or(text, "(none)") }

func indented(text, indent string) string {
	var b strings.Builder
	for line := range strings.Lines(text) {
		if line != "\n" {
			b.WriteString(indent)
		}
		b.WriteString(line)
	}
	return b.String()
}
