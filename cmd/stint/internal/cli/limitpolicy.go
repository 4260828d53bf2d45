package cli

import (
	"fmt"
	"net/netip"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

const limitPolicy = `name: api
client_ip: { trusted_proxies: [%s] }   # your HTTP load balancers, or [] if clients connect directly
key: [ip]                            # count each client IP address separately
rules:
  all: { limits: [%s] }
`

// LimitPolicy returns the policy file that --limit and --trusted-proxies stand for.
func LimitPolicy(limits, trustedProxies []string) ([]byte, error) {
	var texts []string
	for _, text := range limits {
		l, err := bucket.Parse(text)
		if err != nil {
			return nil, fmt.Errorf("--limit: %w", err)
		}
		texts = append(texts, l.String())
	}
	proxies, err := proxyList(trustedProxies)
	if err != nil {
		return nil, err
	}
	file := fmt.Appendf(nil, limitPolicy, proxies, strings.Join(texts, ", "))
	// The user has not seen this file, so an error must not cite its lines.
	_, problems := policy.Parse("--limit", file)
	if list := problems.Of(yamlfile.Error); len(list) > 0 {
		return nil, fmt.Errorf("--limit: %s", strings.TrimSuffix(list[0].Message+"; "+list[0].Hint, "; "))
	}
	return file, nil
}

// proxyList returns the values of --trusted-proxies as the items of a list in YAML.
func proxyList(proxies []string) (string, error) {
	var items []string
	for _, text := range proxies {
		text = strings.TrimSpace(text)
		_, addressErr := netip.ParseAddr(text)
		_, networkErr := netip.ParsePrefix(text)
		if addressErr != nil && networkErr != nil && text != "private" {
			return "", fmt.Errorf("--trusted-proxies %q: want an IP address or a CIDR range, such as 10.0.1.0/24", text)
		}
		if strings.Contains(text, ":") {
			text = strconv.Quote(text)
		}
		items = append(items, text)
	}
	return strings.Join(items, ", "), nil
}
