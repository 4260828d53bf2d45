package adminapi

import (
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/policydiff"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
)

// Members is the response of /v1/members.
type Members struct {
	Ring  string `json:"ring"`  // this node's ring
	Phase string `json:"phase"` // starting, serving or leaving
	// NotReady has the causes why this node is not ready. A ready node has none.
	NotReady []node.Obstacle `json:"not_ready,omitempty"`
	// Warnings has the faults of the network or the cluster that this node sees now. Its Condition has all faults.
	Warnings []Warning `json:"warnings,omitempty"`
	Members  []Member  `json:"members"`
	// Provisional says why the cluster is provisional. It is omitted for an established one.
	Provisional string `json:"provisional,omitempty"`
	// Missing has the members that this node counts but does not reach, and when they will be removed.
	Missing []node.MissingMember `json:"missing,omitempty"`
	// PolicyDifferences has the policies that are not the same on all members.
	PolicyDifferences []policydiff.Difference `json:"policy_differences,omitempty"`
	// Open lists the ports of this node that any host that reaches them may use.
	Open []string `json:"open,omitempty"`
	// You is the owner of the request's token.
	You string `json:"you,omitempty"`
	// Refused has the peers that this node did not accept as members.
	Refused []RefusedPeer `json:"refused,omitempty"`
	// Regions is omitted unless the cluster is joined with other regions.
	Regions *Regions `json:"regions,omitempty"`
}

// A Warning is an ongoing fault.
type Warning struct {
	Cause string `json:"cause"`
	Text  string `json:"text"`
}

// A Member is one member of the cluster.
type Member struct {
	Name       string `json:"name"`
	State      string `json:"state"` // alive, suspect, left, dead or forgotten
	Self       bool   `json:"self,omitempty"`
	Serving    bool   `json:"serving"`
	Leaving    bool   `json:"leaving,omitempty"`
	StartID    uint64 `json:"start_id"`
	Partitions int    `json:"partitions"`       // whose home it is
	Ring       string `json:"ring"`             // the ring that it has, by its last gossip
	Checks     string `json:"checks,omitempty"` // the address for checks
	Peers      string `json:"peers,omitempty"`  // the address for other members
	Version    string `json:"version,omitempty"`
	Zone       string `json:"zone,omitempty"`
	// TZData is the release of the member's time zone database.
	TZData string `json:"tzdata,omitempty"`
	// Patience should be the same for all members. It is omitted if the member does not publish it.
	Patience float64 `json:"patience,omitempty"`
	// Policies is omitted if the member's release does not publish them.
	Policies *MemberPolicies `json:"policies,omitempty"`
	// Incompatible means that this node and the member cannot decode each other's messages.
	Incompatible bool `json:"misread,omitempty"`
	// RoundTrip is the network round-trip time from this node, in microseconds. Omitted if it is
	// not known.
	RoundTrip int64 `json:"round_trip_us,omitempty"`
	// SilentSince is when a member stopped responding, in Unix milliseconds, and Why is what is
	// known about the cause.
	SilentSince int64  `json:"silent_since_ms,omitempty"`
	Why         string `json:"why,omitempty"`
}

// MemberPolicies is what this node knows of a member's policies.
type MemberPolicies struct {
	Digest string `json:"digest"`          // of all its policies; "": it has none
	Count  *int   `json:"count,omitempty"` // left out: not known yet
	Other  bool   `json:"other,omitempty"` // they differ from this node's
	// Running says whether they were pushed. It is omitted if the member has not reported it.
	*pushes.Running
}

// A RefusedPeer is a peer that this node did not accept as a member.
type RefusedPeer struct {
	Name string `json:"name"`
	Addr string `json:"addr"` // its gossip address
	Why  string `json:"why"`
}

// Forgotten names the member that was removed.
type Forgotten struct {
	Name string `json:"forgotten"`
	// Warning is set if this node was not in the majority.
	Warning string `json:"warning,omitempty"`
}
