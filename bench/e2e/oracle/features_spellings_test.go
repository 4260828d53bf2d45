//go:build e2e

package oracle

import (
	"slices"
	"strings"
)

// This file adds other spellings of routes, and a rule that skips requests.

var spellingTexts = []string{"/index.php/account/reset", "/account/resets", "spellings-as-written.yaml"}

// otherSpellings are requests that the rule "routes" counts.
var otherSpellings = []string{
	"POST /Account/Reset", "POST /account/7?_method=DELETE", "POST /account/join", "POST /account/reset.json", "POST /index.php/account/reset",
}

var lookalikeRequests = []string{
	"POST /account/resets", "GET /account/page.js", "GET /account/page.csv", "POST /account/7?payment_method=DELETE",
}

func spellingsPolicy() object {
	return object{
		"name": "shop", "key": []string{"ip"}, "attributes": object{"customer": object{"query": "customer"}},
		"rules": object{
			"routes": object{"match": []string{"POST /account/reset", "POST /account/join/", "DELETE /account/{id}", "GET /account/page"}, "limits": "4/7h"},
			"export": object{"match": "GET /account/page.csv", "limits": "5/17h"},
			"quota":  object{"match": "/metered", "key": []string{"customer"}, "limits": "3/11h"},
			"rest":   object{"match": "otherwise", "when": `request.path == "/metered"`, "limits": "2/13h"},
		},
	}
}

// addSpellings replaces the scenario's policy, which an earlier push may have changed.
func (g *generator) addSpellings() {
	if !g.chance(30) {
		return
	}
	file, policy := "spellings.yaml", spellingsPolicy()
	if g.chance(30) {
		file = "spellings-as-written.yaml"
		policy["ignore_case"], policy["method_override"] = false, false
	}
	g.files[file] = toYAML(policy)
	g.addCommand(asProse, "policy", "push", file)
	metered := []string{"GET /metered", "GET /metered?customer=ann"}
	for _, line := range slices.Concat(lookalikeRequests, otherSpellings, slices.Repeat(metered, 4)) {
		method, path, _ := strings.Cut(line, " ")
		g.steps = append(g.steps, step{check: object{"attributes": object{"ip": "203.0.113.200", "method": method, "path": path}}})
	}
}
