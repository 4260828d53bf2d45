//go:build e2e

package oracle

import (
	"maps"
	"slices"
	"strings"
)

// differencesFrom040 are the deliberate changes of 0.5.0. They matter only with -old 9ba4bdf0.
var differencesFrom040 = []*difference{
	{
		after:  "9ba4bdf0",
		reason: "Tables can be JSON objects, or lists of addresses.",
		rewrite: func(forOlder, _ *scenario) {
			forOlder.useCSV("customers")
			forOlder.useCSV("partners")
		},
	},
	{
		after:  "9ba4bdf0",
		reason: "The middleware sends the nodes headers and bodies, and reports responses.",
		rewrite: func(forOlder, forNewer *scenario) {
			if forNewer.via.isMiddleware() {
				keepToWhatMiddlewareOf040Sees(forOlder)
				keepToWhatMiddlewareOf040Sees(forNewer)
			}
		},
	},
	{
		after:   "9ba4bdf0",
		reason:  "A table's dates can have any usual form.",
		rewrite: func(forOlder, _ *scenario) { forOlder.splitDates() },
	},
	{
		after:  "9ba4bdf0",
		reason: "The rate limit headers of a response include the cost in its header, instead of the estimate.",
		rewrite: func(forOlder, forNewer *scenario) {
			for _, s := range []*scenario{forOlder, forNewer} {
				if s.via == viaProxy && strings.Contains(toJSON(s.rules()), `"answer"`) {
					for _, r := range s.requests() {
						r.cost = estimatedCost
					}
				}
			}
		},
	},
	{
		after:   "9ba4bdf0",
		reason:  "A usage report covers exactly the period that was asked for.",
		accepts: func(m *mismatch, field string) bool { return m.step.isUsage() && (field == "from" || field == "to") },
	},
	{
		after:  "9ba4bdf0",
		reason: "A usage report fails for an unknown rule or policy.",
		accepts: func(m *mismatch, field string) bool {
			return m.step.isUsage() && strings.Contains(m.step.String(), "=nosuch") && (field == "exit" || field == "status")
		},
	},
	{
		after:  "9ba4bdf0",
		reason: "stint usage --strict fails for a period that it cannot cover exactly.",
		accepts: func(m *mismatch, field string) bool {
			return m.changes(field, "0", "1") && strings.Contains(m.newer.remark, "not exactly the one that you asked for")
		},
	},
	{
		after:  "9ba4bdf0",
		reason: "A shadow rule books no request that a rule with another key denies.",
		accepts: func(m *mismatch, field string) bool {
			older, newer := m.counts(field)
			return strings.HasSuffix(field, ": would_deny") && newer < older
		},
	},
	{
		after:  "9ba4bdf0",
		reason: "A usage report includes unlimited customers.",
		accepts: func(m *mismatch, field string) bool {
			older, newer := m.counts(field)
			return m.scenario.mentions("unlimited") && newer > older && (strings.HasSuffix(field, ": allowed") || strings.HasSuffix(field, ": hits"))
		},
	},
	{
		after:  "9ba4bdf0",
		reason: "A settlement without a reservation makes a report incomplete only after a failover.",
		accepts: func(m *mismatch, field string) bool {
			return m.step.isUsage() && m.scenario.mentions(`"settle"`) &&
				(m.changes(field, "false", "true") || (field == "exit" && m.changes(field, "1", "0")) || strings.HasSuffix(field, "inline: hits_error"))
		},
	},
}

// keepToWhatMiddlewareOf040Sees removes all headers, except those that a client forges for the
// callback's attributes.
func keepToWhatMiddlewareOf040Sees(s *scenario) {
	for _, r := range s.requests() {
		r.body = ""
		maps.DeleteFunc(r.headers, func(name, _ string) bool {
			return !slices.ContainsFunc(s.supplied, func(attribute string) bool { return headerOf[attribute] == name })
		})
	}
	for _, rule := range s.rules() {
		rule := rule.(object)
		delete(rule, "outcomes")
		delete(rule, "shadow") // for Stint-Would-Deny
		if cost, ok := rule["cost"].(object); ok && cost["answer"] != nil {
			rule["cost"] = estimatedCost
		}
	}
}
