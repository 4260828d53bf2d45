package usagehistory

import (
	"maps"
	"slices"

	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// This file gives a row the columns that were booked with its usage.

// A RowPart is the usage of a row that was booked with the same values in the report's columns.
type RowPart struct {
	Columns   map[string]string `json:"columns,omitempty"`
	Hits      int64             `json:"hits"`
	Estimated int64             `json:"estimated_hits,omitempty"`
}

// keepColumns drops all other columns from entries, so that a change in one of those divides no row.
func keepColumns(entries []usage.Entry, names []string) {
	var kept []byte
	for i := range entries {
		e := &entries[i]
		shares := e.Shares()
		if len(shares) == 0 {
			continue
		}
		e.Detail.Shares = nil
		for _, s := range shares {
			kept = kept[:0]
			for name, value := range lifetime.Columns(s.Columns) {
				if slices.Contains(names, name) {
					kept = lifetime.AppendColumn(kept, name, []byte(value))
				}
			}
			if len(kept) > 0 {
				s.Columns = string(kept)
				e.Detail.AddShare(s)
			}
		}
		if len(e.Detail.Shares)+len(e.Detail.Losses) == 0 {
			e.Detail = nil
		}
	}
}

// setColumns sets the columns of a row, and its parts if they have changed. later has the shares of its
// customer after the period.
func (g *reporter) setColumns(row *ExportedRow, shares, later []usage.Share) {
	slices.SortFunc(shares, byOrder)
	defaults := g.defaultColumns(row, shares, later)
	unshared := usage.Share{Hits: row.Hits, Estimated: row.Estimated}
	for _, s := range shares {
		unshared.Hits -= s.Hits
		unshared.Estimated -= s.Estimated
	}
	var parts []RowPart
	for _, s := range slices.Concat([]usage.Share{unshared}, shares) {
		part := RowPart{Columns: maps.Clone(defaults), Hits: s.Hits, Estimated: s.Estimated}
		maps.Insert(part.Columns, lifetime.Columns(s.Columns))
		maps.DeleteFunc(part.Columns, func(_, value string) bool { return value == "" })
		parts = appendPart(parts, part)
	}
	row.Columns = parts[len(parts)-1].Columns
	parts = slices.DeleteFunc(parts, func(p RowPart) bool { return p.Hits == 0 && p.Estimated == 0 })
	for i, p := range parts {
		if i == 0 || len(p.Columns) > 0 { // requests after a customer has left must not hide who they were
			row.Columns = p.Columns
		}
	}
	if len(parts) > 1 {
		row.Parts = parts
	}
}

// appendPart appends a part, together with any earlier one that has the same columns.
func appendPart(parts []RowPart, p RowPart) []RowPart {
	if i := slices.IndexFunc(parts, func(other RowPart) bool { return maps.Equal(other.Columns, p.Columns) }); i >= 0 {
		p.Hits += parts[i].Hits
		p.Estimated += parts[i].Estimated
		parts = slices.Delete(parts, i, i+1)
	}
	return append(parts, p)
}

// defaultColumns returns the values for usage that was booked without a column, by an earlier release or before
// the policy had it. Those are the first that were booked afterward, or else today's.
func (g *reporter) defaultColumns(row *ExportedRow, shares, later []usage.Share) map[string]string {
	slices.SortFunc(later, byOrder)
	values := map[string]string{}
	for _, s := range slices.Backward(slices.Concat(shares, later)) {
		maps.Insert(values, lifetime.Columns(s.Columns))
	}
	unknown := slices.DeleteFunc(slices.Clone(g.Columns), func(name string) bool {
		_, isBooked := values[name]
		return isBooked
	})
	if len(unknown) > 0 && g.Tables != nil {
		maps.Copy(values, g.Tables.Values(row.Key, row.Rule, unknown))
	}
	return values
}
