package middleware

import (
	"net/http"

	"github.com/stint-limiter/stint/transport/diagnosis/setupcheck"
	"github.com/stint-limiter/stint/transport/policy/response"
)

// A handler finds the rate limit headers set, and only its response shows whether a CDN may serve it to other callers.
// This file then removes them again.

// mayBeCached reports whether a cache would keep the response to a request.
func mayBeCached(r *http.Request) bool {
	return (r.Method == http.MethodGet || r.Method == http.MethodHead) && len(r.Header["Upgrade"]) == 0
}

// removeIfShared removes the headers that still have our values from a response for all callers.
func removeIfShared(h http.Header, r *http.Request, ours []response.Header) {
	if !response.IsShared(func(name string) []string { return h[name] }, r.Header["Authorization"] != nil) {
		return
	}
	for _, own := range ours {
		if own.Name != setupcheck.ReceiptHeader && h.Get(own.Name) == own.Value {
			h.Del(own.Name)
		}
	}
}
