// Package hooks has what Stint's node and integrations need of a policy and its users do not. It
// keeps these names out of package policy, whose exported names are kept for ever. It is not stable.
package hooks

import (
	"fmt"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport/internal/engine/jwt"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/internal/bridge"
)

// Policy returns the hooks of a policy. It does not allocate.
func Policy(p *policy.Policy) bridge.Policy { return bridge.OfPolicy(p) }

// Plan returns the hooks of a plan. It does not allocate.
func Plan(plan *policy.Plan) bridge.Plan { return bridge.OfPlan(plan) }

// A Callback describes the function with which an application supplies attributes.
type Callback = request.Callback

// A Stream is what the policies know of a WebSocket or a gRPC stream.
type Stream = bridge.Stream

// RejectedTokens says that a policy rejects most well-formed tokens.
type RejectedTokens = bridge.RejectedTokens

// ReportMisses makes a cache keep rejected tokens, and call report for the periods in which real ones
// went unidentified. report must not block. Call ReportMisses before the cache is used.
func ReportMisses(cache *policy.TokenCache, report func(since, until time.Time)) {
	jwt.ReportMisses(cache, report)
}

// CheckCustomerValue returns an error unless one of the policies has an attribute of this name that
// CustomerValues can return.
func CheckCustomerValue(policies []*policy.Policy, name string) error {
	var known []string
	for _, p := range policies {
		for _, attribute := range Policy(p).CustomerAttributes() {
			if !slices.Contains(known, attribute) {
				known = append(known, attribute)
			}
		}
	}
	if slices.Contains(known, name) {
		return nil
	}
	return fmt.Errorf("%.64q is not an attribute, or is secret (the policies have: %s). "+
		"For a column of a table, add an attribute such as { table: customers, by: customer, column: NAME }", name, strings.Join(known, ", "))
}
