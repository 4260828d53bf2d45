// Package fault injects faults into a cluster of real stint processes under load, and measures
// their cost.
//
// A [Scenario] is written with the helpers of a [Harness]: a cluster, a [Load] on it, and a [Net]
// of network namespaces if links are cut. Running it gives a [Row] with the hits admitted and due,
// the failed checks, the slowest check and the scenario's own findings. A row that exceeds its
// bounds fails.
//
// How hits are counted:
//
//   - All windows outlast the scenario, so the hits due on a key are its COUNT. At the end, every
//     key is checked until all nodes have denied it twice ([Load.Finish]). So a lost hit shows as
//     one admitted too many, and a hit counted twice as one too few.
//   - There are three kinds of keys, under each of the three algorithms: those that deny long before
//     the fault (their counters never change), those that reach their limit during it, and those
//     that are spent throughout.
//   - A check fails if it gets `unavailable`, `full` or no response. It may still have been counted,
//     so it excuses one hit too few, never one too many.
//   - A check in flight to a node that is killed or paused is counted separately, as lost, and the
//     node gets no more checks until it is back. A node that leaves on SIGTERM has no such excuse:
//     it must respond to every check that it received.
//
// Some scenarios also run jobs, and audit their concurrency slots, costs and usage (jobs.go).
//
// The package does not cover disk faults, clock faults or multiple machines. The bounds come from
// docs/guarantees.md.
package fault

import (
	"cmp"
	"fmt"
	"time"
)

// A Scenario is a sequence of events that happen to a cluster under load.
type Scenario struct {
	Name  string
	About string
	Nodes int // at the beginning
	// HasFixedSize is true if the scenario needs exactly that many nodes. The others can have more.
	HasFixedSize bool
	// Cuts is true if the scenario cuts links, which needs a network namespace for each node,
	// including those that join.
	Cuts bool
	// Flags are passed to `stint serve`. DIR is replaced by a directory of the node's own, and ZONE
	// by one of two zones.
	Flags []string
	// Modes is true if successive runs use --on-split full, share and deny.
	Modes bool
	// Old is true if the scenario needs Options.Old, the older build. With fromOld, the initial
	// nodes run that build.
	Old, fromOld bool
	// prepare adds flags and creates the files that they name, before the nodes start. It may be nil.
	prepare func(s *Harness)
	// stateful is true if the keys have stateful limits (model.go).
	stateful bool
	// checksUsage is true if the usage report is compared with the load at the end (usage.go).
	checksUsage bool
	// Lasts is the approximate duration of the scenario.
	Lasts Span
	// middle is the time under load after which some keys reach their limit. Zero means half of Lasts.
	middle Span
	// losesLeases is true if a node dies, is paused or is cut off, so that leased hits may be lost.
	losesLeases bool
	// run injects the faults and records findings in the row. A failed step ends it, as t.Fatal
	// ends a test.
	run func(s *Harness)
}

// A Span is a duration with one value for a full run and one for a quick run.
type Span struct{ Full, Quick time.Duration }

func span(full, quick float64) Span {
	return Span{time.Duration(full * 1e9), time.Duration(quick * 1e9)}
}

func (p Span) plus(d time.Duration) Span { return Span{p.Full + d, p.Quick + d} }

// name returns the full duration in seconds, for a scenario's name.
func (p Span) name() string { return fmt.Sprintf("%.0f", p.Full.Seconds()) }

// middle returns when the mid-sized keys would reach their limit without a network partition. It is
// early enough for both sides to reach the limit, or their share of it, before the heal. The
// smaller side gets two checks in five.
func middle(p Span) Span { return Span{p.Full / 4, p.Quick / 4}.plus(4 * time.Second) }

