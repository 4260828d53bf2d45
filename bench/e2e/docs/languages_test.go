//go:build e2e

package docs

import (
	"cmp"
	"context"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/docs/manual"
)

// A snippet is one of the files to which docs/guides/other-languages.md links.
type snippet struct {
	name, language string
	file           string   // in docs/examples/clients
	command        []string // runs the file
	libraries      []string // patterns for the files that Debian installs
	timeout        string   // matches each timeout of one second, with the text before it as the first group
	// withMain adds code that prints the function's result for the key in $KEY and each limit among the arguments.
	withMain func(code string) string
	// isReleased takes the file from the last release.
	isReleased bool
}

const gson = "/usr/share/java/gson.jar"

var snippets = []snippet{
	{
		name: "Ruby", language: "ruby", file: "stint.rb", command: []string{"ruby"}, timeout: `(_timeout: )1`,
		withMain: func(code string) string {
			return code + `ARGV.each { |limit| puts Stint.retry_after(ENV["KEY"], limit) }`
		},
	},
	{
		name: "PHP", language: "php", file: "stint.php", command: []string{"php"}, timeout: `(TIMEOUT => )1`,
		libraries: []string{"/usr/lib/php/*/curl.so"},
		withMain: func(code string) string {
			return code + `foreach (array_slice($argv, 1) as $limit) echo retry_after(getenv('KEY'), $limit), "\n";`
		},
	},
	{
		name: "Java", language: "java", file: "Stint.java", timeout: `(ofSeconds\()1`,
		command:   []string{"java", "-XX:TieredStopAtLevel=1", "-XX:+UseSerialGC", "-cp", gson},
		libraries: []string{gson},
		withMain: func(code string) string {
			return strings.TrimSuffix(code, "}\n") + `public static void main(String[] limits) throws Exception {
				for (var limit : limits) System.out.println(retryAfter(System.getenv("KEY"), limit));
			}}`
		},
	},
	{
		name: "MessagePack", language: "python", file: "msgpack_client.py", command: []string{"/usr/bin/python3"}, timeout: `(timeout=)1`,
		libraries: []string{"/usr/lib/python3/dist-packages/msgpack", "/usr/lib/python3/dist-packages/urllib3"},
		withMain: func(code string) string {
			return code + "import sys\nfor limit in sys.argv[1:]: print(retry_after(os.environ['KEY'], limit))"
		},
	},
}

// A snippetCase is one run of a snippet, which makes a check for each of the limits.
type snippetCase struct {
	name, addr, token string
	limits            []string
	failsClosed       bool
	key               *string // by default, the snippet's
	timesOut          bool    // the other cases get a longer timeout, which a busy machine does not exceed
	want              string  // a pattern for the results
	wantLog           string  // a pattern for the log; by default, it must be empty
}

func TestOtherLanguages(t *testing.T) { // not parallel, because it compiles Java
	tokenFile := filepath.Join(t.TempDir(), "shop.token")
	hashes := kit.Output(t, kit.Binary, "token", "shop", "check", "--out", tokenFile)
	token, err := os.ReadFile(tokenFile)
	if err != nil {
		t.Fatal(err)
	}
	open := kit.StartCluster(t, 1).Nodes[0]
	_, guarded := kit.StartProxy(t, "http://"+open.Checks(), "--limit", "1/1h", "--token-file", kit.TempFile(t, "tokens", hashes))
	kit.BecomesHealthy(t, guarded.Admin(), guarded.Process)

	one := []string{"2/1h"}
	cases := []snippetCase{
		{name: "the third check must wait for an hour", addr: guarded.Checks(), token: strings.TrimSpace(string(token)),
			limits: []string{"2/1h", "2/1h", "2/1h"}, want: `0 0 3[56]\d\d`},
		{name: "an empty key is counted", addr: open.Checks(), key: new(""), limits: []string{"1/1h", "1/1h"}, want: `\d+ 3[56]\d\d`},
		{name: "a long key is counted", addr: open.Checks(), key: new(strings.Repeat("é", 257)), limits: []string{"1/1h", "1/1h"}, want: `\d+ 3[56]\d\d`},
		{name: "an invalid check is logged, and the next works", addr: open.Checks(), failsClosed: true,
			limits: []string{"10/60", "2/1h"}, want: "1 0", wantLog: "has no unit"},
		{name: "a node that is down fails open", addr: kit.Loopback(kit.FreePorts(t, 1)[0]),
			limits: one, want: "0", wantLog: "stint: ."},
		{name: "a frozen node times out", addr: frozenNode(t), failsClosed: true, timesOut: true,
			limits: one, want: "1", wantLog: "(?i)timed? ?out"},
		{name: "a node that cannot decide is an outage", addr: undecidedNode(t), failsClosed: true,
			limits: one, want: "1", wantLog: "could decide|unavailable"},
	}
	for _, s := range snippets {
		t.Run(s.name, func(t *testing.T) {
			s.requireInstalled(t)
			for _, c := range cases {
				results, log := s.run(t, c)
				if !regexp.MustCompile("^" + c.want + "$").MatchString(results) {
					t.Errorf("%s: the results for %q are %q, want %q", c.name, c.limits, results, c.want)
				}
				if wantLog := cmp.Or(c.wantLog, "^$"); !regexp.MustCompile(wantLog).MatchString(log) {
					t.Errorf("%s: the log is %q, want a match of %q", c.name, log, wantLog)
				}
			}
			// The node has got the key as the program wrote it.
			kit.Expect(t, kit.ExitDenied, "denied", "check", s.key(), "2/1h", "--addr", guarded.Checks(), "--token-from", tokenFile)
		})
	}
}

