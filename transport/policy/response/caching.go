package response

import (
	"slices"
	"strconv"
	"strings"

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

// IsShared reports whether the Cache-Control headers of a response invite a CDN to serve it to other
// callers. Such a response gets none of the policy's headers.
//
// `public, max-age=0`, the default of many frameworks, does not: each caller's request is checked again.
func IsShared(cacheControl []string) bool {
	isPublic, maxAge, sharedMaxAge := false, -1, -1
	for _, line := range cacheControl {
		for directive := range strings.SplitSeq(line, ",") {
			name, value, hasValue := strings.Cut(strings.ToLower(strings.TrimSpace(directive)), "=")
			switch name {
			case "private", "no-store", "no-cache":
				if !hasValue { // with a value, it is about some headers only
					return false
				}
			case "public":
				isPublic = true
			case "max-age":
				maxAge, _ = strconv.Atoi(value)
			case "s-maxage":
				sharedMaxAge, _ = strconv.Atoi(value)
			}
		}
	}
	if sharedMaxAge >= 0 {
		return sharedMaxAge > 0
	}
	return isPublic && maxAge != 0
}
