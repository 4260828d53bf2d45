package nodelog

import (
	"bytes"
	"fmt"
	"io"
	"os/signal"
	"sync"
	"sync/atomic"
	"syscall"
	"time"
)

// A log that nobody reads must not hold up a node: a terminal after Ctrl-S, a log shipper that
// stands still, a full disk. So log lines go through a Buffer. A goroutine of its own writes them.
// Where it cannot keep up, lines are dropped and counted; once it goes on, the log says how many.

const (
	// maxLogLines and maxLogBytes bound what waits to be written.
	maxLogLines = 4096
	maxLogBytes = 1 << 20
)

// A Buffer is an io.Writer that never blocks and never fails. Each Write is one line.
type Buffer struct {
	to      io.Writer
	notice  func(dropped uint64) []byte // makes the line that tells of dropped ones
	lines   chan []byte
	waiting atomic.Int64  // bytes in lines
	dropped atomic.Uint64 // lines, in all

	once sync.Once
	end  chan struct{} // closed: write what waits, and end
	done chan struct{} // closed once that is written
}

// newLogBuffer starts to write to a writer. From now on a closed pipe is an error of a write and
// does not end the process.
func newLogBuffer(to io.Writer, notice func(dropped uint64) []byte) *Buffer {
	signal.Ignore(syscall.SIGPIPE)
	b := &Buffer{to: to, notice: notice, lines: make(chan []byte, maxLogLines), end: make(chan struct{}), done: make(chan struct{})}
	go b.run()
	return b
}

// Write takes a line, or drops it.
func (b *Buffer) Write(line []byte) (int, error) {
	size := int64(len(line))
	if b.waiting.Add(size) <= maxLogBytes {
		select {
		case b.lines <- bytes.Clone(line): // the caller uses its memory again
			return len(line), nil
		default:
		}
	}
	b.waiting.Add(-size)
	b.dropped.Add(1)
	return len(line), nil
}

// Dropped returns how many lines nobody will read.
func (b *Buffer) Dropped() uint64 { return b.dropped.Load() }

func (b *Buffer) run() {
	defer close(b.done)
	told := uint64(0)
	tell := func() {
		if n := b.dropped.Load(); n != told {
			if _, err := b.to.Write(b.notice(n - told)); err == nil {
				told = n
			}
		}
	}
	for {
		var line []byte
		select {
		case line = <-b.lines:
		case <-b.end:
			select {
			case line = <-b.lines:
			default:
				tell()
				return
			}
		}
		// The line that was dropped last came after all that waited then, so this is a little
		// early. It says how many are missing, not where.
		tell()
		b.waiting.Add(-int64(len(line)))
		if _, err := b.to.Write(line); err != nil {
			b.dropped.Add(1)
		}
	}
}

// Close writes what waits, for a bounded time.
func (b *Buffer) Close(within time.Duration) error {
	b.once.Do(func() { close(b.end) })
	select {
	case <-b.done:
		return nil
	case <-time.After(within):
		return fmt.Errorf("%d log lines were not written within %v", len(b.lines), within)
	}
}
