package policy_test

import (
	"bytes"
	"fmt"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/transport/dryrun"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// The table after a guide's policy has what its author thought of. These tests have what a reader who
// copies it would assume. Each file in testdata/guides is for `stint policy test`, and is named after
// its page, or after the page and a later policy.

var policyName = regexp.MustCompile(`^name: ([a-z-]+)\s`)

// unprintedGuide has further policies and requests, in the form of a guide.
const unprintedGuide = "testdata/guides/unprinted.md"

// readGuide returns the text of a page, with the policies that it links to.
func readGuide(t *testing.T, page string) string {
	t.Helper()
	return manual.WithExamples(t, string(policytest.ReadFile(t, page)))
}

// policiesOfGuide returns the complete policies of a page, in order.
func policiesOfGuide(t *testing.T, page string) (policies []*Policy) {
	t.Helper()
	src := readGuide(t, page)
	for _, at := range yamlBlock.FindAllStringSubmatchIndex(src, -1) {
		text := src[at[2]:at[3]]
		if !policyName.MatchString(text) || !strings.Contains(text, "\nrules:") {
			continue // the configuration of another program
		}
		files := []yamlfile.File{{Name: "policy.yaml", Src: []byte(text)}}
		for _, name := range csvName.FindAllString(text, -1) {
			files = append(files, yamlfile.File{Name: name, Src: tableOfGuide(t, src[:at[0]], page, name)})
		}
		parsed, problems := ParseAll(policytest.Day, files)
		if parsed == nil {
			t.Fatalf("%s: a policy has the errors %v", page, problems)
		}
		policies = append(policies, parsed[0])
	}
	return policies
}

// tableOfGuide returns the table that stands before a policy, or else the one in testdata.
func tableOfGuide(t *testing.T, before, page, name string) []byte {
	if tables := csvBlock.FindAllStringSubmatch(before, -1); len(tables) > 0 {
		return []byte(tables[len(tables)-1][1])
	}
	return policytest.ReadFile(t, "testdata/guides/"+guideName(page)+"."+name)
}

func guideName(page string) string { return strings.TrimSuffix(filepath.Base(page), ".md") }

// testsOfGuide returns the name of the file of tests for p, which is policy i of a page.
func testsOfGuide(page string, i int, p *Policy) string {
	if i == 0 {
		return "testdata/guides/" + guideName(page) + ".yaml"
	}
	return "testdata/guides/" + guideName(page) + "." + p.Name + ".yaml"
}

func TestGuidesDoWhatAReaderAssumes(t *testing.T) {
	pages, _ := filepath.Glob("../../docs/guides/*.md")
	unused, _ := filepath.Glob("testdata/guides/*.yaml")
	ran := 0
	for _, page := range pages {
		for i, p := range policiesOfGuide(t, page) {
			file := testsOfGuide(page, i, p)
			src, err := os.ReadFile(file)
			if err != nil && i == 0 {
				t.Errorf("the first policy of %s needs tests of what a reader would assume: %v", page, err)
			}
			if err != nil {
				continue
			}
			ran++
			tests, problems := dryrun.ParseTests(p, yamlfile.File{Name: file, Src: src})
			if tests == nil {
				t.Fatalf("%s: %v", file, problems)
			}
			var out bytes.Buffer
			if failed, err := tests.Run(&out); failed > 0 || err != nil {
				t.Errorf("%s: %d tests failed, error %v:\n%s", file, failed, err, &out)
			}
		}
	}
	if ran != len(unused) || ran == 0 {
		t.Errorf("%d files of tests were run, want all %d: is a policy renamed?", ran, len(unused))
	}
}

// The headers come from a client of stint proxy, and through a gateway that removes none of them.
func TestForgedHeadersGainNothingInTheGuides(t *testing.T) {
	forged := func(n int) []string {
		headers := []string{fmt.Sprintf("X-Forwarded-For: 203.0.%d.%d", n/250, n%250), "X-Plan: pro", "X-Weight: 1000"}
		if n%2 == 0 {
			headers[1] = "X-Plan: enterprise"
		}
		for _, name := range []string{"X-Customer", "X-User-Id", "X-Tenant", "X-Consumer-ID"} {
			headers = append(headers, fmt.Sprintf("%s: %d", name, n))
		}
		return headers
	}
	// A key names the first policy of a guide, or after a dot a later one, as the files of tests do.
	for guide, line := range map[string]string{
		"plans": "GET /", "logins": "POST /login", "concurrency": "POST /exports", "concurrency.overload": "GET /", "messages": "GET /ws",
		"ai-tokens": "POST /v1/messages", "identity": "GET /", "fair-share": "GET /", "policy-examples": "GET /",
		"proxy": "POST /login", "migrating": "GET /api/items", "go": "POST /login", "python": "GET /", "javascript": "GET /",
	} {
		page, name, _ := strings.Cut(guide, ".")
		policies := policiesOfGuide(t, "../../docs/guides/"+page+".md")
		i := slices.IndexFunc(policies, func(p *Policy) bool { return name == "" || p.Name == name })
		if i < 0 {
			t.Fatalf("found no policy for %s", guide)
		}
		p := policies[i]
		allowed := func(edge bool, headers func(int) []string) int {
			const most = 2000
			trial := newTrial(p, policytest.Now)
			for n := range most {
				r := policytest.NewRequest(t, line, headers(n)...)
				r.Edge = edge
				if err := trial.Begin(r); err != nil {
					t.Fatal(err)
				}
				if !trial.Answer.Allowed {
					return n
				}
			}
			return most
		}
		honest, forging := allowed(true, func(int) []string { return nil }), max(allowed(true, forged), allowed(false, forged))
		if honest == 0 || honest == 2000 || forging > honest {
			t.Errorf("%s: %s is allowed %d times with forged headers, and %d times without; want a limit that they do not raise", guide, line, forging, honest)
		}
	}
}
