package command

import (
	"errors"
	"slices"
	"testing"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

const byAPIKey = "name: api\nattributes: { api_key: { header: X-Api-Key } }\nrules: { all: { key: [api_key], limits: 3/1h } }"

func TestALinkIsForTheKeyThatRequestsHaveNow(t *testing.T) {
	x := newWorld(t, byAPIKey).executor()
	for text, want := range map[string]string{"api_key=k-7": "api_key=" + x.Hash("k-7"), "job:7": "job:7"} {
		x.HasUsage = func(q usagehistory.Query) bool { return q.Key == text }
		if got, _, err := x.PlanLink(adminapi.ChangeRequest{Key: text}); got != want || err != nil {
			t.Errorf("with usage only under %s, its link is for %q (%v), want %q", text, got, err, want)
		}
	}
}

func TestAReportNeverLeavesOutUsageFromBeforeAKeyWasHashed(t *testing.T) {
	x := newWorld(t, byAPIKey).executor()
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
