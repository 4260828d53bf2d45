package admin

import (
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/node/internal/operator/usagehistory"
)

// This file has all that the pages answer. The port writes these types, and the commands of stint
// read them. An older release leaves fields out.

// Members is /v1/members.
type Members struct {
	Ring  string `json:"ring"`  // this node's ring
	Phase string `json:"phase"` // starting, serving or leaving
	// NotReady has the causes why this node is not ready. A ready node has none.
	NotReady []node.Obstacle `json:"not_ready,omitempty"`
	// Warnings has the faults of the network or the cluster that this node sees now.
	Warnings []node.Warning `json:"warnings,omitempty"`
	Members  []Member       `json:"members"`
	// PolicyDifferences has the policies that are not the same on all members.
	PolicyDifferences []node.PolicyDifference `json:"policy_differences,omitempty"`
	// Open says which ports of this node every machine that reaches them may use.
	Open []string `json:"open,omitempty"`
	// You is the name of the token that asks.
	You string `json:"you,omitempty"`
	// Refused has the peers that this node did not accept as members.
	Refused []RefusedPeer `json:"refused,omitempty"`
}

// A Member is one of them.
type Member struct {
	Name       string `json:"name"`
	State      string `json:"state"` // alive, suspect, left, dead or forgotten
	Self       bool   `json:"self,omitempty"`
	Serving    bool   `json:"serving"`
	Leaving    bool   `json:"leaving,omitempty"`
	StartID    uint64 `json:"start_id"`
	Partitions int    `json:"partitions"`       // that it is home to
	Ring       string `json:"ring"`             // the ring that it has, by its last gossip
	Checks     string `json:"checks,omitempty"` // the address for checks
	Peers      string `json:"peers,omitempty"`  // the address for other members
	Version    string `json:"version,omitempty"`
	Zone       string `json:"zone,omitempty"`
	// TZData is the release of the member's time zone database. Older releases of Stint omit it.
	TZData string `json:"tzdata,omitempty"`
	// Patience should be the same for all members. Left out if the member does not tell it.
	Patience float64 `json:"patience,omitempty"`
	// Policies is left out if the member's build does not tell them.
	Policies *MemberPolicies `json:"policies,omitempty"`
	// Misread: this node and the member do not understand each other's messages.
	Misread bool `json:"misread,omitempty"`
	// CountsOnly: the member runs an older release. Where it is the holder, limits have no lockouts
	// and no time zones, and count each request instead of distinct values. Only nodes of
	// cdada140 set it.
	CountsOnly bool `json:"counts_only,omitempty"`
	// RoundTrip is the network round-trip time from this node, in microseconds. Left out if it is
	// not known.
	RoundTrip int64 `json:"round_trip_us,omitempty"`
	// SilentSince is when a member stopped answering, in Unix milliseconds, and Why says what is
	// known of the cause.
	SilentSince int64  `json:"silent_since_ms,omitempty"`
	Why         string `json:"why,omitempty"`
}

// MemberPolicies is what this node knows of a member's policies.
type MemberPolicies struct {
	Digest string `json:"digest"`          // of all its policies; "": it has none
	Count  *int   `json:"count,omitempty"` // left out: not known yet
	Other  bool   `json:"other,omitempty"` // they differ from this node's
	// Running says whether they were pushed. It is left out if the member has not said so.
	*overrides.Running
}

// A RefusedPeer is a peer that this node did not accept as a member.
type RefusedPeer struct {
	Name string `json:"name"`
	Addr string `json:"addr"` // its gossip address
	Why  string `json:"why"`
}

// Forgotten names the member that is given up.
type Forgotten struct {
	Name string `json:"forgotten"`
}

// Usage is what callers have asked the whole cluster in the last minute.
type Usage struct {
	usage.Report
	Nodes   int      `json:"nodes"`             // nodes that have answered
	Missing []string `json:"missing,omitempty"` // members that have not
	// Conditions has the condition of each node, by name. It lacks nodes that have not answered,
	// and those of older releases.
	Conditions map[string]*Condition `json:"conditions"`
	// Unsettled has the reasons why no node should be taken away by force now. Empty: each count is
	// on two nodes.
	Unsettled []string `json:"unsettled"`
	// Networks are those from which several addresses have asked, the busiest first.
	Networks []Network `json:"networks"`
	// Programs are the rules that programs apply themselves, as the nodes know them.
	Programs []Program `json:"programs,omitempty"`
}

// An Entry is a busy key.
type Entry = usage.Entry

// A Program is a rule of a program that applies a policy itself, such as the Go middleware over a
// client. Its limits come with the requests.
type Program struct {
	Policy string   `json:"policy"`
	Rule   string   `json:"rule"`
	Limits []string `json:"limits"`
}

