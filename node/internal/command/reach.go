package command

import (
	"errors"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/senders"
	"github.com/stint-limiter/stint/transport"
)

// sampleTime is how long the nodes sample senders before the callers of a shared key are counted.
const sampleTime = time.Second

// A ReachQuery asks whom a change would hit.
type ReachQuery struct {
	// Kind is overrides.Override or overrides.Block for a dry run of Change. Otherwise it is "", and Change has
	// only a key, a policy and a rule.
	Kind   string
	Change adminapi.ChangeRequest
	// Counters follows a key to the counters that it shares, and Idle includes callers without recent
	// requests. A reset does both.
	Counters, Idle bool
}

// Reach answers a query. It calls wait if the nodes need time to sample the traffic.
func (st *State) Reach(q ReachQuery, wait func(time.Duration) error) (*adminapi.Reach, error) {
	o, s, unresolved := st.resolve(q.Change)
	intended, err := st.planIntended(&q, o, s, unresolved)
	if err != nil {
		return nil, err
	}
	effect := st.effectOf(intended)
	var note string
	if q.Counters {
		note = s.sharedCountersNote(o)
		if s.onlySharesCounters() && o.resetsSharedCounters() {
			*s, _ = st.resolveSubject(string(s.Derived[0].Key))
		}
	}
	live := st.Live(s.spellings())
	hidesCallers := s.isShared() || strings.HasPrefix(s.Keys[0], "ip=")
	if live.Targets.Seconds < sampleTime.Seconds() && st.needsSample(s, &live) {
		if err := wait(sampleTime); err != nil {
			return nil, err
		}
		live = st.Live(s.spellings())
	}

	reach := &adminapi.Reach{Key: st.keyToStore(s, s.Keys[0]), Callers: len(s.callers()), Share: st.shareOf(s, &live), Note: note}
	reach.Region = st.Regions.Name()
	reach.Records, reach.Effect = intended.pending, effect
	reach.Effect.Add(note)
	// A reset still accepts such a value if it has a pause, or with the limits of direct checks.
	if refusal, isUnlisted := errors.AsType[unlisted](unresolved); isUnlisted && o.Policy != overrides.DirectPolicy {
		reach.Effect.Add(refusal.Error())
	}
	if s.Group && q.Idle {
		reach.Callers = max(reach.Callers, len(st.findGroup(s, s.groupLimits(o)).rules))
	}
	if hidesCallers {
		reach.Callers = max(reach.Callers, callersAmong(live.Senders))
	} else if len(live.Senders) > 0 {
		reach.Callers = max(reach.Callers, 1)
	}
	for i := range live.Senders {
		reach.Callers = max(reach.Callers, live.Senders[i].Callers)
	}
	// An attribute by which no rule counts is in no key and in no sample.
	isUnknown := reach.Callers == 0 && s.isUncounted() && !hidesCallers && !strings.Contains(reach.Key, "=sha256:")
	reach.Several = reach.Callers > 1 || s.Group || s.isShared() || isUnknown
	_, isInCode := useOf(&overrides.Record{Policy: o.Policy, Rule: o.Rule}, st.Policies, s.programs)
	if isInCode && !q.Idle && !s.isSeenUnderRule(o) {
		reach.Callers = 0
	}
	return reach, nil
}

// planIntended returns the change in a query, or the error with which it would be refused. If the query has
// none, the change is empty.
func (st *State) planIntended(q *ReachQuery, o *request, s *subject, unresolved error) (*change, error) {
	switch {
	case q.Kind != "":
		return st.planSet(q.Kind, o, s, unresolved)
	case q.Idle:
		// Only the reset can refuse, because it may name limits or end a pause.
		return &change{request: o, subject: s, probes: st.probesOf(s, o)}, nil
	}
	return &change{}, nil
}

// needsSample reports whether a sample of the current traffic may show more callers behind a subject.
func (st *State) needsSample(s *subject, live *adminapi.Live) bool {
	if s.isShared() || (s.Group && strings.HasPrefix(s.Keys[0], "ip=")) {
		return live.Traffic.All.Requests() > 0
	}
	if live.Traffic.Requests() == 0 || st.ruleCount() < 2 {
		return false
	}
	form := usage.FormOf(s.Keys[0])
	return slices.ContainsFunc(st.Live(nil).Traffic.Callers, func(f usage.Flow) bool { return usage.FormOf(f.Key) != form })
}

// isShared reports whether one key counts many callers: everyone, the requests with an unreadable
// attribute, as in user=?, or the tenants of a fair limit.
func (s *subject) isShared() bool {
	key := s.Keys[0]
	return key == "everyone" || strings.Contains(key+",", "=?,") ||
		slices.ContainsFunc(s.Own, func(c transport.Check) bool { return s.Terms.Of(&c).Fair })
}

// callersAmong returns how many callers are among senders, by whichever attribute tells most apart.
func callersAmong(list []senders.Sender) (callers int) {
	values := map[string]map[string]bool{} // by the name of the attribute
	networks := map[string]usage.Addresses{}
	for i := range list {
		sender := &list[i]
		for _, value := range []string{sender.Key, sender.Tenant, sender.Secret} {
			name, _, ok := strings.Cut(value, "=")
			if !ok {
				continue
			}
			if values[name] == nil {
				values[name] = map[string]bool{}
			}
			values[name][value] = true
			callers = max(callers, len(values[name]))
		}
		addresses := networks[sender.Network]
		addresses.Add(sender.Addresses)
		networks[sender.Network] = addresses
	}
	addresses := 0
	for _, network := range networks {
		addresses += network.Count
	}
	return max(callers, addresses)
}

// shareOf returns a subject's fraction of the current requests. If it has none, it returns that of
// the last minute.
func (st *State) shareOf(s *subject, live *adminapi.Live) float64 {
	sampled := make([]usage.Flow, len(live.Senders))
	for i := range live.Senders {
		// Unlike the usage, the sample has a denial under each key of its request.
		sampled[i] = usage.Flow{Key: live.Senders[i].Key, Rate: usage.Rate{Allowed: live.Senders[i].Requests()}}
	}
	own, all := max(live.Traffic.Requests(), usage.SumOfCallers(sampled).Requests()), live.Traffic.All.Requests()
	if own == 0 && len(s.reached) > 0 {
		u := st.Usage(s.spellings())
		for _, caller := range u.ByCaller() {
			own += float64(caller.Requests())
		}
		all = float64(u.Requests.Allowed + u.Requests.Denied)
	}
	if all <= 0 {
		return 0
	}
	return min(own/all, 1)
}
