package server

import (
	"io/fs"
	"path/filepath"
	"slices"

	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
)

// memoryFiles says what the data directory takes of the memory limit, if it is on a tmpfs.
func (c *Config) memoryFiles() resources.MemoryFiles {
	if c.Data == "" || !datafile.IsInMemory(c.Data) {
		return resources.MemoryFiles{}
	}
	dir, own := c.Data+string(filepath.Separator), snapshot.Path(c.Data, c.Name) // the separator follows a symbolic link
	otherBytes := func() (bytes int64) {
		_ = filepath.WalkDir(dir, func(path string, file fs.DirEntry, err error) error {
			isOfCounters := slices.Contains([]string{own, datafile.JournalPath(own)}, path) || datafile.IsUnfinished(path)
			if err != nil || isOfCounters || !file.Type().IsRegular() {
				return nil // a save reports a directory that cannot be read
			}
			if info, err := file.Info(); err == nil {
				bytes += info.Size()
			}
			return nil
		})
		return bytes
	}
	return resources.MemoryFiles{BytesPerEntry: snapshot.FileBytesPerEntry, OtherBytes: otherBytes}
}