// A Network is one from which several addresses have asked. Somebody who floods an API often has
// more than one.
type Network struct {
	Network   string `json:"network"`
	Addresses int    `json:"addresses"`
	Allowed   int64  `json:"allowed"`
	Denied    int64  `json:"denied"`
	// Blocked says that an operator's block denies the whole network.
	Blocked bool `json:"blocked,omitempty"`
}

// A Condition is what a node says of itself to people: which partitions move to it, and what is
// wrong there, or has gone wrong since it started.
type Condition struct {
	// Coming is how many partitions this node is to take over and does not hold yet. 0: no move is
	// under way.
	Coming int `json:"coming"`
	// Move is a sentence about the move under way, or else about the last one. "": there was none.
	Move   string  `json:"move,omitempty"`
	Faults []Fault `json:"faults"`
	// Copies is left out by older releases.
	Copies *node.CopyReport `json:"copies,omitempty"`
}

// A Fault is something that has gone wrong once or more since the node started, or that is wrong now.
type Fault struct {
	Cause string `json:"cause"` // one of few words
	Count uint64 `json:"count"`
	// Text says what happened, what it means for limits, and what to do.
	Text string `json:"text"`
	// Now says that the fault lasts. Such a fault leaves the list when it is over.
	Now bool `json:"now,omitempty"`
}

// A History is what callers have asked before the last minute.
type History = usagehistory.Result

// A HistoryGap is usage that a History may lack.
type HistoryGap = usagehistory.Gap

// An Explanation says how the next request of a caller would be answered, and why.
type Explanation struct {
	node.Explanation
	// what they have said of the keys by which this caller is counted
	Operators []Record `json:"operators,omitempty"`
}

// A Record is what an operator has said: an override, a block, or pushed policies.
type Record = overrides.Record

// Records are the overrides and blocks in force.
type Records struct {
	Records []Record `json:"records"`
	// Total is the number of records on all pages.
	Total int `json:"total"`
	// Next is the parameter after of the next page. It is left out on the last page.
	Next string `json:"next,omitempty"`
}

// Told says what holds after an order.
type Told struct {
	Record  Record   `json:"record"`
	Records []Record `json:"records,omitempty"` // all that were set: policies may write one caller differently
	// Reached is how many callers of the last minute the key names. Nil: nobody knows, because no
	// rule counts by it.
	Reached *int     `json:"reached,omitempty"`
	Missed  []string `json:"missed"`          // nodes that did not answer
	Older   []string `json:"older,omitempty"` // nodes of a release that is too old
	Note    string   `json:"note,omitempty"`  // what the operator may not expect
}

// Reset says whose hits are forgotten.
type Reset struct {
	Key     string `json:"key"`
	Limits  int    `json:"limits"`            // how many were reset
	Reached *int   `json:"reached,omitempty"` // how many callers of the last minute the key names
}

// Revoked says whose links have ended.
type Revoked struct {
	Key    string   `json:"key"`
	Missed []string `json:"missed"`          // nodes that did not answer
	Older  []string `json:"older,omitempty"` // nodes of a release that is too old
	Note   string   `json:"note,omitempty"`  // what the operator may not expect
}

// A Link leads to the page of a customer.
type Link struct {
	Key   string `json:"key"`
	URL   string `json:"url"`
	Until int64  `json:"until_ms"`
	Note  string `json:"note,omitempty"` // what the operator may not expect
}

// A PolicyFile is one of the files that operators push.
type PolicyFile struct {
	Name string `json:"name"`
	Text string `json:"text"`
}

// Pushed says what holds after a push or its removal.
type Pushed struct {
	Push   int64    `json:"push"`            // its number
	Missed []string `json:"missed"`          // nodes that did not answer
	Older  []string `json:"older,omitempty"` // only nodes of an older release say it
	Newer  string   `json:"newer,omitempty"` // what another operator has pushed at the same time, and is in force
	Note   string   `json:"note,omitempty"`  // what the operator may not expect
}

// A LastPush is the last push, or its removal.
type LastPush struct {
	Push   int64        `json:"push"` // its number; 0: the nodes use their own files
	Since  int64        `json:"since_ms,omitempty"`
	Author string       `json:"author,omitempty"`
	Reason string       `json:"reason,omitempty"`
	Files  []PolicyFile `json:"files"`
}

// A NoticeTest is how one webhook has taken a test.
type NoticeTest struct {
	Policy  string `json:"policy"`
	Webhook string `json:"webhook"`         // its host: the rest of the URL may be a secret
	Signed  bool   `json:"signed"`          // false: the policy has no secret_file for it
	Error   string `json:"error,omitempty"` // "": it has taken the test
	MS      int64  `json:"ms"`
}

// NoticeTests has one for each webhook.
type NoticeTests struct {
	Tests []NoticeTest `json:"tests"`
}
