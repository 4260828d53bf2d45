package server

import (
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
)

// In its trial, the node took a push of 3 requests for each user, blocked eve, and allowed ann two requests.
// An operator may apply such files long after an upgrade.
func TestFilesThatAReleaseHasSetAsideApply(t *testing.T) {
	const directory = "2fbc6eb8-aside"
	data := t.TempDir()
	aside := filepath.Join(data, "set-aside-20270104T150127Z-1")
	if err := os.Rename(unpackStored(t, directory), aside); err != nil {
		t.Fatal(err)
	}
	withStoredNode(t, directory, Config{Data: data}, func(t *testing.T, s *Server) {
		const contents = "has set aside push 1 by ann; any blocks; its usage."
		if got := s.dataReport.Load().aside; len(got) != 1 || !strings.Contains(got[0], contents) {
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
