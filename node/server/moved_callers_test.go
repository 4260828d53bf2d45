package server

import (
	"fmt"
	"log/slog"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/command"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// movedCallerLog receives the log's warnings about callers with another key.
type movedCallerLog chan string

func (l movedCallerLog) Write(line []byte) (int, error) {
	if strings.Contains(string(line), `WARN msg="a caller may have another key"`) {
		l <- string(line)
	}
	return len(line), nil
}

func (l movedCallerLog) expect(t *testing.T, want string) {
	t.Helper()
	select {
	case line := <-l:
		if !strings.Contains(line, want) {
			t.Fatalf("the next warning lacks %q: %s", want, line)
		}
	case <-time.After(time.Minute):
		t.Fatalf("no warning has %q", want)
	}
}

func TestTheLogNamesTheBlocksWhoseCallersGetAnotherKey(t *testing.T) {
	t.Parallel()
	var customer atomic.Value
	customer.Store("acme")
	source := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, _ *http.Request) {
		_, _ = fmt.Fprintf(w, "id,customer\nk1,%s\nk2,globex\n", customer.Load())
	}))
	defer source.Close()
	path := filepath.Join(t.TempDir(), "api.yaml")
	writePolicy := func(isLower bool) {
		text := fmt.Appendf(nil, `name: api
tables: { customers: { url: %q, refresh: 1s } }
attributes:
  id: { header: X-Id }
  user: { header: X-User, lower: %t }
  customer: { table: customers, by: id, column: customer }
rules: { all: { key: [customer, user, ip], limits: 9/1h } }`, source.URL, isLower)
		if err := os.WriteFile(path, text, 0o600); err != nil {
			t.Fatal(err)
		}
	}
	writePolicy(true)
	log := make(movedCallerLog, 100)
	s, err := Start(Config{NoNetwork: true, Policies: []string{path}, Log: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	for _, key := range []string{"customer=acme", "customer=globex", "customer=future", "user=eve", "user=42"} {
		s.manager.Put(overrides.Record{Kind: overrides.Block, Key: key})
	}

	files, _ := policy.ReadFiles(path)
	unloaded, problems := new(policy.Loader).ParseAll(time.Now(), files)
	if problems.Err() {
		t.Fatal(problems)
	}
	if notes := command.MovedCallerNotes(s.manager, inspect.Snapshots(unloaded), inspect.Snapshots(s.Policies())); len(notes) > 0 {
		t.Errorf("the first load of a table has notes: %q", notes)
	}

	writePolicy(false)
	s.Reload()
	log.expect(t, "the block of user=eve may miss")
	customer.Store("acme-corp")
	log.expect(t, "the block of customer=acme may miss")
}

// writeSecretPolicy writes a policy that looks up a secret in a table with one row, and returns its path.
func writeSecretPolicy(t *testing.T, dir, cell string, isLower bool) string {
	t.Helper()
	text := fmt.Sprintf(`name: api
tables: { customers: customers.csv }
attributes:
  api_key: { header: X-Key, secret: true, lower: %t }
  customer: { table: customers, by: api_key, column: customer }
  known: { table: customers, by: api_key }
rules: { all: { when: { known: true }, key: [customer, ip], limits: 9/1h } }`, isLower)
	for name, content := range map[string]string{"api.yaml": text, "customers.csv": "api_key,customer\n" + cell + ",acme\n"} {
		if err := os.WriteFile(filepath.Join(dir, name), []byte(content), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "api.yaml")
}

const listedHash = "sha256:1ec1c26b50d5d3c5"

func TestOnlyAChangeOfLowerMakesHashesStale(t *testing.T) {
	t.Parallel()
	load := func(cell string, isLower bool) []inspect.Snapshot {
		files, _ := policy.ReadFiles(writeSecretPolicy(t, t.TempDir(), cell, isLower))
		policies, problems := new(policy.Loader).ParseAll(time.Now(), files)
		if problems.Err() {
			t.Fatal(problems)
		}
		return inspect.Snapshots(policies)
	}
	for _, c := range []struct {
		cell              string
		wasLower, isLower bool
		notes             int
	}{
		{listedHash, false, true, 1},
		{listedHash, true, false, 1},
		{strings.Repeat("ab", 32), false, true, 1},
		{listedHash, true, true, 0},
		{listedHash, false, false, 0},
		{"Plain-Key", false, true, 0},
	} {
		if notes := command.StaleHashNotes(load(c.cell, c.wasLower), load(c.cell, c.isLower)); len(notes) != c.notes {
			t.Errorf("%+v: the notes are %q", c, notes)
		}
	}
}

func TestTheLogSaysThatAReloadMakesHashesStale(t *testing.T) {
	t.Parallel()
	dir, log := t.TempDir(), make(movedCallerLog, 100)
	path := writeSecretPolicy(t, dir, listedHash, false)
	s, err := Start(Config{NoNetwork: true, Policies: []string{path}, Log: slog.New(slog.NewTextHandler(log, nil))})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	writeSecretPolicy(t, dir, listedHash, true)
	s.Reload()
	log.expect(t, "api_key is now converted to lowercase: hashes of mixed-case values stop matching")
	writeSecretPolicy(t, dir, listedHash, false)
	s.Reload()
	log.expect(t, "api_key is no longer converted to lowercase")
}
