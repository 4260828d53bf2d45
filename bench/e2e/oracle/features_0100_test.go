//go:build e2e

package oracle

// This file adds the features of 0.10.0 to a scenario that 0.9.0 could run.

var featuresOf0100 = []string{"_method=DELETE", "rules --strict"}

// addFeaturesOf0100 pushes a policy of its own, because the scenario's may have been replaced.
func (g *generator) addFeaturesOf0100() {
	if !g.chance(30) {
		return
	}
	g.files["items.yaml"] = toYAML(object{
		"name": "items", "key": []string{"ip"}, "method_override": true,
		"rules": object{
			"all":     object{"limits": "900/5h"},
			"deletes": object{"match": "DELETE /api/items", "limits": "2/7h"},
			"orders":  object{"match": "/orders", "limits": "9/11h"}, // it lacks the prefix of the traffic
		},
	})
	g.addCommand(asProse, "policy", "push", "items.yaml")
	send := func(times int, method, target string) {
		for range times {
			g.steps = append(g.steps, step{check: object{"attributes": object{"ip": "203.0.113.100", "method": method, "path": target}}})
		}
	}
	send(3, "POST", "/api/items?_method=DELETE")
	send(1, "POST", "/api/items?method=DELETE")
	// The wording of a finding may change, so the report is compared before it has one.
	g.addQuery(asJSON, "rules", "--json")
	send(pick(g, 2, 25), "GET", "/api/orders") // a finding needs 20 requests
	g.addQuery(asProse, "rules", "--strict")
}
