package datadir

import (
	"cmp"
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// An operator decides on files that were set aside by deleting their directory, or by renaming it.

const (
	// applyDir is the name that asks the node to apply the files.
	applyDir = "apply"
	// appliedDir has the files that were last applied.
	appliedDir = "applied"
	// failedDir has those that could not be.
	failedDir = asidePrefix + "failed"
)

// DescribeAside says for each directory of files that were set aside what it has, and what to do.
func DescribeAside(data string) (texts []string) {
	for _, dir := range listAside(data) {
		text, _ := os.ReadFile(filepath.Join(dir, contentsFile))
		contents := cmp.Or(strings.Join(strings.Fields(string(text)), " "), "its counters, overrides, pushed policies and usage")
		texts = append(texts, fmt.Sprintf("Nodes that had served apart have merged, and this one has set aside %s. "+
			"To apply all but counters, run: mv %s %s. To discard it, delete %[2]s.", contents, dir, filepath.Join(data, applyDir)))
	}
	return texts
}

// ToApply has the files that an operator wants applied.
type ToApply struct {
	Dir     string
	entries []os.DirEntry
}

// NodesWith returns the names whose file of a kind is to be applied. That file may not exist.
func (a ToApply) NodesWith(kind datafile.Kind) (names []string) {
	if slices.Contains(inheritedFiles, kind) {
		if sets := listOthers(a.Dir, ""); len(sets) > 0 { // an older one is the predecessor of the first
			return []string{sets[0].name}
		}
		return nil
	}
	for _, entry := range a.entries {
		if name, found := strings.CutSuffix(entry.Name(), kind.Suffix); found {
			names = append(names, name)
		}
	}
	return names
}

// Apply calls f if an operator has asked for it, and reports whether that was so. If f fails, the files count as
// set aside again.
func Apply(data string, f func(ToApply) error) (wasAsked bool, err error) {
	files := ToApply{Dir: filepath.Join(data, applyDir)}
	files.entries, err = os.ReadDir(files.Dir)
	if err != nil {
		return false, nil
	}
	if err := f(files); err != nil {
		return true, errors.Join(err, os.Rename(files.Dir, filepath.Join(data, failedDir)))
	}
	applied := filepath.Join(data, appliedDir)
	return true, errors.Join(os.RemoveAll(applied), os.Rename(files.Dir, applied))
}
