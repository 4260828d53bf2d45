// Package cgroup finds and configures control groups, with which a test limits a process as a container does.
package cgroup

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"slices"

	"github.com/prometheus/procfs"
)

// Own returns the directory of this process's cgroup for a controller, such as "memory" or "cpu".
func Own(controller string) (dir string, isV2 bool, err error) {
	self, err := procfs.Self()
	if err != nil {
		return "", false, err
	}
	groups, groupsErr := self.Cgroups()
	mounts, mountsErr := self.MountInfo()
	if err := errors.Join(groupsErr, mountsErr); err != nil {
		return "", false, err
	}
	// A machine can have both versions. The controller is then in v1, if v1 lists it.
	i := slices.IndexFunc(groups, func(g procfs.Cgroup) bool { return slices.Contains(g.Controllers, controller) })
	if isV2 = i < 0; isV2 {
		i = slices.IndexFunc(groups, func(g procfs.Cgroup) bool { return g.HierarchyID == 0 })
	}
	if i < 0 {
		return "", false, fmt.Errorf("there is no %s controller", controller)
	}
	for _, m := range mounts {
		_, hasController := m.SuperOptions[controller]
		isHierarchy := m.FSType == "cgroup" && hasController
		if isV2 {
			isHierarchy = m.FSType == "cgroup2"
		}
		if below, err := filepath.Rel(m.Root, groups[i].Path); isHierarchy && err == nil && filepath.IsLocal(below) {
			return filepath.Join(m.MountPoint, below), isV2, nil
		}
	}
	return "", false, fmt.Errorf("the cgroup %s is not mounted", groups[i].Path)
}

// Write differs from os.WriteFile in that it reports a missing file as such.
func Write(dir, file, value string) error {
	f, err := os.OpenFile(filepath.Join(dir, file), os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	_, err = f.WriteString(value)
	return errors.Join(err, f.Close())
}
