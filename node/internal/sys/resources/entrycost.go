package resources

import "github.com/stint-limiter/stint/bucket/table"

// An entryCost converts between the memory of the table and its entries.
type entryCost struct {
	// fileBytes is what an entry takes in files that count as memory. It is 0 if the files are on a disk.
	fileBytes int64
}

// planned returns the bytes of an entry, without the share for incoming replicas. Files need no such share.
func (c entryCost) planned() int64 { return entryBytes + c.fileBytes*tablePercent/100 }

// entriesIn returns the default capacity of a table that has so many bytes.
func (c entryCost) entriesIn(bytes int64) int {
	return int(min(c.entriesThatFit(bytes), table.DefaultMaxEntries))
}

// entriesThatFit returns how far --max-counters can raise the capacity of a table that has so many bytes.
func (c entryCost) entriesThatFit(bytes int64) int64 {
	return max(bytes/100*tablePercent/c.planned(), minEntries)
}

// bytesFor is the inverse of entriesIn.
func (c entryCost) bytesFor(entries int64) int64 { return entries*c.planned()*100/tablePercent + 100 }
