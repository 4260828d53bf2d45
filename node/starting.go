package node

import (
	"cmp"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
)

const (
	// agreeForCold is how long all rings must agree before a cold start, in which no member holds
	// anything. This gives nodes that were started together time to discover each other.
	agreeForCold = time.Second
	// maxAgreeWait is how long a node waits for the rings to agree. After that it joins a cluster
	// that serves. If no member serves, the one with the lowest name begins.
	maxAgreeWait = 3 * time.Second
)

const (
	// DefaultJoinWait is the default of Decider.JoinWait.
	joinWait = 15 * time.Second
	// noDNSWait replaces it while DNS fails. The cluster may well be running, so the node stays
	// unready long enough to stop a rollout.
	noDNSWait = 5 * time.Minute
)

// A Mode is the way in which a starting node begins to serve.
type beginning uint8

const (
	beginNot    beginning = iota // it must wait
	beginFirst                   // it has no other member to join
	beginJoined                  // it has joined a cluster that serves
	beginCold                    // there are other members, but none has held anything yet
	beginAlone                   // no seed responds, so it serves as one side of a network partition
)

// String returns the word for the log.
func (b beginning) String() string {
	return [...]string{"waiting", "first", "joined", "cold", "alone"}[b]
}

// A Decider decides when a starting node may serve. The node holds nothing until it has joined the
// cluster, or is sure that there is none. Otherwise a node that restarted within a second would
// take its partitions with empty counters, while other members still have the real ones.
//
// If the whole cluster was stopped, each node waits for seeds that are waiting too. The nodes then
// start once their rings agree, or after three seconds the one with the lowest name does. If no
// seed responds, the node eventually serves alone. A node that has restored a snapshot waits just
// as long for the absent seeds, which may have the newest counters of some partitions.
//
// Time and view are arguments. Call Decide periodically, even if the view stays the same.
type starting struct {
	self         string
	nobodyToJoin func() bool // the node is the first, or has no seeds but itself
	// how long seeds may be silent before the node serves without them; 0: DefaultJoinWait
	wait     time.Duration
	restored bool // the node has restored a snapshot

	hasOthers  lasting // other members are in view
	agreed     lasting // and all rings agree
	silent     lasting // there are none, and no seed answers
	silentDNS  lasting // the same, and DNS works
	mayBeAlone bool    // the last decision was Alone
}

// Decide returns whether and how the node may serve now. ringID identifies the ring that this node
// has built from the view.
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
// seed that responds but rejects this node belongs to a cluster, and the operator must fix the
// cause. If the node served beside that cluster, both would admit the full limits.
func (s *starting) seedsSilent(now time.Duration, alone bool, seeds []members.Seed, wait time.Duration) bool {
	answered := slices.ContainsFunc(seeds, func(s members.Seed) bool { return s.State.Responded() })
	noDNS := slices.ContainsFunc(seeds, func(s members.Seed) bool { return s.State == members.SeedNoDNS })
	silent, silentDNS := s.silent.look(now, alone && !answered), s.silentDNS.look(now, alone && !answered && !noDNS)
	return silentDNS >= wait || silent >= max(wait, noDNSWait)
}
