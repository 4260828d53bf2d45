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

// A blocked log must not stall a node, whether the cause is Ctrl-S in a terminal, a stalled log
// collector or a full disk. So lines go through a Buffer, and a separate goroutine writes them. If
// it falls behind, lines are dropped, and their number is logged once it recovers.

const (
	// maxLogLines and maxLogBytes bound the queue.
	maxLogLines = 4096
	maxLogBytes = 1 << 20
)

// A Buffer is an io.Writer that never blocks and never fails. Each Write is one line.
type Buffer struct {
	to          io.Writer
	dropReport  func(dropped uint64) []byte // formats the line that reports dropped lines
	lines       chan []byte
	queuedBytes atomic.Int64  // bytes in lines
	dropped     atomic.Uint64 // total lines dropped

	once sync.Once
	end  chan struct{} // closed to flush the queue and stop
	done chan struct{} // closed after the flush
}

// newLogBuffer starts the goroutine that writes the lines. It ignores SIGPIPE, so that a closed
// pipe fails the write instead of killing the process.
func newLogBuffer(to io.Writer, dropReport func(dropped uint64) []byte) *Buffer {
	signal.Ignore(syscall.SIGPIPE)
	b := &Buffer{to: to, dropReport: dropReport, lines: make(chan []byte, maxLogLines), end: make(chan struct{}),
		done: make(chan struct{})}
	go b.run()
	return b
}

// Write queues a line, or drops it if the queue is full.
func (b *Buffer) Write(line []byte) (int, error) {
	size := int64(len(line))
	if b.queuedBytes.Add(size) <= maxLogBytes {
		select {
		case b.lines <- bytes.Clone(line): // the caller reuses line
			return len(line), nil
		default:
		}
	}
	b.queuedBytes.Add(-size)
	b.dropped.Add(1)
	return len(line), nil
}

// Dropped returns the number of lines that were dropped or could not be written.
func (b *Buffer) Dropped() uint64 { return b.dropped.Load() }

func (b *Buffer) run() {
	defer close(b.done)
	reported := uint64(0)
	reportDrops := func() {
		if n := b.dropped.Load(); n != reported {
			if _, err := b.to.Write(b.dropReport(n - reported)); err == nil {
				reported = n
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
				reportDrops()
				return
			}
		}
		// The report precedes lines that were queued before the drop. So it says how many lines are
		// missing, not where.
		reportDrops()
		b.queuedBytes.Add(-int64(len(line)))
		if _, err := b.to.Write(line); err != nil {
			b.dropped.Add(1)
		}
	}
}

// Close flushes the queue, and gives up after timeout.
func (b *Buffer) Close(timeout time.Duration) error {
	b.once.Do(func() { close(b.end) })
	select {
	case <-b.done:
		return nil
	case <-time.After(timeout):
		return fmt.Errorf("%d log lines were not written within %v", len(b.lines), timeout)
	}
}
