package middleware

import (
	"context"
	"maps"
	"net/http"
)

type attributesKey struct{}

// WithAttributes returns a copy of r for which the application supplies attributes by name, such as
// the user that it has authenticated. Call it in a handler that runs before the middleware. The
// policy declares each of them as in `user: { application: true }`.
//
// An empty value is absent, and is not read from the request either. The name ip replaces the
// client's address. A later call adds to the attributes of an earlier one.
func WithAttributes(r *http.Request, attributes map[string]string) *http.Request {
	all := make(map[string]string, len(attributes))
	maps.Copy(all, attributesOf(r))
	maps.Copy(all, attributes)
	if all["ip"] == "" { // rules that count by address would skip the request
		delete(all, "ip")
	}
	return r.WithContext(context.WithValue(r.Context(), attributesKey{}, all))
}

func attributesOf(r *http.Request) map[string]string {
	attributes, _ := r.Context().Value(attributesKey{}).(map[string]string)
	return attributes
}
