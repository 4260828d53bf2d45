package admin

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"slices"
	"sync"
	"unicode/utf8"
	"weak"

	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// pushedPolicies responds with the active policies and the pushed files, as a LastPush. It streams the files,
// so that concurrent requests do not each hold a copy.
func (a *api) pushedPolicies(w http.ResponseWriter, request *http.Request) {
	snapshot := a.Store.Pushes()
	policies, err := snapshot.PushedFiles()
	if err != nil {
		jsonHandler(func(*http.Request) (any, error) { return nil, problem(http.StatusInternalServerError, err.Error()) }).ServeHTTP(w, request)
		return
	}
	files, step := pushes.Flatten(policies), snapshot.Last()
	last := adminapi.LastPush{Since: step.Step.Stamp, Author: step.Author, Reason: step.Reason, Files: []adminapi.PolicyFile{}}
	last.Policies = a.activePolicies(snapshot, files)
	if len(files) > 0 {
		last.Push = snapshot.LastPush
	}
	if !a.Guard.May(request.Header, access.Steer) {
		files = a.redacted.of(snapshot, files)
	}
	w.Header().Set("Content-Type", "application/json")
	head, _ := json.Marshal(last) // strings and numbers always encode
	// The files are the last field.
	_, _ = w.Write(bytes.TrimSuffix(head, []byte("]}")))
	for i, f := range files {
		if i > 0 {
			fmt.Fprint(w, ",")
		}
		name, _ := json.Marshal(f.Name)
		fmt.Fprintf(w, `{"name":%s,"text":"`, name)
		if writeEscaped(w, f.Text) != nil { // the client has gone
			return
		}
		fmt.Fprint(w, `"}`)
	}
	fmt.Fprintln(w, "]}")
}

// activePolicies lists this node's policies. files are those of all that are pushed.
func (a *api) activePolicies(snapshot *pushes.Snapshot, files pushes.Files) []adminapi.ActivePolicy {
	list := []adminapi.ActivePolicy{}
	defaults, ofProxy := a.Store.DefaultPolicies()
	for _, p := range a.Policies() {
		active := adminapi.ActivePolicy{Name: p.Name, Push: a.Store.PushOf(p.Name)}
		if slices.Contains(ofProxy, p.Name) {
			active.DefaultFor = append(active.DefaultFor, "proxy")
		}
		if slices.Contains(defaults, p.Name) {
			active.DefaultFor = append(active.DefaultFor, "middleware")
			if len(defaults) == 1 {
				active.DefaultFor = append(active.DefaultFor, "gateways")
			}
		}
		if v := snapshot.Of(p.Name); v.State == pushes.Pushed {
			active.Since, active.Author, active.Reason = v.Step.Stamp, v.Author, v.Reason
			for _, name := range v.FileNames() {
				active.Files = append(active.Files, files.PathOf(p.Name, name))
			}
		}
		list = append(list, active)
	}
	return list
}

// writeEscaped writes the inside of a JSON string, a piece at a time.
func writeEscaped(w io.Writer, text []byte) error {
	const piece = 16 << 10
	for len(text) > 0 {
		end := min(piece, len(text))
		for end < len(text) && !utf8.RuneStart(text[end]) {
			end++
		}
		quoted, _ := json.Marshal(string(text[:end]))
		if _, err := w.Write(quoted[1 : len(quoted)-1]); err != nil {
			return err
		}
		text = text[end:]
	}
	return nil
}

// A redactedPush has the files of the last push as the read role sees them.
type redactedPush struct {
	mu       sync.Mutex
	snapshot weak.Pointer[pushes.Snapshot] // does not keep a replaced push in memory
	files    pushes.Files
}

// hiddenTable replaces a table. Columns that no policy reads may have secrets too, and so may a
// push that an older release has stored.
const hiddenTable = "# not shown: use a token with the steer role to see tables\n"

func (c *redactedPush) of(snapshot *pushes.Snapshot, pushed pushes.Files) pushes.Files {
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.snapshot.Value() == snapshot {
		return c.files
	}
	_, tables := policy.SplitFiles(pushed.Decoded())
	var files pushes.Files
	for _, f := range pushed {
		text := hiddenTable
		if !slices.ContainsFunc(tables, func(t yamlfile.File) bool { return t.Name == f.Name }) {
			text = redactURLs(f.Text)
		}
		files = append(files, pushes.File{Name: f.Name, Text: []byte(text)})
	}
	c.snapshot, c.files = weak.Make(snapshot), files
	return files
}
