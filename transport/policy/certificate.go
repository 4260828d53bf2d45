package policy

import (
	"crypto/tls"
	"slices"

	"github.com/stint-limiter/stint/transport/internal/engine/request"
)

type (
	// A Certificate is a verified client certificate, from which the source `certificate` reads.
	//
	// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
	Certificate = request.Certificate
	// CertificateFields is a [Certificate] that is given by the values of its fields.
	//
	// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
	CertificateFields = request.CertificateFields
)

// CertificateOf returns the client certificate of a connection. It returns nil unless the server
// has verified the chain, because anybody can present a certificate with any name. state may be nil.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func CertificateOf(state *tls.ConnectionState) Certificate {
	if state == nil || len(state.VerifiedChains) == 0 || len(state.VerifiedChains[0]) == 0 {
		return nil
	}
	return request.VerifiedCertificate(state.VerifiedChains[0][0])
}

// EnvoyCertificate returns the client certificate that Envoy reports in source.principal and
// source.certificate, or nil if both are empty. Use the result for one request only.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func EnvoyCertificate(principal, encodedPEM string) Certificate {
	return request.EnvoyCertificate(principal, encodedPEM)
}

// ParseCertificate returns the first certificate of a PEM file, for [TryOptions]. It does not
// verify it.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func ParseCertificate(text []byte) (Certificate, error) { return request.ParseCertificate(text) }

// ReadsCertificate reports whether an attribute comes from the client certificate.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func (p *Policy) ReadsCertificate() bool {
	isCertificate := func(s request.Source) bool { return s.Kind == request.FromCertificate }
	for i := range p.own().Identity().Attributes {
		if slices.ContainsFunc(p.own().Identity().Attributes[i].Sources, isCertificate) {
			return true
		}
	}
	return false
}
