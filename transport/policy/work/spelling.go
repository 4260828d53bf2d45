package work

import (
	"crypto/sha256"
	"encoding/binary"
	"net/http"
	"net/url"
	"path"
	"strings"
	"sync/atomic"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// A Spelling belongs to a reservation whose rule or price fits the request only in another spelling, as /login fits
// /Login. The response may show that the application has not taken the request for that route.
//
// Nodes send and store it, so its names are fixed.
type Spelling struct {
	// HitsAsSent is the cost if the request is for another route. It is 0 if the rule then does not apply.
	HitsAsSent int64 `json:"hits_as_sent,omitempty"`
	// Request is the [Fingerprint] of the URI.
	Request uint64 `json:"request"`
	// IsGet means that the method is GET or HEAD, which every redirect keeps.
	IsGet bool `json:"get,omitempty"`
	// CountsNotFound means that a 404 may be the route's own answer to a wrong guess.
	CountsNotFound bool `json:"counts_not_found,omitempty"`
	// Asset is the suffix of a static file, if that is what makes the spelling.
	Asset string `json:"asset,omitempty"`
	// IsUnreserved means that the spelling has spent nothing before the response, because it is most likely an asset.
	IsUnreserved bool `json:"unreserved,omitempty"`

	// Lifted are the limits that the check has left out for that reason. It is nil if the check has its own.
	Lifted []transport.Limit `json:"-"`
	// TakesAssetSuffixes is set if a response shows that the route is served under the suffix. It may be nil.
	TakesAssetSuffixes *atomic.Bool `json:"-"`
}

// Fingerprint is the same for a URI and for a redirect to another spelling of it. It has the query, and only the last
// name in the path, because a gateway may have removed a prefix. It is a hash, because either may be a secret.
func Fingerprint(uri string) uint64 {
	uri, _, _ = strings.Cut(uri, "#")
	route, rawQuery, _ := strings.Cut(uri, "?")
	route = strings.ToLower(pattern.Unescaped(route, false))
	name, _, _ := strings.Cut(path.Base(strings.Replace(route, "index.php", "", 1)), ".")
	query, _ := url.ParseQuery(rawQuery) // a framework may encode it anew
	sum := sha256.Sum256([]byte(name + "?" + query.Encode()))
	return binary.BigEndian.Uint64(sum[:])
}

// isForOtherRoute reports whether the response shows that the request has not reached the route of its spelling.
func (r *Reservation) isForOtherRoute(a *Response) bool {
	return r.Spelling != nil && r.Spelling.IsRefutedBy(a, r.Outcomes)
}

// IsRefutedBy reports whether a response is not that of the route, whose rule has these outcomes.
func (s *Spelling) IsRefutedBy(a *Response, outcomes Outcomes) bool {
	switch {
	case a.isUnknown() || a.Header == nil:
		return s.IsUnreserved
	case s.Asset != "":
		isAnswer := a.Status/100 == 2 || (outcomes.Lists(a.Status) && a.Status != http.StatusNotModified)
		isMissingFile := a.Status == http.StatusNotFound && s.IsUnreserved
		return !isAnswer || isMissingFile || pattern.IsAsset(s.Asset, a.Header)
	case a.Status == http.StatusNotFound:
		return !s.CountsNotFound
	case a.Status == http.StatusMethodNotAllowed:
		return !outcomes.Lists(a.Status)
	default:
		return s.isRedirected(a)
	}
}

// isRedirected reports whether the response asks for the same request in another spelling. Any other redirect may be
// the route's own answer: a login sends 302 or 303 to itself for a wrong password, and any status to a home page.
func (s *Spelling) isRedirected(a *Response) bool {
	switch a.Status {
	case http.StatusMovedPermanently, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
	case http.StatusFound:
		if !s.IsGet {
			return false
		}
	default:
		return false
	}
	location := a.Header("Location")
	return len(location) == 1 && Fingerprint(location[0]) == s.Request
}

// losesRule reports whether the response shows that the reservation's rule does not apply.
func (r *Reservation) losesRule(a *Response) bool {
	return r.Spelling != nil && r.Spelling.HitsAsSent == 0 && r.isForOtherRoute(a)
}

// appendLifted charges a request that has passed as an asset, and was none. The rule's next such request is checked.
func (r *Reservation) appendLifted(checks []transport.Check) []transport.Check {
	s := r.Spelling
	if s == nil || s.Lifted == nil {
		return checks
	}
	s.TakesAssetSuffixes.Store(true)
	c := r.Check
	c.Op, c.Job, c.Refundable = bucket.Once, DeriveJob(c.Job, refundJob), bucket.RefundableHits
	c.Hits, c.Limits = r.Cost, nil
	for _, l := range transport.WithoutAttempts(s.Lifted) {
		if !isConcurrencyLimit(l) {
			c.Limits = append(c.Limits, l)
		}
	}
	if c.Hits == 0 || len(c.Limits) == 0 {
		return checks
	}
	return append(checks, c)
}
