//go:build e2e

package policies

import (
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// The published pages of four providers (testdata/seeds) are tested sentence by sentence against
// two real nodes that serve the policies of `stint policy example`. Each page has two tables. One
// has its statements about the server, as cases that cite the sentences. The other has the
// remaining text, with the reason why it cannot be tested. TestProviderPagesAreCovered checks that
// every line is in one of them.

// A provider is a published page and the cases that test it.
type provider struct {
	name    string   // of the page and of the policy
	allowed []string // all rate limit headers of an allowed response
	denied  []string // those of a denial
	sample  sample   // the denial's body on the page
	body    string   // or the body itself, where the page shows none
	cases   []providerCase
	others  []aside
}

// A sample is a denial's body as the page shows it: the text between two markers, with its variable
// parts replaced by the names of values.
type sample struct {
	after, until string
	values       []string // old, new, old, new
}

// A providerCase turns sentences of a page into requests and their expected responses.
type providerCase struct {
	says  []string
	steps []step
	also  func(t *testing.T, a *caseRunner) // checks that a table cannot express
	// These run when all cases are done, at least a second after the last allowed request.
	later *step
}

// A step is one request, or several of the same kind. They alternate between the two nodes, so the
// responses are right only if the nodes share counters. In all texts, $ is the case's number, so
// that no case spends another's hits.
type step struct {
	n      int      // the number of requests; 0 means 1
	door   string   // forward-auth; or the native API, in "json" or "msgpack"
	policy string   // if not the page's own
	ask    string   // METHOD URI; | separates alternatives, which are used in turn
	from   string   // the client's address as a letter, "a" if empty; | separates alternatives
	with   []string // more headers as NAME: VALUE|VALUE, or "body: …"; more attributes for the native API
	hits   int      // per request; only for the native API

	// The expected response to each request.
	want    int           // status
	limit   int           // X-RateLimit-Limit; 0 means that none of the page's headers is present
	left    int           // X-RateLimit-Remaining of the last response; earlier ones are higher by their hits
	window  time.Duration // that bounds Retry-After and X-RateLimit-Reset; see caseRunner.verify
	current int           // in the body of the first denial, and one more in each after it
	body    string        // of a denial, if not the page's
}

// An aside is text of a page that is not about the server: whole lines or sentences, or a range of
// lines.
type aside struct {
	why      string
	says     []string
	from, to string
}

var providers = []*provider{&providerIPTO, &providerLicenseAPI, &providerWeb3Market, &providerXola}

// policyVariants are copies of the examples with numbers that a test can reach. The replaced text
// must occur exactly n times.
var policyVariants = []struct {
	name, of, old, new string
	n                  int
}{
	// 100 a minute would hide 1000 an hour for ten minutes, and 10000 a day for longer.
	{"ipto-hour", "ipto", "[100/1m, 1000/1h, 10000/1d]", "[1000/1h, 10000/1d]", 1},
	{"ipto-day", "ipto", "[100/1m, 1000/1h, 10000/1d]", "10000/1d", 1},
	// The global 100 a minute hides an endpoint's 100 a minute.
	{"ipto-wide", "ipto", "[100/1m, 1000/1h, 10000/1d]", "[900/1m, 1000/1h, 10000/1d]", 1},
	// Windows that are short enough to end during a test.
	{"web3market-blink", "web3market", "/1m", "/500ms", 4},
	{"xola-blink", "xola", "limits: 900/30m", "limits: 3/500ms", 1},
}

func TestProviders(t *testing.T) {
	var flags []string
	examples := map[string]string{}
	load := func(name, text string) {
		flags = append(flags, "--policy", kit.TempFile(t, name+".yaml", text))
	}
	for _, s := range providers {
		text, code := kit.Stint(t, "policy", "example", s.name)
		if code != 0 {
			t.Fatalf("policy example %s: exit %d: %s", s.name, code, text)
		}
		examples[s.name] = text
		load(s.name, text)
	}
	for _, c := range policyVariants {
		text := examples[c.of]
		if n := strings.Count(text, c.old); n != c.n {
			t.Fatalf("%s: %q is there %d times, want %d", c.of, c.old, n, c.n)
		}
		text = strings.ReplaceAll(text, c.old, c.new)
		load(c.name, strings.Replace(text, "name: "+c.of+"\n", "name: "+c.name+"\n", 1))
	}
	nodes := kit.StartCluster(t, 2, flags...).Nodes
	var runners []*caseRunner
	for _, s := range providers {
		body := compact(t, s.denial(t))
		for i := range s.cases {
			runners = append(runners, newCaseRunner(t, nodes, s, i, body))
		}
	}
	t.Run("now", func(t *testing.T) {
		for _, a := range runners {
			t.Run(a.name, func(t *testing.T) {
				t.Parallel()
				a.begin(t)
				for at := range a.steps {
					a.step(at, &a.steps[at])
				}
				if a.also != nil {
					a.also(t, a)
				}
			})
		}
	})
	// Once time has passed, less than the whole window must remain. That is nearly always so by
	// now, so the wait is short.
	t.Run("later", func(t *testing.T) {
		for _, a := range runners {
			if a.later != nil && !a.lastAllowed.IsZero() {
				t.Run(a.name, func(t *testing.T) {
					a.begin(t)
					time.Sleep(time.Until(a.lastAllowed.Add(time.Second)))
					a.step(len(a.steps), a.later)
				})
			}
		}
	})
}

// denial is the body of a denial, from the page where it shows one.
func (s *provider) denial(t *testing.T) string {
	t.Helper()
	if s.body != "" {
		return s.body
	}
	_, text, ok := strings.Cut(s.page(t), s.sample.after)
	if !ok {
		t.Fatalf("%s: there is no %q", s.name, s.sample.after)
	}
	text, _, ok = strings.Cut(text, s.sample.until)
	if !ok {
		t.Fatalf("%s: there is no %q after the sample", s.name, s.sample.until)
	}
	for i := 0; i < len(s.sample.values); i += 2 {
		if n := strings.Count(text, s.sample.values[i]); n != 1 {
			t.Fatalf("%s: %q occurs %d times in the sample, want once", s.name, s.sample.values[i], n)
		}
		text = strings.Replace(text, s.sample.values[i], s.sample.values[i+1], 1)
	}
	return text
}

func (s *provider) page(t *testing.T) string {
	t.Helper()
	b, err := os.ReadFile(filepath.Join("testdata", "seeds", s.name+".txt"))
	if err != nil {
		t.Fatal(err)
	}
	return string(b)
}

// Every line of the pages is in one of the two tables, and everything in the tables is on a page.
func TestProviderPagesAreCovered(t *testing.T) {
	for _, s := range providers {
		page := s.page(t)
		cited, others := make([]bool, len(page)), make([]bool, len(page))
		for i, c := range s.cases {
			if len(c.says) == 0 || (len(c.steps) == 0 && c.also == nil) {
				t.Errorf("%s: case %d cites nothing or tests nothing", s.name, i)
			}
			for _, text := range c.says {
				if !cite(page, text, cited) {
					t.Errorf("%s does not say %q", s.name, text)
				}
			}
		}
		for _, o := range s.others {
			if o.why == "" {
				t.Errorf("%s: no reason for %q%q", s.name, o.says, o.from)
			}
			for _, text := range o.says {
				if !cite(page, text, others) {
					t.Errorf("%s does not say %q", s.name, text)
				}
			}
			if o.from != "" {
				_, inner, ok := strings.Cut(page, o.from)
				at := len(page) - len(inner)
				end := strings.Index(inner, o.to)
				if !ok || end < 0 {
					t.Errorf("%s has nothing from %q to %q", s.name, o.from, o.to)
					continue
				}
				for i := at - len(o.from); i < at+end+len(o.to); i++ {
					others[i] = !cited[i]
				}
			}
		}
		for i := range cited {
			if cited[i] && others[i] {
				t.Errorf("%s: in both tables: %q", s.name, lineAt(page, i))
				break
			}
		}
		from := 0
		for line := range strings.Lines(page) {
			text := from + len(listMark.FindString(line))
			for i := text; i < from+len(line); i++ {
				if !cited[i] && !others[i] && page[i] > ' ' {
					t.Errorf("%s: in neither table: %q, from %q on", s.name, line, page[i:from+len(line)])
					break
				}
			}
			from += len(line)
		}
	}
}

// listMark matches the bullet or number of a list item.
var listMark = regexp.MustCompile(`^\s*(\d+\.|•|-)?\s+|^- `)

// cite marks where the page has the text, and reports whether it does. A short text must be a whole
// line, because "1" and "Wallet" occur in many others.
func cite(page, text string, marked []bool) bool {
	found := false
	for from := 0; ; {
		i := strings.Index(page[from:], text)
		if i < 0 {
			return found
		}
		i += from
		from = i + len(text)
		if len(text) < 30 {
			line := lineAt(page, i)
			if strings.TrimSpace(line[len(listMark.FindString(line)):]) != text {
				continue
			}
		}
		found = true
		for j := i; j < from; j++ {
			marked[j] = true
		}
	}
}

// lineAt returns the line around a position.
func lineAt(page string, at int) string {
	line := page[strings.LastIndexByte(page[:at], '\n')+1:]
	line, _, _ = strings.Cut(line, "\n")
	return line
}
