package policy_test

import (
	"regexp"
	"strconv"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/dryrun"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

var (
	yamlBlock = regexp.MustCompile("(?s)```yaml\n(name: .*?)```\n")
	csvBlock  = regexp.MustCompile("(?s)```csv\n(.*?)```\n")
	csvName   = regexp.MustCompile(`\w+\.csv`)
	tableRow  = regexp.MustCompile("(?m)^\\| (`.*`) \\| (\\d+|always) \\| (?:`([a-z]+)` )?\\|$")
	codeSpan  = regexp.MustCompile("`[^`]+`")

	attributeSpan = regexp.MustCompile(`^(\w+)=(\w+)$`)
)

// Every complete policy in these guides parses without warnings, and behaves as the table after it
// says, if there is one.
func TestPoliciesOfTheManual(t *testing.T) {
	for page, want := range map[string]struct{ policies, requestsEach int }{
		"guides/messages.md": {1, 0},
		"guides/identity.md": {2, 0}, "guides/fair-share.md": {1, 0}, "guides/ai-tokens.md": {2, 0}, "guides/migrating.md": {3, 0},
		"guides/plans.md": {5, 2}, "guides/logins.md": {4, 0}, "guides/concurrency.md": {3, 2}, "guides/policy-examples.md": {6, 2},
		"../transport/policy/" + unprintedGuide: {5, 2},
	} {
		src := readGuide(t, "../../docs/"+page)
		blocks := yamlBlock.FindAllStringSubmatchIndex(src, -1)
		if len(blocks) < want.policies {
			t.Errorf("%s has %d complete policies, want %d", page, len(blocks), want.policies)
		}
		for i, at := range blocks {
			text, after := src[at[2]:at[3]], src[at[1]:]
			if i+1 < len(blocks) {
				after = src[at[1]:blocks[i+1][0]]
			}
			files := []yamlfile.File{{Name: "policy.yaml", Src: []byte(text)}}
			if name := csvName.FindString(text); name != "" { // the table stands before its policy
				tables := csvBlock.FindAllStringSubmatch(src[:at[0]], -1)
				files = append(files, yamlfile.File{Name: name, Src: []byte(tables[len(tables)-1][1])})
			}
			policies, ps := ParseAll(policytest.Day, files)
			if policies == nil || ps.Count(yamlfile.Warning) > 0 {
				t.Fatalf("%s: ParseAll of policy %d reported %v, want no errors or warnings", page, i+1, ps)
			}
			p := policies[0]
			rows := tableRow.FindAllStringSubmatch(after, -1)
			if len(rows) < want.requestsEach {
				t.Errorf("%s: the table of policy %s has %d requests, want at least %d", page, p.Name, len(rows), want.requestsEach)
			}
			for _, row := range rows {
				if passes, by := passing(t, p, row[1]); passes != row[2] || by != row[3] {
					t.Errorf("%s: policy %s: %s: %s allowed, then denied by %q; the page says %s, %q", page, p.Name, row[1], passes, by, row[2], row[3])
				}
			}
		}
	}
}

// requestOfRow reads a request from the manual. It is written as "`GET /` `X-Plan: free` `{"a": 1}`", optionally
// followed by the API's response: "`200` `{"usage": 5}`". A span such as "`14:00`" sets the time of day, and
// "`plan=pro`" is an attribute from the application.
func requestOfRow(t *testing.T, request string) (r *request.Request, answer *dryrun.TryAnswer, now bucket.Instant) {
	t.Helper()
	spans := codeSpan.FindAllString(request, -1)
	more := []string{"from 10.0.0.1"}
	supplied := map[string]string{}
	now = policytest.Now
	for _, s := range spans[1:] {
		s = strings.Trim(s, "`")
		if at, err := time.Parse(time.DateOnly+" 15:04", "2026-11-22 "+s); err == nil {
			now = bucket.Instant(at.UnixMicro())
			continue
		}
		if m := attributeSpan.FindStringSubmatch(s); m != nil {
			supplied[m[1]] = m[2]
			continue
		}
		switch status, err := strconv.Atoi(s); {
		case err == nil:
			answer = &dryrun.TryAnswer{Status: status}
			continue
		case answer != nil:
			answer.Body = []byte(s)
			continue
		case s[0] == '{' || s[0] == '[':
			s = "body " + s
		}
		more = append(more, s)
	}
	r = policytest.NewRequest(t, strings.Trim(spans[0], "`"), more...)
	if len(supplied) > 0 {
		r.Attributes = supplied
	}
	return r, answer, now
}

// passing repeats a request from the manual until it is denied, and returns how many were allowed
// and the denying rule. Without a response, all requests stay in flight.
func passing(t *testing.T, p *Policy, request string) (passes, by string) {
	t.Helper()
	r, answer, now := requestOfRow(t, request)
	trial := newTrial(p, now)
	for n := range 6000 {
		if err := trial.Begin(r); err != nil {
			t.Fatal(err)
		}
		if !trial.Answer.Allowed {
			return strconv.Itoa(n), trial.Answer.Rule
		}
		if answer != nil {
			trial.End(answer)
		}
	}
	return "always", ""
}
