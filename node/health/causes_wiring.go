package health

import (
	"time"
)

// Mistakes in how Stint is connected to an API.
var (
	SharedAddress = declare(Cause{
		Name:     "shared-address",
		Severity: Warning,
		Summary:  "all clients of a gateway count as one address",
		Advice: "Have the gateway send X-Forwarded-For, and list it in the policy's client_ip.trusted_proxies, or with --limit in --trusted-proxies. " +
			"Then run stint verify.",
		ClearsAfter: 15 * time.Minute,
	})
	NoResponse = declare(Cause{
		Name:        "no-response",
		Severity:    Warning,
		Summary:     "a rule needs the response, but its integration sees only requests",
		Advice:      "Use stint proxy, ext_proc or middleware, or remove that setting from the rule.",
		ClearsAfter: 15 * time.Minute,
	})
	CountedTwice = declare(Cause{
		Name:        "counted-twice",
		Severity:    Warning,
		Summary:     "stint proxy and the middleware behind it apply the same policy",
		Advice:      "Remove one of them, or give each a policy of its own.",
		ClearsAfter: 15 * time.Minute,
	})
)
