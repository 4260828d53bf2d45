package serve

import (
	"cmp"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"log/slog"
	"net"
	"os"
	"path/filepath"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/policy"
)

// Without --data, each project has one directory for each port, such as ~/.local/state/stint/shop-1f0c52e9-7070.
//
// A deploy may change a project's path, and an edit its rules. So a node knows its project by either: it takes the
// directory of its path if that has state, and otherwise the latest one of its port that belongs to another of its
// releases, or has counted under one of its own rules. The name for the new path then becomes a link, by which release
// 0.12.0 finds the state too.

// projectFile is in each of those directories, except in those of release 0.12.0.
const projectFile = "project.json"

// A project is the content of projectFile.
type project struct {
	// Path is the directory of the first policy file, else that of the settings file, else the working directory.
	Path string `json:"path"`
	// Rules has those of the policy files as POLICY/RULE. It is empty for a node without files.
	Rules []string `json:"rules"`
	// Bind is --bind. Nodes with different addresses can have the same port.
	Bind string `json:"bind,omitempty"`
}

// A kinship says whether the state of one project is that of another.
type kinship int

const (
	unrelated kinship = iota // no policy has the same name
	unclear
	same // they have a rule in common that is not of a starter policy
)

// isOfStarter reports whether a rule is in a policy that `stint policy init` or --limit has named. Any project may have it.
func (p project) isOfStarter(rule string) bool {
	name, _, _ := strings.Cut(rule, "/")
	return name == "my-api" || (name == "api" && slices.Contains(p.Rules, "api/all"))
}

// release matches the number, version or commit in a path such as /srv/shop/releases/42/config.
var release = regexp.MustCompile(`([/\\]releases[/\\])(v?\d|[0-9a-f]{7})[^/\\]*`)

// releases returns a pattern for the paths of all releases of the project.
func (p project) releases() string { return release.ReplaceAllString(p.Path, "${1}*") }

// continues reports whether the project takes over the state that another has had on the same port.
func (p project) continues(other project) bool {
	hasAddress := other.Bind == "" || other.Bind == p.Bind
	hasMoved := p.kinshipWith(other) == same && !p.isTemporary() && !other.isTemporary()
	return hasAddress && (p.releases() == other.releases() || hasMoved)
}

// isTemporary reports whether the project is in the system's temporary directory. An application's tests write the same
// policy to a new directory there, and expect each run to start from zero.
func (p project) isTemporary() bool {
	below, err := filepath.Rel(os.TempDir(), p.Path)
	return err == nil && filepath.IsLocal(below)
}

func (p project) kinshipWith(other project) kinship {
	hasPolicyOf := func(rule string) bool {
		name, _, _ := strings.Cut(rule, "/")
		return slices.ContainsFunc(p.Rules, func(own string) bool { return strings.HasPrefix(own, name+"/") })
	}
	hasRule := func(rule string) bool {
		return slices.Contains(p.Rules, rule) && !p.isOfStarter(rule) && !other.isOfStarter(rule)
	}
	switch {
	case slices.ContainsFunc(other.Rules, hasRule):
		return same
	case len(p.Rules) == 0, len(other.Rules) == 0, slices.ContainsFunc(other.Rules, hasPolicyOf):
		return unclear
	}
	return unrelated
}

// projectPath does not resolve symbolic links, so that current/api.yaml keeps its path from deploy to deploy.
func (f *serveFlags) projectPath() (string, error) {
	file := f.settingsFile
	if len(f.Policies) > 0 {
		file = f.Policies[0]
	}
	return filepath.Abs(filepath.Dir(file))
}

func (f *serveFlags) projectWith(policies []*policy.Policy) (p project) {
	p.Path, _ = f.projectPath() // pathData has returned the error
	p.Bind = f.Bind
	for _, one := range policies {
		for _, rule := range one.Rules() {
			p.Rules = append(p.Rules, one.Name+"/"+rule.Name)
		}
	}
	return p
}

// readProject reports false if the policy files have errors.
func (f *serveFlags) readProject() (_ project, isValid bool) {
	files, unread := policy.ReadFiles(f.Policies...)
	policies, problems := policy.ParseAll(time.Now(), append(files, f.InlinePolicies...))
	return f.projectWith(policies), !unread.Err() && !problems.Err()
}

// storedProject returns the project whose state a directory has. Without a projectFile, its path is known only if it is
// a release of own that still exists.
func storedProject(dir string, own project, log *slog.Logger) (p project) {
	if text, err := os.ReadFile(filepath.Join(dir, projectFile)); err == nil && json.Unmarshal(text, &p) == nil {
		return p
	}
	paths, _ := filepath.Glob(own.releases()) // a malformed pattern matches nothing
	for _, path := range paths {
		if strings.HasPrefix(filepath.Base(dir), dataPrefix(path)+"-") {
			p.Path = path
		}
	}
	used := server.DataRules(dir, log)
	p.Rules = slices.DeleteFunc(used, func(rule string) bool { return !strings.Contains(rule, "/") })
	return p
}

// pathData returns the directory that is named after the project's path and port. That name must stay the same in all releases.
func (f *serveFlags) pathData() (string, error) {
	states := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(states) { // the XDG specification says to ignore a relative path
		home, err := os.UserHomeDir()
		if err != nil {
			return "", err
		}
		states = filepath.Join(home, ".local", "state")
	}
	path, err := f.projectPath()
	if err != nil {
		return "", err
	}
	return filepath.Join(states, "stint", dataPrefix(path)+f.portSuffix()), nil
}

