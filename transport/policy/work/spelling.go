package work

import (
	"crypto/sha256"
	"encoding/binary"
	"net/http"
	"net/url"
	"path"
	"slices"
	"strings"
	"sync"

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
	// Redirects come from [RedirectsTo]. They are empty if a redirect may be the route's own answer to a wrong guess.
	Redirects []uint64 `json:"redirects,omitempty"`
	// CountsNotFound means that a 404 is likely enough to be the route's own answer that it stays in the bill, as assumed.
	CountsNotFound bool `json:"counts_not_found,omitempty"`
	// Asset is the suffix of a static file, if that is what makes the spelling.
	Asset string `json:"asset,omitempty"`
	// IsUnreserved means that the spelling has spent nothing before the response, because it is most likely an asset.
	IsUnreserved bool `json:"unreserved,omitempty"`

	// Lifted are the limits that the check has left out for that reason. It is nil if the check has its own.
	Lifted []transport.Limit `json:"-"`
	// ServedSuffixes has as its keys the suffixes under which responses have shown the route. It may be nil.
	ServedSuffixes *sync.Map `json:"-"`
}

// RedirectsTo returns the fingerprints of the locations that are only another spelling of a request's URI: with its host,
// without it, and relative to its directory.
func RedirectsTo(host, uri string) []uint64 {
	u, err := url.ParseRequestURI(uri)
	if err != nil {
		return nil
	}
	return []uint64{
		fingerprint(&url.URL{Host: host, Path: u.Path, RawQuery: u.RawQuery}),
		fingerprint(&url.URL{Path: u.Path, RawQuery: u.RawQuery}),
		fingerprint(&url.URL{Path: path.Base(u.Path), RawQuery: u.RawQuery}),
	}
}

// fingerprint ignores the scheme, the port, case, a final slash and a PHP script. It is a hash, because the path or the
// query may have a secret.
func fingerprint(u *url.URL) uint64 {
	route := strings.Replace(strings.ToLower(u.Path), "/index.php", "", 1)
	query := u.Query().Encode() // a framework may encode it anew
	sum := sha256.Sum256([]byte(strings.ToLower(u.Hostname()) + " " + strings.TrimSuffix(route, "/") + "?" + query))
	return binary.BigEndian.Uint64(sum[:])
}

// HasSpelling reports whether the response must show that a request has reached the route that it resembles.
func (w *Work) HasSpelling() bool {
	return slices.ContainsFunc(w.reservations, func(r Reservation) bool { return r.Spelling != nil })
}

// isForOtherRoute reports whether the response shows that the request has not reached the route of its spelling.
func (r *Reservation) isForOtherRoute(a *Response) bool {
	return r.Spelling != nil && r.Spelling.IsRefutedBy(a, r.Outcomes)
}

// mayHaveAnsweredGuess reports whether a 404 that is left out of the bill must still spend the limit. The route may have
// sent it for a wrong guess in a header or a cookie.
func (r *Reservation) mayHaveAnsweredGuess(a *Response) bool {
	return a.Status == http.StatusNotFound && r.isForOtherRoute(a) && r.Spelling.Asset == "" && r.Outcomes.Count(a.Status)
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
		return s.isRedirected(a) && !outcomes.Lists(a.Status)
	}
}

// isRedirected reports whether the response asks for the same request in another spelling. Any other redirect may be
// the route's own answer: a login sends 302 or 303 to itself for a wrong password, and a download any status to a CDN.
func (s *Spelling) isRedirected(a *Response) bool {
	switch a.Status {
	case http.StatusMovedPermanently, http.StatusTemporaryRedirect, http.StatusPermanentRedirect:
	default:
		return false
	}
	location := a.Header("Location")
	if len(location) != 1 {
		return false
	}
	u, err := url.Parse(location[0])
	return err == nil && slices.Contains(s.Redirects, fingerprint(u))
}

// losesRule reports whether the response shows that the reservation's rule does not apply.
func (r *Reservation) losesRule(a *Response) bool {
	return r.Spelling != nil && r.Spelling.HitsAsSent == 0 && r.isForOtherRoute(a)
}

// noteSuffix lets the rule check requests with an asset's suffix in advance, from when its route has answered one until
// the real file does. A 304 shows neither.
func (r *Reservation) noteSuffix(a *Response) {
	s := r.Spelling
	switch {
	case s == nil || s.ServedSuffixes == nil || a.isUnknown() || a.Header == nil:
	case r.counts(a):
		s.ServedSuffixes.Store(s.Asset, true)
	case a.Status == http.StatusOK && pattern.IsAsset(s.Asset, a.Header):
		s.ServedSuffixes.Delete(s.Asset)
	}
}

// appendLifted charges a request that has passed as an asset, and was none.
func (r *Reservation) appendLifted(checks []transport.Check) []transport.Check {
	s := r.Spelling
	if s == nil || s.Lifted == nil {
		return checks
	}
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
