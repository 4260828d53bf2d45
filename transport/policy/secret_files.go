package policy

import (
	"cmp"
	"os"
	"path/filepath"
)

// SetDirectory says where the policy's secret files are, if that is not beside its file. Call it before the policy is used.
func (p *Policy) SetDirectory(directory string) { p.directory = directory }

// SecretPath returns the path of a `secret_file`. A relative one is beside the policy. If no file is there, it starts
// at the working directory.
func (p *Policy) SecretPath(written string) string {
	if written == "" || filepath.IsAbs(written) {
		return written
	}
	beside := filepath.Join(cmp.Or(p.directory, filepath.Dir(p.File)), written)
	if _, err := os.Stat(beside); err == nil {
		return beside
	}
	return written
}
