//go:build e2e

package oracle

import (
	"slices"
	"strings"
)

// differencesFrom050 are the deliberate changes of 0.6.0. They matter only with -old add7aed7 or earlier.
var differencesFrom050 = []*difference{
	{
		after:  "add7aed7",
		reason: "What a table or an expression derives from the callback's attribute is trusted.",
		rewrite: func(forOlder, _ *scenario) {
			if len(forOlder.supplied) == 0 || forOlder.trustsClient() {
				return
			}
			// The older side trusts what it derives from a query parameter.
			sources, isList := forOlder.attributes()["customer"].([]any)
			if !isList {
				sources = []any{forOlder.attributes()["customer"]}
			}
			if first := sources[0].(object); first["header"] == headerOf["customer"] {
				unsent := object{"query": "unsent", "lower": first["lower"] == true}
				forOlder.servedAttributes = object{"customer": append([]any{unsent}, sources[1:]...)}
			}
		},
	},
	{
		after:  "add7aed7",
		reason: "A name that the callback returns as undefined is not read from the request, nor one that it leaves out from a header.",
		rewrite: func(forOlder, _ *scenario) {
			forOlder.eachWithNames(func(r *request, named map[string]bool) {
				for name := range named {
					if value, isReturned := r.session[name]; !isReturned {
						delete(r.headers, headerOf[name])
					} else if value == nil {
						r.unsend(name)
					}
				}
			})
		},
	},
	{
		after:  "add7aed7",
		reason: "Before the callback's first name, a key takes no header, and no proxy is trusted.",
		rewrite: func(forOlder, forNewer *scenario) {
			for _, s := range []*scenario{forOlder, forNewer} {
				if len(s.supplied) == 0 {
					return
				}
				isPlanAKey := strings.Contains(toJSON(s.rules()), `"key":["plan"]`)
				s.eachWithNames(func(r *request, named map[string]bool) {
					for name, header := range headerOf {
						isKey := name == "customer" || (name == "plan" && isPlanAKey)
						if len(named) == 0 && (isKey || s.trustsClient()) {
							delete(r.headers, header)
						}
					}
				})
			}
		},
	},
	{
		after:  "add7aed7",
		reason: "A table's date serves renews_on and an expression at once.",
		rewrite: func(forOlder, _ *scenario) {
			if strings.Count(toJSON(forOlder.rules()), "started") > 1 {
				forOlder.splitDates()
			}
		},
	},
	{
		after:  "add7aed7",
		reason: "A list of addresses has the whole range from start_ip to end_ip.",
		rewrite: func(forOlder, _ *scenario) {
			if strings.Contains(forOlder.files["partners.json"], "start_ip") {
				forOlder.useCSV("partners")
			}
		},
	},
	{
		after:  "add7aed7",
		reason: "A usage report for a time with seconds covers a longer period, instead of being refused.",
		accepts: func(m *mismatch, field string) bool {
			return strings.Contains(m.older.remark, "usage is kept by the minute") && m.isNoLongerRefused(field)
		},
	},
	{
		after:  "add7aed7",
		reason: "A usage report for an unknown rule or policy is empty, instead of being refused.",
		accepts: func(m *mismatch, field string) bool {
			return m.step.isUsage() && strings.Contains(m.step.String(), "=nosuch") && m.isNoLongerRefused(field)
		},
	},
	{
		after:  "add7aed7",
		reason: "An override can be unlimited, instead of being refused.",
		accepts: func(m *mismatch, field string) bool {
			return slices.Contains(m.step.command, "override") && slices.Contains(m.step.command, "unlimited") && m.changes(field, "2", "0")
		},
	},
}

// isNoLongerRefused reports whether the newer side gives an inexact report, which fails only --strict.
func (m *mismatch) isNoLongerRefused(field string) bool {
	if field == "status" {
		return m.changes(field, "400", "200")
	}
	want := "0"
	if slices.Contains(m.step.command, "--strict") {
		want = "1"
	}
	return field == "exit" && m.newer.fields[field].text == want
}
