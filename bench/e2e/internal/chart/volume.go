//go:build e2e

package chart

import (
	"errors"
	"os"
	"path/filepath"
)

// writeVolume updates a volume as the kubelet does. Each file is a symlink through ..data, which is a
// symlink to the current version's directory. One rename replaces all files.
func writeVolume(dir string, files map[string][]byte, mode os.FileMode, group int) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	version, err := os.MkdirTemp(dir, "..version")
	if err != nil {
		return err
	}
	errs := []error{os.Chmod(version, 0o755)}
	for name, text := range files {
		path := filepath.Join(version, name)
		errs = append(errs, os.WriteFile(path, text, mode))
		if os.Chown(path, -1, group) != nil {
			errs = append(errs, os.Chmod(path, 0o444)) // only root may give a file to any group
		}
	}
	data := filepath.Join(dir, "..data")
	previous, _ := os.Readlink(data)
	errs = append(errs, os.Symlink(filepath.Base(version), data+"_tmp"), os.Rename(data+"_tmp", data))
	for name := range files {
		if err := os.Symlink("..data/"+name, filepath.Join(dir, name)); !errors.Is(err, os.ErrExist) {
			errs = append(errs, err)
		}
	}
	if previous != "" {
		errs = append(errs, os.RemoveAll(filepath.Join(dir, previous)))
	}
	return errors.Join(errs...)
}
