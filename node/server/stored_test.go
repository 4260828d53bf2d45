package server

import (
	"compress/gzip"
	"errors"
	"io"
	"maps"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

// testdata/stored has what nodes of released versions left in --data. Every format must always open
// completely, so neither the files nor these tests' expectations may change. A new format gets its
// own directory, which testdata/stored/record.sh writes.

// storedLimits were spent completely, except for the key "left".
var storedLimits = map[string]string{
	"sliding-few": "3/1d", "sliding-many": "300/30d", "sliding-most": "70000/1h",
	"fixed-few": "5/360d fixed_window", "fixed-many": "5000/360d fixed_window", "calendar": "12/month fixed_window",
	"bucket-few": "2/366d token_bucket", "bucket-many": "4000/366d token_bucket",
}

// storedAt is a time shortly after each folder was written.
var storedAt = map[string]time.Time{
	"format1":  time.Date(2026, 12, 22, 1, 0, 0, 0, time.UTC),
	"format2":  time.Date(2026, 12, 22, 1, 0, 0, 0, time.UTC),
	"cdada140": time.Date(2026, 12, 25, 23, 30, 0, 0, time.UTC),
	"9ba4bdf0": time.Date(2026, 12, 26, 11, 53, 0, 0, time.UTC),
	"add7aed7": time.Date(2026, 12, 29, 13, 17, 0, 0, time.UTC),
	"3430809e": time.Date(2026, 12, 31, 15, 47, 0, 0, time.UTC),
	"bf2cc478": time.Date(2027, 1, 1, 9, 32, 0, 0, time.UTC),
	"4bc29363": time.Date(2027, 1, 2, 12, 17, 0, 0, time.UTC),
	"c3398d46": time.Date(2027, 1, 3, 10, 2, 0, 0, time.UTC),
	"2fbc6eb8": time.Date(2027, 1, 4, 15, 17, 0, 0, time.UTC),
	"1e7d7152": time.Date(2027, 1, 5, 19, 17, 0, 0, time.UTC),
	"55cca6e4": time.Date(2027, 1, 9, 16, 32, 0, 0, time.UTC),

	"add7aed7-region":    time.Date(2026, 12, 29, 13, 7, 0, 0, time.UTC),
	"3430809e-region":    time.Date(2026, 12, 31, 15, 43, 0, 0, time.UTC),
	"3430809e-roster":    time.Date(2026, 12, 31, 15, 43, 0, 0, time.UTC),
	"3430809e-billing":   time.Date(2026, 12, 31, 15, 43, 0, 0, time.UTC),
	"bf2cc478-region":    time.Date(2027, 1, 1, 9, 15, 0, 0, time.UTC),
	"bf2cc478-roster":    time.Date(2027, 1, 1, 9, 15, 0, 0, time.UTC),
	"bf2cc478-billing":   time.Date(2027, 1, 1, 9, 15, 0, 0, time.UTC),
	"bf2cc478-columns":   time.Date(2027, 1, 1, 9, 16, 0, 0, time.UTC),
	"4bc29363-region":    time.Date(2027, 1, 2, 12, 10, 0, 0, time.UTC),
	"4bc29363-roster":    time.Date(2027, 1, 2, 12, 10, 0, 0, time.UTC),
	"4bc29363-billing":   time.Date(2027, 1, 2, 12, 10, 0, 0, time.UTC),
	"4bc29363-columns":   time.Date(2027, 1, 2, 12, 11, 0, 0, time.UTC),
	"4bc29363-history":   time.Date(2027, 1, 2, 12, 11, 0, 0, time.UTC),
	"c3398d46-region":    time.Date(2027, 1, 3, 9, 54, 0, 0, time.UTC),
	"c3398d46-roster":    time.Date(2027, 1, 3, 10, 5, 0, 0, time.UTC),
	"c3398d46-billing":   time.Date(2027, 1, 3, 9, 54, 0, 0, time.UTC),
	"c3398d46-columns":   time.Date(2027, 1, 3, 9, 55, 0, 0, time.UTC),
	"c3398d46-history":   time.Date(2027, 1, 3, 9, 55, 0, 0, time.UTC),
	"c3398d46-known":     time.Date(2027, 1, 3, 9, 55, 0, 0, time.UTC),
	"c3398d46-backup":    time.Date(2027, 1, 3, 9, 55, 0, 0, time.UTC),
	"2fbc6eb8-region":    time.Date(2027, 1, 4, 15, 1, 0, 0, time.UTC),
	"2fbc6eb8-roster":    time.Date(2027, 1, 4, 15, 1, 0, 0, time.UTC),
	"2fbc6eb8-billing":   time.Date(2027, 1, 4, 15, 2, 0, 0, time.UTC),
	"2fbc6eb8-columns":   time.Date(2027, 1, 4, 15, 2, 0, 0, time.UTC),
	"2fbc6eb8-history":   time.Date(2027, 1, 4, 15, 2, 0, 0, time.UTC),
	"2fbc6eb8-known":     time.Date(2027, 1, 4, 15, 2, 0, 0, time.UTC),
	"2fbc6eb8-backup":    time.Date(2027, 1, 4, 15, 2, 0, 0, time.UTC),
	"2fbc6eb8-aside":     time.Date(2027, 1, 4, 15, 2, 0, 0, time.UTC),
	"2fbc6eb8-apart":     time.Date(2027, 1, 4, 15, 2, 0, 0, time.UTC),
	"1e7d7152-region":    time.Date(2027, 1, 5, 19, 0, 0, 0, time.UTC),
	"1e7d7152-roster":    time.Date(2027, 1, 5, 19, 0, 0, 0, time.UTC),
	"1e7d7152-billing":   time.Date(2027, 1, 5, 19, 0, 0, 0, time.UTC),
	"1e7d7152-columns":   time.Date(2027, 1, 5, 19, 0, 0, 0, time.UTC),
	"1e7d7152-history":   time.Date(2027, 1, 5, 19, 0, 0, 0, time.UTC),
	"1e7d7152-known":     time.Date(2027, 1, 5, 19, 0, 0, 0, time.UTC),
	"1e7d7152-backup":    time.Date(2027, 1, 5, 19, 0, 0, 0, time.UTC),
	"1e7d7152-aside":     time.Date(2027, 1, 5, 19, 21, 0, 0, time.UTC),
	"1e7d7152-apart":     time.Date(2027, 1, 5, 19, 1, 0, 0, time.UTC),
	"1e7d7152-overruled": time.Date(2027, 1, 5, 19, 5, 0, 0, time.UTC),
	"55cca6e4-region":    time.Date(2027, 1, 9, 16, 23, 0, 0, time.UTC),
	"55cca6e4-roster":    time.Date(2027, 1, 9, 16, 23, 0, 0, time.UTC),
	"55cca6e4-billing":   time.Date(2027, 1, 9, 16, 24, 0, 0, time.UTC),
	"55cca6e4-columns":   time.Date(2027, 1, 9, 16, 24, 0, 0, time.UTC),
	"55cca6e4-history":   time.Date(2027, 1, 9, 16, 23, 0, 0, time.UTC),
	"55cca6e4-known":     time.Date(2027, 1, 9, 16, 23, 0, 0, time.UTC),
	"55cca6e4-backup":    time.Date(2027, 1, 9, 16, 23, 0, 0, time.UTC),
	"55cca6e4-aside":     time.Date(2027, 1, 9, 16, 23, 0, 0, time.UTC),
	"55cca6e4-apart":     time.Date(2027, 1, 9, 16, 24, 0, 0, time.UTC),
	"55cca6e4-overruled": time.Date(2027, 1, 9, 16, 5, 0, 0, time.UTC),
	"55cca6e4-teams":     time.Date(2027, 1, 9, 16, 23, 0, 0, time.UTC),
	"55cca6e4-upgraded":  time.Date(2027, 1, 9, 16, 23, 0, 0, time.UTC),
	"55cca6e4-default":   time.Date(2027, 1, 9, 16, 23, 0, 0, time.UTC),
}

// openStored starts a node on the files of a format, on the day on which they were written.
func openStored(t *testing.T, format string, c Config) *Server {
	t.Helper()
	c.Name, c.Data, c.NoNetwork = "n0", unpackStored(t, format), true
	time.Sleep(time.Until(storedAt[format]))
	return start(t, c)
}

// unpackStored returns a data directory with the files of a format.
func unpackStored(t *testing.T, format string) string {
	t.Helper()
	data := t.TempDir()
	stored := filepath.Join("testdata", "stored", format)
	files, err := filepath.Glob(filepath.Join(stored, "*.gz"))
	if err != nil || len(files) == 0 {
		t.Fatalf("stored files = %v, %v; want at least one", files, err)
	}
	nested, _ := filepath.Glob(filepath.Join(stored, "*", "*.gz"))
	for _, path := range append(files, nested...) {
		packed, err := os.Open(path)
		if err != nil {
			t.Fatal(err)
		}
		defer packed.Close()
		r, err := gzip.NewReader(packed)
		if err != nil {
			t.Fatal(err)
		}
		b, err := io.ReadAll(r)
		if err != nil {
			t.Fatal(err)
		}
		target := filepath.Join(data, strings.TrimSuffix(strings.TrimPrefix(path, stored), ".gz"))
		if err := errors.Join(os.MkdirAll(filepath.Dir(target), 0o700), os.WriteFile(target, b, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
	return data
}

// spent checks that the exhausted counters still deny, and that the partly spent one has its remainder.
func spent(t *testing.T, s *Server) {
	t.Helper()
	for key, limit := range storedLimits {
		if allowed(t, s, key, limit) {
			t.Errorf("%s may spend %s again", key, limit)
		}
	}
	for i := range 7 {
		if got, want := allowed(t, s, "left", "10/1d"), i < 6; got != want {
			t.Errorf("hit %d of a key that had 4 of 10: allowed = %v, want %v", i+5, got, want)
		}
	}
}

func TestSnapshotsOfFormat1Open(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openStored(t, "format1", Config{})
		defer s.Close()
		spent(t, s)
	})
}

// Format 2 contains the cluster's hash key. Its directory also has overrides, blocks, a pushed
// policy, webhook events and the usage history.
func TestDataOfFormat2Opens(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := openStored(t, "format2", Config{Secret: []byte("a secret of these tests alone")})
		defer s.Close()
		spent(t, s)

		if p := s.Policies(); len(p) != 1 || p[0].Name != "shop" {
			t.Errorf("Policies() = %v; want the pushed policy shop", p)
		}
		records := map[string]overrides.Record{}
		for _, r := range s.manager.State().Overrides.List(time.Now()) {
			records[r.Key] = r
		}
		for key, want := range map[string]overrides.Record{
			"user=42": {Kind: overrides.Override, Limits: []string{"10000/30d"}, Rule: "search", Reason: "launch day", Author: "ann"},
			"user=43": {Kind: overrides.Override, Limits: []string{"3/30d"}, Author: "ann"},
			"user=13": {Kind: overrides.Block, Reason: "guesses passwords", Author: "bob"},
			"user=14": {Kind: overrides.Block, Author: "bob"},
		} {
			if got := records[key]; got.Kind != want.Kind || strings.Join(got.Limits, " ") != strings.Join(want.Limits, " ") || got.Rule != want.Rule || got.Reason != want.Reason || got.Author != want.Author {
				t.Errorf("%s has %+v, want %+v", key, got, want)
			}
		}

		// An undelivered event is retried, and a delivered one is not.
		if saved := s.notifier.Saved(time.Now()); len(saved.Waiting) != 5 || len(saved.Done) != 1 {
			t.Errorf("webhook events = %+v; want 5 pending and 1 done", saved)
		}

		// Each node has the history of the requests that it received.
		got := map[string][2]uint64{}
		for _, p := range s.History(t.Context(), &usagehistory.Query{From: time.Now().Add(-time.Hour), To: time.Now(), Policy: "shop"}).Periods {
			for _, r := range p.Entries {
				got[r.Key+" "+r.Rule.Rule] = [2]uint64{uint64(r.Allowed), uint64(r.Denied)}
			}
		}
		if want := map[string][2]uint64{"user=7 other": {2, 1}, "user=8 search": {5, 1}, "user=13 search": {0, 1}, "user=42 search": {3, 0}, "user=43 search": {3, 1}}; !maps.Equal(got, want) {
			t.Errorf("allowed and denied: %v, want %v", got, want)
		}
	})
}
