package client

import (
	"net/http"
	"time"

	"github.com/stint-limiter/stint/transport/pace"
)

// Released versions export these names from this package, so they must remain.

// Transport is an alias for [pace.Transport], kept for compatibility.
type Transport = pace.Transport

// RateLimit is an alias for [pace.RateLimit], kept for compatibility.
type RateLimit = pace.RateLimit

// Unknown equals [pace.Unknown]. It is kept for compatibility.
const Unknown = pace.Unknown

// ReadRateLimit calls [pace.ReadRateLimit]. It is kept for compatibility.
func ReadRateLimit(h http.Header, now time.Time) RateLimit { return pace.ReadRateLimit(h, now) }

// RetryAfter calls [pace.RetryAfter]. It is kept for compatibility.
func RetryAfter(h http.Header, now time.Time) (wait time.Duration, ok bool) {
	return pace.RetryAfter(h, now)
}
