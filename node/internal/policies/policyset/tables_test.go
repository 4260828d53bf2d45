package policyset

import (
	"log/slog"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/node/internal/state/pushes"
)

// A table is reloaded with its policy. If it is invalid, the active one stays. A pushed table has
// the same digest as a local one.
func TestTablesAreReloadedAndPushed(t *testing.T) {
	dir := t.TempDir()
	write := func(name, text string) {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	const policy = `name: a
client_ip: { trusted_proxies: [] }
tables: { customers: customers.csv }
attributes: { api_key: { header: X-Api-Key, secret: true }, plan: { table: customers, by: api_key, column: plan } }
rules: { pro: { key: [api_key], when: { plan: pro }, limits: 5/1m } }
`
	write("a.yaml", policy)
	write("customers.csv", "api_key,plan\nk1,pro\n")
	s, err := New([]string{filepath.Join(dir, "a.yaml")}, nil, nil, nil, false, slog.New(slog.DiscardHandler))
	if err != nil {
		t.Fatal(err)
	}
	digest := func() uint64 { return s.digests()[0].Digest }
	first := digest()
	write("customers.csv", "api_key,plan\nk1,pro\nk2,pro\n")
	s.Reload(t.Context())
	second := digest()
	write("customers.csv", "api_key,plan\nk1,pro\nk1,free\n")
	s.Reload(t.Context())
	if first == second || digest() != second || !s.Failed() {
		t.Errorf("digests %x, %x, then %x, Failed() = %v; want a change, then none, and true", first, second, digest(), s.Failed())
	}
	pushed, err := s.readPushed([]pushes.File{{Name: "a.yaml", Text: []byte(policy)}, {Name: "customers.csv", Text: []byte("api_key,plan\nk1,pro\n")}}, 0)
	if err != nil || pushed[0].Digest() != first {
		t.Errorf("a push: %v; want the digest of the local files", err)
	}
	for how, stored := range map[string]string{
		"Windows-1252":          "api_key,plan,name\nk1,pro,M\xfcller\n",
		"UTF-16 without a mark": strings.Join(strings.Split("api_key,plan\nk1,pro\n", ""), "\x00") + "\x00",
	} {
		pushed, err := s.readPushed([]pushes.File{{Name: "a.yaml", Text: []byte(policy)}, {Name: "customers.csv", Text: []byte(stored)}}, 0)
		if err != nil || pushed[0].Digest() != first {
			t.Errorf("a stored push in %s: %v; want the digest of the local files", how, err)
		}
	}
	if err = s.Try(&pushes.Preflight{Files: pushes.Files{{Name: "a.yaml", Text: []byte(policy)}}}); err == nil {
		t.Error("a push without the table is accepted")
	}
	emptied := []pushes.File{{Name: "a.yaml", Text: []byte(policy)}, {Name: "customers.csv", Text: []byte("api_key,plan\n")}}
	if err := s.Try(&pushes.Preflight{Files: emptied}); err != nil {
		t.Errorf("with an emptied table, Try() = %v, want nil: only the node that gets the push compares", err)
	}
}
