package policyset

import (
	"bytes"
	"context"
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"runtime"
	"strings"
	"testing"
	"time"
	"weak"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

const withPlans = `name: a
tables: { customers: customers.csv }
attributes: { user: { header: X-User }, plan: { table: customers, by: user, column: plan } }
rules: { pro: { key: [user], when: { plan: pro }, limits: 5/1m } }
`

// A site is a directory with a policy and its table.
type site struct {
	*testing.T
	dir string
	log bytes.Buffer
}

// write always gives the file the same modification time.
func (s *site) write(name, text string) {
	path, at := filepath.Join(s.dir, name), time.Unix(1e9, 0)
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		s.Fatal(err)
	}
	os.Chtimes(path, at, at)
}

func (s *site) start() (*Set, error) {
	withoutTime := func(_ []string, a slog.Attr) slog.Attr {
		if a.Key == slog.TimeKey {
			return slog.Attr{}
		}
		return a
	}
	log := slog.New(slog.NewTextHandler(&s.log, &slog.HandlerOptions{Level: slog.LevelWarn, ReplaceAttr: withoutTime}))
	return New([]string{filepath.Join(s.dir, "a.yaml")}, nil, nil, nil, false, log)
}

// takeWarnings returns the warnings since the last call.
func (s *site) takeWarnings() (warnings string) {
	for line := range strings.Lines(s.log.String()) {
		if strings.HasPrefix(line, "level=WARN") {
			warnings += line
		}
	}
	s.log.Reset()
	return warnings
}

func versionOf(s *Set) *table.Version { return policy.TablesOf(s.All()...)[0].Version() }

// After any edit, a reload has the result of a start. It reads the table only if it has to.
func TestAReloadEqualsAStart(t *testing.T) {
	const rows = "user,plan,seats\nann,pro,\"1,000\"\nbob,Pro,7\n1.2E+11,pro,1\n"
	for size, padding := range map[string]string{"small": "", "large": "# " + strings.Repeat("x", yamlfile.MaxFile) + "\n"} {
		for _, c := range []struct {
			edit, old, new string
			keepsRows      bool
		}{
			{"nothing", "", "", true},
			{"a limit", "5/1m", "6/1m", true},
			{"the lines", "name: a\n", "\n\nname: a\n", true},
			{"an ignored warning", "column: plan } }", "column: plan } } # stint:ignore", true},
			{"a cell of the same size", "ann,pro", "amy,pro", false},
			{"a conflict of the same size", "bob,Pro", "ann,Pro", false},
			{"a named value", "plan: pro", "plan: Pro", false},
			{"the column", "column: plan", "column: seats", false},
			{"an unknown column", "column: plan", "column: tier", false},
			{"the case of the key", "X-User", "X-User, lower: true", false},
			{"a second column", "column: plan }", "column: plan }, seats: { table: customers, by: user, column: seats }", false},
		} {
			t.Run(fmt.Sprint(c.edit, " with a ", size, " table"), func(t *testing.T) {
				site := &site{T: t, dir: t.TempDir()}
				site.write("a.yaml", withPlans)
				site.write("customers.csv", rows+padding)
				reloaded, err := site.start()
				if err != nil {
					t.Fatal(err)
				}
				reloaded.Reload(t.Context()) // so that the warnings have been taken over once already
				before := versionOf(reloaded)
				if got := site.takeWarnings(); !strings.Contains(got, "a spreadsheet has rounded") {
					t.Fatalf("the warnings are %s, want one about a key", got)
				}
				site.write("a.yaml", strings.Replace(withPlans, c.old, c.new, 1))
				site.write("customers.csv", strings.Replace(rows, c.old, c.new, 1)+padding)

				reloaded.Reload(t.Context())
				got := site.takeWarnings()
				started, err := site.start()
				if reloaded.Failed() != (err != nil) {
					t.Fatalf("Failed() = %v, but a start returns %v", reloaded.Failed(), err)
				}
				if want := site.takeWarnings(); got != want {
					t.Errorf("the reload warns\n%swant\n%s", got, want)
				}
				if err != nil {
					return
				}
				if reloaded.digests()[0] != started.digests()[0] || reloaded.Node().Sums[""] != started.Node().Sums[""] || reloaded.Bytes() != started.Bytes() {
					t.Errorf("the reload has the digest %v, the sum %s and %d bytes; want %v, %s and %d",
						reloaded.digests(), reloaded.Node().Sums[""], reloaded.Bytes(), started.digests(), started.Node().Sums[""], started.Bytes())
				}
				if got := versionOf(reloaded) == before; got != c.keepsRows {
					t.Errorf("the reload has kept the rows: %v, want %v", got, c.keepsRows)
				}
			})
		}
	}
}

func TestAReloadFreesTheTableBefore(t *testing.T) {
	site := &site{T: t, dir: t.TempDir()}
	site.write("a.yaml", withPlans)
	site.write("customers.csv", "user,plan\nann,pro\n")
	s, err := site.start()
	if err != nil {
		t.Fatal(err)
	}
	before := weak.Make(versionOf(s))
	site.write("customers.csv", "user,plan\nbob,pro\n")
	s.Reload(t.Context())
	runtime.GC()
	if before.Value() != nil {
		t.Error("the replaced rows are still in memory")
	}
	runtime.KeepAlive(s)
}

func TestAnAbandonedReloadChangesNothing(t *testing.T) {
	site := &site{T: t, dir: t.TempDir()}
	site.write("a.yaml", withPlans)
	site.write("customers.csv", "user,plan\nann,pro\n")
	s, err := site.start()
	if err != nil {
		t.Fatal(err)
	}
	before := s.All()[0]
	ctx, cancel := context.WithCancel(t.Context())
	cancel()
	s.Reload(ctx)
	if s.All()[0] != before || s.Failed() {
		t.Errorf("the policy was replaced: %v, and Failed() = %v; want neither", s.All()[0] != before, s.Failed())
	}
}
