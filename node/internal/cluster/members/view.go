package members

import (
	"cmp"
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/node/internal/cluster/affiliation"
	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
)

// A State is the status of a member according to gossip.
type State uint8

const (
	Alive State = iota
	// Suspect: it failed this node's last direct probe. It is declared dead within seconds, unless
	// it responds to a member.
	Suspect
	Left // it left gracefully
	Dead // it stopped responding without leaving
	// Forgotten: it is dead and was removed, by an operator or because its process has ended. No
	// member tries to rejoin it.
	Forgotten
)

func (s State) String() string {
	return [...]string{"alive", "suspect", "left", "dead", "forgotten"}[s]
}

// A Member is what this node knows about one member. Members can be compared with ==.
type Member struct {
	Name    string
	StartID uint64 // different for each run of the node
	ID      uint64 // Identity.Node
	// The member listens here for gossip, for requests from members and for checks. Each is
	// host:port with an IP address.
	Addr, PeerAddr, DataAddr string
	State                    State
	Serving                  bool    // it may hold partitions; a node that is still starting may not
	Leaving                  bool    // it is handing off its partitions, and will then leave
	RingID                   uint64  // of the ring that it uses; members with the same ring have the same ID
	Version                  string  // of its program
	Patience                 float64 // the factor of its timers, to a thousandth; 0: unknown
	Zone                     string  // its failure domain; "": unknown
	TZData                   string  // the release of its tz database; "": unknown
	// Unreached: messages from the other members do not reach it, or have not yet. It is in no ring.
	Unreached   bool
	IsRejected  bool // see Local
	IsNamesake  bool // see Local
	HasRestored bool // see Local
	NoUDP       bool // gossip reaches it over TCP, but not over UDP
	// Wire has the peer protocol versions that it supports, for peer.CommonWireVersion; 0: unknown.
	Wire     uint8
	Policies uint64 // the digest of its policies; 0: none or unknown
}

// Live reports whether the member counts as present: it is alive or suspect.
func (m Member) Live() bool { return m.State.live() }

func (s State) live() bool { return s == Alive || s == Suspect }

// A Refusal is a node that this node refused as a member.
type Refusal struct {
	Name, Addr string
	Why        string
}

// A View is the membership at one moment. It is immutable, so any goroutine may read it without a lock.
type View struct {
	Seq      uint64 // one more than that of the view before
	Self     string // the name of this node
	Cluster  uint64 // Identity.Cluster
	Standing affiliation.Standing
	Awaited  AwaitedSeeds
	// ForeignSeed tells an operator of a seed that belongs to another cluster, or is "".
	ForeignSeed string
	// OtherCluster tells an operator of another cluster that this node has recently refused, or is "".
	OtherCluster string
	// MetCluster names members of a serving cluster that this node has recently met while it had none, or is "".
	MetCluster string
	// Members has this node, the live members, the dead ones, and the last 100 that left or were
	// removed, sorted by name.
	Members []Member
	Refused []Refusal // the last 16 refusals, the oldest first
	Seeds   []Seed    // the state of each seed, in the order of Config.Seeds
	// OtherSeeds is the number of addresses that all seeds together have ever had in DNS or in the
	// configuration, without this node's own. 0: at least one seed never had an address, so the
	// number is unknown.
	OtherSeeds int
	// FormerSeeds is how many of those addresses DNS no longer has.
	FormerSeeds int
	// SilentSeeds is how many current addresses of seeds have no live member, and have not refused a
	// connection either. A node may run there, behind a network partition.
	SilentSeeds int
	// LiveSeeds is how many have a live member other than this node.
	LiveSeeds int
	// Barred says for an operator why this node must not begin to serve, or is "". A seed lists a live
	// member with this node's name at another address, which is usually this node's last run. Or it
	// lists a member whose release does not work with this one.
	Barred string
	// IsSeed says that a seed has an address of this node.
	IsSeed bool
	// Alone: this node has no other node to join. It has no seeds, or each seed is an address of
	// this node. A DNS name never makes a node alone, because each of two pods that start together
	// may find only itself in DNS.
	Alone bool
	// NoGossip: there are other live members, but none of their gossip has arrived at this node's
	// address. The members greet a new node within a moment. If nothing arrives, the address is
	// wrong or the ports are closed.
	NoGossip bool
	// HashKey is the hash key that this node should use now. All other members in the view have it,
	// or adopt it before they decide.
	HashKey hashkey.Choice
}

// equal reports whether two views differ at most in Seq.
func (v *View) equal(o *View) bool {
	return slices.Equal(v.Members, o.Members) && slices.Equal(v.Refused, o.Refused) && slices.Equal(v.Seeds, o.Seeds) &&
		v.OtherSeeds == o.OtherSeeds && v.FormerSeeds == o.FormerSeeds && v.SilentSeeds == o.SilentSeeds && v.LiveSeeds == o.LiveSeeds &&
		v.Barred == o.Barred && v.IsSeed == o.IsSeed && v.Cluster == o.Cluster && v.OtherCluster == o.OtherCluster &&
		v.Standing == o.Standing && v.Awaited == o.Awaited && v.ForeignSeed == o.ForeignSeed &&
		v.MetCluster == o.MetCluster && v.Alone == o.Alone && v.NoGossip == o.NoGossip && v.HashKey == o.HashKey
}

// Get returns the member with this name.
func (v *View) Get(name string) (Member, bool) {
	i, ok := slices.BinarySearchFunc(v.Members, name, func(m Member, name string) int { return cmp.Compare(m.Name, name) })
	if !ok {
		return Member{}, false
	}
	return v.Members[i], true
}

// OtherPatience returns the live members whose timers are known to have another factor than this
// node's.
func (v *View) OtherPatience() []Member {
	self, _ := v.Get(v.Self)
	if self.Patience == 0 {
		return nil
	}
	var list []Member
	for _, m := range v.Members {
		if m.Live() && m.Patience != 0 && m.Patience != self.Patience {
			list = append(list, m)
		}
	}
	return list
}

// OtherTimeZones returns the live members that are known to use another tz database than this node.
func (v *View) OtherTimeZones() []Member {
	self, _ := v.Get(v.Self)
	var list []Member
	for _, m := range v.Members {
		if m.Live() && m.TZData != "" && m.TZData != self.TZData {
			list = append(list, m)
		}
	}
	return list
}

// CountLive returns the number of live members, including this node.
func (v *View) CountLive() (n int) {
	for _, m := range v.Members {
		if m.Live() {
			n++
		}
	}
	return n
}

// StillRefused returns Refused without the peers that are live members by now.
func (v *View) StillRefused() (list []Refusal) {
	for _, r := range v.Refused {
		if m, ok := v.Get(r.Name); !ok || !m.Live() {
			list = append(list, r)
		}
	}
	return list
}

// DescribeProvisional says for an operator why the cluster is provisional, or returns "".
func (v *View) DescribeProvisional() string {
	switch {
	case v.Cluster == 0 || !v.Standing.IsProvisional():
		return ""
	case v.Awaited.Count == 0:
		return "No member has run at an address in the --join of another node. The cluster may merge with one that it finds there."
	}
	return fmt.Sprintf("No member has run at %d of the %d addresses in --join, such as %s. The cluster may merge with one that it finds there.",
		v.Awaited.Count, v.Awaited.Of, v.Awaited.First)
}
