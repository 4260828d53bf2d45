// Package fair sends the requests of loud and quiet tenants to a cluster, and measures how they
// share one limit.
package fair

import (
	"fmt"
	"strings"
	"time"
)

const (
	// Window is that of every limit.
	Window = time.Second
	// settling is how long the shares may take to adjust, at the start and after the newcomer joins.
	settling = 2 * Window
	// afterJoining is how long the run continues with the newcomer.
	afterJoining = settling + 3*Window

	quietTenants = 2
	// A loud tenant sends loudFactor times its share, and a quiet one 1/quietDivisor of it.
	loudFactor, quietDivisor = 4, 2
)

// A Scenario is one limit and the tenants that share it. Half of the loud tenants have weight 2,
// and all others weight 1. Another loud tenant joins near the end.
type Scenario struct {
	Limit  int  // hits per Window
	Loud   int  // the number of loud tenants; even
	IsFair bool // the rule has `fair`
	// Steady is how long the shares are measured before the newcomer joins.
	Steady time.Duration
}

func (s Scenario) String() string {
	with := "without"
	if s.IsFair {
		with = "with"
	}
	return fmt.Sprintf("%d/1s, %d loud tenants, %s fair", s.Limit, s.Loud, with)
}

// Duration returns how long the scenario runs.
func (s Scenario) Duration() time.Duration { return s.joinsAt() + afterJoining }

func (s Scenario) joinsAt() time.Duration { return settling + s.Steady }

func (s Scenario) ruleName() string { return fmt.Sprintf("l%d-t%d-%t", s.Limit, s.Loud, s.IsFair) }

// Policy returns a policy with a rule for each scenario.
func Policy(scenarios []Scenario) string {
	var text strings.Builder
	text.WriteString(`name: fair
client_ip: { trusted_proxies: [private] }
attributes:
  scenario: { header: X-Scenario }
  tenant: { header: X-Tenant }
  weight: { header: X-Weight }
rules:
`)
	for _, s := range scenarios {
		fair := ""
		if s.IsFair {
			fair = ", fair: { by: tenant, weight: weight }"
		}
		fmt.Fprintf(&text, "  %s: { when: { scenario: %[1]s }, key: everyone, limits: %d/1s%s }\n", s.ruleName(), s.Limit, fair)
	}
	return text.String()
}

type role int

const (
	light role = iota // loud, with weight 1
	heavy             // loud, with weight 2
	quiet
	newcomer
)

type tenant struct {
	name   string
	role   role
	weight int
	rate   float64 // requests per Window
	from   time.Duration
}

func (s Scenario) tenants() []tenant {
	share := float64(s.Limit) / float64(s.Loud/2*3+quietTenants) // of weight 1
	var all []tenant
	for i := range s.Loud / 2 {
		// Without fair, the tenants with weight 1 get more, because they send more.
		all = append(all,
			tenant{name: fmt.Sprint("loud", i+1), role: light, weight: 1, rate: 2 * loudFactor * share},
			tenant{name: fmt.Sprint("double", i+1), role: heavy, weight: 2, rate: 1.5 * loudFactor * share})
	}
	for i := range quietTenants {
		all = append(all, tenant{name: fmt.Sprint("quiet", i+1), role: quiet, weight: 1, rate: share / quietDivisor})
	}
	return append(all, tenant{name: "newcomer", role: newcomer, weight: 1, rate: loudFactor * share, from: s.joinsAt()})
}
