package usagehistory

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/usage"
)

// An Overflow says that this node has had more customers than its history keeps, or soon will.
type Overflow struct {
	// Count is how often that was found since the node started.
	Count uint64
	// Last is when, and Rules under which rules, it was found last.
	Last  time.Time
	Rules string
	// LastCrowded and CrowdedRules are the same for customers that still fit, but only just.
	LastCrowded  time.Time
	CrowdedRules string
}

func (o Overflow) isRecent(now time.Time) bool {
	return o.Count > 0 && now.Sub(o.Last) <= health.UsageKeys.ClearsAfter
}

// Warning returns a sentence for operators, or "" if there was no recent overflow.
func (o Overflow) Warning(now time.Time) string {
	if !o.isRecent(now) {
		return o.earlyWarning(now)
	}
	return fmt.Sprintf("The usage history had too many customers under %s at %s UTC, so reports of these rules lack the least active ones. "+
		"Limits are not affected. Raise --usage-keys on all nodes.", o.Rules, o.Last.UTC().Format("2006-01-02 15:04"))
}

func (o Overflow) earlyWarning(now time.Time) string {
	if o.CrowdedRules == "" || now.Sub(o.LastCrowded) > health.UsageKeys.ClearsAfter {
		return ""
	}
	return fmt.Sprintf("The usage history has more customers under %s than --usage-keys provides for, so reports may soon lack the least active ones. "+
		"Raise --usage-keys on all nodes.", o.CrowdedRules)
}

// Overflow returns the state of overflow. It never waits for the disk.
func (h *History) Overflow() Overflow {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.overflow
}

// noteOverflow records that customers of some rules were dropped, if any. The caller holds h.mu.
func (h *History) noteOverflow(rules []usage.Rule, now time.Time) {
	rules = slices.DeleteFunc(rules, h.LimitsLogins.Holds)
	if len(rules) == 0 {
		return
	}
	isNew := !h.overflow.isRecent(now)
	h.overflow = Overflow{Count: h.overflow.Count + 1, Last: now, Rules: namesOf(rules)}
	if isNew {
		h.Log.Warn("usage history has too many customers", "rules", h.overflow.Rules, "usage_keys", max(h.Keys, DayKeys),
			"hint", "reports of these rules lack the least active customers; raise --usage-keys on all nodes")
	}
}

// checkToday finds the customers that will not fit into today's block, before it is made at midnight.
// One shard stands for all.
func (h *History) checkToday(now time.Time) {
	h.reading.RLock()
	defer h.reading.RUnlock()
	h.mu.Lock()
	today := Day.startOf(now.Unix())
	blocks := h.cover(Day, today, today+1, func(id RunID) bool { return id == h.Self })
	h.mu.Unlock()
	entries := 0
	for _, b := range blocks {
		entries += b.entries
	}
	if entries <= h.capacity.Customers {
		return
	}
	sample, _ := h.sum(blocks, selection{ // queries report a block that cannot be read
		hasShard: func(shard int) bool { return shard == 0 },
		hasEntry: func(key string, _ usage.Rule) bool { return !usage.IsAddress(key) && shardOf(key) == 0 },
		capacity: usage.Capacity{Customers: h.capacity.Customers/shardCount + 1},
	})
	crowded := h.crowdedRules(&sample.Sums)
	h.mu.Lock()
	defer h.mu.Unlock()
	if sample.dropped {
		h.noteOverflow(sample.InexactRules(), now)
	}
	if len(crowded) > 0 {
		h.overflow.LastCrowded, h.overflow.CrowdedRules = now, namesOf(crowded)
	}
}

// crowdedRules returns the rules with customers if those nearly fill a shard. All rules share its space. A shard drops
// entries at twice its capacity, and the fullest one is well above this sample.
func (h *History) crowdedRules(shard *usage.Sums) []usage.Rule {
	customers, total := map[usage.Rule]int{}, 0
	for i := range shard.Entries {
		customers[shard.Entries[i].Rule] += shardCount
	}
	maps.DeleteFunc(customers, func(r usage.Rule, _ int) bool { return h.LimitsLogins.Holds(r) })
	for _, n := range customers {
		total += n
	}
	if total <= h.capacity.Customers*4/3 {
		return nil
	}
	return slices.SortedFunc(maps.Keys(customers), usage.Rule.Compare)
}

func namesOf(rules []usage.Rule) string {
	var names []string
	for _, r := range rules[:min(len(rules), maxRunRules)] {
		names = append(names, ruleName(r))
	}
	return strings.Join(names, ", ")
}
