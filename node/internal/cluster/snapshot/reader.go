package snapshot

import (
	"bufio"
	"bytes"
	"encoding/binary"
	"errors"
	"fmt"
	"hash/crc32"
	"io"
	"os"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
)

// MaxAge is how old a snapshot may be. Older hits count under no window.
const MaxAge = 366 * 24 * time.Hour

// Info says what Read found.
type Info struct {
	// Header has, in Written, the time of the journal's last batch if there is one.
	Header
	// Age is the time since Written by the wall clock, at least 0.
	Age time.Duration
	// ClockBack reports that the snapshot is dated in the future, so the wall clock was set back.
	ClockBack bool
	Used      int // partitions that were used
	Lost      int // partitions that could not be used, as far as that is known
	// SetAside is the new name of a damaged or foreign file; "" if there is none or it could not be
	// renamed.
	SetAside string
	// JournalError says why some of the journal could not be used. The changes before that point were.
	JournalError error
	// JournalSetAside is SetAside for the journal, which is renamed after such an error or with its snapshot.
	JournalSetAside string
}

// Read calls use for every partition whose checksum is right, with its changes from the journal and the
// age of its Entries. The Partition is only valid until use returns. If use returns an error, the partition
// counts as lost.
//
// Errors are
//   - fs.ErrNotExist;
//   - ErrOld: nothing was used;
//   - ErrForeign: nothing was used, and the file was renamed;
//   - ErrDamaged: all partitions that are whole were used, and the file was renamed.
//
// After each of them a node can start with what it got.
func Read(path string, want Cluster, now time.Time, use func(p *Partition, age time.Duration) error) (Info, error) {
	info, err := readWithJournal(path, want, now, use)
	how := "damaged"
	if errors.Is(err, ErrForeign) {
		how = "foreign"
	}
	isUnusable := errors.Is(err, ErrDamaged) || errors.Is(err, ErrForeign)
	if isUnusable {
		aside, renamed := datafile.SetAside(path, how, now)
		if renamed != nil {
			return info, errors.Join(err, renamed)
		}
		info.SetAside = aside
	}
	if isUnusable || info.JournalError != nil {
		if aside, renamed := datafile.SetAside(datafile.JournalPath(path), how, now); renamed == nil {
			info.JournalSetAside = aside
		}
	}
	return info, err
}

