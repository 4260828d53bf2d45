package hold_test

import (
	"fmt"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

// verify runs a simulation to its end, and returns the violated guarantees.
func verify(c class, w *simulation) (bad []string) {
	for end := time.Duration(-1); end < w.lastFault; {
		end = w.lastFault
		w.run(end)
	}
	settle := 15 * time.Second
	if c.name == "calm" || c.name == "delay" {
		settle = 4 * time.Second
	}
	w.run(w.now + w.scaled(settle))
	if c.name == "delay" {
		w.net.spike, w.net.dup = 0, 0
	}
	since := w.now - 4*time.Second
	w.quiet = true
	verdicts := w.everywhere()
	w.run(w.now + w.scaled(2*time.Second))

	say := func(format string, args ...any) { bad = append(bad, fmt.Sprintf(format, args...)) }
	for _, s := range w.violations {
		say("WRONG %s", s)
	}
	if verdicts[unanswered] > 0 {
		say("UNANSWERED %d of the last", verdicts[unanswered])
	}
	late := 0
	for _, f := range w.failedChecks {
		if f.since > since {
			late++
		}
	}
	if late > 0 {
		say("LATE %d checks failed long after the last fault", late)
	}
	for p := range w.parts {
		var held []*node
		for _, n := range w.alive() {
			if n.holds(p) {
				held = append(held, n)
			}
			if _, s := n.machine.Hold(p); s == hold.StateReturning || s == hold.StateFrozen {
				say("PENDING %s is %v", n.name, s)
			}
		}
		if len(held) != 1 {
			say("HOLDERS partition %d has %d", p, len(held))
			continue
		}
		h := held[0]
		if home := h.home(p); home != h.name {
			say("AWAY %s holds what is home at %s", h.name, home)
		}
		if len(w.alive()) > 1 && h.machine.Explain(p).UnderReplicated {
			say("UNDERREPLICATED at %s", h.name)
		}
		for key := range w.keys {
			count, best := h.partitions[p].entries.total(key), 0
			for _, o := range w.alive() {
				if o != h {
					best = max(best, h.partitions[p].entries.common(o.partitions[p].entries, key))
				}
			}
			if best < count && len(w.alive()) > 1 {
				say("REPLICA of partition %d key %d has %d of %d", p, key, best, count)
			}
			spent := w.spent[p][key]
			admitted := w.admitted[p][key]
			maxAllowed := w.limit[key]*w.sides + w.excusedOver[p][key]
			// Callers could still use what is left of the limit.
			if left := max(0, w.limit[key]-count); admitted > maxAllowed || (w.sides == 1 && admitted+left > maxAllowed) {
				say("OVER %d admitted and %d left, limit %d, excused %d", admitted, left, w.limit[key]*w.sides, w.excusedOver[p][key])
			}
			if spent-count > w.excusedLost[p][key] {
				say("LOST %d of %d spent, excused %d", spent-count, spent, w.excusedLost[p][key])
			}
			if count > spent {
				say("DOUBLE %d counted, %d spent", count, spent)
			}
		}
	}
	if c.oneDecider && len(w.lateDecisions) > 0 {
		say("STALE %d decisions: %s", len(w.lateDecisions), w.lateDecisions[0])
	}
	if c.allDecided && w.failures > 0 {
		say("FAILED %d checks", w.failures)
	}
	if noLostLeases[c.name] && len(w.lateReturns) > 0 {
		say("LEASES %d of %d were returned too late", len(w.lateReturns), w.leases)
	}
	if c.longestWait > 0 && w.longestWait > w.longerWait(c.longestWait) {
		say("SLOW %v", w.longestWait)
	}
	return bad
}

// everywhere sends checks of all partitions to all nodes for half a second, and counts the verdicts.
func (w *simulation) everywhere() map[verdict]int {
	verdicts := map[verdict]int{}
	for range 10 {
		for _, n := range w.callable() {
			for p := range w.parts {
				for key := range w.keys {
					w.sendCheck(n, p, key, func(v verdict) { verdicts[v]++ })
				}
			}
		}
		w.run(w.now + 50*ms)
	}
	return verdicts
}
