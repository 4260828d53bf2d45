package response

import (
	"net/http"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport/policy/pattern"
)

// This file keeps one caller's denial and counts out of caches, which would serve them to others.

func isCacheControl(h HeaderTemplate) bool { return pattern.CanonicalHeader(h.Name) == "Cache-Control" }

// setsCaching reports whether the policy sets or removes the Cache-Control of a denial.
func (d *Denied) setsCaching() bool {
	return slices.ContainsFunc(d.Sent, isCacheControl) || slices.ContainsFunc(d.Headers, isCacheControl)
}

func (a *Answer) forbidCaching(d *Denied) {
	if d.isNoStore {
		a.addHeader("Cache-Control", "no-store")
	}
}

// cdnHeaders are meant for CDNs alone, which then ignore Cache-Control.
var cdnHeaders = []string{"Cdn-Cache-Control", "Cloudflare-Cdn-Cache-Control", "Surrogate-Control"}

// sharesAuthorized matches the directives without which a cache must not share the response to a request with
// Authorization. See RFC 9111, section 3.5.
var sharesAuthorized = regexp.MustCompile(`(?i)public|s-maxage|must-revalidate`)

// IsShared reports whether the headers of a response let a CDN serve it to other callers. Such a response gets none
// of the policy's headers. header returns the values for a canonical name. isAuthorized says that the request has
// an Authorization header.
//
// `public, max-age=0`, the default of many frameworks, does not: each caller's request is checked again.
//
// The Python and JavaScript packages do the same, and share the cases in client/testdata/caching.json.
func IsShared(header func(name string) []string, isAuthorized bool) bool {
	for _, name := range cdnHeaders {
		if isShared, _ := readCaching(header(name)); isShared {
			return true
		}
	}
	if isAuthorized && !slices.ContainsFunc(header("Cache-Control"), sharesAuthorized.MatchString) {
		return false
	}
	isShared, isStated := readCaching(header("Cache-Control"))
	if expires := header("Expires"); !isStated && len(expires) > 0 {
		at, err := http.ParseTime(expires[0])
		return err == nil && time.Until(at) > 0
	}
	return isShared
}

// readCaching reads directives such as those of Cache-Control. isStated means that they leave nothing to Expires.
func readCaching(lines []string) (isShared, isStated bool) {
	isPublic, maxAge, sharedMaxAge := false, -1, -1
	for _, line := range lines {
		for directive := range strings.SplitSeq(line, ",") {
			name, value, hasValue := strings.Cut(strings.ToLower(strings.TrimSpace(directive)), "=")
			switch name {
			case "private", "no-store", "no-cache":
				if !hasValue { // with a value, it is about some headers only
					return false, true
				}
			case "public":
				isPublic = true
			case "max-age":
				maxAge, _ = strconv.Atoi(strings.Trim(value, `"`))
			case "s-maxage":
				sharedMaxAge, _ = strconv.Atoi(strings.Trim(value, `"`))
			}
		}
	}
	switch {
	case sharedMaxAge >= 0:
		return sharedMaxAge > 0, true
	case maxAge >= 0:
		return maxAge > 0, true
	}
	return isPublic, false
}
