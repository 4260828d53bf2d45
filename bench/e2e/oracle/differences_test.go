//go:build e2e

package oracle

import "fmt"

// differences are the deliberate changes since the last release. Each must correct a wrong result.
var differences = []*difference{
	{
		after:  "2fbc6eb8",
		reason: "the requests of one address without a status make no finding, because they may be a scanner's",
		rewrite: func(forOlder, forNewer *scenario) {
			for _, s := range []*scenario{forOlder, forNewer} {
				for i, step := range s.steps {
					if given, ok := step.check["attributes"].(object); ok && given["ip"] == "203.0.113.100" && given["path"] == "/api/orders" {
						given["ip"] = fmt.Sprint("203.0.113.", 100+i%2)
					}
				}
			}
		},
	},
}
