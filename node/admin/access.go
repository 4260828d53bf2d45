package admin

import (
	"net/http"

	"github.com/stint-limiter/stint/node/access"
)

// Access says who may use the ports of a node.
type Access struct {
	// Open has a sentence for each port that other hosts can reach without a token.
	Open []string
	// Tokens are the active tokens; nil: none is required.
	Tokens *access.Tokens
	// Guards are the guards of the ports, by the port's name.
	Guards map[string]*access.Guard
}

// RefusedChecks counts the checks that one integration has refused to decide for one cause.
type RefusedChecks struct {
	Door, Cause string
	// Authenticated means that their callers had a valid token or client certificate.
	Authenticated bool
	Count         uint64
}

// RequireClientCertificate rejects requests without a verified client certificate. The health
// routes are exempt, because Kubernetes probes have no certificate.
func RequireClientCertificate(pages http.Handler) http.Handler {
	return http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		health := r.URL.Path == "/livez" || r.URL.Path == "/readyz"
		if !health && (r.TLS == nil || len(r.TLS.VerifiedChains) == 0) {
			problem(http.StatusForbidden, "this port requires a client certificate signed by a CA in --tls-client-ca").Respond(w)
			return
		}
		pages.ServeHTTP(w, r)
	})
}
