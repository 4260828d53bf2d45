package datafile

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"io/fs"
	"math"
	"os"
	"slices"
)

// A Journal is a file of records that say what has changed since another file, its base, was written. Appending costs
// only the size of the change. A crash during an append loses that record and no other.
//
// The file begins with journalMagic and a record with the ID of the base. So the journal of an older base is never
// applied to a newer one, and the owner may replace the base first and remove the journal afterward.
//
// A Journal keeps no file open. It is for one goroutine at a time.
type Journal struct {
	path string
	head []byte // how the file begins
	size int64  // up to the end of the last complete record; 0: the next Append replaces the file
}

const (
	journalMagic = "STINTJNL"
	// frameSize is what precedes a record: its length, its checksum, and the checksum of those two. Each is a
	// little-endian uint32, and checksums are CRC-32C.
	frameSize = 12
)

var (
	// ErrJournalDamaged means that a journal has a bad record which a crash does not explain.
	ErrJournalDamaged = errors.New("the journal is corrupt")
	// ErrJournalGone means that someone else has deleted, shortened or replaced a journal. Write a new base.
	ErrJournalGone = errors.New("the journal was deleted or replaced")

	errTorn    = errors.New("incomplete record")
	castagnoli = crc32.MakeTable(crc32.Castagnoli)
)

// JournalSuffix follows the name of a base in that of its journal.
const JournalSuffix = ".journal"

// JournalPath returns where the journal of a file is. Package datadir copies, moves and deletes the two together.
func JournalPath(base string) string { return base + JournalSuffix }

// NewJournal returns an empty journal. baseID must differ for each version of the base. The first Append replaces any
// file at path.
func NewJournal(path string, baseID []byte) *Journal {
	return &Journal{path: path, head: appendRecord([]byte(journalMagic), baseID)}
}

// Size returns the bytes of the file, or 0 if it has no record for this base.
func (j *Journal) Size() int64 { return j.size }

// Read calls use for each record in the file, in order, and makes Append continue after the last that was used. use may
// keep a record. A missing file, the journal of another base and an incomplete last record are no errors.
func (j *Journal) Read(use func(record []byte) error) error {
	j.size = 0
	f, err := os.Open(j.path)
	if errors.Is(err, fs.ErrNotExist) {
		return nil
	}
	if err != nil {
		return err
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil {
		return err
	}
	in := bufio.NewReaderSize(f, 64<<10)
	if isOurs, err := j.readHead(in, info.Size()); !isOurs {
		return err
	}
	for offset := int64(len(j.head)); ; j.size = offset {
		record, err := readRecord(in, info.Size()-offset)
		if errors.Is(err, errTorn) {
			return nil
		}
		if err == nil {
			err = use(record)
		}
		if err != nil {
			return fmt.Errorf("read %s at byte %d: %w", j.path, offset, err)
		}
		offset += frameSize + int64(len(record))
	}
}

// readHead reports whether a file of the given size is a journal of this base.
func (j *Journal) readHead(in io.Reader, size int64) (isOurs bool, err error) {
	magic := make([]byte, len(journalMagic))
	if size < int64(len(magic)) {
		return false, nil
	}
	if _, err := io.ReadFull(in, magic); err != nil {
		return false, err
	}
	baseID, err := readRecord(in, size-int64(len(magic)))
	switch {
	case string(magic) != journalMagic:
		return false, fmt.Errorf("read %s: %w", j.path, ErrJournalDamaged)
	case errors.Is(err, errTorn):
		return false, nil
	case err != nil:
		return false, fmt.Errorf("read %s: %w", j.path, err)
	}
	return bytes.Equal(appendRecord(magic, baseID), j.head), nil
}

// readRecord reads the next record. left is the number of bytes up to the end of the file.
func readRecord(in io.Reader, left int64) ([]byte, error) {
	var frame [frameSize]byte
	if left < frameSize {
		return nil, errTorn
	}
	if _, err := io.ReadFull(in, frame[:]); err != nil {
		return nil, err
	}
	length := int64(binary.LittleEndian.Uint32(frame[:]))
	switch {
	case frame == [frameSize]byte{}: // after a power failure, a file can be longer than what was written
		return nil, errTorn
	case crc32.Checksum(frame[:8], castagnoli) != binary.LittleEndian.Uint32(frame[8:]):
		return nil, ErrJournalDamaged
	case frameSize+length > left:
		return nil, errTorn
	}
	record := make([]byte, length)
	if _, err := io.ReadFull(in, record); err != nil {
		return nil, err
	}
	switch {
	case crc32.Checksum(record, castagnoli) == binary.LittleEndian.Uint32(frame[4:]):
		return record, nil
	case frameSize+length == left:
		return nil, errTorn
	}
	return nil, ErrJournalDamaged
}

func appendRecord(b, record []byte) []byte {
	b = binary.LittleEndian.AppendUint32(b, uint32(len(record)))
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(record, castagnoli))
	b = binary.LittleEndian.AppendUint32(b, crc32.Checksum(b[len(b)-8:], castagnoli))
	return append(b, record...)
}

// Append adds a record and waits until it is on disk. After an error, as on a full disk, the journal has the records
// that it had before, and Append may be called again.
func (j *Journal) Append(record []byte) error {
	if int64(len(record)) > math.MaxUint32 {
		return fmt.Errorf("append to %s: a record of %d bytes is too large", j.path, len(record))
	}
	var data []byte
	var err error
	if j.size == 0 {
		data = appendRecord(slices.Clone(j.head), record)
		err = Replace(j.path, func(w io.Writer) error {
			_, err := w.Write(data)
			return err
		})
	} else {
		data = appendRecord(nil, record)
		err = j.extend(data)
	}
	if err == nil {
		j.size += int64(len(data))
	}
	return err
}

// extend writes data after the last complete record.
func (j *Journal) extend(data []byte) (err error) {
	if !j.IsIntact() {
		return fmt.Errorf("append to %s: %w", j.path, ErrJournalGone)
	}
	f, err := os.OpenFile(j.path, os.O_WRONLY, 0)
	if err != nil {
		return err
	}
	defer func() { err = errors.Join(err, f.Close()) }()
	end, err := f.Seek(0, io.SeekEnd)
	if err == nil && end > j.size {
		err = f.Truncate(j.size)
	}
	if err != nil {
		return err
	}
	if _, err = f.WriteAt(data, j.size); err == nil {
		err = f.Sync()
	}
	if err != nil {
		_ = f.Truncate(j.size) // frees the space; if it fails, the next call cuts the file
	}
	return err
}

// IsIntact reports whether the file still has the records that were read or appended.
func (j *Journal) IsIntact() bool {
	if j.size == 0 {
		return true
	}
	f, err := os.Open(j.path)
	if err != nil {
		return false
	}
	defer f.Close()
	info, err := f.Stat()
	if err != nil || info.Size() < j.size {
		return false
	}
	isOurs, _ := j.readHead(f, info.Size())
	return isOurs
}

// Remove deletes the file, if there is one. The journal is then empty.
func (j *Journal) Remove() error {
	j.size = 0
	if err := os.Remove(j.path); !errors.Is(err, fs.ErrNotExist) {
		return err
	}
	return nil
}
