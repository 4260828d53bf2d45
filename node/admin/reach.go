package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/node/internal/operator/senders"
	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/transport"
)

// Reach is the response of /v1/reach: whom a block, an override or a reset of a key would hit.
type Reach struct {
	Key string `json:"key"` // with secrets hashed
	// Several says that the key stands for more than one caller, or may.
	Several bool `json:"several"`
	// Callers is how many were seen. It is a lower bound, because some are known only from a sample.
	Callers int `json:"callers"`
	// Share is their fraction of all requests.
	Share float64 `json:"share"`
	// Note names the counters that a reset would take from other callers too.
	Note string `json:"note,omitempty"`
	// Region is where Callers and Share were counted, if the cluster is joined with other regions.
	Region string `json:"region,omitempty"`
	// Records and Effect are those of the change in the query, if it has one.
	Records []Record `json:"records,omitempty"`
	Effect  Effect   `json:"effect,omitzero"`
}

// sampleTime is how long the nodes sample senders before the callers of a shared key are counted.
const sampleTime = time.Second

func (a *api) reach(r *http.Request) (any, error) {
	ctx, key := r.Context(), r.URL.Query().Get("key")
	if err := transport.ValidKey([]byte(key)); err != nil {
		return nil, err
	}
	s, unresolved := a.resolveSubject(ctx, key)
	query := r.URL.Query()
	o := ChangeRequest{Key: key}
	o.Policy, o.Rule = a.splitRule(query.Get("policy"), query.Get("rule"), s.programs)
	intended, err := a.planIntended(query, &o, &s, unresolved)
	if err != nil {
		return nil, err
	}
	effect := a.effectOf(intended)
	var note string
	if query.Get("counters") == "true" {
		note = s.sharedCountersNote(&o)
		if s.onlySharesCounters() {
			s, _ = a.resolveSubject(ctx, string(s.Derived[0].Key))
		}
	}
	live := a.Live(ctx, s.spellings())
	hidesCallers := s.isShared() || strings.HasPrefix(s.Keys[0], "ip=")
	if live.Targets.Seconds < sampleTime.Seconds() && a.needsSample(ctx, &s, &live) {
		select {
		case <-time.After(sampleTime):
		case <-ctx.Done():
			return nil, ctx.Err()
		}
		live = a.Live(ctx, s.spellings())
	}

	reach := Reach{Key: a.keyToStore(&s, s.Keys[0]), Callers: len(s.callers()), Share: a.shareOf(ctx, &s, &live), Note: note}
	reach.Region = a.region()
	reach.Records, reach.Effect = intended.pending, effect
	reach.Effect.add(note)
	if s.Group && query.Get("idle") == "true" {
		reach.Callers = max(reach.Callers, len(a.findGroup(&s, s.groupLimits(&o)).rules))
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
	return reach, nil
}

// planIntended returns the change in a query, or the error with which it would be refused. If the query has
// none, the change is empty.
func (a *api) planIntended(query url.Values, o *ChangeRequest, s *subject, unresolved error) (*change, error) {
	kind := query.Get("kind")
	switch {
	case kind == "" && query.Get("idle") == "true":
		_ = s.chooseNamesake(o, unresolved) // only the reset can refuse, because it may name limits or end a pause
		return &change{request: o, subject: s, probes: a.probesOf(s, o)}, nil
	case kind == "":
		return &change{}, nil
	case kind != overrides.Override && kind != overrides.Block:
		return nil, fmt.Errorf("kind %.20q: want override or block", kind)
	}
	o.Limits = query["limit"]
	o.KeepOthers = query.Get("keep_others") == "true"
	o.OnTop = query.Get("on_top") == "true"
	var err error
	o.ForMS, err = strconv.ParseInt(cmp.Or(query.Get("for_ms"), "0"), 10, 64)
	if err != nil || o.ForMS < 0 || o.ForMS > MaxFor.Milliseconds() {
		return nil, fmt.Errorf("for_ms must be between 0 (no expiry) and %d (ten years)", MaxFor.Milliseconds())
	}
	if err := checkNamesSomebody(o.Key); err != nil {
		return nil, err
	}
	return a.planSet(kind, o, s, unresolved)
}

// needsSample reports whether a sample of the current traffic may show more callers behind a subject.
func (a *api) needsSample(ctx context.Context, s *subject, live *Live) bool {
	if s.isShared() || (s.Group && strings.HasPrefix(s.Keys[0], "ip=")) {
		return live.Traffic.All.Requests() > 0
	}
	if live.Traffic.Requests() == 0 || len(a.Rules()) < 2 {
		return false
	}
	form := usage.FormOf(s.Keys[0])
	return slices.ContainsFunc(a.Live(ctx, nil).Traffic.Callers, func(f usage.Flow) bool { return usage.FormOf(f.Key) != form })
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
func (a *api) shareOf(ctx context.Context, s *subject, live *Live) float64 {
	sampled := make([]usage.Flow, len(live.Senders))
	for i := range live.Senders {
		// Unlike the usage, the sample has a denial under each key of its request.
		sampled[i] = usage.Flow{Key: live.Senders[i].Key, Rate: usage.Rate{Allowed: live.Senders[i].Requests()}}
	}
	own, all := max(live.Traffic.Requests(), usage.SumOfCallers(sampled).Requests()), live.Traffic.All.Requests()
	if own == 0 && len(s.reached) > 0 {
		u := a.Usage(ctx, s.spellings())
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
