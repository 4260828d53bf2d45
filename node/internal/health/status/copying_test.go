package status

import (
	"strings"
	"testing"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/health"
)

func TestAFailedLinkIsBlamedForTheUsageHistory(t *testing.T) {
	for isOngoing, want := range map[bool]string{true: "a cannot reach b", false: "has not replicated all its usage history yet"} {
		c := &adminapi.Condition{Faults: []health.Fault{{Cause: health.Link.Name, Text: "a cannot reach b", Now: isOngoing}}}
		if got := describeCopying("a", c); !strings.Contains(got, want) {
			t.Errorf("describeCopying() = %q, want %q in it", got, want)
		}
	}
}
