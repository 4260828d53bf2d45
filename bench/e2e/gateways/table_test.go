//go:build e2e

package gateways

import (
	"regexp"
	"slices"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/docs/manual"
)

// The columns of the table "What each proxy supports".
const (
	columnHeaders  = "Rate limit headers on allowed responses"
	columnDenial   = "A denial is the policy's"
	columnRedirect = "A denial can redirect"
	columnGRPC     = "A denied gRPC call gets"
	columnBodies   = "Policy can read bodies"
	columnOutage   = "If no node is reachable"
)

// denialsOf returns what the text below the table says about a proxy's denials, as further cells of its row.
func denialsOf(proxy string) map[string]string {
	row := map[string]string{columnDenial: "yes", columnRedirect: "yes", columnGRPC: "RESOURCE_EXHAUSTED"}
	switch proxy {
	case "ingress-nginx":
		row[columnDenial], row[columnRedirect], row[columnGRPC] = "no", "no", "PERMISSION_DENIED"
	case "Envoy's ratelimit filter":
		row[columnRedirect] = "no"
	case inFrontOfProxy:
		row[columnGRPC] = "not configured"
	}
	return row
}

var linkText = regexp.MustCompile(`\[(.*)\]`)

// readTable returns the cells by the name of the proxy and the column.
func readTable(t *testing.T) map[string]map[string]string {
	t.Helper()
	var columns []string
	table := map[string]map[string]string{}
	for line := range strings.Lines(manual.Section(t, "docs/guides/integrations.md", "What each proxy supports")) {
		cells := strings.Split(strings.Trim(line, "| \n"), " | ")
		switch {
		case strings.HasPrefix(line, "| Proxy |"):
			columns = cells
		case strings.HasPrefix(line, "| ["):
			proxy := linkText.FindStringSubmatch(cells[0])[1]
			row := denialsOf(proxy)
			for i := 1; i < len(cells); i++ {
				row[columns[i]] = cells[i]
			}
			table[proxy] = row
		}
	}
	return table
}

// report compares the result of a scenario with the table. evidence explains a difference.
func (g *gateway) report(t *testing.T, column, result string, evidence any) {
	t.Helper()
	if cell := readTable(t)[g.tableRow()][column]; cell != result {
		t.Errorf("%s: the result for %q is %q, but the manual says %q: %v", g.name, column, result, cell, evidence)
	}
}

func yesOrNo(b bool) string {
	if b {
		return "yes"
	}
	return "no"
}

func TestEveryCellOfTheTableIsTested(t *testing.T) {
	t.Parallel()
	recipes := slices.Concat(checkRecipes, rateLimitRecipes, proxyRecipes, otherProxyRecipes)
	tested := []string{columnHeaders, columnDenial, columnRedirect, columnGRPC, columnBodies, columnOutage}
	table := readTable(t)
	if len(table) == 0 {
		t.Fatal("the table has no rows")
	}
	for name, row := range table {
		if !slices.ContainsFunc(recipes, func(r recipe) bool { return r.tableRow() == name }) {
			t.Errorf("no recipe tests the row %q", name)
		}
		for column := range row {
			if !slices.Contains(tested, column) {
				t.Errorf("no scenario tests the column %q", column)
			}
		}
	}
}
