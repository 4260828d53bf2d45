//go:build e2e

package compat

import (
	"encoding/json"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/protocol/ticket"
)

// Slots with a short term are taken at holders of both releases, and all survive a rollback.
func TestSlotsOfRequestsSurviveARollback(t *testing.T) {
	t.Parallel()
	released := binaryOf(t, proc.Released)
	policy := "name: api\nattributes: { user: { query: user } }\nrules: { slots: { key: [user], limits: 1 concurrent max=1h } }\n"
	c := kit.StartCluster(t, 2, "--policy", kit.TempFile(t, "api.yaml", policy), "--leave-timeout", "3s")
	current := c.Nodes[0]
	restartAs(t, c, c.Nodes[1], released)
	users := []string{keyAt(t, current, "user="), keyAt(t, c.Nodes[1], "user=")}
	begin := func(when string, want bool) {
		t.Helper()
		for i, user := range users {
			body := fmt.Sprintf(`{"requests":[{"method":"GET","path":"/?%s"}]}`, user)
			response, err := http.Post("http://"+current.Checks()+ticket.BeginPath, "application/json", strings.NewReader(body))
			if err != nil {
				t.Fatal(err)
			}
			var got struct{ Verdicts []ticket.Verdict }
			err = errors.Join(json.NewDecoder(response.Body).Decode(&got), response.Body.Close())
			if err != nil || len(got.Verdicts) != 1 || got.Verdicts[0].Allowed != want {
				t.Fatalf("%s, a request for a key of node %d got %+v and error %v, want allowed=%t", when, i, got, err, want)
			}
		}
	}
	begin("at first", true)
	begin("while a request runs", false)
	restartAs(t, c, current, released)
	begin("after the rollback", false)
}