// dataPrefix returns the name of a path's directories, up to the port.
func dataPrefix(path string) string {
	const maxLabel = 40 // characters, which keeps the name within the 255 bytes of most file systems
	label := cmp.Or(strings.Trim(filepath.Base(path), `./\`), "root")
	hash := sha256.Sum256([]byte(path))
	return fmt.Sprintf("%.*s-%x", maxLabel, label, hash[:4])
}

func (f *serveFlags) portSuffix() string { return "-" + strconv.Itoa(f.Port) }

// A projectData is the default directory of a node.
type projectData struct {
	dir string
	// byPath is the result of pathData. It differs from dir if the project has moved.
	byPath string
	// hint says for the log what the node has found. It may be empty.
	hint string
	// unread is server.Config.UnreadData.
	unread string
}

// justStopped is how recent the state of another project must be to suggest a deploy.
const justStopped = time.Hour

// findProjectData changes no file.
func (f *serveFlags) findProjectData(log *slog.Logger) (found projectData, err error) {
	if found.byPath, err = f.pathData(); err != nil {
		return found, err
	}
	found.dir = found.byPath
	written := server.DataWritten(found.byPath, log)
	if target, err := os.Readlink(found.byPath); err == nil && filepath.Base(target) == target {
		found.dir = filepath.Join(filepath.Dir(found.byPath), target)
	}
	if _, err := os.Stat(filepath.Join(found.dir, projectFile)); err == nil && !written.IsZero() {
		return found, nil
	}
	own, isValid := f.readProject()
	if !isValid { // the node will not start
		return found, nil
	}
	var ofPort, ofOtherPorts []writtenDir
	for _, other := range listProjectData(filepath.Dir(found.byPath), log) {
		switch {
		case !other.written.After(written):
		case strings.HasSuffix(other.dir, f.portSuffix()):
			ofPort = append(ofPort, other)
		case written.IsZero() && !server.IsDataInUse(other.dir, log):
			ofOtherPorts = append(ofOtherPorts, other)
		}
	}
	for _, other := range ofPort {
		theirs := storedProject(other.dir, own, log)
		isOwn := own.continues(theirs)
		switch mayBeOwn := isOwn || own.kinshipWith(theirs) != unrelated; {
		case f.runsBeside(other.dir, log):
		case isOwn && (written.IsZero() || own.releases() == theirs.releases()): // 0.12.0 has left state in each release
			hint := "this continues the state of " + cmp.Or(theirs.Path, "an earlier path") + "; if that is another project, give each a --data"
			return projectData{dir: other.dir, byPath: found.byPath, hint: hint}, nil
		case (mayBeOwn || written.IsZero()) && time.Since(other.written) < justStopped: // a deploy may change path and rules
			found.noteUnread(other.dir)
		case found.hint == "" && (isOwn || written.IsZero()):
			found.hint = "another project has state for this port; to continue with that, restart with --data " + other.dir
		}
	}
	pathPrefix := strings.TrimSuffix(found.byPath, f.portSuffix()) + "-"
	for _, other := range ofOtherPorts {
		theirs := storedProject(other.dir, own, log)
		hasPath := strings.HasPrefix(other.dir, pathPrefix) || own.Path == theirs.Path
		if kin := own.kinshipWith(theirs); (hasPath && kin != unrelated) || kin == same {
			found.noteUnread(other.dir)
		}
	}
	return found, nil
}

// runsBeside reports whether the node in a directory is running at another address. A predecessor has this node's
// admin port for as long as it has the files.
func (f *serveFlags) runsBeside(dir string, log *slog.Logger) bool {
	if !server.IsDataInUse(dir, log) {
		return false
	}
	l, err := net.Listen("tcp", net.JoinHostPort(strings.Trim(f.AdminBind, "[]"), strconv.Itoa(f.Port+server.AdminOffset)))
	if err != nil {
		return false
	}
	_ = l.Close()
	return server.IsDataInUse(dir, log) // it may have just stopped
}

// noteUnread keeps the first directory.
func (d *projectData) noteUnread(dir string) {
	if d.unread == "" {
		d.unread, d.hint = dir, "this project may have later state elsewhere; to continue with that, restart with --data "+dir
	}
}

type writtenDir struct {
	dir     string
	written time.Time
}

// listProjectData returns the directories with state, the latest first. It leaves out the links.
func listProjectData(parent string, log *slog.Logger) (list []writtenDir) {
	entries, _ := os.ReadDir(parent) // inspectData reports a directory that cannot be used
	for _, entry := range entries {
		dir := filepath.Join(parent, entry.Name())
		if written := server.DataWritten(dir, log); entry.IsDir() && !written.IsZero() {
			list = append(list, writtenDir{dir, written})
		}
	}
	slices.SortFunc(list, func(a, b writtenDir) int { return b.written.Compare(a.written) })
	return list
}

// rememberProject lets later starts find the default directory. Call it whenever the node has loaded its policy files.
func (f *serveFlags) rememberProject(s *server.Server) {
	data := f.projectData
	if data.dir == "" {
		return
	}
	if target, _ := os.Readlink(data.byPath); data.dir != data.byPath && target != filepath.Base(data.dir) {
		_ = os.Remove(data.byPath)                           // an empty directory, or a link to a deleted one
		_ = os.Symlink(filepath.Base(data.dir), data.byPath) // without it, the rules still lead there
	}
	text, _ := json.Marshal(f.projectWith(s.LocalPolicies()))
	path := filepath.Join(data.dir, projectFile)
	if stored, _ := os.ReadFile(path); slices.Equal(stored, text) {
		return
	}
	if err := os.WriteFile(path, text, 0o600); err != nil { // a torn file counts as none
		f.Log.Warn("cannot record whose state this is", "file", path, "error", err)
	}
}