// Scenarios returns all scenarios, in the order in which they run.
func Scenarios() (all []Scenario) {
	add := func(name, about string, c Scenario) {
		c.Name, c.About = name, about
		all = append(all, c)
	}
	add("calm", "no fault, as a baseline for the harness itself",
		Scenario{Nodes: 3, Lasts: span(10, 5), checksUsage: true, run: calm})

	// Planned membership changes (scenarios_members.go).
	add("join-leave", "a fourth and a fifth node join together, then leave together; each is ready within 5 s",
		Scenario{Nodes: 3, Lasts: span(25, 15), checksUsage: true, run: joinLeave})
	add("rolling", "all nodes are restarted, one after the other",
		Scenario{Nodes: 3, Lasts: span(35, 25), checksUsage: true, run: rolling})
	add("replace", "two of three machines are replaced by new ones, one after the other",
		Scenario{Nodes: 3, HasFixedSize: true, Lasts: span(30, 20), checksUsage: true, run: replace})
	add("data", "the whole cluster is stopped by SIGTERM and restarted, with --data",
		Scenario{Nodes: 3, Flags: []string{"--data", "DIR"}, Lasts: span(30, 20), checksUsage: true, run: data})
	drains := []string{"--drain", "5s"} // the default, which the harness shortens elsewhere
	add("rolling-late", "a rolling restart that callers notice 2 s late; half of them open a connection for each check",
		Scenario{Nodes: 3, Flags: drains, Lasts: span(50, 40), run: rollingLate})
	add("rolling-nginx", "the same behind nginx (docs/guides/nginx.md), with new connections to nginx and, "+
		"in every second run, to the nodes",
		Scenario{Nodes: 3, Flags: drains, Lasts: span(55, 45), prepare: func(s *Harness) { s.withPolicy("") }, run: rollingNginx})

	// Clusters with two builds (scenarios_upgrade.go).
	add("upgrade", "a rolling upgrade of three nodes from the released build, with overrides, "+
		"a block, pushes and webhook events; then the cluster secret is rotated",
		Scenario{Nodes: 3, Old: true, fromOld: true, Lasts: span(90, 55), prepare: prepareOperatorState, run: upgrade})
	add("upgrade-rollback", "the same upgrade, and then a rolling rollback; the overrides, the block, the pushes and their history stay",
		Scenario{Nodes: 3, Old: true, fromOld: true, Lasts: span(140, 85), prepare: prepareOperatorState, run: upgradeAndRollBack})
	add("rollback", "three nodes of this build are replaced, one after the other, by nodes of the released one",
		Scenario{Nodes: 3, Old: true, Lasts: span(75, 50), run: func(s *Harness) { s.replaceAll(s.Old) }})
	add("upgrade-kill", "two of four nodes are upgraded, then one of this build is killed, and one of the released build",
		Scenario{Nodes: 4, Old: true, fromOld: true, losesLeases: true, Lasts: span(60, 50), run: killMixed})
	add("upgrade-data", "the whole cluster of the released build is stopped by SIGTERM and restarted as this build, with --data",
		Scenario{Nodes: 3, Old: true, fromOld: true, Flags: []string{"--data", "DIR"}, Lasts: span(30, 25),
			checksUsage: true, run: upgradeData})

	// Nodes that are unreachable, or that reach no member (scenarios_unreachable.go,
	// scenarios_partition.go).
	for _, h := range obstacles() {
		add("unreached-"+h.name, "a node joins, and "+h.about,
			Scenario{Nodes: cmp.Or(h.nodes, 3), HasFixedSize: true, Cuts: true, Modes: true, Lasts: span(35, 25), run: func(s *Harness) { unreached(s, h) }})
	}
	add("unreached-member", "the peer port of one of three members is blocked for a while",
		Scenario{Nodes: 3, Cuts: true, Modes: true, losesLeases: true, Lasts: span(45, 35), run: closedLater})
	for _, p := range []Span{span(5, 5), span(60, 30)} {
		add("seeds-away-"+p.name(), fmt.Sprintf("one of three is killed, "+
			"and started again while it reaches none of the others for %v", p.Full),
			Scenario{Nodes: 3, Cuts: true, Modes: true, losesLeases: true, Lasts: p.plus(35 * time.Second), middle: middle(p),
				run: func(s *Harness) { seedsAway(s, s.Of(p)) }})
	}
	add("one-name", "two nodes with the same name start alone and then meet; one exits or stays unready",
		Scenario{Nodes: 1, HasFixedSize: true, Cuts: true, Modes: true, losesLeases: true, Lasts: span(50, 45), run: oneName})
	add("seeds-away-for-ever", "both of two are killed, and one is started again",
		Scenario{Nodes: 2, HasFixedSize: true, Modes: true, losesLeases: true, Lasts: span(35, 30), run: seedsGone})

	// Stateful limits (scenarios_stateful.go).
	add("memory-kill", "lockouts, distinct values and cleared hits survive kill -9 of one of three, except for its last 100 ms",
		Scenario{Nodes: 3, stateful: true, losesLeases: true, Lasts: span(30, 25), run: memoryKill})
	add("memory-join", "they move with their keys when a fourth node joins, and when it leaves",
		Scenario{Nodes: 3, stateful: true, Lasts: span(30, 25), run: memoryJoin})
	add("memory-split", "a 1/2 network partition with on_split full: each side enforces what it knows, and the states merge afterward",
		Scenario{Nodes: 3, Cuts: true, Flags: []string{"--on-split", "full"}, stateful: true, losesLeases: true,
			Lasts: span(40, 35), run: memorySplit})

	// Concurrency slots, settlements and their usage (scenarios_jobs.go).
	add("jobs-pause", "jobs reserve and settle at any node, while each of three is stopped for 1.5 s; no slot stays taken",
		Scenario{Nodes: 3, losesLeases: true, checksUsage: true, Lasts: span(30, 30), run: jobsPause})
	add("jobs-cut", "the same, while each is cut off",
		Scenario{Nodes: 3, Cuts: true, losesLeases: true, checksUsage: true, Lasts: span(35, 35), run: func(s *Harness) { jobsCut(s, true) }})
	add("jobs-deaf", "the same, while each receives nothing, with on_split deny; undecided reservations are cancelled",
		Scenario{Nodes: 3, Cuts: true, Flags: []string{"--on-split", "deny"}, losesLeases: true, checksUsage: true, Lasts: span(35, 35),
			run: func(s *Harness) { jobsCut(s, false) }})
	add("jobs-bursts", "the same, with ten bursts of loss of 200 ms in one direction of a link; no retry counts twice or is a repeat",
		Scenario{Nodes: 3, Cuts: true, losesLeases: true, checksUsage: true, Lasts: span(25, 25), run: jobsBursts})
	add("jobs-upgrade", "the same, during a rolling upgrade from the released build and a rollback to it",
		Scenario{Nodes: 3, Old: true, fromOld: true, checksUsage: true, Lasts: span(90, 60), run: jobsUpgrade})

	// Members that crash (scenarios_crash.go).
	add("kill-idle", "kill -9 of one of four after half a second without load; no check takes over 300 ms, plus eight round trips",
		Scenario{Nodes: 4, losesLeases: true, Lasts: span(25, 20), checksUsage: true, run: killIdle})
	add("lose-machine", "the machine of one of three goes dark, so no connection is refused; all its keys have a new holder within 2 s times --patience",
		Scenario{Nodes: 3, Cuts: true, losesLeases: true, Lasts: span(25, 20), run: loseMachine})
	add("quick-restart", "the same, and it is started again within 200 ms",
		Scenario{Nodes: 4, losesLeases: true, Lasts: span(20, 15), checksUsage: true, run: quickRestart})
	add("lose-disk", "kill -9 of one of three with --data, which starts again with an empty disk",
		Scenario{Nodes: 3, Flags: []string{"--data", "DIR"}, losesLeases: true, Lasts: span(30, 25), checksUsage: true, run: loseDisk})
	add("kill-load", "kill -9 of one of four under maximum load",
		Scenario{Nodes: 4, losesLeases: true, Lasts: span(25, 20), run: func(s *Harness) { killLoad(s, s.node(1)) }})
	add("lose-zone", "the same of the two nodes of a zone at once, out of five",
		Scenario{Nodes: 5, Flags: []string{"--zone", "ZONE"}, losesLeases: true, Lasts: span(25, 20),
			run: loseZone})
	add("lose-two", "the same of any two of four, with two replicas",
		Scenario{Nodes: 4, Flags: []string{"--replicas", "2"}, losesLeases: true, Lasts: span(25, 20),
			run: func(s *Harness) { killLoad(s, s.node(1), s.node(2)) }})
	add("lose-non-neighbors", "the same of two of twelve that share no replicas, with one replica",
		Scenario{Nodes: 12, losesLeases: true, Lasts: span(30, 25), run: loseNonNeighbors})
	add("join-kill", "a fifth node joins, then the one that had the most replicas is killed",
		Scenario{Nodes: 4, losesLeases: true, Lasts: span(30, 25), run: joinKill})
	add("two-kills", "a node is killed, and a minute later the one that has taken over from it, while all keys deny",
		Scenario{Nodes: 4, losesLeases: true, Lasts: span(100, 35), run: twoKills})

	// Faults that overlap with restarts (scenarios_roster.go).
	add("lose-all", "each machine of three goes dark under load, and a new one replaces it; then all are restarted; no operator acts",
		Scenario{Nodes: 3, HasFixedSize: true, Cuts: true, Modes: true, losesLeases: true, Lasts: span(130, 130), run: loseAll})
	add("split-deploy", "a node on each side of a 3/2 network partition restarts, with on_split deny; the sides stay what they are",
		Scenario{Nodes: 5, HasFixedSize: true, Cuts: true, Flags: []string{"--on-split", "deny", "--replicas", "2"}, losesLeases: true,
			Lasts: span(50, 50), run: splitDeploy})

	// Failed links, stalled members and network partitions (scenarios_partition.go,
	// scenarios_links.go, scenarios_crash.go).
	add("link", "the link between two of three is cut; the ring does not change",
		Scenario{Nodes: 3, Cuts: true, losesLeases: true, Lasts: span(30, 20), run: func(s *Harness) { link(s, s.Net.CutBoth) }})
	add("link-one-way", "the same, in one direction only",
		Scenario{Nodes: 3, Cuts: true, losesLeases: true, Lasts: span(30, 20), run: func(s *Harness) { link(s, s.Net.Cut) }})
	add("link-share", "a link is cut with on_split share, which must not apply; each node's health names the link",
		Scenario{Nodes: 3, HasFixedSize: true, Cuts: true, Flags: []string{"--on-split", "share"}, losesLeases: true, Lasts: span(20, 20), run: linkShare})
	add("link-mixed", "each link is cut in turn, while one of three runs the released build; it gets no message that it cannot read",
		Scenario{Nodes: 3, HasFixedSize: true, Cuts: true, Old: true, losesLeases: true, Lasts: span(30, 30), run: linkMixed})
	c := Scenario{Nodes: 3, HasFixedSize: true, Cuts: true, Modes: true, losesLeases: true, Lasts: span(40, 30)}
	c.run = func(s *Harness) { splitLink(s, "drop") }
	add("split-link", "a 1/2 network partition heals except for one link; the counters merge through the third node", c)
	c.run = func(s *Harness) { splitLink(s, "tcp dport 7071 drop") }
	add("split-link-port", "the same, but only the peer port stays blocked, in one direction", c)
	add("split-inbound", "all packets to one of three members are dropped; it is a side of a network partition, and on_split applies",
		Scenario{Nodes: 3, Cuts: true, Modes: true, losesLeases: true, Lasts: span(35, 30), run: noPackets})
	add("split-deny", "one of three is cut off with on_split deny; no check on the larger side fails or exceeds a limit, also after the heal",
		Scenario{Nodes: 3, Cuts: true, Flags: []string{"--on-split", "deny"}, losesLeases: true, Lasts: span(45, 35), run: splitDeny})
	for _, p := range []Span{span(1, 1), span(12, 6), span(90, 15)} {
		add("pause-"+p.name(), fmt.Sprintf("one of three is stopped for %v and goes on; one holder each within 5 s", p.Full),
			Scenario{Nodes: 3, losesLeases: true, Lasts: p.plus(15 * time.Second), run: func(s *Harness) { pause(s, s.Of(p)) }})
	}
	add("stumble", "each node in turn is paused for 90 to 190 ms, too short for a failover; a hit counts once",
		Scenario{Nodes: 3, losesLeases: true, Lasts: span(30, 12), run: briefPauses})
	for _, p := range []Span{span(15, 8), span(90, 15)} {
		c := Scenario{Nodes: 5, Cuts: true, losesLeases: true, Lasts: p.plus(30 * time.Second), middle: middle(p)}
		c.Flags, c.run = []string{"--on-split", "full"}, func(s *Harness) { split(s, s.Of(p), false) }
		add("split-"+p.name(), fmt.Sprintf("five nodes are split 2/3 for %v, on_split full; one ring within 15 s after", p.Full), c)
		c.Flags, c.run = []string{"--on-split", "share"}, func(s *Harness) { split(s, s.Of(p), true) }
		add("split-"+p.name()+"-share", "the same, on_split share, for windows that begin 1 s after the cut", c)
	}
	return all
}
