package serve

import (
	"fmt"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"strings"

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

// namedData returns the directory that --data or the service names, dataOff, or "".
func (f *serveFlags) namedData(log *slog.Logger) string {
	// systemd separates several directories with colons. The image and the chart set the variable too.
	// The chart may set it to off, which --data and STINT_DATA still override.
	ofService, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	if f.data == "" && (ofService == "" || ofService == dataOff || isOwnStateDirectory(ofService, log)) {
		return ofService
	}
	return f.data
}

// imageData is the STATE_DIRECTORY of the image.
const imageData = "/data"

// isOwnStateDirectory reports whether STATE_DIRECTORY is meant for this node. Each process that a service starts
// inherits the variable, as the jobs of a CI runner do. systemd says for which process it has set it.
func isOwnStateDirectory(dir string, log *slog.Logger) bool {
	meantFor := os.Getenv("SYSTEMD_EXEC_PID")
	isNamedForStint := dir == imageData || strings.HasPrefix(filepath.Base(dir), "stint")
	if meantFor == strconv.Itoa(os.Getpid()) || isNamedForStint || !server.DataWritten(dir, log).IsZero() {
		return true
	}
	files, _ := os.ReadDir(dir) // inspectData reports a directory that cannot be used
	return meantFor == "" && len(files) == 0
}

// chooseData sets and logs where the node keeps its state. It may wait for the disk.
func (f *serveFlags) chooseData(c *server.Config) {
	dir := f.namedData(f.Log)
	if dir == dataOff {
		f.Log.Info("keeping state only in memory")
		return
	}
	var found projectData
	var failure error
	if dir == "" {
		found, failure = f.findProjectData(f.Log)
		dir = found.dir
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
	if found.hint != "" {
		log = log.With("hint", found.hint)
	}
	log.Info("keeping state on disk")
	c.Data, c.UnreadData, f.projectData = dir, found.unread, found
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
