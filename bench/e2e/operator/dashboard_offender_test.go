//go:build e2e

package operator

import (
	"fmt"
	"strings"
	"testing"
)

// A folded network shows the few addresses that are denied. If most are denied, it stays one row.
func TestDashboardShowsTheOffenderInANetwork(t *testing.T) {
	t.Parallel()
	var entries []string
	add := func(ip string, denied int) {
		entries = append(entries, fmt.Sprintf(`{"key":"ip=%s","rule":"all","allowed":10,"denied":%d}`, ip, denied))
	}
	add("203.0.113.200", 500)
	for i := range 88 {
		add(fmt.Sprint("203.0.113.", i), 0)
	}
	for i := range 4 {
		add(fmt.Sprint("198.51.100.", i), 20)
	}
	answers := map[string]string{
		"/v1/steering": `{"records":[]}`, "/v1/members": calmMembers, "/v1/usage": `{"periods":[]}`, "/v1/top": topWith(entries...),
	}
	text := chromium(t)(dashboardOver(t, useDashboard+`report(rows().map(row => row.match(/^\S+( ▸ \d+ addresses)?/)[0]).join("; ")); })`,
		func(path string) string { return answers[path] }))
	for _, want := range []string{
		`data-report="ip=203.0.113.0/24 ▸ 89 addresses; ip=203.0.113.200; ip=198.51.100.0/24 ▸ 4 addresses"`, "all, 1 of them limited",
	} {
		if !strings.Contains(text, want) {
			t.Errorf("the page does not say %q:\n%s", want, text)
		}
	}
}
