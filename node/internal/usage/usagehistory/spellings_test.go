package usagehistory

import (
	"context"
	"fmt"
	"maps"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport/caller/codekey"
)

// A value and its hash have one row in every kind of report, also if they are in different periods or parts.
func TestAValueAndItsHashHaveOneRow(t *testing.T) {
	inCode := usage.Rule{Policy: codekey.Policy, Rule: "api"}
	h := newHistory("", DayKeys)
	at := monday
	add := func(key string, rule usage.Rule, allowed int64) {
		at = at.Add(10 * time.Minute)
		h.add(slice(at, key, rule, allowed))
	}
	secret := codekey.Hashed("key=secret")
	want := map[string]int64{secret + " api": 7, "key=0 search": 1, codekey.Hashed("key=0") + " search": 2}
	for i := range 40 {
		key := fmt.Sprint("key=", i)
		add(codekey.Hashed(key), inCode, 2)
		add(key, inCode, 3)
		want[key+" api"] = 5
	}
	add(secret, inCode, 7)
	add("key=0", search, 1) // a policy's attribute may have that name too
	add(codekey.Hashed("key=0"), search, 2)

	var keyQueries atomic.Int64
	inParts := func(ctx context.Context, q Request) (Response, error) {
		if codekey.IsHashed(q.Key) {
			keyQueries.Add(1)
		}
		if q.Parts == 1 {
			return Response{ManyKeys: true}, nil
		}
		return sourceOf(h)(ctx, q)
	}
	whole := Query{From: monday, To: monday.Add(day)}
	hourly, ofOne := whole, whole
	hourly.Each, hourly.Unit = true, Hour
	ofOne.Key = "key=0"
	billing := func(string, usage.Rule, usage.Calendar) (from, to time.Time, err error) {
		return whole.From, whole.To, nil
	}
	for name, c := range map[string]struct {
		export Export
		want   map[string]int64
	}{
		"total":   {Export{Query: whole}, want},
		"hourly":  {Export{Query: hourly}, want},
		"billing": {Export{BillingPeriod: billing}, want},
		"one key": {Export{Query: ofOne}, map[string]int64{"key=0 api": 5, "key=0 search": 1}},
	} {
		for size, source := range map[string]Source{"small": sourceOf(h), "large": inParts} {
			keyQueries.Store(0)
			result := reportOf(t, Cluster{Nodes: map[string]Source{h.Self.Node: source}}, c.export)
			if sent := keyQueries.Load(); sent >= 20 {
				t.Errorf("%s, %s: %d queries for single callers, want only a few", name, size, sent)
			}
			got := map[string]int64{}
			for _, period := range result.Periods {
				for _, row := range period.Entries {
					got[row.Key+" "+row.Rule.Rule] += row.Allowed
				}
			}
			if !maps.Equal(got, c.want) || result.Failed != nil {
				t.Errorf("%s, %s: got %v (%v), want %v", name, size, got, result.Failed, c.want)
			}
		}
	}
}
