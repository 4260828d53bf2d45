//go:build e2e

package clients

import (
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
)

// Each program of the last release's manual runs twice with today's packages and nodes. A server is stopped after the
// first run and killed after the second, as soon as it has responded. The usage must be exact.
func TestProgramsOfTheReleasedManual(t *testing.T) {
	m := releasedManual{t}
	for _, example := range slices.Concat(m.goPrograms(), m.pythonPrograms(), m.javaScriptPrograms()) {
		t.Run(example.name, example.test)
	}
}

// Each option in a table of the last release's reference still exists.
func TestOptionsOfTheReleasedManual(t *testing.T) {
	t.Parallel()
	today := slices.Concat(slices.Collect(maps.Values(optionsByLanguage(t)))...)
	page := kit.ReleasedFile(t, clientsReference)
	leadingNames := regexp.MustCompile("(?m)^\\|(?: `\\w+`(?:,| \\|))+")
	for _, heading := range []string{
		"The client", "Only in Go", "Options of a limit", "Options for a policy", "The Go middleware", "Outbound calls", "Outbound calls in Go",
	} {
		_, section, _ := strings.Cut(page, "# "+heading+"\n")
		section, _, _ = strings.Cut(section, "\n##")
		names := regexp.MustCompile(`\w+`).FindAllString(strings.Join(leadingNames.FindAllString(section, -1), " "), -1)
		if len(names) == 0 {
			t.Errorf("the released reference has no options under %q", heading)
		}
		for _, name := range names {
			if !slices.Contains(today, name) {
				t.Errorf("the option %s of %q is gone", name, heading)
			}
		}
	}
}

func TestTheThreeCasesOfTheReleasedManual(t *testing.T) {
	t.Parallel()
	runThreeCases(t, kit.ReleasedFile(t, pythonGuide), kit.ReleasedFile(t, javaScriptGuide))
}

func TestGoTestRecipeOfTheReleasedManual(t *testing.T) {
	runGoTestRecipe(t, kit.ReleasedFile(t, testingGuide))
}

func (e program) test(t *testing.T) {
	if e.setup != buildGo { // a compiler would starve the other programs
		t.Parallel()
	}
	addr := kit.Loopback(kit.FreePorts(t, 1)[0])
	p := e.install(t, addr)
	command := strings.Replace(e.command, "8080", kit.PortOf(addr), 1)
	stop := func(server *proc.Process) { _ = server.Stop(time.Minute) } // most die of the signal
	exits := []func(*proc.Process){stop, (*proc.Process).Kill}
	for _, exit := range exits {
		if e.requests == nil {
			if out := p.run(command); !strings.HasPrefix(out, e.prints) {
				t.Errorf("the program printed %q, want %q", out, e.prints)
			}
			continue
		}
		server := p.serve(addr, command)
		for _, r := range e.requests {
			for range r.times {
				r.send(t, addr)
			}
		}
		exit(server)
	}

	want := map[string]used{}
	for rule, each := range e.usage {
		want[rule] = used{Allowed: len(exits) * each.Allowed, Hits: len(exits) * each.Hits}
	}
	kit.Within(t, 20*time.Second, func() error {
		got, err := exactUsage(t, p.node)
		return kit.Unless(err == nil && maps.Equal(got, want), "the usage is %+v with the error %v, want %+v", got, err, want)
	})
}

// install starts three nodes and an API for outbound calls, and writes the program with their addresses.
func (e program) install(t *testing.T, addr string) *project {
	_, dir := installApps(t)
	write := func(r *strings.Replacer) {
		for name, text := range e.files {
			kit.WriteFile(t, filepath.Join(dir, name), r.Replace(text))
		}
	}
	write(strings.NewReplacer()) // the nodes need the policy first
	var args []string
	if e.files["api.yaml"] != "" {
		args = []string{"--policy", filepath.Join(dir, "api.yaml")}
	}
	nodes := kit.StartWithDisks(t, 3, args...).Nodes
	write(strings.NewReplacer("8080", kit.PortOf(addr),
		"10.0.0.1:7070", nodes[0].Checks(), "10.0.0.2:7070", nodes[1].Checks(), "10.0.0.3:7070", nodes[2].Checks()))

	api := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		w.Header().Set("Content-Type", "application/json")
		fmt.Fprint(w, `{"object":"list","data":[]}`)
	}))
	t.Cleanup(api.Close)
	p := &project{t: t, dir: dir, node: nodes[0], env: []string{
		"PATH=" + dir + "/venv/bin:" + os.Getenv("PATH"), "CHECKOUT=" + manual.Root(t), "DJANGO_SETTINGS_MODULE=example", "SESSION_SECRET=test",
		"API_URL=" + api.URL, "OPENAI_BASE_URL=" + api.URL, "OPENAI_API_KEY=test",
	}}
	p.run(e.setup)
	return p
}

func (r request) send(t *testing.T, addr string) {
	t.Helper()
	method, path, _ := strings.Cut(r.line, " ")
	var body io.Reader
	if method == http.MethodPost {
		body = strings.NewReader("{}")
	}
	sent, err := http.NewRequestWithContext(t.Context(), method, "http://"+addr+path, body)
	if err != nil {
		t.Fatal(err)
	}
	for i := 0; i < len(r.headers); i += 2 {
		sent.Header.Set(r.headers[i], r.headers[i+1])
	}
	sent.Close = r.status != http.StatusSwitchingProtocols // the next run has the same address
	response, err := http.DefaultClient.Do(sent)
	if err != nil {
		t.Fatal(err)
	}
	defer response.Body.Close()
	if response.StatusCode != r.status {
		t.Fatalf("%s = %s, want %d", r.line, response.Status, r.status)
	}
	if sent.Close {
		io.Copy(io.Discard, response.Body)
	}
}

// exactUsage returns the usage of each rule, or an error if the report has a gap.
func exactUsage(t *testing.T, n *proc.Node) (map[string]used, error) {
	out, err := exec.CommandContext(t.Context(), kit.Binary, "usage", "--admin", n.Admin(), "--since", "1h", "--json", "--strict").Output()
	if err != nil {
		return nil, fmt.Errorf("stint usage --strict: %w: %s", err, out)
	}
	var report struct {
		Periods []struct {
			Entries []struct {
				Rule string
				used
			}
		}
	}
	if err := json.Unmarshal(out, &report); err != nil {
		return nil, err
	}
	byRule := map[string]used{}
	for _, period := range report.Periods {
		for _, row := range period.Entries {
			sum := byRule[row.Rule]
			byRule[row.Rule] = used{sum.Allowed + row.Allowed, sum.Denied + row.Denied, sum.Hits + row.Hits}
		}
	}
	return byRule, nil
}
