package historyservice

import (
	"errors"
	"io"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/saver"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

var errClosed = errors.New("the node is shutting down")

// HasUsage reports whether the history has any usage, apart from the last seconds.
func (h *Service) HasUsage() bool { return h.history.HasUsage() }

// Traffic is usagehistory.History.Traffic.
func (h *Service) Traffic(since time.Time) (_ usagehistory.Traffic, isKnown bool) {
	return h.history.Traffic(since)
}

// Flush saves all that the node has counted so far, and waits for the disk unless that hangs. It requires Config.Data.
func (h *Service) Flush() error {
	h.history.Rotate(time.Now())
	h.history.CommitNext()
	return h.saver.Flush(saver.HangsAfter + h.writeTime())
}

// CopyFile is usagehistory.History.CopyFile. It requires Config.Data.
func (h *Service) CopyFile(begin func(size int64) (io.Writer, error)) error {
	return h.history.CopyFile(begin)
}

// Import adds the usage that a stopped node has left in a directory.
func (h *Service) Import(dir, node string) error {
	h.writing.Lock()
	defer h.writing.Unlock()
	if h.isClosed {
		return errClosed
	}
	return h.history.Import(dir, node, time.Now())
}
