package diagnose

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/transport/policy"
)

// Attributes says where a policy and an application have disagreed about who supplies an attribute.
func Attributes(policies []*policy.Policy, now time.Time) (findings []health.Finding) {
	for _, p := range policies {
		lastAt := p.CallbackWarnings()
		for _, warning := range slices.Sorted(maps.Keys(lastAt)) {
			age := now.Sub(lastAt[warning])
			sentence := strings.ToUpper(warning[:1]) + warning[1:]
			text := fmt.Sprintf("%s. The last such request was %v ago.", sentence, age.Round(time.Second))
			findings = append(findings, health.Attributes.Happened(lastAt[warning], text))
		}
		for _, ignored := range p.IgnoredHeaders() {
			findings = append(findings, health.Attributes.Holds("In policy "+p.Name+", "+ignored.Text+" "+ignored.Fix))
		}
	}
	return findings
}
