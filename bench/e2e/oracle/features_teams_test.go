//go:build e2e

package oracle

import "fmt"

// This file adds the extent of an override, the denials of a caller, and the pushes of several teams.

var (
	extentTexts = []string{"--replace-all", "explain customer=extent"}
	teamTexts   = []string{"--remove=blog", "--own-files", "policy remove", "rollback cms"}
)

// addExtents replaces the scenario's policy, which an earlier push may have changed.
func (g *generator) addExtents() {
	if !g.chance(30) {
		return
	}
	g.files["extents.yaml"] = toYAML(object{
		"name": "shop", "key": []string{"customer"}, "attributes": object{"customer": object{"header": headerOf["customer"]}},
		"rules": object{
			"all":    object{"limits": pick(g, []string{"2/5h"}, []string{"2/5h", "7/11h"})},
			"export": object{"match": "/export", "limits": pick(g, "1/5h", "1/13h")},
		},
	})
	g.addCommand(asProse, "policy", "push", "extents.yaml")
	const key = "customer=extent"
	for _, path := range []string{"/", "/export"} {
		override := []string{"override", "set", key, fmt.Sprint(g.between(3, 9), pick(g, "/5h", "/5h", "/17h"))}
		override = append(override, pick(g, nil, nil, []string{"--replace-all"}, []string{"--keep-others"}, []string{"--rule=export"})...)
		g.addEach(step{check: object{"attributes": object{"customer": "extent", "method": "GET", "path": path}}}, override)
	}
	g.addQuery(asJSON, "explain", key, "--json")
}

// addTeams pushes more policies beside the scenario's, so it must come last.
func (g *generator) addTeams() {
	if !g.chance(30) {
		return
	}
	for _, version := range []struct {
		name          string
		number, limit int
	}{{"cms", 1, 3}, {"cms", 2, 4}, {"cms", 3, 5}, {"blog", 1, 6}, {"news", 1, 7}, {"shop", 1, 8}} {
		rule := object{"key": []string{"ip"}, "limits": fmt.Sprint(version.limit, "/19h")}
		g.files[fmt.Sprintf("%s-%d.yaml", version.name, version.number)] = toYAML(object{"name": version.name, "rules": object{"all": rule}})
	}
	for _, command := range [][]string{
		{"push", "cms-1.yaml", "blog-1.yaml"},
		{"push", "shop-1.yaml"},
		{"push", "cms-2.yaml"},
		{"push", "cms-3.yaml"},
		{"rollback", "cms"},
		{"push", "news-1.yaml", "--remove=blog"},
		pick(g, []string{"rollback", "news"}, []string{"rollback", "blog"}, []string{"remove", "news"}),
		{"rollback", "cms"},
		{"push", "--own-files", pick(g, "shop", "cms")},
	} {
		g.addCommand(asProse, append([]string{"policy"}, command...)...)
		for _, name := range []string{"", "cms", "blog", "news"} {
			peek := object{"attributes": object{"ip": "203.0.113.201"}, "hits": 0}
			if name != "" {
				peek["policy"] = name
			}
			g.steps = append(g.steps, step{check: peek, readsOnly: true})
		}
	}
	g.addQuery(asProse, "policy", "list")
}
