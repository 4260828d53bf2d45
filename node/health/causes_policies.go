package health

import (
	"time"
)

// What keeps policies, or an operator's changes, from applying as they are written.
var (
	Reload = declare(Cause{
		Name:     "reload",
		Severity: Warning,
		Summary:  "changed files are invalid and not in use",
		Advice:   "Correct the error that the log names, and send the node SIGHUP.",
		Alerts:   []string{"StintPolicyNotReloaded", "StintTokensNotReloaded", "StintCertificateEnds"},
	})
	Pushed = declare(Cause{
		Name:     "pushed",
		Severity: Warning,
		Summary:  "edited policy files have no effect because of a push, or a push was rejected",
		Advice:   "Push the correct files, or return to the nodes' own files.",
		Alerts:   []string{warningAlert, "StintPushRefused"},
	})
	DefaultPolicy = declare(Cause{
		Name:     "default-policy",
		Severity: Warning,
		Summary:  "a proxy has no policy, or a default policy is missing",
		Advice:   "Push the policy, or restart the node with another --policy or --default-policy.",
	})
	PoliciesDiffer = declare(Cause{
		Name:     "policies-differ",
		Severity: Warning,
		Summary:  "members enforce different policies",
		Advice:   "Run stint members to see which, and load the same files on every node.",
		After:    5 * time.Minute, // a deploy or a mounted volume reaches the nodes one by one
		Alerts:   []string{"StintPoliciesDiffer"},
	})
	PolicyTable = declare(Cause{
		Name:     "policy-table",
		Severity: Warning,
		Summary:  "a table from a URL is missing, stale or empty, or has a likely mistake",
		Advice:   "Check its source, then run stint table refresh.",
		Alerts:   []string{warningAlert, "StintTableStale", "StintTableMissing"},
	})
	JWTKeys = declare(Cause{
		Name:     "jwt-keys",
		Severity: Warning,
		Summary:  "the keys of a JWT issuer are unavailable",
		Advice:   "Check the issuer's address or file in the policy.",
		Alerts:   []string{"StintJWTKeysFailing", "StintJWTKeysMissing"},
	})
	JWTRejected = declare(Cause{
		Name:     "jwt-rejected",
		Severity: Warning,
		Summary:  "a policy rejects most JWTs",
		Advice:   "Check the policy's jwt section.",
		Alerts:   []string{"StintJWTRejected"},
	})
	JWTThrottled = declare(Cause{
		Name:        "jwt-throttled",
		Severity:    Warning,
		Summary:     "a flood of invalid JWTs delays valid ones",
		Advice:      "Find the sender with stint top, and block it in front of Stint.",
		After:       time.Minute,
		ClearsAfter: time.Minute,
		Alerts:      []string{"StintJWTThrottled"},
	})
	AIUsage = declare(Cause{
		Name:        "ai-usage",
		Severity:    Warning,
		Summary:     "the cost of some responses is estimated or assumed",
		Advice:      "Check the rule's cost and its prices, and exempt routes that run no model.",
		ClearsAfter: 25 * time.Hour, // outlasts the pause between two daily billing jobs
	})
	Attributes = declare(Cause{
		Name:        "attributes",
		Severity:    Warning,
		Summary:     "a policy and an application disagree about who supplies an attribute",
		Advice:      "Declare the attribute as the warning says.",
		ClearsAfter: 25 * time.Hour, // some occur only when a worker starts, and deploys may be daily
	})
	RuleNames = declare(Cause{
		Name:     "rule-names",
		Severity: Warning,
		Summary:  "limits in code use too many rule names",
		Advice:   "Keep URLs and callers out of the names, then restart the nodes one by one.",
	})
	RuleClash = declare(Cause{
		Name:        "rule-clash",
		Severity:    Warning,
		Summary:     "two applications use one name for different limits in code",
		Advice:      "Unless a deploy is changing the limit, give each application its own key_prefix, or each limit its own name.",
		After:       time.Minute,
		ClearsAfter: 5 * time.Minute,
	})
	Unmatched = declare(Cause{
		Name:     "unmatched",
		Severity: Warning,
		Summary:  "overrides or blocks match nothing",
		Advice:   "Run stint override list to see which. Set them again for the new rules, and remove the old ones.",
	})
	Shadow = declare(Cause{
		Name:     "shadow",
		Severity: Warning,
		Summary:  "limits are in shadow mode, and deny nothing",
		Advice:   "To enforce them now, run stint shadow stop.",
		Alerts:   []string{"StintShadowModeLasts"},
	})
)
