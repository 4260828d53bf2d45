package resources

import (
	"log/slog"
	"testing"
)

var onDisk entryCost

func TestFilesInMemoryComeOutOfTheTable(t *testing.T) {
	const memory, perEntry = 512 << 20, 144
	others := int64(0)
	c := *fewPorts
	c.Log = slog.New(slog.DiscardHandler)
	forTable := planFor(memory, 0, &c).tableBytes
	c.MemoryFiles = MemoryFiles{BytesPerEntry: perEntry, OtherBytes: func() int64 { return others }}
	w := &Watch{cfg: &c}
	w.observeLimit(memory)
	for _, others = range []int64{0, 100 << 20, 10 << 20} {
		w.observeFiles()
		entries := int64(w.MaxEntries())
		if taken := onDisk.bytesFor(entries) + entries*perEntry + others; taken > forTable+100 || taken < forTable*98/100 {
			t.Errorf("beside %d MiB of other files, %d entries take %d bytes in all; want nearly %d", others>>20, entries, taken, forTable)
		}
	}
}

func TestTheUsageFileIsBoundedOnlyInMemory(t *testing.T) {
	c := *fewPorts
	c.Log = slog.New(slog.DiscardHandler)
	if got := NewWatch(&c).MaxUsageFile(); got != 0 {
		t.Errorf("MaxUsageFile() = %d on a disk, want 0", got)
	}
	c.MemoryFiles.OtherBytes = func() int64 { return 0 }
	if w := NewWatch(&c); w.MaxUsageFile() <= 0 || w.MaxUsageFile() >= w.plan.tableBytes {
		t.Errorf("MaxUsageFile() = %d in memory, want a part of the table's %d bytes", w.MaxUsageFile(), w.plan.tableBytes)
	}
}
