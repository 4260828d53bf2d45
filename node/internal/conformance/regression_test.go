package conformance

import (
	"net/netip"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/conformance/model"
	"github.com/stint-limiter/stint/node/internal/conformance/scenario"
)

func plainSend(headers ...model.Field) scenario.Send {
	return scenario.Send{
		Request:  model.Request{Method: "GET", Host: "api.example.com", Path: "/a", Peer: netip.MustParseAddr("203.0.113.5"), Headers: headers},
		Via:      model.Middleware,
		Response: model.APIResponse{Status: 200, Size: 100},
	}
}

// These scenarios are too rare for a short run to generate.
func TestRareScenarios(t *testing.T) {
	per := func(count int64, window time.Duration) model.Limit { return model.Limit{Count: count, Window: window} }
	plain := plainSend()
	raised := plainSend(model.Field{Name: "X-Quota", Value: "2"})
	burst := plainSend()
	viewed := plainSend()
	burst.InBurst, viewed.ChecksViews = true, true
	lockout := []time.Duration{3 * time.Second}
	cases := []struct {
		name  string
		rules []model.Rule
		sends []*scenario.Send
	}{
		{"turn-at-the-end-of-the-delay",
			[]model.Rule{{Name: "queue", Limits: []model.Limit{per(2, time.Second)}, Delay: 2 * time.Second}},
			[]*scenario.Send{&burst}},
		{"lowered-count-beside-a-delay",
			[]model.Rule{
				{Name: "lock", Quota: &model.Quota{From: "quota", AtMost: per(2, time.Second), Else: per(1, time.Second)}, Lockout: lockout},
				{Name: "queue", Limits: []model.Limit{per(1, time.Second)}, Delay: 2 * time.Second}},
			[]*scenario.Send{&raised, &plain}},
		{"explain-lockout-with-a-cost",
			[]model.Rule{{Name: "lock", Limits: []model.Limit{per(3, 5*time.Second)}, Cost: &model.Cost{Hits: 2}, Lockout: lockout}},
			[]*scenario.Send{&plain, &plain, &viewed}},
	}
	quota := model.Attribute{Name: "quota", Sources: []model.Source{{Kind: model.FromHeader, Name: "X-Quota"}}}
	withClusters(t, startTime(0), func(clusters []*cluster) {
		for _, c := range cases {
			s := scenario.Scenario{Policy: model.Policy{Name: c.name, Attributes: []model.Attribute{quota}, Key: model.Key{"ip"}, Rules: c.rules}}
			for _, send := range c.sends {
				s.Steps = append(s.Steps, scenario.Step{Send: send})
			}
			var totals totals
			if err := runOnClusters(&s, clusters, &totals); err != nil || totals.undetermined > 0 {
				t.Errorf("%s: got error %v and totals %+v, want the results of the model\n%s", c.name, err, totals, &s)
			}
		}
	})
}
