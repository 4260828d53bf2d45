package cli

import (
	"fmt"
	"strings"

	"github.com/stint-limiter/stint/bucket"
)

const limitPolicy = `name: api
client_ip: { trusted_proxies: [] }   # clients connect directly; behind a load balancer, list its addresses
key: [ip]                            # count each client IP address separately
rules:
  all: { limits: [%s] }
`

// LimitPolicy returns the policy file that --limit stands for.
func LimitPolicy(limits []string) ([]byte, error) {
	var texts []string
	for _, text := range limits {
		l, err := bucket.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("--limit: %w", err)
		}
		texts = append(texts, l.String())
	}
	return fmt.Appendf(nil, limitPolicy, strings.Join(texts, ", ")), nil
}
