package usage

import (
	"cmp"
	"maps"
	"slices"
	"time"
)

// maxFlows bounds the addresses, the other keys and the networks of a Live, each on their own.
const maxFlows = 500

// A Rate is requests per second.
type Rate struct {
	Allowed float64 `json:"allowed_per_s"`
	Denied  float64 `json:"denied_per_s"`
}

// Requests returns the rate of all requests.
func (r Rate) Requests() float64 { return r.Allowed + r.Denied }

// Add adds another rate.
func (r *Rate) Add(other Rate) {
	r.Allowed += other.Allowed
	r.Denied += other.Denied
}

func rateOf(c Counts, period time.Duration) Rate {
	c = c.Shown()
	seconds := max(period.Seconds(), 1)
	return Rate{float64(c.Allowed) / seconds, float64(c.Denied) / seconds}
}

// A Flow is the current traffic of a key, of a network or of all keys, under one rule.
type Flow struct {
	Key string `json:"key,omitempty"`
	Rule
	Rate
	// Addresses is zero unless the flow is a network.
	Addresses
	// Onset is when the flow reached about this rate, in Unix milliseconds, or 0 if that is unknown.
	Onset int64 `json:"onset_ms,omitempty"`
	// Blocked says that a block denies the key now. Only the admin API sets it.
	Blocked bool `json:"blocked,omitempty"`
}

// A Point is the traffic under one rule in one slice.
type Point struct {
	From int64 `json:"from_ms"`
	Rule
	Rate
}

// Live has the rates of the last 5 to 10 seconds. Unlike the average of a Report, they show the
// full rate of a flood that has just begun.
type Live struct {
	Rules    []Flow `json:"rules"`
	Keys     []Flow `json:"keys"`
	Networks []Flow `json:"networks"`
	// Points has the ended slices of the last minute. A rule without traffic in a slice has none.
	Points []Point `json:"points"`
	// Traffic counts each request once.
	Traffic Traffic `json:"requests"`
}

// Live returns the current rates. If of is not nil, all figures cover only the keys that it selects.
func (r *Recorder) Live(now time.Time, of func(key string) bool) (live Live) {
	r.mu.Lock()
	current := r.currentLocked(now)
	ended, onsets := r.ended, r.onsets // Rotate replaces them, and does not modify their elements
	requests, past := r.requests.current(), r.requests.ended
	r.mu.Unlock()

	traffic := &live.Traffic
	traffic.Usual = usualRate(past)
	recent, began := NewTotal(0), current.Begins
	for i := range ended {
		s := &ended[i]
		selected := s.selected(of)
		from, length := s.Begins.Truncate(SliceTime).UnixMilli(), max(s.Ends.Sub(s.Begins), SliceTime)
		for _, rule := range selected.Rules {
			live.Points = append(live.Points, Point{from, rule.Rule, rateOf(rule.Counts, length)})
		}
		if of != nil {
			traffic.addStep(from, selected.Entries, length)
		}
		if i == len(ended)-1 {
			recent.Add(&selected)
			requests.add(past[len(past)-1].Requests)
			began = s.Begins
		}
	}
	recent.Add(new(current.selected(of)))
	sums, period := recent.All(), now.Sub(began)
	for _, rule := range sums.Rules {
		live.Rules = append(live.Rules, Flow{Rule: rule.Rule, Rate: rateOf(rule.Counts, period)})
	}
	live.Keys, live.Networks = flowsOf(sums.Entries, period)
	onsets.annotate(live.Keys)
	onsets.annotate(live.Networks)
	traffic.setCallers(sums.Entries, period, &live)
	traffic.All = requests.rate(period)
	if of == nil {
		traffic.Rate = traffic.All
		traffic.setPast(past, now)
	}
	return live
}

