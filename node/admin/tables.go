package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/private/policy/tables"
)

// This file refreshes the tables that policies take from URLs, and reports on them.

// refreshTimeout is how long a refresh may take before the node responds. Commands wait a little longer.
const refreshTimeout = 18 * time.Second

// A TableRefresh is the body of POST /v1/tables/refresh. An empty name stands for all.
type TableRefresh struct {
	Policy       string `json:"policy,omitempty" want:"a name, such as \"api\""`
	Table        string `json:"table,omitempty" want:"a name, such as \"customers\""`
	AcceptShrink bool   `json:"accept_shrink,omitempty" want:"true or false"`
}

// RefreshedTables is the response to POST /v1/tables/refresh.
type RefreshedTables struct {
	Tables []RefreshedTable `json:"tables"`
}

// A RefreshedTable is a table that has been fetched.
type RefreshedTable struct {
	Policy  string `json:"policy"`
	Table   string `json:"table"`
	Rows    int    `json:"rows"`
	Changed bool   `json:"changed"`
	// Missed names the members that do not use this version yet, each with the reason. See tables.ParseMiss.
	Missed []string `json:"missed"`
	// Warnings are the likely mistakes in this version, which is in use all the same.
	Warnings []string `json:"warnings,omitempty"`
}

func (a *api) refreshTables(r *http.Request) (any, error) {
	var q TableRefresh
	if err := readJSON(r, &q); err != nil {
		return nil, err
	}
	if q.AcceptShrink && q.Table == "" {
		return nil, errors.New("name the table whose shrink you accept")
	}
	ctx, cancel := context.WithTimeout(r.Context(), refreshTimeout)
	defer cancel()
	results, err := a.RefreshTables(ctx, q.Policy, q.Table, q.AcceptShrink)
	if errors.Is(err, tables.ErrNoTable) {
		return nil, a.noSuchTable()
	} else if err != nil {
		return nil, problem(http.StatusServiceUnavailable, err.Error())
	}
	var response RefreshedTables
	var failures []string
	for _, t := range results {
		if t.Err != nil {
			failures = append(failures, fmt.Sprintf("cannot refresh table %s of policy %s: %v%s", t.Table, t.Policy, t.Err, shrinkAdvice(t.Table, t.Err)))
			continue
		}
		missed := []string{}
		for _, miss := range t.Missed {
			missed = append(missed, miss.String())
		}
		response.Tables = append(response.Tables, RefreshedTable{t.Policy, t.Table, t.Rows, t.IsChanged, missed, t.Warnings})
	}
	if failures != nil {
		for _, t := range response.Tables {
			failures = append(failures, fmt.Sprintf("table %s of policy %s was fetched, and has %d rows", t.Table, t.Policy, t.Rows))
		}
		return nil, problem(http.StatusConflict, strings.Join(failures, "; "))
	}
	return response, nil
}

func (a *api) noSuchTable() error {
	var names []string
	for _, p := range a.activePolicies() {
		for _, t := range tables.StatusOf(p) {
			names = append(names, t.Name+" of policy "+p.Name)
		}
	}
	if names == nil {
		return errors.New("no policy takes a table from a URL: reload or push a table that is a file")
	}
	return errors.New("no such table comes from a URL; there are: " + strings.Join(names, ", "))
}

func shrinkAdvice(table string, err error) string {
	if _, ok := errors.AsType[*tables.ShrinkError](err); !ok {
		return ""
	}
	return "; if that is intended, run stint table refresh " + table + " --accept-shrink"
}

// TableWarnings returns a warning for each table from a URL that has no rows, has likely mistakes, or cannot be refreshed.
func TableWarnings(policies []*policy.Policy, now time.Time) (warnings []string) {
	for _, p := range policies {
		for _, t := range tables.StatusOf(p) {
			switch {
			case !t.IsLoaded && t.Err == nil:
				warnings = append(warnings, fmt.Sprintf("Policy %s is still loading table %s, so failure_mode applies to the rules that need it.",
					p.Name, t.Name))
			case !t.IsLoaded:
				warnings = append(warnings, fmt.Sprintf("Policy %s cannot load table %s: %v%s. This node has no rows for it, "+
					"so failure_mode applies to the rules that need it.", p.Name, t.Name, t.Err, shrinkAdvice(t.Name, t.Err)))
			case t.Err != nil:
				warnings = append(warnings, fmt.Sprintf("Policy %s cannot refresh table %s: %v%s. The last good version stays in use. "+
					"It has %d rows, and is %v old.", p.Name, t.Name, t.Err, shrinkAdvice(t.Name, t.Err), t.Rows, now.Sub(t.Confirmed).Round(time.Second)))
			case t.Rows == 0:
				warnings = append(warnings, fmt.Sprintf("Table %s of policy %s has no rows, so it lists no caller. Check its source.", t.Name, p.Name))
			case len(t.Warnings) == 1:
				warnings = append(warnings, fmt.Sprintf("Table %s of policy %s has a likely mistake: %s.", t.Name, p.Name, t.Warnings[0]))
			case len(t.Warnings) > 1:
				warnings = append(warnings, fmt.Sprintf("Table %s of policy %s has %d likely mistakes, which stint table refresh %[1]s lists. "+
					"The first: %[4]s.", t.Name, p.Name, len(t.Warnings), t.Warnings[0]))
			}
		}
	}
	return warnings
}

func (a *api) collectTables(to scrape) {
	for _, p := range a.activePolicies() {
		loaded, failing, rows, age := map[string]bool{}, map[string]bool{}, map[string]int{}, map[string]float64{}
		for _, t := range tables.StatusOf(p) {
			loaded[t.Name], failing[t.Name] = t.IsLoaded, t.Err != nil
			if t.IsLoaded {
				rows[t.Name], age[t.Name] = t.Rows, time.Since(t.Confirmed).Seconds()
			}
		}
		if len(loaded) == 0 {
			continue
		}
		to := to.withLabels(p.Name)
		to.metric("policy_table_loaded",
			"1 once a lookup table has been loaded from its URL. While it is 0, failure_mode decides the requests that need the "+
				"table.",
			loaded, "policy", "table")
		to.metric("policy_table_failing", "1 if the last attempt to refresh a table from a URL failed.", failing, "policy", "table")
		to.metric("policy_table_rows", "Rows of a table from a URL.", rows, "policy", "table")
		to.metric("policy_table_age_seconds",
			"Time since any node last confirmed with a lookup table's URL that the version in use is current.",
			age, "policy", "table")
	}
}
