//go:build e2e

package oracle

import (
	"io"
	"io/fs"
	"net"
	"net/http"
	"net/http/httptest"
	"os"
	"strconv"
	"testing"

	"github.com/stint-limiter/stint/bench/apps"
	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// The same API stands behind stint proxy and each middleware. These headers of a request direct it. Its
// response has X-Cost, and repeats Stint-Would-Deny as X-Test-Would-Deny.
const (
	statusHeader = "X-Test-Status"
	costHeader   = "X-Test-Cost"
	// setupHeader has the node's address, whether there is a callback, and any limits in code. Each value gets a
	// middleware of its own, so all scenarios share the processes and nothing else.
	setupHeader = "X-Test-Setup"
	// sessionHeader has what the callback returns.
	sessionHeader = "X-Test-Session"
)

func startBackend(t *testing.T) (url string) {
	backend := httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		status, err := strconv.Atoi(r.Header.Get(statusHeader))
		if err != nil {
			return // a health check
		}
		_, _ = io.Copy(io.Discard, r.Body)
		w.Header().Set("X-Cost", r.Header.Get(costHeader))
		w.Header().Set("X-Test-Would-Deny", r.Header.Get("Stint-Would-Deny"))
		w.WriteHeader(status)
		_, _ = io.WriteString(w, "hello")
	}))
	t.Cleanup(backend.Close)
	return backend.URL
}

// startApplications starts the applications with the packages in clients, and returns their addresses.
func startApplications(t *testing.T, checkout fs.FS) map[integration]string {
	if err := apps.Missing(); err != nil {
		prereq.Missing(t, "%v", err)
	}
	group := kit.NewGroup(t)
	addresses := map[integration]string{}
	err := try.Catch(func() {
		frameworks := try.Get(apps.FetchFrameworks(t.Context())) // for Uvicorn and Express
		install(group.Dir, checkout)
		try.To(frameworks.LinkNodeModules(group.Dir))
		for via, command := range map[integration][]string{
			viaWSGI:    {frameworks.Python(), "app.py", "wsgi"},
			viaASGI:    {frameworks.Python(), "app.py", "asgi"},
			viaExpress: {"node", "app.mjs"},
		} {
			addresses[via] = try.Get(proc.FreeAddr())
			_, port, _ := net.SplitHostPort(addresses[via])
			spec := proc.Spec{Name: string(via), Path: command[0], Args: append(command[1:], port)}
			try.Get(group.Serve(t.Context(), spec, addresses[via]))
		}
	})
	if err != nil {
		t.Fatal(err)
	}
	return addresses
}

// install lays out the applications and the packages as pip and npm would.
func install(dir string, checkout fs.FS) {
	try.To(os.CopyFS(dir, os.DirFS("testdata")))
	try.To(apps.CopyPackages(dir, checkout))
}
