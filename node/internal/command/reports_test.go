package command

import (
	"errors"
	"slices"
	"testing"

	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

func TestAReportNeverLeavesOutUsageFromBeforeAKeyWasHashed(t *testing.T) {
	x := newWorld(t, "name: api\nattributes: { api_key: { header: X-Api-Key } }\nrules: { all: { key: [api_key], limits: 3/1h } }").executor()
	plain, hashed := "api_key=k-7", "api_key="+x.Hash("k-7")
	for _, c := range []struct {
		text    string
		used    []string
		want    string
		wantErr error
	}{
		{plain, nil, hashed, nil},
		{plain, []string{hashed}, hashed, nil},
		{plain, []string{plain}, plain, nil},
		{"k-7", []string{plain}, plain, nil},
		{plain, []string{plain, hashed}, "", errHashedMeanwhile},
		{"k-7", []string{plain, hashed}, "", errHashedMeanwhile},
		{hashed, []string{plain, hashed}, hashed, nil},
	} {
		x.HasUsage = func(q usagehistory.Query) bool { return slices.Contains(c.used, q.Key) }
		if got, err := x.KeyInHistory(usagehistory.Query{Key: c.text}); got != c.want || !errors.Is(err, c.wantErr) {
			t.Errorf("with usage under %q, %s is %q (%v), want %q (%v)", c.used, c.text, got, err, c.want, c.wantErr)
		}
	}
}
