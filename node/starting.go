package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
)

const (
	// agreeForCold is how long all rings must agree before a cluster begins in which no member
	// holds anything. In this time, nodes that were started together hear of each other.
	agreeForCold = time.Second
	// maxAgreeWait is how long a node waits for the rings to agree. After that it joins a cluster
	// that serves. If no member serves, the one with the lowest name begins.
	maxAgreeWait = 3 * time.Second
)

const (
	// joinWait is the default of Config.JoinWait.
	joinWait = 15 * time.Second
	// noDNSWait is the same while DNS fails. The cluster may well run, so the node stays unready
	// long enough to stop a rollout.
	noDNSWait = 5 * time.Minute
)

// A beginning says how a starting node may begin to serve.
type beginning uint8

const (
	beginNot    beginning = iota // it must wait
	beginFirst                   // it has no other member to join
	beginJoined                  // it has joined a cluster that serves
	beginCold                    // there are other members, but none has held anything yet
	beginAlone                   // none of its seeds answers: it begins as one side of a split
)

// String returns the word for the log.
func (b beginning) String() string {
	return [...]string{"waiting", "first", "joined", "cold", "alone"}[b]
}

// starting decides when a starting node may serve. The node holds nothing before a member has let
// it in, or before it is sure that there is none. Otherwise a node that restarts within a second
// would take its partitions with empty counts, while other members still have them.
//
// If the whole cluster was stopped, each node waits for seeds that wait as well. Then the nodes
// begin once their rings agree, or after three seconds the one with the lowest name does. If no
// seed answers, the node begins alone after a while. A node that has restored a snapshot waits as
// long for the seeds that are still away: they may have the newest counts of some partitions.
//
// Time and view are arguments. Call decide now and then, even if the view stays the same.
type starting struct {
	self         string
	nobodyToJoin func() bool   // the node is the first, or has no seeds but itself
	wait         time.Duration // how long seeds may be silent before the node begins without them; 0: joinWait
	restored     bool          // the node has a snapshot of before

	hasOthers  lasting // other members are in view
	agreed     lasting // and all rings agree
	silent     lasting // there are none, and no seed answers
	silentDNS  lasting // the same, and DNS works
	mayBeAlone bool    // the last decision was beginAlone
}

// decide returns how to begin now. ringID is the ID of the ring that this node has made of the view.
func (s *starting) decide(now time.Duration, v *members.View, ringID uint64) beginning {
	if s.nobodyToJoin() {
		return beginFirst
	}
	others := 0
	agree := true
	serving := false
	lowest := true
	for _, m := range v.Members {
		if m.Name == s.self || !m.Live() {
			continue
		}
		others++
		agree = agree && m.RingID == ringID
		serving = serving || m.Serving
		lowest = lowest && s.self < m.Name
	}
	wait := cmp.Or(s.wait, joinWait)
	waited, agreed := s.hasOthers.look(now, others > 0), s.agreed.look(now, others > 0 && agree)
	s.mayBeAlone = s.seedsSilent(now, others == 0, v.Seeds, wait)
	if s.mayBeAlone {
		return beginAlone
	}
	late := waited >= maxAgreeWait
	switch {
	case others == 0:
	case serving && (agree || late):
		return beginJoined
	case !serving && s.restored && others < v.OtherSeeds && waited < wait:
	case !serving && ((agree && agreed >= agreeForCold) || (late && lowest)):
		return beginCold
	}
	return beginNot
}

// seedsSilent reports whether this node has been alone, and its seeds silent, for long enough. A
// seed that answers, but does not let this node in, belongs to a cluster: the operator must correct
// that. If the node began beside it, both would admit the same limits.
func (s *starting) seedsSilent(now time.Duration, alone bool, seeds []members.Seed, wait time.Duration) bool {
	answered := slices.ContainsFunc(seeds, func(s members.Seed) bool { return s.State.Responded() })
	noDNS := slices.ContainsFunc(seeds, func(s members.Seed) bool { return s.State == members.SeedNoDNS })
	silent, silentDNS := s.silent.look(now, alone && !answered), s.silentDNS.look(now, alone && !answered && !noDNS)
	return silentDNS >= wait || silent >= max(wait, noDNSWait)
}
