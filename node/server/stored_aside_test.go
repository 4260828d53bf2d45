package server

import (
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
)

// In its trial, the node took a push of 3 requests for each user, blocked eve, and allowed ann two requests.
// An operator may apply such files long after an upgrade.
func TestFilesThatAReleaseHasSetAsideApply(t *testing.T) {
	for _, directory := range []string{"2fbc6eb8-aside", "1e7d7152-aside", "55cca6e4-aside"} {
		t.Run(directory, func(t *testing.T) { testFilesSetAsideIn(t, directory) })
	}
}

func testFilesSetAsideIn(t *testing.T, directory string) {
	data := t.TempDir()
	aside := filepath.Join(data, "set-aside-20270104T150127Z-1")
	if err := os.Rename(unpackStored(t, directory), aside); err != nil {
		t.Fatal(err)
	}
	withStoredNode(t, directory, Config{Data: data}, func(t *testing.T, s *Server) {
		const contents = "has set aside push 1 by ann; any blocks; its usage."
		if got := s.dataWatch.Aside(); len(got) != 1 || !strings.Contains(got[0], contents) {
			t.Errorf("the node warns %q, want one warning with %q", got, contents)
		}
		if err := os.Rename(aside, filepath.Join(data, "apply")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)

		var usage adminapi.History
		callStored(t, s, http.MethodGet, "http://10.0.0.1:7073/v1/usage?key=user=ann", "", &usage)
		if len(usage.Periods) != 1 || len(usage.Periods[0].Entries) != 1 || usage.Periods[0].Entries[0].Hits != 2 {
			t.Errorf("the usage of ann is %+v, want 2 hits", usage.Periods)
		}
		if ofEve, ofOther := passing(s, "X-User", "eve"), passing(s, "X-User", "bob"); ofEve != 0 || ofOther != 3 {
			t.Errorf("%d requests of eve pass and %d of another user, want 0 and 3", ofEve, ofOther)
		}
	})
}

// A node has overruled an override and a push of newer nodes. That takes an hour of service, so these files are not from
// record.sh. The release has written them in TestANodeThatHasServedForLongSetsTheRulesOfNewNodesAside.
func TestRulesThatAReleaseHasOverruledApply(t *testing.T) {
	for directory, contents := range map[string]string{
		"1e7d7152-overruled": "what was set on the others: an override to 9/24h, push 1",
		"55cca6e4-overruled": "what was set on one of the sides: an override to 9/24h, push 1",
	} {
		t.Run(directory, func(t *testing.T) { testOverruledRulesIn(t, directory, contents) })
	}
}

func testOverruledRulesIn(t *testing.T, directory, contents string) {
	data := t.TempDir()
	aside := filepath.Join(data, "set-aside-20270105T190100Z-overruled")
	if err := os.Rename(unpackStored(t, directory), aside); err != nil {
		t.Fatal(err)
	}
	withStoredNode(t, directory, Config{Data: data}, func(t *testing.T, s *Server) {
		if got := s.dataWatch.Aside(); len(got) != 1 || !strings.Contains(got[0], contents) {
			t.Errorf("the node warns %q, want one warning with %q", got, contents)
		}
		if err := os.Rename(aside, filepath.Join(data, "apply")); err != nil {
			t.Fatal(err)
		}
		time.Sleep(10 * time.Second)

		if got := s.Policies(); len(got) != 1 || got[0].Name != "smoke" {
			t.Errorf("Policies() = %v, want the pushed policy smoke", got)
		}
		if got := s.manager.State().Overrides.OfKey(time.Now(), "plan-of-smoke"); len(got) != 1 || !slices.Equal(got[0].Limits, []string{"9/24h"}) {
			t.Errorf("the records of plan-of-smoke are %+v, want an override to 9/24h", got)
		}
	})
}
