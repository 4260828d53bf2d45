package middleware

import (
	"io"
	"net/http"
	"sync/atomic"

	"github.com/stint-limiter/stint/transport/internal/admission"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// A countedBody counts the bytes of a request body, which need not declare its length, or keep to it.
type countedBody struct {
	io.ReadCloser
	// An http.Transport reads on its own goroutine.
	bytes     atomic.Int64
	hasFailed atomic.Bool
}

func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	b.bytes.Add(int64(n))
	if err != nil && err != io.EOF {
		b.hasFailed.Store(true)
	}
	return n, err
}

// noteBreak tells the work of a request that is about to end if its upload has broken off. A body that
// the handler has merely left unread has not.
func (b *countedBody) noteBreak(r *http.Request, c *admission.Call) {
	arrived := b.bytes.Load()
	if buffered, ok := r.Body.(*body); ok {
		arrived = max(arrived, buffered.size)
	}
	if arrived < r.ContentLength && (b.hasFailed.Load() || c.Ending() != lifetime.Answered) {
		c.Work.Body().BrokeOff, c.Work.Body().Arrived = true, arrived
	}
}
