package conformance

import (
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/conformance/model"
	"github.com/stint-limiter/stint/node/internal/conformance/scenario"
)

// A short run rarely generates a quota that follows, through a table, from the application's user.
func TestQuotaOfTheApplicationsUserAgreesWithModel(t *testing.T) {
	perMinute := func(count int64) model.Limit { return model.Limit{Count: count, Window: time.Minute} }
	s := scenario.Scenario{Policy: model.Policy{
		Name:   "application",
		Tables: []model.Table{{Name: "accounts", Columns: []string{"user", "quota"}, Rows: [][]string{{"ann", "3"}}}},
		Attributes: []model.Attribute{
			{Name: "user", Sources: []model.Source{{Kind: model.FromHeader, Name: "X-User-Id"}}},
			{Name: "quota", Sources: []model.Source{{Kind: model.FromTable, Name: "accounts", By: "user", Column: "quota"}}},
		},
		Key:   model.Key{"user", "ip"},
		Rules: []model.Rule{{Name: "all", Quota: &model.Quota{From: "quota", AtMost: perMinute(9), Else: perMinute(1)}}},
	}}
	for _, callback := range []model.Request{
		{}, {LeftOut: []string{"user"}}, {Undefined: []string{"user"}}, {Supplied: model.Fields{{Name: "user", Value: "ann"}}},
	} {
		send := plainSend(model.Field{Name: "X-User-Id", Value: "ann"})
		r := &send.Request
		send.Via, r.HasCallback = model.BeginEnd, true
		r.Supplied, r.Undefined, r.LeftOut = callback.Supplied, callback.Undefined, callback.LeftOut
		for range 4 {
			s.Steps = append(s.Steps, scenario.Step{Send: &send})
		}
	}
	withClusters(t, startTime(0), func(clusters []*cluster) {
		var totals totals
		if err := runOnClusters(&s, clusters, &totals); err != nil || totals.undetermined > 0 || totals.allowed != 1+3 {
			t.Errorf("got error %v and totals %+v, want the model's results: 1 request of the visitor and 3 of ann\n%s", err, totals, &s)
		}
	})
}
