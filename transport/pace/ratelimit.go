package pace

import (
	"math"
	"net/http"
	"time"
)

// A RateLimit is an API's rate limit as described by its response headers. Fields that the headers
// do not provide are [Unknown].
type RateLimit struct {
	Limit     int64         // requests allowed per window
	Remaining int64         // requests currently available
	Reset     time.Duration // time until more requests are available
}

// Unknown is the value of a [RateLimit] field that the headers do not provide.
const Unknown = -1

var unknownLimit = RateLimit{Unknown, Unknown, Unknown}

// ReadRateLimit parses the rate limit headers of a response received at now. It supports:
//
//	RateLimit: "default";a=50;w=30             IETF draft 12
//	RateLimit: "default";r=50;t=30             IETF drafts 8 to 11
//	RateLimit-Policy: "default";q=100;w=60     with either of the above
//	RateLimit-Limit, -Remaining, -Reset        older IETF drafts
//	X-RateLimit-Limit, -Remaining, -Reset, -Reset-After, and X-Rate-Limit-*
//
// A reset may be a number of seconds, a date, or a Unix timestamp in seconds or a smaller unit; the
// magnitude of a number determines which. Absolute times are taken relative to the response's Date
// header, so clock skew does not matter. If the headers describe several limits, the one with the
// fewest remaining requests is returned. Missing or malformed fields are [Unknown].
func ReadRateLimit(h http.Header, now time.Time) RateLimit {
	tightest := unknownLimit
	for _, l := range readRateLimits(h, now) {
		tightest = tighter(tightest, l)
	}
	return tightest
}

// RetryAfter returns the delay in the Retry-After header of a response received at now. The header
// holds either seconds or a date, which is taken relative to the response's Date header. ok is
// false if the header is missing or malformed.
func RetryAfter(h http.Header, now time.Time) (wait time.Duration, ok bool) {
	for _, d := range readWaits(h.Values("Retry-After"), h, now) {
		if d != Unknown {
			wait, ok = max(wait, d), true
		}
	}
	return wait, ok
}

// tighter returns the limit with fewer remaining requests or, on a tie, the later reset. Tied
// values may describe the same limit, so an unknown Limit is then filled in from the other.
func tighter(a, b RateLimit) RateLimit {
	switch {
	case a.Remaining != b.Remaining && (a.Remaining == Unknown || (b.Remaining != Unknown && b.Remaining < a.Remaining)):
		return b
	case a.Remaining != b.Remaining:
		return a
	case a.Reset < b.Reset:
		a, b = b, a
	}
	if a.Limit == Unknown {
		a.Limit = b.Limit
	}
	return a
}

// headerNames are the names of the headers that describe one limit.
type headerNames struct {
	limit, remaining, reset, resetAfter string
	otherUnit                           bool // the limit does not count requests
}

var plainHeaders = [...]headerNames{
	{"RateLimit-Limit", "RateLimit-Remaining", "RateLimit-Reset", "", false},
	{"X-RateLimit-Limit", "X-RateLimit-Remaining", "X-RateLimit-Reset", "X-RateLimit-Reset-After", false},
	{"X-Rate-Limit-Limit", "X-Rate-Limit-Remaining", "X-Rate-Limit-Reset", "", false},
	{"X-RateLimit-Limit-Requests", "X-RateLimit-Remaining-Requests", "X-RateLimit-Reset-Requests", "", false},
	{"X-RateLimit-Limit-Tokens", "X-RateLimit-Remaining-Tokens", "X-RateLimit-Reset-Tokens", "", true},
}

// readRateLimits returns all limits that the headers describe.
func readRateLimits(h http.Header, now time.Time) []RateLimit {
	limits := readQuotas(h)
	for i := range plainHeaders {
		limits = plainHeaders[i].read(limits, h, now)
	}
	return limits
}

// read appends the limits in these headers. If a gateway and the API behind it each add a line per
// header, the lines are matched by position.
func (n *headerNames) read(to []RateLimit, h http.Header, now time.Time) []RateLimit {
	quotas, left := readCounts(h.Values(n.limit)), readCounts(h.Values(n.remaining))
	resets := readWaits(h.Values(n.resetAfter), h, now) // more precise than reset, and independent of clocks
	if len(resets) == 0 {
		resets = readWaits(h.Values(n.reset), h, now)
	}
	if len(quotas)+len(left)+len(resets) == 0 {
		return to
	}
	for i := range max(len(left), 1) {
		l := RateLimit{nth(quotas, i), nth(left, i), nth(resets, i)}
		if !n.otherUnit || l.Remaining == 0 {
			to = append(to, l)
		}
	}
	return to
}

// nth returns the value with index i, or the last one if the list is shorter.
func nth[T int64 | time.Duration](list []T, i int) T {
	if len(list) == 0 {
		return Unknown
	}
	return list[min(i, len(list)-1)]
}

// readCounts returns the numbers in a header's lines. A non-numeric value is Unknown.
func readCounts(lines []string) (counts []int64) {
	for _, line := range lines {
		for _, part := range split(line, ',') {
			n, _, ok := parseNumber(part)
			if !ok || n == math.MaxInt64 {
				n = Unknown
			}
			counts = append(counts, n)
		}
	}
	return counts
}