func openRegular(path string) (*os.File, error) {
	f, err := os.Open(path)
	if err != nil {
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	st, err := f.Stat()
	if err == nil && !st.Mode().IsRegular() {
		err = fmt.Errorf("%s is not a regular file", path)
	}
	if err != nil {
		f.Close()
		return nil, fmt.Errorf("read snapshot: %w", err)
	}
	return f, nil
}

// setAge returns ErrOld if the files are too old.
func (info *Info) setAge(written, now time.Time) error {
	info.Written, info.Age, info.ClockBack = written, max(now.Sub(written), 0), now.Before(written)
	if info.Age > MaxAge {
		return fmt.Errorf("%w: it was written on %s", ErrOld, written.Format(time.DateOnly))
	}
	return nil
}

// ReadHeader returns the header of a snapshot that Read would use: the header is intact, and not
// too old. Its Written is that of Info.
func ReadHeader(path string, now time.Time) (Header, error) {
	f, err := os.Open(path)
	if err != nil {
		return Header{}, fmt.Errorf("read snapshot: %w", err)
	}
	defer f.Close()
	h, _, err := (&reader{in: bufio.NewReader(f)}).header()
	if err != nil {
		return h, err
	}
	info := Info{Header: h}
	err = info.setAge(lastWritten(path, h), now)
	return info.Header, err
}

// A reader reads a file piece by piece into one reused buffer.
type reader struct {
	in  *bufio.Reader
	buf bytes.Buffer
	sum uint32 // checksum of what was read after the header
}

func newReader(in io.Reader) *reader { return &reader{in: bufio.NewReaderSize(in, 256<<10)} }

// next returns the next n bytes, which are valid until the next call. The buffer grows only with
// the bytes actually read, so a corrupt n allocates nothing.
func (r *reader) next(n int) ([]byte, error) {
	r.buf.Reset()
	_, err := io.CopyN(&r.buf, r.in, int64(n))
	r.sum = crc32.Update(r.sum, castagnoli, r.buf.Bytes())
	return r.buf.Bytes(), err
}

func damaged(how string) error { return fmt.Errorf("%w: %s", ErrDamaged, how) }

var errTruncated = damaged("unexpected end of file")

func (r *reader) header() (h Header, count int, err error) {
	b, err := r.next(headerFixed)
	if err != nil || string(b[:len(magic)]) != magic {
		return h, 0, damaged("not a snapshot file")
	}
	var f headerFields
	if _, err := binary.Decode(b[len(magic):], binary.LittleEndian, &f); err != nil {
		return h, 0, err
	}
	// The version is checked before the checksum, because another version may have another header.
	// Only the magic never changes.
	node, texts := int(f.NodeLength), int(f.NodeLength)+int(f.ConstantLength)
	size := texts
	switch f.Version {
	case version:
	case versionKey:
		size += len(h.Key)
	default:
		return h, 0, fmt.Errorf("%w: unsupported format version %d (this release reads %d and %d)",
			ErrForeign, f.Version, version, versionKey)
	}
	if int(f.Size) != headerFixed+size+4 {
		return h, 0, damaged("invalid header length")
	}
	sum := checksum(b)
	b, err = r.next(size + 4)
	if err != nil {
		return h, 0, damaged("truncated header")
	}
	if crc32.Update(sum, castagnoli, b[:size]) != binary.LittleEndian.Uint32(b[size:]) {
		return h, 0, damaged("header checksum mismatch")
	}
	h = Header{
		Cluster: Cluster{HashKey: f.HashKey, Partitions: int(f.Partitions), Constants: string(b[node:texts])},
		Written: time.UnixMicro(f.Written).UTC(),
	}
	h.Node, h.NamesByHash = strings.CutSuffix(string(b[:node]), namesByHashMark)
	copy(h.Key[:], b[texts:size])
	r.sum = 0
	return h, int(f.Count), nil
}

// partitions reads what follows the header, which has declared count partitions.
func (r *reader) partitions(h Header, count int, use func(*Partition) error) (used, lost int, err error) {
	end, last := false, -1
	for !end && err == nil {
		var p Partition
		end, err = r.partition(&p)
		switch {
		case errors.Is(err, errChecksum): // if the block's lengths are right, the next one is found
			lost, err = lost+1, nil
		case end || err != nil:
		case p.Index <= last || p.Index >= h.Partitions || use(&p) != nil:
			lost++
		default:
			used++
			last = p.Index
		}
	}
	switch {
	case err == nil && lost > 0:
		err = fmt.Errorf("%w: %d of its %d partitions", ErrDamaged, lost, count)
	case err == nil:
		err = r.tail(count, used)
	}
	if err != nil {
		lost = max(count-used, lost)
	}
	return used, lost, err
}

// errChecksum: the checksum of a block is wrong. Its length may still be right.
var errChecksum = errors.New("block checksum mismatch")

// partition reads the next block, or returns end.
func (r *reader) partition(p *Partition) (end bool, err error) {
	if b, _ := r.in.Peek(len(tailMagic)); string(b) == tailMagic {
		return true, nil
	}
	b, err := r.next(partHeadSize)
	if err != nil {
		return false, errTruncated
	}
	var f partitionFields
	if _, err := binary.Decode(b[len(partMagic):], binary.LittleEndian, &f); err != nil {
		return false, err
	}
	if string(b[:len(partMagic)]) != partMagic || f.Size > MaxEntryBytes || f.Index >= 1<<16 ||
		f.After > uint64(MaxAge/time.Microsecond) {
		return false, damaged("invalid partition header")
	}
	size, sum := int(f.Size), checksum(b)
	b, err = r.next(size + 4)
	if err != nil {
		return false, errTruncated
	}
	if crc32.Update(sum, castagnoli, b[:size]) != binary.LittleEndian.Uint32(b[size:]) {
		return false, errChecksum
	}
	*p = Partition{
		Index:   int(f.Index),
		Version: hold.Version{Epoch: f.Epoch, StartID: f.StartID, Seq: f.Seq},
		After:   time.Duration(f.After) * time.Microsecond,
		Entries: b[:size:size],
	}
	return false, nil
}

// tail reads the trailer, which reveals missing or extra blocks.
func (r *reader) tail(count, used int) error {
	b, err := r.next(len(tailMagic) + 4)
	if err != nil {
		return errTruncated
	}
	n, sum := int(binary.LittleEndian.Uint32(b[len(tailMagic):])), r.sum
	if n != count || n != used {
		return fmt.Errorf("%w: the header declares %d partitions and the trailer %d, but the file has %d",
			ErrDamaged, count, n, used)
	}
	b, err = r.next(4)
	if err != nil {
		return errTruncated
	}
	if binary.LittleEndian.Uint32(b) != sum {
		return damaged("file checksum mismatch")
	}
	if _, err := r.in.Peek(1); err == nil {
		return damaged("trailing data")
	}
	return nil
}