// selected returns the entries that of selects, and their totals by rule. nil selects everything.
func (s *Sums) selected(of func(key string) bool) Sums {
	if of == nil {
		return *s
	}
	var out Sums
	for _, e := range s.Entries {
		if id := idOf(e.Key, e.Rule); of(id.key) {
			out.Entries = append(out.Entries, e)
			out.Rules = append(out.Rules, RuleTotal{id.rule, e.Counts})
		}
	}
	out.Rules = addRules(out.Rules)
	return out
}

// flowsOf returns the busiest keys and networks of a period.
func flowsOf(entries []Entry, period time.Duration) (keys, networks []Flow) {
	for i := range entries {
		id := idOf(entries[i].Key, entries[i].Rule)
		flow := Flow{Key: id.key, Rule: id.rule, Rate: rateOf(entries[i].Counts, period)}
		keys = append(keys, flow)
		if network, address, ok := NetworkOf(id.key); ok {
			flow.Key, flow.Addresses = "ip="+network.String(), address
			networks = append(networks, flow)
		}
	}
	return busiestFlows(keys), busiestFlows(mergeFlows(networks))
}

// mergeFlows adds up flows with the same key and rule. The onset is that of the largest one.
func mergeFlows(flows []Flow) []Flow {
	slices.SortFunc(flows, byRequests)
	merged, index := []Flow{}, map[entryID]int{}
	for _, flow := range flows {
		id := entryID{flow.Key, flow.Rule}
		if i, ok := index[id]; ok {
			merged[i].Rate.Add(flow.Rate)
			merged[i].Addresses.Add(flow.Addresses)
			continue
		}
		index[id] = len(merged)
		merged = append(merged, flow)
	}
	return merged
}

// busiestFlows sorts flows, and keeps maxFlows of each class, so that addresses displace no customer.
func busiestFlows(flows []Flow) []Flow {
	slices.SortFunc(flows, byRequests)
	var kept [classes]int
	busiest := []Flow{}
	for _, flow := range flows {
		if class := classOf(flow.Key); kept[class] < maxFlows {
			kept[class]++
			busiest = append(busiest, flow)
		}
	}
	return busiest
}

func byRequests(a, b Flow) int {
	if order := cmp.Compare(b.Requests(), a.Requests()); order != 0 {
		return order
	}
	return cmp.Or(cmp.Compare(a.Key, b.Key), a.Rule.Compare(b.Rule))
}

// MergeLive adds up the rates of several nodes.
func MergeLive(nodes []Live) Live {
	all := Live{Traffic: mergeTraffic(nodes)}
	for _, node := range nodes {
		all.Rules = append(all.Rules, node.Rules...)
		all.Keys = append(all.Keys, node.Keys...)
		all.Networks = append(all.Networks, node.Networks...)
		all.Points = append(all.Points, node.Points...)
	}
	readable := FindReadableKeys(func(yield func(string, Rule) bool) {
		for _, flow := range all.Keys {
			if !yield(flow.Key, flow.Rule) {
				return
			}
		}
	})
	for i, flow := range all.Keys {
		all.Keys[i].Key = readable.Of(flow.Key, flow.Rule)
	}
	all.Rules = mergeFlows(all.Rules)
	all.Keys = busiestFlows(mergeFlows(all.Keys))
	all.Networks = busiestFlows(mergeFlows(all.Networks))
	all.Points = mergePoints(all.Points)
	return all
}

// mergePoints adds up the points with the same time and rule, and sorts them.
func mergePoints(points []Point) []Point {
	rates := map[Point]Rate{}
	for _, p := range points {
		id := Point{From: p.From, Rule: p.Rule}
		p.Add(rates[id])
		rates[id] = p.Rate
	}
	merged := slices.AppendSeq([]Point{}, maps.Keys(rates))
	for i, id := range merged {
		merged[i].Rate = rates[id]
	}
	slices.SortFunc(merged, func(a, b Point) int { return cmp.Or(cmp.Compare(a.From, b.From), a.Rule.Compare(b.Rule)) })
	return merged
}
