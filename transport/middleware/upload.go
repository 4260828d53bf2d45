package middleware

import (
	"errors"
	"io"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/policy/work"
)

// A countedBody counts the bytes of a request body, which need not declare its length, or keep to it.
type countedBody struct {
	io.ReadCloser
	// An http.Transport reads on its own goroutine.
	bytes     atomic.Int64
	hasFailed atomic.Bool
	isLimited atomic.Bool

	// bound is nil unless the body may cost more than a limit has left. began is then the time of the decision.
	bound *work.Work
	began time.Time
}

// ErrUploadLimited is returned by the body of a gRPC call once it has spent all that
// a limit on request.size had left. Respond with status 429.
var ErrUploadLimited = errors.New("the request body exceeds what remains of the rate limit")

func (b *countedBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if n > 0 && b.bound != nil && b.bound.IsUploadTooLarge(b.bytes.Load()+int64(n), time.Since(b.began)) {
		b.isLimited.Store(true)
	}
	if b.isLimited.Load() {
		n, err = 0, ErrUploadLimited
	}
	b.bytes.Add(int64(n))
	if err != nil && err != io.EOF {
		b.hasFailed.Store(true)
	}
	return n, err
}

// upload returns what has arrived of a request that is about to end.
func (b *countedBody) upload() admission.Upload {
	arrived := b.bytes.Load()
	if buffered, ok := b.ReadCloser.(*body); ok {
		arrived = max(arrived, buffered.size)
	}
	return admission.Upload{IsCounted: true, Arrived: arrived, HasFailed: b.hasFailed.Load()}
}
