package fault

import (
	"fmt"
	"net/http"
	"slices"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// The pushes of two teams, which the released build takes beside the policy of the load.

// A teamPush is an entry in the history of pushes.
type teamPush struct {
	Policy         string
	Push, Restores int
	Reason         string
	Active         bool
}

// teamHistory is what pushForTeams leaves, the latest first.
var teamHistory = []teamPush{
	{Policy: "cms", Push: 5, Restores: 3, Reason: "too generous", Active: true},
	{Policy: "cms", Push: 4, Reason: "limit 13"},
	{Policy: "cms", Push: 3, Reason: "limit 12"},
	{Policy: "blog", Push: 2, Reason: "limit 21", Active: true},
	{Policy: "cms", Push: 1, Reason: "limit 11"},
}

// teamLimits has the limit of each pushed policy after pushForTeams.
var teamLimits = map[string]int{"cms": 12, "blog": 21}

// pushForTeams pushes three versions of one policy and one of another, and rolls the first back.
func (s *Harness) pushForTeams() {
	policies := "http://" + s.node(0).Admin() + "/v1/policies"
	push := func(name string, limit int) {
		text := fmt.Sprintf("name: %s\nkey: [ip]\nrules: { all: { limits: %d/1h } }\n", name, limit)
		files := []map[string]string{{"name": name + ".yaml", "text": text}}
		try.To(proc.Call(s.ctx, http.MethodPut, policies, map[string]any{"files": files, "reason": fmt.Sprint("limit ", limit)}, nil))
	}
	push("cms", 11)
	push("blog", 21)
	push("cms", 12)
	push("cms", 13)
	try.To(proc.Call(s.ctx, http.MethodPost, policies+"/rollback", map[string]any{"policy": "cms", "reason": "too generous"}, nil))
}

// checkPushes fails the row if a node does not enforce what pushForTeams has left, or lacks its history.
func (s *Harness) checkPushes() {
	for _, n := range s.cluster.Running() {
		for name, want := range teamLimits {
			peek := wire.Check{Policy: name, Attributes: map[string]string{"ip": "203.0.113.9"}, Hits: new(int64)}
			decisions, err := proc.Check(s.ctx, n.Checks(), peek)
			s.row.failIf(err != nil || int(decisions[0].Limit) != want,
				"%s decides %+v, %v under the pushed policy %s, want a limit of %d", n.Name, decisions, err, name, want)
		}
		if err := s.within(proc.StartTimeout, func() error { return s.compareHistory(n) }); err != nil {
			s.row.fail("%v", err)
		}
	}
}

func (s *Harness) compareHistory(n *proc.Node) error {
	var history struct{ Pushes []teamPush }
	if err := proc.Call(s.ctx, http.MethodGet, "http://"+n.Admin()+"/v1/policies/history", nil, &history); err != nil {
		return err
	}
	got := slices.DeleteFunc(history.Pushes, func(p teamPush) bool { return p.Push == 0 })
	if !slices.Equal(got, teamHistory) {
		return fmt.Errorf("%s has the pushes %+v, want %+v", n.Name, got, teamHistory)
	}
	return nil
}
