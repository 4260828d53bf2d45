//go:build e2e

package oracle

import "strings"

// differencesFrom060 are the deliberate changes of 0.7.0. They matter only with -old 3430809e or earlier.
var differencesFrom060 = []*difference{
	{
		after:  "3430809e",
		reason: "A lockout that resets runs from the last attempt, so that attempt reports an earlier reset.",
		accepts: func(m *mismatch, field string) bool {
			login, _ := m.scenario.rules()["login"].(object)
			lockout, _ := login["lockout"].(object)
			prefix, isReset := strings.CutSuffix(field, "-Reset")
			if lockout["reset"] != true || !isReset {
				return false
			}
			older, newer := m.counts(field)
			return m.changes(prefix+"-Remaining", "0", "0") && newer < older
		},
	},
}
