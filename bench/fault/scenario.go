// Package fault does to a cluster of real stint processes what networks, machines and operators do,
// while it is under load, and counts what that has cost.
//
// A [Scenario] is one such story, written with the helpers of a [Stage]: a cluster, a [Load] on it,
// and, where links are to be cut, a [Net] of network namespaces. Running it gives a [Row]: hits
// admitted and due, over and under, checks that failed, the slowest, and what else the scenario
// asks about. A row has bounds; one that breaks them has failed.
//
// How it counts:
//
//   - The windows of all limits outlast every scenario, so what is due on a key is its COUNT. At
//     the end every key is asked for until all nodes deny it, twice ([Load.Finish]). So a hit that
//     was lost shows as one admitted too many, and a hit that was counted twice as one too few.
//   - Keys are of several kinds at once: ones that deny long before the fault (a line that denies
//     never changes), ones that reach their limit during it, ones that are spent from throughout;
//     under all three algorithms.
//   - A check that was answered `unavailable`, or `full`, or not at all, has failed. It may have
//     been spent unseen, so it excuses one hit too few, never one too many.
//   - A check that was on its way to a node when that was killed or stopped cannot be answered by
//     it. It is counted apart (lost), and the load asks that node no more until it is back. A node
//     that leaves by SIGTERM has no such excuse: it answers what it was asked.
//
// What it does not do: failing disks, faults of clocks, more machines than one, deciding what is
// promised: docs/guarantees.md does, and the scenarios quote it.
package fault

import (
	"cmp"
	"fmt"
	"time"
)

// A Scenario is a story: a cluster under load, and what happens to it.
type Scenario struct {
	Name  string
	About string
	Nodes int // at the beginning
	// Cuts says that the story cuts links. This needs network namespaces. There is one for each
	// node, and for those that join.
	Cuts bool
	// Flags are flags of `stint serve` for each node. DIR in them stands for a directory that only
	// this node has, and ZONE for one of two zones.
	Flags []string
	// Modes says that the runs differ in --on-split: first full, then share, then deny.
	Modes bool
	// Old says that the story needs Options.Old, the older build. With fromOld the first nodes are
	// of that build.
	Old, fromOld bool
	// prepare adds more flags, and makes what they are about, before the nodes start. It may be nil.
	prepare func(s *Stage)
	// remembers says that the keys have limits that remember more than a count (memory.go).
	remembers bool
	// bills says that the usage report is compared with the load at the end (usage.go).
	bills bool
	// Lasts is about how long the story takes.
	Lasts Span
	// Some keys reach their limit during the story, after so much time under load. Zero: in the
	// middle of the story.
	middle Span
	// loses says that a node dies, is paused or is cut off, so hits that are on loan may be lost.
	loses bool
	// story makes things happen, and notes in the row what it finds. A step that fails ends it, as
	// t.Fatal ends a test.
	story func(s *Stage)
}

// A Span is a time in a full run, and in a quick one.
type Span struct{ Full, Quick time.Duration }

func span(full, quick float64) Span {
	return Span{time.Duration(full * 1e9), time.Duration(quick * 1e9)}
}

func (p Span) plus(d time.Duration) Span { return Span{p.Full + d, p.Quick + d} }

// name is the part that a full run has in a scenario's name.
func (p Span) name() string { return fmt.Sprintf("%.0f", p.Full.Seconds()) }

// middle is when the keys of the middle kind would reach their limit in an undivided cluster, so
// that in this one both sides reach it, or their shares of it, before they meet: the smaller one
// hears two checks in five.
func middle(p Span) Span { return Span{p.Full / 4, p.Quick / 4}.plus(4 * time.Second) }

