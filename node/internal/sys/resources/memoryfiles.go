package resources

// The files on a tmpfs count against the memory limit of the process that has written them, and the system cannot free
// them. So the table gives up the memory for them, and holds fewer counters.

// MemoryFiles describes a data directory whose files take memory. The zero value is for one on a disk.
type MemoryFiles struct {
	// BytesPerEntry is the most that the files of the counters take for each.
	BytesPerEntry int64
	// OtherBytes returns the size of all other files. It may be nil.
	OtherBytes func() int64
}

func (c *Config) entryCost() entryCost { return entryCost{c.MemoryFiles.BytesPerEntry} }

// usageFileDivisor leaves most of the memory to the counters. The table cannot give up more than it has.
const usageFileDivisor = 8

// MaxUsageFile returns the bytes of memory that the usage history's file may take, or 0 if it takes none.
func (w *Watch) MaxUsageFile() int64 {
	if w.cfg.MemoryFiles.OtherBytes == nil {
		return 0
	}
	return w.firstLimit / usageFileDivisor
}

// observeFiles records the size of the other files, and reports whether the budgets have changed.
func (w *Watch) observeFiles() bool {
	if w.cfg.MemoryFiles.OtherBytes == nil {
		return false
	}
	bytes := (w.cfg.MemoryFiles.OtherBytes() + stateStep - 1) / stateStep * stateStep
	if bytes == w.cfg.otherFiles {
		return false
	}
	w.cfg.otherFiles = bytes
	w.replan()
	return true
}

// fileBytes returns the memory that the files take while the next snapshot is being written.
func (w *Watch) fileBytes(table Table) int64 {
	return w.cfg.otherFiles + table.Entries()*w.cfg.MemoryFiles.BytesPerEntry
}
