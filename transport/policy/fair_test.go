package policy_test

import (
	"fmt"
	"net/http"
	"net/netip"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

const fairHead = `name: fair
client_ip: { trusted_proxies: [10.0.0.0/8] }
attributes:
  tenant: { header: X-Tenant }
  weight: { header: X-Weight }
  claimed: { query: tenant }
rules:
  capacity: `

func parseFair(rule string) (*Policy, yamlfile.Problems) {
	policies, problems := ParseAll(time.Now(), []yamlfile.File{{Name: "fair.yaml", Src: []byte(fairHead + rule + "\n")}})
	if len(policies) == 0 {
		return nil, problems
	}
	return policies[0], problems
}

func TestFairProblems(t *testing.T) {
	for _, c := range []struct {
		rule     string
		severity yamlfile.Severity
		want     string
	}{
		{"limits: 9/1s, fair: tenant", yamlfile.Error, "fair must be a map"},
		{"limits: 9/1s, fair: { weight: weight }", yamlfile.Error, "fair is missing by"},
		{"limits: 9/1s, fair: { by: tennant }", yamlfile.Error, "unknown attribute"},
		{"limits: 9/1s, fair: { by: tenant, weight: 2 }", yamlfile.Error, "weight must name the attribute"},
		{"limits: 9/1d, fair: { by: tenant }", yamlfile.Error, "a window of up to 1h"},
		{"limits: blocked, fair: { by: tenant }", yamlfile.Error, "denies every request"},
		{"limits: 9/1s, lockout: 1m, fair: { by: tenant }", yamlfile.Error, "fair and lockout"},
		{"limits: 9/1s, shared: true, fair: { by: tenant }", yamlfile.Error, "fair and shared"},
		{"limits: 9/1s, fair: { by: claimed }", yamlfile.Warning, "claimed is not verified"},
		{"limits: 9/1s, fair: { by: tenant, weight: claimed }", yamlfile.Warning, "choose its own weight"},
	} {
		t.Run(c.rule, func(t *testing.T) {
			_, problems := parseFair("{ key: everyone, " + c.rule + " }")
			if got := fmt.Sprint(problems.Of(c.severity)); !strings.Contains(got, c.want) {
				t.Errorf("the problems are %v, want one of severity %v with %q", problems, c.severity, c.want)
			}
		})
	}
	if _, problems := parseFair("{ key: [tenant], limits: 9/1s, fair: { by: tenant } }"); !problems.Err() {
		t.Errorf("with the tenant as the key, the problems are %v, want an error", problems)
	}
	if _, problems := parseFair("{ key: everyone, limits: 9/1s, fair: { by: tenant } }"); strings.Contains(fmt.Sprint(problems), "not verified") {
		t.Errorf("with a header from a trusted proxy, the problems are %v, want no warning about it", problems)
	}
}

func TestTheTenantOfARequest(t *testing.T) {
	p, _ := parseFair("{ key: everyone, limits: 9/1s, delay: 1s, fair: { by: tenant, weight: weight } }")
	queues := map[string]string{}
	for _, c := range []struct{ peer, tenant, weight, want string }{
		{"10.0.0.1", "acme", "3", "tenant=acme 3"},
		{"10.0.0.1", "acme", "", "tenant=acme 1"},
		{"10.0.0.1", "acme", "many", "tenant=acme 1"},
		{"10.0.0.1", "bolt", "99999", "tenant=bolt 1000"},
		{"10.0.0.1", "", "3", "tenant=? 1"},
		{"203.0.113.9", "acme", "3", "tenant=? 1"},
	} {
		header := http.Header{"X-Tenant": {c.tenant}, "X-Weight": {c.weight}}
		request := &request.Request{Method: "GET", URI: "/", Peer: netip.MustParseAddr(c.peer), Edge: true, Header: header.Values}
		var plan Plan
		planRequest := func() { _ = p.Plan(request, bucket.Instant(0), &plan) }
		planRequest()
		tenant := plan.Checks[0].Tenant
		if got := fmt.Sprintf("%s %d", tenant.Name, tenant.Weight); got != c.want {
			t.Errorf("%+v: the tenant is %q", c, got)
		}
		queue, _ := plan.Queue(0, 0)
		queues[queue.ID] = string(tenant.Name)
		if allocations := testing.AllocsPerRun(10, planRequest); allocations != 0 {
			t.Errorf("%+v: Plan allocates %v times, want 0", c, allocations)
		}
	}
	if len(queues) != 3 {
		t.Errorf("the queues are %q, want one for each of the three tenants", queues)
	}
}

func TestFairIsPartOfTheDigest(t *testing.T) {
	digests := map[uint64]bool{}
	for _, fair := range []string{"", ", fair: { by: tenant }", ", fair: { by: ip }", ", fair: { by: tenant, weight: weight }"} {
		p, _ := parseFair("{ key: everyone, limits: 9/1s" + fair + " }")
		digests[p.Digest()] = true
	}
	if len(digests) != 4 {
		t.Errorf("four policies have %d digests, want 4", len(digests))
	}
}
