//go:build e2e

package kit

import (
	"encoding/json"
	"io"
	"net/http"
	"testing"
	"time"
)

// MembersAt returns the members that an admin port reports. An unreachable node counts as not ready.
func MembersAt(admin string) (v struct {
	Ready bool
	Alive int
}) {
	client := http.Client{Timeout: 2 * time.Second}
	defer client.CloseIdleConnections()
	ready, err := client.Get("http://" + admin + "/readyz")
	if err != nil {
		return v
	}
	ready.Body.Close()
	v.Ready = ready.StatusCode == http.StatusOK
	resp, err := client.Get("http://" + admin + "/v1/members")
	if err != nil {
		return v
	}
	defer resp.Body.Close()
	var page struct{ Members []struct{ State string } }
	b, _ := io.ReadAll(io.LimitReader(resp.Body, 1<<20))
	if json.Unmarshal(b, &page) != nil {
		return v
	}
	for _, m := range page.Members {
		if m.State == "alive" {
			v.Alive++
		}
	}
	return v
}

// AwaitMembers waits until a node is ready and sees this many members.
func AwaitMembers(t *testing.T, admin string, want int) {
	t.Helper()
	Within(t, 2*time.Minute, func() error {
		view := MembersAt(admin)
		return Unless(view.Ready && view.Alive == want, "members at %s: got %+v, want it ready with %d", admin, view, want)
	})
}
