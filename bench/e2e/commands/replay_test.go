//go:build e2e

package commands

import (
	"encoding/json"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

func TestReplayInOtherForms(t *testing.T) {
	t.Parallel()
	api := kit.TempFile(t, "api.yaml", "name: p\nattributes: { user: { header: X-User-Id }, mail: { json: mail, secret: true } }\nkey: [mail, user, ip]\nrules:\n  all: { limits: 1/1m }\n")
	log := kit.TempFile(t, "a.log", `{"time":"2026-12-20T10:00:00Z","method":"GET","path":"/?key=s3cret","ip":"203.0.113.9","who":"=a@example.com"}
{"time":"2026-12-20T10:00:01Z","method":"GET","path":"/","ip":"203.0.113.9","who":"=a@example.com"}
{"time":"s3cret"}
`)
	out, code := kit.Stint(t, "policy", "replay", api, log, "--json")
	var r struct {
		Denied int
		Rules  []struct{ Limits []struct{ Proposed string } }
		Top    []struct{ Key string }
		Notes  []string
		Unread []struct {
			Reason   string
			Lines    int
			Examples []string
		}
	}
	if err := json.Unmarshal([]byte(out), &r); err != nil || code != kit.ExitOK {
		t.Fatalf("stint policy replay: %v, exit %d: %s; want JSON and 0", err, code, out)
	}
	if r.Denied != 1 || r.Rules[0].Limits[0].Proposed != "2/1m" || r.Top[0].Key != "ip=203.0.113.9" || len(r.Notes) != 2 || len(r.Unread) != 1 {
		t.Errorf("replay --json = %s, want 1 denial, a proposal of 2/1m, 2 notes and 1 unread line", out)
	}
	// A field of the log becomes the attribute, and is hashed if its source is secret.
	mapped, _ := kit.Stint(t, "policy", "replay", api, log, "--map", "mail=who")
	if !strings.Contains(mapped, "mail=sha256:") || strings.Contains(mapped, "example.com") || strings.Contains(mapped+out, "s3cret") {
		t.Errorf("replay --map mail=who = %s, want hashed addresses and no secret", mapped)
	}
	if csv, _ := kit.Stint(t, "policy", "replay", api, log, "--csv"); !strings.Contains(csv, "all,1/1m,2,1,1,1,99,2/1m\n") {
		t.Errorf("replay --csv = %s, want the row all,1/1m,2,1,1,1,99,2/1m", csv)
	}
}

// A missing attribute is reported once, with its sources. One that came in a header is not reported.
func TestReplayNamesWhatIsMissing(t *testing.T) {
	t.Parallel()
	api := kit.TempFile(t, "api.yaml", "name: p\nattributes:\n  user: [{ header: X-User }, { cookie: sid }]\n  team: [{ header: X-Team }, { cookie: team }]\n  seller: { query: seller }\nkey: [user, team, seller, ip]\nrules:\n  all: { limits: 1/1m }\n")
	log := kit.TempFile(t, "a.log", `{"time":"2026-12-20T10:00:00Z","method":"GET","path":"/","ip":"203.0.113.9","headers":{"X-Team":"a"}}`)
	out, _ := kit.Stint(t, "policy", "replay", api, log)
	if strings.Count(out, "note: ") != 1 || !strings.Contains(out, "no line has user (header: X-User, cookie: sid).") {
		t.Errorf("replay = %s, want one note, about user", out)
	}
}

// Most logs have the host, which counts as the Host header. A field with the name of an attribute
// may contain that attribute, so the replay suggests it.
func TestReplayOfHosts(t *testing.T) {
	t.Parallel()
	api := kit.TempFile(t, "api.yaml", "name: p\nattributes:\n  shop: { header: Host }\n  team: { header: X-Team }\nkey: [shop+team, shop]\nrules:\n  all: { limits: 1/1m }\n")
	log := kit.TempFile(t, "a.log", `{"time":"2026-12-20T10:00:00Z","method":"GET","path":"/","host":"A.example","ip":"203.0.113.9","team":"a","vhost":"b.example"}
{"time":"2026-12-20T10:00:01Z","method":"GET","path":"/","host":"a.example:443","ip":"203.0.113.8","team":"a"}
`)
	for _, c := range []struct {
		args []string
		want string
	}{
		{nil, "shop=a.example  all   2         1"},
		{nil, "no line has team (header: X-Team). Without it, rules fall back to their next key or do not apply. If the field team has it, add --map team=team\n"},
		{[]string{"--map", "team=team"}, "shop=a.example,team=a  all   2         1"},
		{[]string{"--map", "Host=vhost"}, "all   1/1m   1         0"},
	} {
		out, _ := kit.Stint(t, append([]string{"policy", "replay", api, log}, c.args...)...)
		if !strings.Contains(out, c.want) || strings.Contains(out, "no line has shop") || strings.Contains(out, "no line has the field") {
			t.Errorf("%v: no %q in\n%s", c.args, c.want, out)
		}
	}
}

// An entire X-Forwarded-For header does not identify a client, because clients control its beginning.
func TestReplayOfAddressLists(t *testing.T) {
	t.Parallel()
	api := kit.TempFile(t, "api.yaml", "name: p\nclient_ip: { trusted_proxies: [private] }\nkey: [ip]\nrules:\n  all: { limits: 1/1m }\n")
	log := kit.TempFile(t, "a.log", `{"time":"2026-12-20T10:00:00Z","method":"GET","path":"/","ip":"10.0.0.1","from":"192.0.2.1, 203.0.113.9"}
{"time":"2026-12-20T10:00:01Z","method":"GET","path":"/","ip":"10.0.0.1","from":"192.0.2.2, 203.0.113.9"}
`)
	for mapped, want := range map[string]string{
		"ip=from":              "note: 2 lines have a list of addresses in from, not a single client address. Use --map X-Forwarded-For=from instead of --map ip=from\n",
		"X-Forwarded-For=from": "ip=203.0.113.9  all   2         1",
	} {
		if out, _ := kit.Stint(t, "policy", "replay", api, log, "--map", mapped); !strings.Contains(out, want) {
			t.Errorf("--map %s: no %q in\n%s", mapped, want, out)
		}
	}
}

// A rule for a host needs the host, which many logs do not have.
func TestReplayNamesTheHost(t *testing.T) {
	t.Parallel()
	api := kit.TempFile(t, "api.yaml", "name: p\nkey: [ip]\nrules:\n  api: { match: api.example.com/, limits: 1/1m }\n")
	log := kit.TempFile(t, "a.log", `203.0.113.9 - - [20/Dec/2026:10:00:05 +0000] "GET /a HTTP/1.1" 200 5`)
	if out, _ := kit.Stint(t, "policy", "replay", api, log); !strings.Contains(out, "add --host NAME") {
		t.Errorf("replay without --host = %s, want a hint to add --host", out)
	}
	if out, _ := kit.Stint(t, "policy", "replay", api, log, "--host", "api.example.com"); !strings.Contains(out, "api   1/1m   1") || strings.Contains(out, "note:") {
		t.Errorf("replay with --host = %s, want one request under api and no note", out)
	}
}

func TestReplayRefuses(t *testing.T) {
	t.Parallel()
	api, log := kit.TempFile(t, "api.yaml", "name: p\nkey: [ip]\nrules:\n  all: { limits: 1/1m }\n"), kit.TempFile(t, "a.log", "nonsense\n")
	for _, c := range []struct {
		args []string
		code int
		want string
	}{
		{[]string{api, log}, kit.ExitFailed, "matches no known log format"},
		{[]string{api, kit.TempFile(t, "b.log", "")}, kit.ExitFailed, "the input is empty"},
		{[]string{api, log, filepath.Dir(log) + "/./a.log"}, kit.ExitUse, "is listed twice"},
		{[]string{api, filepath.Dir(log)}, kit.ExitUse, "is a directory"},
		{[]string{api, "missing.log"}, kit.ExitUse, "no such file"},
		{[]string{"-", "-"}, kit.ExitUse, "standard input can be read only once"},
		{[]string{api, log, "--percentile", "0.999"}, kit.ExitUse, "such as 99.9"},
		{[]string{api, log, "--map", "user=x"}, kit.ExitUse, "available attributes: ip"},
		{[]string{api, log, "--map", "x"}, kit.ExitUse, "want NAME=FIELD"},
		{[]string{api, log, "--format", "x"}, kit.ExitUse, "use one of common"},
		{[]string{api, log, "--percentile", "0"}, kit.ExitUse, "above 0"},
		{[]string{api, log, "--csv", "--json"}, kit.ExitUse, "[csv json] were all set"},
	} {
		if out, code := kit.Stint(t, append([]string{"policy", "replay"}, c.args...)...); code != c.code || !strings.Contains(out, c.want) {
			t.Errorf("%v: exit %d: %s; want %d and %q", c.args, code, out, c.code, c.want)
		}
	}
	if _, err := os.Stat("missing.log"); err == nil {
		t.Error("missing.log exists, want the replay not to create it")
	}
}

func TestReplayInTheWrongOrder(t *testing.T) {
	t.Parallel()
	kit.Expect(t, kit.ExitUse, "the policy must come before the logs; run: stint policy replay api.yaml access.log", "policy", "replay", "access.log", "api.yaml")
}
