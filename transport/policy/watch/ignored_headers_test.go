package watch_test

import (
	"fmt"
	"net/http"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func TestAKeyThatIsAlwaysIgnoredIsFound(t *testing.T) {
	const gateway, clients, stranger = "192.0.2.1", "198.51.100.%d", "203.0.113.66"
	for name, c := range map[string]struct {
		source  string
		senders []string
		isFound bool
	}{
		"an API key under an unknown name": {"{ header: X-Acme }", []string{clients}, true},
		"an unlisted gateway":              {"{ header: X-Acme }", []string{"10.0.0.7"}, true},
		"a secret":                         {"{ header: X-Acme, secret: true }", []string{clients}, false},
		"a listed gateway":                 {"{ header: X-Acme }", []string{gateway}, false},
		"a forger beside that gateway":     {"{ header: X-Acme }", []string{gateway, stranger}, false},
	} {
		w := policytest.Watch(t, policytest.Parse(t, "name: p\nclient_ip: { trusted_proxies: ["+gateway+"] }\n"+keyFrom(c.source)))
		for i := range 40 {
			for _, sender := range c.senders {
				from := "from " + strings.Replace(sender, "%d", fmt.Sprint(i), 1)
				r := policytest.NewRequest(t, "GET /", from, fmt.Sprint("X-Acme: ", i), fmt.Sprint("X-Forwarded-For: 198.51.100.", i))
				r.Edge = true
				w.Count(r, http.StatusOK)
			}
		}
		if got := w.Findings(); strings.Contains(got, "id has never come from a trusted proxy") != c.isFound || (got != "") != c.isFound {
			t.Errorf("%s has the findings %q, want one about the header: %t", name, got, c.isFound)
		}
		if got := w.IgnoredHeaders(); (len(got) == 1) != c.isFound {
			t.Errorf("%s: IgnoredHeaders() = %v, want one: %t", name, got, c.isFound)
		}
	}
}

func TestOnlyTheHeaderOfAKeyIsAcceptedFromAnyClient(t *testing.T) {
	for header, isAccepted := range map[string]bool{"X-Acme-Key": true, "X-Token": true, "X-Api-Key-Id": false} {
		p := policytest.Parse(t, "name: p\nclient_ip: { trusted_proxies: [] }\nattributes: { api_key: { header: "+header+" } }\n"+
			"rules: { all: { key: [api_key, ip], limits: 9/1m } }")
		r := policytest.NewRequest(t, "GET /", header+": k1")
		r.Edge = true
		want := map[bool]string{true: "api_key=" + policy.HashSecret(nil, []byte("k1")), false: "ip=192.0.2.1"}[isAccepted]
		policytest.WantPlan(t, p, r, want+": all 9/1m")
	}
}
