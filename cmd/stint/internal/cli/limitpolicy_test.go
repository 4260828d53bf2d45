package cli

import (
	"net/netip"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/policy"
)

func TestAnErrorOfLimitCitesNoFile(t *testing.T) {
	const want = "--limit: 5/1m and 9/1m would share one counter; keep one of them, or give them different windows"
	if _, err := LimitPolicy([]string{"5/1m", "9/1m"}, nil); err == nil || err.Error() != want {
		t.Errorf("LimitPolicy = %v, want %s", err, want)
	}
}

func TestLimitTrustsOnlyTheListedProxies(t *testing.T) {
	text, err := LimitPolicy([]string{"5/1m"}, []string{"10.0.1.0/24", "::1", "fd00::/64"})
	if err != nil {
		t.Fatal(err)
	}
	p, _ := policy.Parse("--limit", text)
	for peer, want := range map[string]bool{"10.0.1.7": true, "::1": true, "fd00::7": true, "10.9.0.2": false, "127.0.0.1": false} {
		if got := p.TrustsPeer(netip.MustParseAddr(peer)); got != want {
			t.Errorf("TrustsPeer(%s) = %v, want %v", peer, got, want)
		}
	}
	if _, err := LimitPolicy([]string{"5/1m"}, []string{"lb.internal"}); err == nil || !strings.HasPrefix(err.Error(), `--trusted-proxies "lb.internal"`) {
		t.Errorf("LimitPolicy with a host name = %v, want an error that names the flag and its value", err)
	}
}
