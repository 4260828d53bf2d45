//go:build e2e

package hostile

import (
	"net/http"
	"strconv"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// By default nginx sends each request on a new connection. The backend connections of such clients
// must not exhaust the file descriptors.
func TestShortConnectionsLeaveFiles(t *testing.T) {
	port := kit.FreePorts(t, 2)
	n := &proc.Node{Name: "x", Host: "127.0.0.1", Port: port[0]}
	api := kit.Loopback(port[1])
	file := kit.TempFile(t, "api.yaml", "name: api\nkey: [ip]\nrules:\n  all: { limits: 100000000/1m }\n")
	var err error
	n.Process, err = kit.NewGroup(t).Start(proc.Spec{Name: "x", Path: "/bin/sh", Args: []string{"-c", `ulimit -n 1024; exec "$0" "$@"`,
		kit.Binary, "proxy", slowAPI(t), "--listen", api, "--name", "x", "--port", strconv.Itoa(n.Port), "--patience", "5", "--policy", file}})
	if err != nil {
		t.Fatal(err)
	}
	kit.BecomesReady(t, n)
	client := &http.Client{Transport: &http.Transport{DisableKeepAlives: true}, Timeout: time.Minute}
	var all sync.WaitGroup
	for range 4 {
		all.Go(func() {
			for i := range 600 {
				response, err := client.Post("http://"+api+"/", "text/plain", strings.NewReader("hello"))
				if err != nil {
					t.Errorf("POST %d: %v", i, err)
					return
				}
				response.Body.Close()
				if response.StatusCode != http.StatusOK {
					t.Errorf("POST %d: got %s, want 200\n%s", i, response.Status, n.Tail(2))
					return
				}
			}
		})
	}
	all.Wait()
}