func TestOtherLanguagesOfTheReleasedManual(t *testing.T) { // not parallel, because it compiles Java
	node := kit.StartCluster(t, 1).Nodes[0]
	for _, s := range snippets {
		t.Run(s.name, func(t *testing.T) {
			s.requireInstalled(t)
			s.isReleased = true
			results, log := s.run(t, snippetCase{addr: node.Checks(), limits: []string{"2/1h", "2/1h", "2/1h"}})
			if !regexp.MustCompile(`^0 0 3[56]\d\d$`).MatchString(results) || log != "" {
				t.Errorf("three checks under 2/1h wait for %q seconds and log %q, want that only the third waits for an hour", results, log)
			}
		})
	}
}

func TestRubyTakesAnyKeyAndSurvivesAFork(t *testing.T) {
	ruby := snippets[0]
	ruby.requireInstalled(t)
	ruby.withMain = func(code string) string {
		return code + `[42, 42, "a\xff", "a\xff"].each { |key| puts Stint.retry_after(key, "1/1h").zero? }
			inherited = Stint.connection
			Process.wait(fork { puts Stint.connection.equal?(inherited) ? "shared" : "own" })`
	}
	got, log := ruby.run(t, snippetCase{addr: kit.StartCluster(t, 1).Nodes[0].Checks()})
	if want := "true false true false own"; got != want {
		t.Errorf("the program printed %q, want %q: %s", got, want, log)
	}
}

func (s snippet) code(t *testing.T) string {
	path := "docs/examples/clients/" + s.file
	if s.isReleased {
		return kit.ReleasedFile(t, path)
	}
	return manual.Page(t, path)
}

func (s snippet) key() string { return s.language + `:"Zoë"\` }

func (s snippet) requireInstalled(t *testing.T) {
	t.Helper()
	prereq.Program(t, s.command[0])
	for _, pattern := range s.libraries {
		if files, _ := filepath.Glob(pattern); len(files) == 0 {
			prereq.Missing(t, "%s is not installed", pattern)
		}
	}
}

func (s snippet) run(t *testing.T, c snippetCase) (results, log string) {
	t.Helper()
	code := s.code(t)
	code = replaceOnce(t, code, "127.0.0.1:7070", c.addr)
	if c.failsClosed {
		code = strings.NewReplacer("FAIL_OPEN = true", "FAIL_OPEN = false", "FAIL_OPEN = True", "FAIL_OPEN = False").Replace(code)
	}
	if !c.timesOut {
		code = regexp.MustCompile(s.timeout).ReplaceAllString(code, "${1}30")
	}
	ctx, cancel := context.WithTimeout(t.Context(), 50*time.Second) // less than Ruby's default timeout
	defer cancel()
	cmd := exec.CommandContext(ctx, s.command[0], s.command[1:]...)
	cmd.Args = append(cmd.Args, kit.TempFile(t, s.file, s.withMain(code)))
	cmd.Args = append(cmd.Args, c.limits...)
	cmd.Env = []string{"LC_ALL=C.UTF-8", "KEY=" + s.key()}
	if c.key != nil {
		cmd.Env[1] = "KEY=" + *c.key
	}
	if c.token != "" {
		cmd.Env = append(cmd.Env, "STINT_TOKEN="+c.token)
	}
	var stderr strings.Builder
	cmd.Stderr = &stderr
	out, err := cmd.Output()
	if err != nil {
		t.Fatalf("%s: %v: %s%s", c.name, err, out, &stderr)
	}
	return strings.Join(strings.Fields(string(out)), " "), stderr.String()
}

func replaceOnce(t *testing.T, text, old, with string) string {
	t.Helper()
	if n := strings.Count(text, old); n != 1 {
		t.Fatalf("the example has %q %d times, want once:\n%s", old, n, text)
	}
	return strings.Replace(text, old, with, 1)
}

// frozenNode returns an address that takes connections, and never responds.
func frozenNode(t *testing.T) string {
	t.Helper()
	listener, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { listener.Close() })
	return listener.Addr().String()
}

// undecidedNode returns an address that allows each check by its failure mode.
func undecidedNode(t *testing.T) string {
	server := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		body := `{"decisions":[{"allowed":true,"via":"unavailable"}]}`
		if r.Header.Get("Content-Type") == "application/msgpack" {
			body = "\x81\xa9decisions\x91\x82\xa7allowed\xc3\xa3via\xabunavailable"
		}
		_, _ = io.WriteString(w, body)
	}))
	t.Cleanup(server.Close)
	return server.Listener.Addr().String()
}
