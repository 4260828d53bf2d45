//go:build e2e

package operator

import (
	"encoding/json"
	"fmt"
	"maps"
	"net/http"
	"net/http/httptest"
	"os/exec"
	"strings"
	"sync"
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// A lago takes batches of one event, and refuses a duplicate as Lago's source does.
type lago struct {
	mu     sync.Mutex
	events map[string]string
	// fault, if set, responds to the next request.
	fault http.HandlerFunc
}

func validationError(field, code string) http.HandlerFunc {
	return func(w http.ResponseWriter, _ *http.Request) {
		w.WriteHeader(http.StatusUnprocessableEntity)
		fmt.Fprintf(w, `{"status":422,"error":"Unprocessable Entity","code":"validation_errors","error_details":{"0":{%q:[%q]}}}`, field, code)
	}
}

func (l *lago) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var body struct {
		Events [1]struct {
			ID           string `json:"transaction_id"`
			Subscription string `json:"external_subscription_id"`
			Code         string
			Timestamp    int64
			Properties   struct{ Hits int64 }
		}
	}
	err := json.NewDecoder(r.Body).Decode(&body)
	switch e, fault := body.Events[0], l.fault; {
	case fault != nil:
		l.fault = nil
		fault(w, r)
	case err != nil || r.URL.Path != "/api/v1/events/batch" || r.Header.Get("Authorization") != "Bearer key" || e.Code == "":
		w.WriteHeader(http.StatusBadRequest)
	case l.events[e.ID] != "":
		validationError("transaction_id", "value_already_exist")(w, r)
	default:
		l.events[e.ID] = fmt.Sprint(e.Subscription, " ", e.Timestamp, " ", e.Properties.Hits)
		fmt.Fprint(w, `{"events":[{}]}`)
	}
}

func (l *lago) taken() map[string]string {
	l.mu.Lock()
	defer l.mu.Unlock()
	return maps.Clone(l.events)
}

// runLagoRecipe runs the guide's job three times for each way in which its first event can fail.
func runLagoRecipe(t *testing.T, n *proc.Node, want map[string]string) {
	prereq.Program(t, "jq")
	status := func(code int) http.HandlerFunc {
		return func(w http.ResponseWriter, _ *http.Request) { w.WriteHeader(code) }
	}
	for name, fault := range map[string]http.HandlerFunc{
		"a redirect":          status(http.StatusMovedPermanently),
		"a wrong key":         status(http.StatusUnauthorized),
		"a rate limit":        status(http.StatusTooManyRequests),
		"a failure":           status(http.StatusInternalServerError),
		"an invalid event":    validationError("transaction_id", "value_is_mandatory"),
		"a closed connection": func(http.ResponseWriter, *http.Request) { panic(http.ErrAbortHandler) },
	} {
		receiver := &lago{events: map[string]string{}, fault: fault}
		server := httptest.NewServer(receiver)
		run := func() (string, error) {
			job := exec.Command("sh", "-c", `stint() { "$BINARY" "$@" --admin="$ADMIN"; }`+"\n"+kit.RecipeBlock(t, "billing.md", "sh", 0))
			job.Dir = t.TempDir()
			job.Env = append(job.Environ(), "BINARY="+kit.Binary, "ADMIN="+n.Admin(), "LAGO_URL="+server.URL, "LAGO_API_KEY=key")
			out, err := job.CombinedOutput()
			return string(out), err
		}
		if out, err := run(); err == nil || !strings.Contains(out, "Lago has not taken") || len(receiver.taken()) != len(want)-1 {
			t.Errorf("after %s, the job returns %v, prints %q and has sent %v; want it to fail, and to send the other rows", name, err, out, receiver.taken())
		}
		for range 2 { // some events are duplicates, and then all
			if out, err := run(); err != nil || out != "" || !maps.Equal(receiver.taken(), want) {
				t.Errorf("a run after %s returns %v, prints %q and has sent %v; want it to succeed with %v", name, err, out, receiver.taken(), want)
			}
		}
		server.Close()
	}
}
