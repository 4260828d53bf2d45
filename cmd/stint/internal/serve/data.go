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

// serviceData returns the first directory of STATE_DIRECTORY, dataOff, or "".
func serviceData() string {
	// systemd separates several directories with colons. The image and the chart set the variable too.
	// The chart may set it to off, which --data and STINT_DATA still override.
	dir, _, _ := strings.Cut(os.Getenv("STATE_DIRECTORY"), ":")
	return dir
}

// namedData returns the directory that --data or the service names, dataOff, or "".
func (f *serveFlags) namedData(log *slog.Logger) string {
	if dir := serviceData(); f.data == "" && (dir == "" || dir == dataOff || !isOfAnotherService(dir, log)) {
		return dir
	}
	return f.data
}

// imageData is the STATE_DIRECTORY of the image.
const imageData = "/data"

// isOfAnotherService reports whether STATE_DIRECTORY is plainly not meant for this node. Each process that a service starts
// inherits the variable, as the jobs of a CI runner do. systemd says for which process it has set it, but that may be a
// wrapper script. So the directory must also have the files of another program, and none of a node.
func isOfAnotherService(dir string, log *slog.Logger) bool {
	meantFor, err := strconv.Atoi(os.Getenv("SYSTEMD_EXEC_PID"))
	isForAnother := err == nil && meantFor != os.Getpid() && meantFor != os.Getppid()
	isNamedForStint := dir == imageData || strings.HasPrefix(filepath.Base(dir), "stint")
	if !isForAnother || isNamedForStint || !server.DataWritten(dir, log).IsZero() {
		return false
	}
	files, _ := os.ReadDir(dir) // inspectData reports a directory that cannot be used
	isOfFailedStart := func(file os.DirEntry) bool { return filepath.Ext(file.Name()) == ".snapshot" }
	isOfProgram := func(file os.DirEntry) bool { return file.Name() != "lost+found" }
	return slices.ContainsFunc(files, isOfProgram) && !slices.ContainsFunc(files, isOfFailedStart)
}

// chooseData sets and logs where the node keeps its state. It may wait for the disk.
func (f *serveFlags) chooseData(c *server.Config) {
	dir := f.namedData(f.Log)
	if dir == dataOff {
		f.Log.Info("keeping state only in memory")
		return
	}
	if ignored := serviceData(); dir == "" && ignored != "" {
		// The first line of the log names the directory that is used.
		defer f.Log.Info("ignoring the STATE_DIRECTORY of another service", "dir", ignored, "hint", "to keep the state there, set --data")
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
