package node

import (
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/sys/textlist"
)

const (
	// firstReminder is how long startup may take before the log says what the node is waiting for.
	// Members normally respond sooner.
	firstReminder = 500 * time.Millisecond
	// repeatSeeds is the time between two identical log messages.
	repeatSeeds = time.Minute
	// maxReasons is how many reasons a text has. The most useful ones come first.
	maxReasons = 3
)

// stillAlone stands for all reasons once the node serves alone. So a new reason does not make the
// log repeat itself sooner.
const stillAlone = "still serving alone"

// reportSeeds reports why the node has not joined the cluster: at /readyz, in `stint members`, in a
// metric and in the log. The loop calls it for each view, and at least once a second.
func (lp *loop) reportSeeds() {
	text, phase := "", lp.Phase()
	if (phase == Starting || (phase == Serving && lp.startup.MayBeAlone)) && !lp.draining.Load() && !lp.startup.NobodyToJoin() {
		text = joinFailure(lp.view)
	}
	switch {
	case phase != Starting:
		lp.obstacles.set(CauseSeeds, "")
		if text != "" && lp.mayWarn(stillAlone, repeatSeeds) {
			lp.log.Warn(stillAlone, "seeds", text)
		}
	default:
		lp.obstacles.set(CauseSeeds, text)
		if text != "" && lp.lastTick >= firstReminder && lp.mayWarn(text, repeatSeeds) {
			lp.log.Warn("waiting to join the cluster", "seeds", text,
				"hint", "until it joins, the node holds no partitions and failure_mode decides its checks")
		}
	}
}

// joinFailure describes why this node knows no other member. It returns "" if it knows one.
func joinFailure(v *members.View) string {
	for _, m := range v.Members {
		if m.Name != v.Self && m.Live() {
			return ""
		}
	}
	var seeds []members.Seed
	for _, s := range v.Seeds {
		if s.State != members.SeedSelf {
			seeds = append(seeds, s)
		}
	}
	if len(seeds) == 0 {
		return "there are no seeds other than this node"
	}
	slices.SortStableFunc(seeds, func(a, b members.Seed) int { return int(b.State) - int(a.State) })
	var reasons []string
	for _, s := range seeds {
		if !slices.Contains(reasons, s.Why) { // for example, one name with several ports
			reasons = append(reasons, s.Why)
		}
	}
	return textlist.Join(reasons, maxReasons, "; ")
}
