package server

import (
	"archive/tar"
	"errors"
	"io"
	"net/http"
	"os"
	"path/filepath"
	"reflect"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

// releasesWithBackups each have the directories COMMIT-known and COMMIT-backup.
var releasesWithBackups = []string{"c3398d46", "2fbc6eb8", "1e7d7152", "55cca6e4"}

// withKnownAndRestored starts a node on the files that a stopped node has left, and another on the backup that was
// made just before. Both must have the same.
func withKnownAndRestored(t *testing.T, test func(t *testing.T, s *Server)) {
	for _, commit := range releasesWithBackups {
		known, backup := commit+"-known", commit+"-backup"
		t.Run(known, func(t *testing.T) { withStoredNode(t, known, Config{}, test) })
		t.Run(backup, func(t *testing.T) { withStoredNode(t, backup, Config{Data: restoreStored(t, backup)}, test) })
	}
}

// restoreStored returns a data directory with the content of a stored backup.
func restoreStored(t *testing.T, directory string) string {
	t.Helper()
	file, err := os.Open(filepath.Join(unpackStored(t, directory), "n0.tar"))
	if err != nil {
		t.Fatal(err)
	}
	defer file.Close()
	data, archive := t.TempDir(), tar.NewReader(file)
	for {
		header, err := archive.Next()
		if errors.Is(err, io.EOF) {
			return data
		}
		if err != nil {
			t.Fatal(err)
		}
		content, err := io.ReadAll(archive)
		if err := errors.Join(err, os.WriteFile(filepath.Join(data, header.Name), content, 0o600)); err != nil {
			t.Fatal(err)
		}
	}
}

// Three keys have spent 120/30d at once. Without their spacings, the hits would count until the end of a slot of 18 hours.
func TestSpacingsOfReleasesOpen(t *testing.T) {
	for _, commit := range releasesWithBackups {
		t.Run(commit, func(t *testing.T) { testSpacingsOf(t, commit) })
	}
}

func testSpacingsOf(t *testing.T, commit string) {
	for directory, data := range map[string]func(*testing.T, string) string{commit + "-known": unpackStored, commit + "-backup": restoreStored} {
		for later, want := range map[time.Duration]bool{-time.Hour: false, 3 * time.Hour: true} {
			synctest.Test(t, func(t *testing.T) {
				time.Sleep(time.Until(storedAt[directory].AddDate(0, 0, 30).Add(later)))
				s := start(t, Config{Name: "n0", Data: data(t, directory), NoNetwork: true, Secret: []byte("a secret of these tests alone")})
				defer s.Close()
				for _, key := range []string{"paced-1", "paced-2", "paced-3"} {
					if got := allowed(t, s, key, "120/30d"); got != want {
						t.Errorf("%s: 30 days and %v after its hits, %s is allowed: %t, want %t", directory, later, key, got, want)
					}
				}
			})
		}
	}
}

// A limit in code and a direct check are spent. A reset finds their counters only under limits that the node knows.
func TestKnownRulesOfReleasesOpen(t *testing.T) {
	withKnownAndRestored(t, func(t *testing.T, s *Server) {
		for _, c := range []struct{ reset, key, limit string }{
			{`{"key":"key=ann","rule":"code/login"}`, "\x01code\x1flogin\x1fkey=ann", "3/1d"},
			{`{"key":"rate:bob"}`, "rate:bob", "4/2d"},
		} {
			callStored(t, s, http.MethodPut, "http://10.0.0.1:7073/v1/reset", c.reset, new(any))
			if !allowed(t, s, c.key, c.limit) {
				t.Errorf("after the reset %s, %q is denied under %s", c.reset, c.key, c.limit)
			}
		}
	})
}

func TestCountersAndRecordsBesideKnownRulesOpen(t *testing.T) {
	withKnownAndRestored(t, func(t *testing.T, s *Server) {
		for key, limit := range map[string]string{"\x01code\x1flogin\x1fkey=ann": "3/1d", "rate:bob": "4/2d"} {
			if allowed(t, s, key, limit) {
				t.Errorf("%q may spend %s again", key, limit)
			}
		}
		if ofEve, ofOther := passing(s, "X-Customer", "eve"), passing(s, "X-Customer", "globex"); ofEve != 0 || ofOther != 10 {
			t.Errorf("under the pushed policy, %d requests of a blocked customer pass and %d of another, want 0 and 10", ofEve, ofOther)
		}
	})
}

// Three requests came through /v1/auth, which sees no response. Two named a model without a price.
func TestAssumedCostsOfReleasesOpen(t *testing.T) {
	type assumed struct {
		Cause, Subject string
		Requests       int
		Hits           int `json:"estimated_hits"`
	}
	type row struct {
		Rule    string
		Hits    int
		Assumed []assumed
	}
	want := []row{
		{"images", 102, []assumed{{"price_unknown", `model "large" in the table prices`, 2, 100}}},
		{"tokens", 300, []assumed{{"response_unseen", "", 3, 300}}},
	}
	withKnownAndRestored(t, func(t *testing.T, s *Server) {
		var usage struct{ Periods []struct{ Entries []row } }
		callStored(t, s, http.MethodGet, "http://10.0.0.1:7073/v1/usage?policy=ai", "", &usage)
		if len(usage.Periods) != 1 || !reflect.DeepEqual(usage.Periods[0].Entries, want) {
			t.Errorf("the usage is %+v, want %+v", usage.Periods, want)
		}
	})
}

func TestOnlyARestoredBackupOfAReleaseHasAGap(t *testing.T) {
	for _, commit := range releasesWithBackups {
		t.Run(commit, func(t *testing.T) { testGapOfBackupOf(t, commit) })
	}
}

func testGapOfBackupOf(t *testing.T, commit string) {
	for directory, c := range map[string]struct {
		data     string
		wantGaps int
	}{
		commit + "-known":  {unpackStored(t, commit+"-known"), 0},
		commit + "-backup": {restoreStored(t, commit+"-backup"), 1},
	} {
		withStoredNode(t, directory, Config{Data: c.data}, func(t *testing.T, s *Server) {
			time.Sleep(10 * time.Second)
			var usage adminapi.History
			callStored(t, s, http.MethodGet, "http://10.0.0.1:7073/v1/usage", "", &usage)
			if len(slices.DeleteFunc(slices.Clone(usage.Gaps), isDowntime)) != c.wantGaps {
				t.Errorf("the usage of %s has the gaps %+v, want %d besides any downtime", directory, usage.Gaps, c.wantGaps)
			}
		})
	}
}

func isDowntime(g usagehistory.Gap) bool { return strings.Contains(g.ID, ":down@") }

// Since 0.12.0, a node stores that it has served a gateway, which may have let requests pass until the next start.
func TestTheDowntimeAfterAReleaseIsAGap(t *testing.T) {
	withStoredNode(t, "55cca6e4-known", Config{}, func(t *testing.T, s *Server) {
		time.Sleep(10 * time.Second)
		var usage adminapi.History
		callStored(t, s, http.MethodGet, "http://10.0.0.1:7073/v1/usage", "", &usage)
		if !slices.ContainsFunc(usage.Gaps, isDowntime) {
			t.Errorf("the usage has the gaps %+v, want one for the time without a node", usage.Gaps)
		}
	})
}
