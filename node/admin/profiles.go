package admin

import (
	"cmp"
	"fmt"
	"io"
	"net/http"
	"runtime/pprof"
	"runtime/trace"
	"strconv"
	"strings"
	"time"
)

// This file serves runtime profiles for `go tool pprof`. It does not use net/http/pprof, because
// importing that package publishes the profiles on http.DefaultServeMux, without access control, in
// every program that embeds a node.

const (
	defaultProfileSeconds = 30
	maxProfileSeconds     = 300
	// profileWriteTimeout is how long a client may take to read a profile once it is complete.
	profileWriteTimeout = 30 * time.Second
)

// serveProfile responds with the profile that the path names.
func serveProfile(w http.ResponseWriter, r *http.Request) {
	w.Header().Set("X-Content-Type-Options", "nosniff")
	w.Header().Set("Content-Type", "application/octet-stream")
	var err error
	switch name := r.PathValue("profile"); name {
	case "profile":
		err = recordProfile(w, r, pprof.StartCPUProfile, pprof.StopCPUProfile)
	case "trace":
		err = recordProfile(w, r, trace.Start, trace.Stop)
	default:
		err = writeSnapshot(w, r, name)
	}
	if err != nil {
		respondWithError(w, err)
	}
}

// recordProfile records for the requested time, or until the client disconnects.
func recordProfile(w http.ResponseWriter, r *http.Request, start func(io.Writer) error, stop func()) error {
	text := cmp.Or(r.URL.Query().Get("seconds"), strconv.Itoa(defaultProfileSeconds))
	seconds, err := strconv.Atoi(text)
	if err != nil || seconds < 1 || seconds > maxProfileSeconds {
		return fmt.Errorf("seconds %.20q: want 1 to %d", text, maxProfileSeconds)
	}
	duration := time.Duration(seconds) * time.Second
	// Only a writer without deadlines returns an error.
	_ = http.NewResponseController(w).SetWriteDeadline(time.Now().Add(duration + profileWriteTimeout))
	if err := start(w); err != nil {
		return problem(http.StatusConflict, err.Error()+"; retry when the other recording has ended")
	}
	defer stop()
	select {
	case <-time.After(duration):
	case <-r.Context().Done():
	}
	return nil
}

// writeSnapshot writes a profile that the runtime collects all the time, such as heap.
func writeSnapshot(w http.ResponseWriter, r *http.Request, name string) error {
	p := pprof.Lookup(name)
	if p == nil {
		return problem(http.StatusNotFound, fmt.Sprintf("no profile is called %.40q; known: %s", name, profileNames()))
	}
	query := r.URL.Query()
	if query.Has("seconds") {
		return fmt.Errorf("seconds applies only to profile and trace; compare two %s profiles with go tool pprof -base", name)
	}
	debug, err := strconv.Atoi(cmp.Or(query.Get("debug"), "0"))
	if err != nil || debug < 0 || debug > 2 {
		return fmt.Errorf("debug %.20q: want 0, 1 or 2", query.Get("debug"))
	}
	if debug > 0 {
		w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	}
	_ = p.WriteTo(w, debug) // it fails only if the client has disconnected
	return nil
}

// listProfiles responds with the names of the profiles.
func listProfiles(w http.ResponseWriter, _ *http.Request) {
	w.Header().Set("Content-Type", "text/plain; charset=utf-8")
	fmt.Fprintf(w, "Profiles at /debug/pprof/NAME: %s\n", profileNames())
}

func profileNames() string {
	names := []string{"profile", "trace"}
	for _, p := range pprof.Profiles() {
		names = append(names, p.Name())
	}
	return strings.Join(names, ", ")
}
