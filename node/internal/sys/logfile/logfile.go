// Package logfile appends lines to a file without ever blocking the callers.
//
// Lines collect in a bounded buffer, and one goroutine writes them in batches. If it falls behind,
// new lines are dropped and counted. All file operations happen on that goroutine, so a stalled
// reader or disk delays nothing else.
package logfile

import (
	"bytes"
	"fmt"
	"log/slog"
	"os"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"
)

const (
	// bufferBytes bounds the lines that wait to be written.
	bufferBytes = 2 << 20
	// MaxMemory is the memory of a File: the waiting lines, and those that are being written.
	MaxMemory = 2 * bufferBytes
	// batchInterval is the pause after each write. Under load, one system call then carries many
	// lines.
	batchInterval = 10 * time.Millisecond
	// rotationInterval is how often a busy File checks whether its path names another file.
	rotationInterval = time.Second
)

// Stdout is the path that stands for standard output.
const Stdout = "-"

// A File is an open log. It is safe for concurrent use.
type File struct {
	path    string
	gapLine func(dropped uint64) []byte
	log     *slog.Logger

	mu      sync.Mutex
	waiting []byte // whole lines
	closed  bool

	wake             chan struct{}
	done             chan struct{} // closed when the goroutine has ended
	reopen           atomic.Bool
	written, dropped atomic.Uint64 // lines
	warnOfDrops      rate.Sometimes

	// Only the goroutine uses these fields.
	out          *os.File
	checkedAt    time.Time // of the last check for rotation
	reported     uint64    // the dropped lines that a gap line has reported
	midLine      bool      // a write failed in the middle of a line
	warnOfErrors rate.Sometimes
}

// Open opens or creates a log. gapLine formats the line that reports how many lines are missing.
func Open(path string, gapLine func(dropped uint64) []byte, log *slog.Logger) (*File, error) {
	out, err := openPath(path)
	if err != nil {
		return nil, err
	}
	f := &File{
		path: path, gapLine: gapLine, log: log, out: out,
		waiting:      make([]byte, 0, bufferBytes),
		wake:         make(chan struct{}, 1),
		done:         make(chan struct{}),
		warnOfDrops:  rate.Sometimes{Interval: time.Minute},
		warnOfErrors: rate.Sometimes{Interval: time.Minute},
	}
	go f.run()
	return f, nil
}

func openPath(path string) (*os.File, error) {
	if path == Stdout {
		return os.Stdout, nil
	}
	mode := os.O_WRONLY
	if info, err := os.Stat(path); err == nil && info.Mode()&os.ModeNamedPipe != 0 {
		mode = os.O_RDWR // opening a FIFO only for writing blocks until it has a reader
	}
	// The lines contain client addresses, so other users may not read them.
	return os.OpenFile(path, mode|os.O_APPEND|os.O_CREATE, 0o640) //nolint:gosec // a log shipper reads it through the group
}

// Write queues one line, which must end with its only newline. It never blocks or fails.
func (f *File) Write(line []byte) (int, error) {
	f.mu.Lock()
	fits := !f.closed && len(f.waiting)+len(line) <= bufferBytes
	if fits {
		f.waiting = append(f.waiting, line...)
	}
	f.mu.Unlock()
	if !fits {
		f.dropped.Add(1)
		f.warnOfDrops.Do(func() {
			f.log.Warn("dropping access log lines", "hint", "the disk or the program that reads the log is too slow")
		})
	}
	f.notify()
	return len(line), nil
}

func (f *File) notify() {
	select {
	case f.wake <- struct{}{}:
	default:
	}
}

// Written returns the number of lines that were written.
func (f *File) Written() uint64 { return f.written.Load() }

// Dropped returns the number of lines that did not fit into the buffer or could not be written.
func (f *File) Dropped() uint64 { return f.dropped.Load() }

// Reopen makes later lines go to the file that now has the path. Call it after rotation.
func (f *File) Reopen() {
	f.reopen.Store(true)
	f.notify()
}

// Close writes the waiting lines, and gives up after timeout.
func (f *File) Close(timeout time.Duration) error {
	f.mu.Lock()
	f.closed = true
	f.mu.Unlock()
	f.notify()
	select {
	case <-f.done:
		return nil
	case <-time.After(timeout):
		return fmt.Errorf("write the last lines to %s: timed out after %v", f.path, timeout)
	}
}

func (f *File) run() {
	defer close(f.done)
	batch := make([]byte, 0, bufferBytes)
	for range f.wake {
		f.mu.Lock()
		batch, f.waiting = f.waiting, batch[:0]
		closed := f.closed
		f.mu.Unlock()

		f.followRotation()
		lines := countLines(batch)
		written := countLines(batch[:f.write(batch)])
		f.written.Add(written)
		f.dropped.Add(lines - written)
		f.reportGap()
		if closed {
			f.closeOutput()
			return
		}
		time.Sleep(batchInterval)
	}
}

func countLines(text []byte) uint64 { return uint64(bytes.Count(text, []byte{'\n'})) }

// write returns how many bytes of text it has written.
func (f *File) write(text []byte) (n int) {
	if len(text) == 0 {
		return 0
	}
	var err error
	if f.midLine { // otherwise the fragment would spoil the next line too
		_, err = f.out.WriteString("\n")
	}
	if err == nil {
		n, err = f.out.Write(text)
		f.midLine = n > 0 && text[n-1] != '\n'
	}
	if err != nil {
		f.warnOfErrors.Do(func() { f.log.Warn("cannot write the access log", "error", err) })
	}
	return n
}

// reportGap writes how many lines were dropped since the last report.
func (f *File) reportGap() {
	dropped := f.dropped.Load()
	if dropped == f.reported {
		return
	}
	if line := f.gapLine(dropped - f.reported); f.write(line) == len(line) {
		f.reported = dropped
	}
}

// followRotation opens the path again if that was requested, or if the file was renamed or removed.
func (f *File) followRotation() {
	requested := f.reopen.Swap(false)
	if f.path == Stdout || (!requested && !f.wasMoved()) {
		return
	}
	out, err := openPath(f.path)
	if err != nil {
		f.warnOfErrors.Do(func() {
			f.log.Warn("cannot reopen the access log", "error", err, "hint", "lines still go to the previous file")
		})
		return
	}
	f.closeOutput()
	f.out = out
}

func (f *File) wasMoved() bool {
	if time.Since(f.checkedAt) < rotationInterval {
		return false
	}
	f.checkedAt = time.Now()
	open, err := f.out.Stat()
	if err != nil {
		return true
	}
	current, err := os.Stat(f.path)
	return err != nil || !os.SameFile(open, current)
}

func (f *File) closeOutput() {
	if f.path == Stdout {
		return
	}
	if err := f.out.Close(); err != nil {
		f.log.Warn("cannot close the access log", "error", err)
	}
}
