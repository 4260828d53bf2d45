package diagnose

import (
	"fmt"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/sys/certificate"
	"github.com/stint-limiter/stint/node/internal/sys/textlist"
)

// CertificateWarning returns a sentence if the certificate from path has expired or soon will, and
// otherwise "". cert may be nil.
func CertificateWarning(cert *certificate.Certificate, path string, now time.Time) string {
	switch end, soon := cert.Expiry(now); {
	case !soon:
		return ""
	case !now.Before(end):
		return fmt.Sprintf("This node's TLS certificate expired on %s, so clients reject the node. Renew %s.", end.UTC().Format(time.DateOnly), path)
	default:
		return fmt.Sprintf("This node's certificate expires in %s. Clients will then reject the node. Renew %s.", textlist.Roughly(end.Sub(now)), path)
	}
}

// Certificate returns CertificateWarning as a finding.
func Certificate(cert *certificate.Certificate, path string, now time.Time) []health.Finding {
	if text := CertificateWarning(cert, path, now); text != "" {
		return []health.Finding{health.Certificate.Holds(text)}
	}
	return nil
}
