package portal

import (
	"context"
	"encoding/csv"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/customers"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

// newBilledFixture returns a fixture whose history begins at a time, with 3 hits in each billing period.
func newBilledFixture(begins time.Time) *fixture {
	w := newFixture("a secret of the cluster")
	history := w.History
	w.History = func(ctx context.Context, q *usagehistory.Query) usagehistory.Result {
		r := history(ctx, q)
		r.Begins = &begins
		return r
	}
	w.Customers = func() customers.Lookup { return nil }
	w.Export = func(_ context.Context, e *usagehistory.Export) (usagehistory.Result, error) {
		from, to, _ := e.BillingPeriod(e.Key, search, 0)
		row := usagehistory.Row{Key: e.Key, Rule: search, Counts: usage.Counts{Allowed: 3, Hits: 3}}
		if err := e.Sink.Rows(from, to, []usagehistory.ExportedRow{{Row: row}}); err != nil {
			return usagehistory.Result{}, err
		}
		return usagehistory.Result{Begins: &begins}, e.Sink.EndPeriod(&usagehistory.ResultPeriod{From: from, To: to})
	}
	return w
}

func TestCSVCoversTheLastBillingPeriod(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(time.Until(time.Date(2027, time.January, 20, 12, 0, 0, 0, time.UTC)))
		w := newBilledFixture(time.Date(2026, time.December, 2, 9, 0, 0, 0, time.UTC))
		sealed := link("user=42").Seal(w.Sealer)
		rows, err := csv.NewReader(strings.NewReader(string(w.get(sealed, "&format=csv").Body()))).ReadAll()
		if err != nil || len(rows) != 1+31+20 || rows[0][0] != "date" {
			t.Fatalf("the file has %q (%v), want a heading, December and 20 days", rows, err)
		}
		for i, want := range [][2]string{{"2026-12-01", "false"}, {"2026-12-02", "false"}, {"2026-12-03", "true"}} {
			if row := rows[i+1]; [2]string{row[0], row[6]} != want {
				t.Errorf("row %d is %q, want the date and completeness %q", i+1, row, want)
			}
		}
		const want = "\uFEFFfrom,to,name,allowed,denied,usage,unit,complete\n" +
			"2027-01-01T00:00:00Z,2027-02-01T00:00:00Z,Search by name,3,0,3,hits,true\n" +
			"2026-12-01T00:00:00Z,2027-01-01T00:00:00Z,Search by name,3,0,3,hits,true\n"
		if got := string(w.get(sealed, "&format=csv&per=billing&bom=true").Body()); got != want {
			t.Errorf("the file by billing period is %q, want %q", got, want)
		}
	})
}
