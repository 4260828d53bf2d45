// Package bridge lets package hooks reach what package policy does not export. Package policy sets
// the variables when it is initialized.
package bridge

import (
	"net/netip"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/lifetime"
)

var (
	// OfPolicy takes a *policy.Policy.
	OfPolicy func(policy any) Policy
	// OfPlan takes a *policy.Plan.
	OfPlan func(plan any) Plan
)

// Policy is what Stint's own packages ask of a policy, beyond its public methods.
type Policy interface {
	Messages

	// BillingMonth returns the monthly quota whose windows are a customer's billing periods under a rule.
	// That is the rule's own, or else that of another rule for this key, or else the calendar month in
	// the policy's time zone. It returns an error if the rule's billing day comes with each request.
	BillingMonth(key, ruleName string, now bucket.Instant) (bucket.Limit, error)

	// LacksBillingRow reports whether the billing day of a key that has usage under a rule comes from a
	// table without a row for it. hadRow says that the rule no longer applies to the key, so the row was
	// removed. Otherwise the key may never have had one.
	LacksBillingRow(key, ruleName string, now bucket.Instant) (lacks, hadRow bool)

	// CustomerValues returns the values that some attributes have for the customer with this key. It omits
	// those that are absent or secret.
	CustomerValues(key string, names []string) map[string]string

	// CustomerAttributes returns the names of the attributes that CustomerValues can return.
	CustomerAttributes() (names []string)

	// MayCount reports whether a rule can have usage under a key. It is false only if the rule is known to
	// count by other attributes.
	MayCount(key, ruleName string) bool

	// HasUnlimitedPlan reports whether an unlimited rule applies to all requests of the caller with this
	// key. No rule then counts by the key, but it has usage.
	HasUnlimitedPlan(key string) bool

	// ApplicationAttributes returns the names of the attributes that have `application: true`.
	ApplicationAttributes() []string

	// CallbackWarning says what to change if the policy and the middleware that has sent r disagree about
	// who supplies an attribute. Otherwise it returns "".
	CallbackWarning(r *request.Request) string

	// LocalRules returns the names of the rules that have `regions: local`.
	LocalRules() []string

	// ListsPeer is like TrustsPeer, but ignores `private` and a number of proxies.
	ListsPeer(peer netip.Addr) bool

	// ReviewRejectedTokens verifies the tokens that policies of this name have rejected again, if the keys
	// or the `jwt` section have changed. The TokenCache reports those that prove to be real. isLast says
	// that the process is about to end. Call it periodically, which also keeps RejectedTokens accurate.
	ReviewRejectedTokens(isLast bool)

	// RejectedTokens returns nil unless the policy rejects most well-formed tokens.
	RejectedTokens() *RejectedTokens

	// ValidClaims returns the claims of each valid token of a request, as values for Request.Claims. They
	// identify a long request after its token has expired or its key was withdrawn.
	ValidClaims(r *request.Request, now bucket.Instant) (all [][]byte)
}

// Plan is what Stint's own packages ask of a plan, beyond its public methods.
type Plan interface {
	// Route names the endpoint of the request that was just planned, without the values in its path.
	// path is that of a pattern if one matched the whole path, such as /items/{id}. Otherwise it is a
	// guess, such as /items/*, or "" if the request has no path.
	Route() (method, path string, isPattern bool)

	// LackedSize reports whether an expression read request.size, which the integration had not reported.
	LackedSize() bool

	// UnlimitedUses returns the rules that let the request pass without a check, for its record. They are
	// valid until the plan is reused.
	UnlimitedUses() []lifetime.Unlimited
}

// RejectedTokens says that a policy rejects most well-formed tokens, as it does if it names the wrong
// issuer, audience or keys. Any client can choose the texts that come from tokens.
type RejectedTokens struct {
	// Rejected and Valid count the tokens of the last minute or two.
	Rejected, Valid uint64
	// Result is the commonest result, such as wrong-issuer.
	Result string
	// Have is the issuer and audience of those tokens, and Expected those of the policy.
	Have, Expected string
}
