package serve

import (
	"cmp"
	"crypto/sha256"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/spf13/pflag"

	"github.com/stint-limiter/stint/cmd/stint/internal/cli"
	"github.com/stint-limiter/stint/node/server"
)

// This file decides where a node keeps its state.

// dataOff is the value of --data that keeps the state in memory.
const dataOff = "off"

// switchWords are what people write for a switch, and what YAML tools make of an unquoted off.
var switchWords = []string{dataOff, "false", "no", "none", "null", "on", "true", "yes"}

// checkData refuses a --data that would become a directory by mistake.
func (f *serveFlags) checkData(fl *pflag.FlagSet) error {
	if f.data != dataOff && slices.Contains(switchWords, strings.ToLower(f.data)) {
		return fmt.Errorf("%s: want a directory, or off to keep no state; for a directory of that name, write ./%s",
			cli.OriginOf(fl.Lookup("data")).Text, f.data)
	}
	return nil
}

// hasOwnData reports whether the user has named a directory.
func (f *serveFlags) hasOwnData() bool { return f.data != "" && f.data != dataOff }

// justStopped is how recent the state of another project must be to suggest a deploy from a new directory.
const justStopped = time.Hour

// namedData returns the directory that --data or the service names, dataOff, or "".
func (f *serveFlags) namedData() string {
	// systemd separates several directories with colons. The image and the chart set the variable too.
	// The chart may set it to off, which --data and STINT_DATA still override.
	ofService, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	return cmp.Or(f.data, ofService)
}

// chooseData sets and logs where the node keeps its state. It may wait for the disk.
func (f *serveFlags) chooseData(c *server.Config) {
	dir := f.namedData()
	if dir == dataOff {
		f.Log.Info("keeping state only in memory")
		return
	}
	isOfProject := dir == ""
	var failure error
	if isOfProject {
		dir, failure = f.projectData()
	}
	isNew := false
	if failure == nil {
		isNew, failure = f.inspectData(dir)
	}
	if failure != nil {
		f.Log.Warn("keeping state only in memory", "error", failure,
			"hint", "set --data to a directory that this user can write, or to off")
		c.DataFailure = failure
		return
	}
	log := f.Log.With("dir", dir, "new", isNew)
	if isOfProject && isNew {
		if other, written := f.latestDataOfPort(filepath.Dir(dir)); other != "" {
			if time.Since(written) < justStopped {
				c.UnreadData = other
			}
			log = log.With("hint", "another project has state for this port; to continue with that, restart with --data "+other)
		}
	}
	log.Info("keeping state on disk")
	c.Data = dir
}

// inspectData returns an error if the node must do without a default directory. A directory that the user has
// named, or that has state, is never given up: the node does not start if it cannot use it.
func (f *serveFlags) inspectData(dir string) (isNew bool, err error) {
	if !server.DataWritten(dir, f.Log).IsZero() {
		return false, nil
	}
	if f.hasOwnData() {
		return true, nil
	}
	return true, server.PrepareData(dir, f.Log)
}

// projectData returns the directory for this project and port, such as ~/.local/state/stint/shop-1f0c52e9-7070.
// Its name must stay the same in all releases.
func (f *serveFlags) projectData() (string, error) {
	states := os.Getenv("XDG_STATE_HOME")
	if !filepath.IsAbs(states) { // the XDG specification says to ignore a relative path
		home, err := os.UserHomeDir()
		if err != nil {
			return "", err
		}
		states = filepath.Join(home, ".local", "state")
	}
	project, err := f.project()
	if err != nil {
		return "", err
	}
	const maxLabel = 40 // characters, which keeps the name within the 255 bytes of most file systems
	label := cmp.Or(strings.Trim(filepath.Base(project), `./\`), "root")
	hash := sha256.Sum256([]byte(project))
	return filepath.Join(states, "stint", fmt.Sprintf("%.*s-%x%s", maxLabel, label, hash[:4], f.portSuffix())), nil
}

// project returns the directory of the first policy file, else that of the settings file, else the working directory.
// Symbolic links are not resolved, so current/api.yaml stays the same project from deploy to deploy.
func (f *serveFlags) project() (string, error) {
	file := f.settingsFile
	if len(f.Policies) > 0 {
		file = f.Policies[0]
	}
	return filepath.Abs(filepath.Dir(file))
}

func (f *serveFlags) portSuffix() string { return "-" + strconv.Itoa(f.Port) }

// latestDataOfPort returns the directory below parent that has the newest state for this port, or "".
func (f *serveFlags) latestDataOfPort(parent string) (latest string, latestAt time.Time) {
	entries, _ := os.ReadDir(parent) // only a hint depends on it
	for _, entry := range entries {
		if !strings.HasSuffix(entry.Name(), f.portSuffix()) {
			continue
		}
		dir := filepath.Join(parent, entry.Name())
		if written := server.DataWritten(dir, f.Log); written.After(latestAt) {
			latest, latestAt = dir, written
		}
	}
	return latest, latestAt
}
