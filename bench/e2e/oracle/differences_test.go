//go:build e2e

package oracle

import (
	"slices"
	"strings"
)

// differences are the deliberate changes since the last release. Each must correct a wrong result.
var differences = []*difference{
	{reason: "otherwise does not give way to a rule for all requests", rewrite: replaceDeadOtherwise},
	{
		reason:           "what was a note about a wrong limit is a warning, and fails --strict",
		changesNoCounter: true,
		accepts: func(m *mismatch, field string) bool {
			isStrictCheck := slices.Contains(m.step.command, "check") && slices.Contains(m.step.command, "--strict")
			return isStrictCheck && field == "exit" && m.older.fields["exit"].text == "0" && m.newer.fields["exit"].text == "1"
		},
	},
	{reason: "an unlimited plan spares logins and blocked routes", rewrite: limitPartners},
	{
		reason:           "a report of a period that no node knows is not complete",
		changesNoCounter: true,
		accepts: func(m *mismatch, field string) bool {
			return (field == "complete" || field == "exit") && strings.Contains(m.newer.remark, firstGapIs+"no-history@")
		},
	},
	untrustedHeadersChooseNoKey,
	explainShowsTheSendersKey,
}

// replaceDeadOtherwise gives a route to an `otherwise` that stands beside a rule for all requests.
func replaceDeadOtherwise(forOlder, forNewer *scenario) {
	for _, s := range []*scenario{forOlder, forNewer} {
		route, _ := s.rules()["route"].(object)
		hasFallbackKey := len(s.policy["key"].([]string)) > 1
		for _, rule := range s.rules() {
			isForAll := hasFallbackKey && rule.(object)["match"] == nil && rule.(object)["when"] == nil
			if isForAll && route["match"] == "otherwise" {
				route["match"] = "/items/"
			}
		}
	}
}

// limitPartners gives a high limit to an unlimited plan, if there is a rule that it may spare.
func limitPartners(forOlder, forNewer *scenario) {
	for _, s := range []*scenario{forOlder, forNewer} {
		partners, _ := s.rules()["partners"].(object)
		for _, rule := range s.rules() {
			r := rule.(object)
			if partners["limits"] == "unlimited" && (r["match"] != nil || r["outcomes"] != nil || r["limits"] == "blocked") {
				partners["limits"], partners["key"] = "1000/999h", []string{"ip"}
			}
		}
	}
}
