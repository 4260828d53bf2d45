package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/health/diagnose"
	"github.com/stint-limiter/stint/transport/policy/table/tablesync"
)

// This file refreshes the tables that policies take from URLs, and reports on them.

// refreshTimeout is how long a refresh may take before the node responds. Commands wait a little longer.
const refreshTimeout = 18 * time.Second

func (a *api) refreshTables(r *http.Request) (any, error) {
	var q adminapi.TableRefresh
	if err := readJSON(r, &q); err != nil {
		return nil, err
	}
	if q.AcceptShrink && q.Table == "" {
		return nil, errors.New("name the table whose shrink you accept")
	}
	ctx, cancel := context.WithTimeout(r.Context(), refreshTimeout)
	defer cancel()
	results, err := a.RefreshTables(ctx, q.Policy, q.Table, q.AcceptShrink)
	if errors.Is(err, tablesync.ErrNoTable) {
		return nil, a.noSuchTable(q.AcceptShrink)
	} else if err != nil {
		return nil, problem(http.StatusServiceUnavailable, err.Error())
	}
	var response adminapi.RefreshedTables
	var failures []string
	for _, t := range results {
		if t.Err != nil {
			failures = append(failures, fmt.Sprintf("cannot refresh table %s of policy %s: %v%s", t.Table, t.Policy, t.Err, diagnose.ShrinkAdvice(t.Table, t.Err)))
			continue
		}
		missed := []string{}
		for _, miss := range t.Missed {
			missed = append(missed, miss.String())
		}
		response.Tables = append(response.Tables, adminapi.RefreshedTable{
			Policy: t.Policy, Table: t.Table, Rows: t.Rows, Changed: t.IsChanged, Missed: missed, Warnings: t.Warnings,
		})
	}
	if failures != nil {
		for _, t := range response.Tables {
			failures = append(failures, fmt.Sprintf("table %s of policy %s was fetched, and has %d rows", t.Table, t.Policy, t.Rows))
		}
		return nil, problem(http.StatusConflict, strings.Join(failures, "; "))
	}
	return response, nil
}

func (a *api) noSuchTable(acceptsShrink bool) error {
	var names []string
	for _, p := range a.Policies() {
		for _, t := range tablesync.StatusOf(p.Tables()) {
			names = append(names, t.Name+" of policy "+p.Name)
		}
	}
	if names == nil && acceptsShrink {
		return errors.New("no node has refused a reload of this table, and no policy takes a table from a URL: reload the file first")
	}
	if names == nil {
		return errors.New("no policy takes a table from a URL: reload or push a table that is a file")
	}
	return errors.New("no such table comes from a URL; there are: " + strings.Join(names, ", "))
}
