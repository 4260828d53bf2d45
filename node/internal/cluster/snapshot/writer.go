package snapshot

import (
	"encoding/binary"
	"fmt"
	"hash/crc32"
	"io"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// Path returns the file name of a node's snapshot in a directory. Several nodes may share a directory.
func Path(dir, node string) string { return datafile.Snapshot.Path(dir, node) }

// Create puts a snapshot of some partitions at path.
func Create(path string, h Header, all ...Partition) error {
	return datafile.Replace(path, func(out io.Writer) error {
		_, err := write(out, h, all, func(*Partition) error { return nil })
		return err
	})
}

// write writes a snapshot of partitions, in order, and returns its size in bytes. It calls
// exportEntries for each partition before it writes it.
func write(out io.Writer, h Header, all []Partition, exportEntries func(*Partition) error) (size int64, err error) {
	head, err := h.encode(len(all))
	if err != nil {
		return 0, err
	}
	sum := uint32(0) // of all after the header
	put := func(b []byte) {
		if err == nil {
			_, err = out.Write(b)
		}
		sum = crc32.Update(sum, castagnoli, b)
		size += int64(len(b))
	}
	put(head)
	sum = 0
	last := -1
	for i := range all {
		p := &all[i]
		if p.Index <= last || p.Index >= h.Partitions {
			return 0, fmt.Errorf("snapshot: partition %d is out of order after %d, of %d", p.Index, last, h.Partitions)
		}
		last = p.Index
		if err := exportEntries(p); err != nil {
			return 0, err
		}
		head, bad := p.appendHead(head[:0])
		if bad != nil {
			return 0, bad
		}
		put(head)
		put(p.Entries)
		put(binary.LittleEndian.AppendUint32(nil, crc32.Update(checksum(head), castagnoli, p.Entries)))
		if err != nil {
			return 0, err
		}
	}
	put(binary.LittleEndian.AppendUint32([]byte(tailMagic), uint32(len(all))))
	put(binary.LittleEndian.AppendUint32(nil, sum))
	return size, err
}