// Scenarios returns all of them, in the order in which they run.
func Scenarios() (all []Scenario) {
	add := func(name, about string, c Scenario) {
		c.Name, c.About = name, about
		all = append(all, c)
	}
	add("calm", "no fault at all: what is wrong here is wrong with the harness, or with everything",
		Scenario{Nodes: 3, Lasts: span(10, 5), bills: true, story: calm})

	// Members that come and go as operators have them do (stories_members.go).
	add("join-leave", "a fourth and a fifth node join together, then leave together; each is ready within 5 s",
		Scenario{Nodes: 3, Lasts: span(25, 15), bills: true, story: joinLeave})
	add("rolling", "all nodes are restarted, one after the other",
		Scenario{Nodes: 3, Lasts: span(35, 25), bills: true, story: rolling})
	add("replace", "two of three machines are replaced by new ones, one after the other",
		Scenario{Nodes: 3, Lasts: span(30, 20), bills: true, story: replace})
	add("data", "the whole cluster is ended by SIGTERM and started again, with --data",
		Scenario{Nodes: 3, Flags: []string{"--data", "DIR"}, Lasts: span(30, 20), bills: true, story: data})
	drains := []string{"--drain", "5s"} // the default, which the harness shortens elsewhere
	add("rolling-late", "all nodes are restarted, one after the other; callers hear of each 2 s late, and half of them make a connection for each check",
		Scenario{Nodes: 3, Flags: drains, Lasts: span(50, 40), story: rollingLate})
	add("rolling-nginx", "the same behind nginx, as docs/integrations/nginx.md has it: with new connections to nginx, and, but for every second run, to the nodes",
		Scenario{Nodes: 3, Flags: drains, Lasts: span(55, 45), prepare: func(s *Stage) { s.withPolicy("") }, story: rollingNginx})

	// Clusters of two builds (stories_upgrade.go).
	add("upgrade", "three nodes of the released build are replaced, one after the other, by nodes of this one, with overrides, a block and notices in force; then the cluster's secret is changed",
		Scenario{Nodes: 3, Old: true, fromOld: true, Lasts: span(90, 55), prepare: steered, story: upgrade})
	add("rollback", "three nodes of this build are replaced, one after the other, by nodes of the released one",
		Scenario{Nodes: 3, Old: true, Lasts: span(75, 50), story: func(s *Stage) { s.replaceAll(s.Old) }})
	add("upgrade-kill", "two of four nodes are upgraded, then one of this build is killed, and one of the released build",
		Scenario{Nodes: 4, Old: true, fromOld: true, loses: true, Lasts: span(60, 50), story: killMixed})
	add("upgrade-data", "the whole cluster of the released build is ended by SIGTERM, and started as this one, with --data",
		Scenario{Nodes: 3, Old: true, fromOld: true, Flags: []string{"--data", "DIR"}, Lasts: span(30, 25), bills: true, story: upgradeData})

	// Nodes that nobody reaches, or that reach nobody (stories_unreached.go, stories_split.go).
	for _, h := range hindrances() {
		add("unreached-"+h.name, "a node joins, and "+h.about,
			Scenario{Nodes: cmp.Or(h.nodes, 3), Cuts: true, Modes: true, Lasts: span(35, 25), story: func(s *Stage) { unreached(s, h) }})
	}
	add("unreached-member", "the peers' port of one of three is closed for a while, after it has joined",
		Scenario{Nodes: 3, Cuts: true, Modes: true, loses: true, Lasts: span(45, 35), story: closedLater})
	for _, p := range []Span{span(5, 5), span(60, 30)} {
		add("seeds-away-"+p.name(), fmt.Sprintf("one of three is killed, and started again while it reaches none of the others for %v", p.Full),
			Scenario{Nodes: 3, Cuts: true, Modes: true, loses: true, Lasts: p.plus(35 * time.Second), middle: middle(p), story: func(s *Stage) { seedsAway(s, s.Of(p)) }})
	}
	add("one-name", "two nodes of one name begin alone, and meet; one of them ends, or stays unready",
		Scenario{Nodes: 1, Cuts: true, Modes: true, loses: true, Lasts: span(50, 45), story: oneName})
	add("seeds-away-for-ever", "both of two are killed, and one is started again",
		Scenario{Nodes: 2, Modes: true, loses: true, Lasts: span(35, 30), story: seedsGone})

	// Limits that remember more than a count (stories_memory.go).
	add("memory-kill", "lockouts, different values and forgiven hits outlive kill -9 of one of three, but for what came in its last 100 ms",
		Scenario{Nodes: 3, remembers: true, loses: true, Lasts: span(30, 25), story: memoryKill})
	add("memory-join", "they move with their keys when a fourth node joins, and when it leaves",
		Scenario{Nodes: 3, remembers: true, Lasts: span(30, 25), story: memoryJoin})
	add("memory-split", "three nodes are split 1/2, on_split full: each side keeps to what it knows, and both know all of it after",
		Scenario{Nodes: 3, Cuts: true, Flags: []string{"--on-split", "full"}, remembers: true, loses: true, Lasts: span(40, 35), story: memorySplit})

	// Members that crash (stories_crash.go).
	add("kill-idle", "kill -9 of one of four after half a second without load; no check takes over 300 ms, plus eight round trips",
		Scenario{Nodes: 4, loses: true, Lasts: span(25, 20), bills: true, story: killIdle})
	add("lose-machine", "the machine of one of three goes dark, so no connection is refused; all its keys have a new holder within 2 s",
		Scenario{Nodes: 3, Cuts: true, loses: true, Lasts: span(25, 20), story: loseMachine})
	add("quick-restart", "the same, and it is started again within 200 ms",
		Scenario{Nodes: 4, loses: true, Lasts: span(20, 15), bills: true, story: quickRestart})
	add("lose-disk", "kill -9 of one of three with --data, which starts again with an empty disk",
		Scenario{Nodes: 3, Flags: []string{"--data", "DIR"}, loses: true, Lasts: span(30, 25), bills: true, story: loseDisk})
	add("kill-load", "kill -9 of one of four under as much load as there can be",
		Scenario{Nodes: 4, loses: true, Lasts: span(25, 20), story: func(s *Stage) { killLoad(s, s.node(1)) }})
	add("lose-zone", "the same of the two nodes of a zone at once, out of five",
		Scenario{Nodes: 5, Flags: []string{"--zone", "ZONE"}, loses: true, Lasts: span(25, 20), story: func(s *Stage) { killLoad(s, s.cluster.Nodes[1], s.cluster.Nodes[3]) }})
	add("lose-two", "the same of any two of four, with two copies",
		Scenario{Nodes: 4, Flags: []string{"--copies", "2"}, loses: true, Lasts: span(25, 20), story: func(s *Stage) { killLoad(s, s.node(1), s.node(2)) }})
	add("join-kill", "a fifth node joins, then the one that had most copies is killed",
		Scenario{Nodes: 4, loses: true, Lasts: span(30, 25), story: joinKill})
	add("two-kills", "a node is killed, and a minute later the one that has taken over from it, while all keys deny",
		Scenario{Nodes: 4, loses: true, Lasts: span(100, 35), story: twoKills})

	// Links that fail, members that stand still, and clusters that fall into two (stories_split.go,
	// stories_crash.go).
	add("link", "the link between two of three is cut; the ring does not change",
		Scenario{Nodes: 3, Cuts: true, loses: true, Lasts: span(30, 20), story: func(s *Stage) { link(s, s.Net.CutBoth) }})
	add("link-one-way", "the same, and what the other sends does arrive",
		Scenario{Nodes: 3, Cuts: true, loses: true, Lasts: span(30, 20), story: func(s *Stage) { link(s, s.Net.Cut) }})
	for _, p := range []Span{span(1, 1), span(12, 6), span(90, 15)} {
		add("pause-"+p.name(), fmt.Sprintf("one of three is stopped for %v and goes on; one holder each within 5 s", p.Full),
			Scenario{Nodes: 3, loses: true, Lasts: p.plus(15 * time.Second), story: func(s *Stage) { pause(s, s.Of(p)) }})
	}
	add("stumble", "one after the other is stopped for 90 to 190 ms, too short to be claimed from; a hit counts once",
		Scenario{Nodes: 3, loses: true, Lasts: span(30, 12), story: stumble})
	for _, p := range []Span{span(15, 8), span(90, 15)} {
		c := Scenario{Nodes: 5, Cuts: true, loses: true, Lasts: p.plus(30 * time.Second), middle: middle(p)}
		c.Flags, c.story = []string{"--on-split", "full"}, func(s *Stage) { split(s, s.Of(p), false) }
		add("split-"+p.name(), fmt.Sprintf("five nodes are split 2/3 for %v, on_split full; one ring within 15 s after", p.Full), c)
		c.Flags, c.story = []string{"--on-split", "share"}, func(s *Stage) { split(s, s.Of(p), true) }
		add("split-"+p.name()+"-share", "the same, on_split share, for windows that begin 1 s after the cut", c)
	}
	return all
}
