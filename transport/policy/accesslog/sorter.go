package accesslog

import (
	"bufio"
	"bytes"
	"cmp"
	"compress/flate"
	"container/heap"
	"encoding/binary"
	"errors"
	"fmt"
	"io"
	"os"
	"slices"
)

// This file sorts lines by their times in bounded memory. Each full batch is sorted and written to a temporary
// file, and the files are merged as they are read. Few lines never leave the memory.
//
// Stint's image has no temporary directory, and other containers are read-only. The compressed batches then stay in memory.

const (
	maxBatchBytes = 32 << 20
	// maxSortedFiles bounds the open files and their buffers. At that number, they are merged into one.
	maxSortedFiles = 200
	// lineOverhead is the memory of a timedLine besides its text.
	lineOverhead = 48
)

type timedLine struct {
	position position
	parser   int // an index in Merged.parsers
	text     string
}

// A sorter is stable. Call add for each line, then finish, and then next.
type sorter struct {
	maxBytes, maxFiles int

	batch []timedLine
	bytes int           // of batch
	files []*sortedFile // in the order of their lines' arrival
	heads fileHeap      // those of files that have a further line, during a merge
}

func (s *sorter) add(line timedLine) error {
	s.batch = append(s.batch, line)
	s.bytes += len(line.text) + lineOverhead
	if s.bytes < s.maxBytes {
		return nil
	}
	if err := s.spillBatch(); err != nil || len(s.files) < s.maxFiles {
		return err
	}
	if err := s.startMerge(); err != nil {
		return err
	}
	merged, err := writeSorted(s.nextOfFiles)
	if err != nil {
		return err
	}
	err = s.close()
	s.files = []*sortedFile{merged}
	return err
}

func (s *sorter) finish() error {
	if len(s.files) == 0 {
		s.sortBatch()
		return nil
	}
	if err := s.spillBatch(); err != nil {
		return err
	}
	return s.startMerge()
}

// next returns io.EOF after the last line.
func (s *sorter) next() (timedLine, error) {
	if len(s.files) == 0 {
		return s.nextOfBatch()
	}
	return s.nextOfFiles()
}

func (s *sorter) sortBatch() {
	slices.SortStableFunc(s.batch, func(a, b timedLine) int { return cmp.Compare(a.position, b.position) })
}

func (s *sorter) nextOfBatch() (timedLine, error) {
	if len(s.batch) == 0 {
		return timedLine{}, io.EOF
	}
	line := s.batch[0]
	s.batch = s.batch[1:]
	return line, nil
}

func (s *sorter) spillBatch() error {
	s.sortBatch()
	f, err := writeSorted(s.nextOfBatch)
	if err != nil {
		return err
	}
	s.files, s.batch, s.bytes = append(s.files, f), nil, 0
	return nil
}

func (s *sorter) startMerge() error {
	for i, f := range s.files {
		f.rank = i
		f.text = bufio.NewReader(flate.NewReader(f.packed))
		if err := f.advance(); err == nil {
			heap.Push(&s.heads, f)
		} else if !errors.Is(err, io.EOF) {
			return err
		}
	}
	return nil
}

func (s *sorter) nextOfFiles() (timedLine, error) {
	if len(s.heads) == 0 {
		return timedLine{}, io.EOF
	}
	line := s.heads[0].head
	err := s.heads[0].advance()
	if errors.Is(err, io.EOF) {
		heap.Pop(&s.heads)
		return line, nil
	}
	heap.Fix(&s.heads, 0)
	return line, err
}

func (s *sorter) close() (err error) {
	for _, f := range s.files {
		err = errors.Join(err, f.close())
	}
	s.files, s.heads = nil, nil
	return err
}

// A sortedFile is compressed, because the temporary directory may itself be in memory.
type sortedFile struct {
	file   *os.File // nil if none could be created
	packed io.Reader
	text   *bufio.Reader
	head   timedLine // the next line
	rank   int       // breaks ties between files
}

// writeSorted writes the lines that next returns.
func writeSorted(next func() (timedLine, error)) (*sortedFile, error) {
	file, err := os.CreateTemp("", "stint-replay-")
	if err != nil {
		var packed bytes.Buffer
		err := writeLines(&packed, next)
		return &sortedFile{packed: bytes.NewReader(bytes.Clone(packed.Bytes()))}, err // without the buffer's spare room
	}
	_ = os.Remove(file.Name()) // logs have secrets, so no crash may leave the file. On Windows, only close removes it
	f := &sortedFile{file: file, packed: io.NewSectionReader(file, 0, 1<<62)}
	if err := writeLines(file, next); err != nil {
		return nil, errors.Join(sortError(err), f.close())
	}
	return f, nil
}

func writeLines(to io.Writer, next func() (timedLine, error)) error {
	buffered := bufio.NewWriterSize(to, 64<<10)
	packed, err := flate.NewWriter(buffered, flate.BestSpeed)
	var record []byte
	for err == nil {
		var line timedLine
		line, err = next()
		if errors.Is(err, io.EOF) {
			return errors.Join(packed.Close(), buffered.Flush())
		}
		if err == nil {
			record = binary.AppendVarint(record[:0], int64(line.position))
			record = binary.AppendVarint(record, int64(line.parser))
			record = binary.AppendVarint(record, int64(len(line.text)))
			record = append(record, line.text...)
			_, err = packed.Write(record)
		}
	}
	return err
}

// advance reads the next line into head, or returns io.EOF.
func (f *sortedFile) advance() error {
	at, err := binary.ReadVarint(f.text)
	if errors.Is(err, io.EOF) {
		return io.EOF
	}
	parser, parserErr := binary.ReadVarint(f.text)
	size, sizeErr := binary.ReadVarint(f.text)
	text := make([]byte, min(max(size, 0), MaxLine))
	_, textErr := io.ReadFull(f.text, text)
	if err := cmp.Or(err, parserErr, sizeErr, textErr); err != nil {
		return sortError(errors.New(err.Error())) // an io.EOF here must not pass for the end
	}
	f.head = timedLine{position(at), int(parser), string(text)}
	return nil
}

func (f *sortedFile) close() error {
	if f.file == nil {
		return nil
	}
	defer os.Remove(f.file.Name())
	return f.file.Close()
}

func sortError(err error) error {
	return fmt.Errorf("sort the logs in a temporary file: %w; set TMPDIR to a directory with room for the compressed logs", err)
}

// A fileHeap has the file with the earliest head on top.
type fileHeap []*sortedFile

func (h fileHeap) Len() int      { return len(h) }
func (h fileHeap) Swap(i, j int) { h[i], h[j] = h[j], h[i] }
func (h *fileHeap) Push(f any)   { *h = append(*h, f.(*sortedFile)) }

func (h fileHeap) Less(i, j int) bool {
	return cmp.Or(cmp.Compare(h[i].head.position, h[j].head.position), cmp.Compare(h[i].rank, h[j].rank)) < 0
}

func (h *fileHeap) Pop() any {
	last := len(*h) - 1
	f := (*h)[last]
	*h = (*h)[:last]
	return f
}
