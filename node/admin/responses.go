package admin

import (
	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/policydiff"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/node/internal/operator/usagehistory"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/private/policy/inspect"
)

// This file has the responses of the admin API. The port writes these types, and the stint commands
// read them. An older release omits some fields.

// Members is the response of /v1/members.
type Members struct {
	Ring  string `json:"ring"`  // this node's ring
	Phase string `json:"phase"` // starting, serving or leaving
	// NotReady has the causes why this node is not ready. A ready node has none.
	NotReady []node.Obstacle `json:"not_ready,omitempty"`
	// Warnings has the faults of the network or the cluster that this node sees now.
	Warnings []node.Warning `json:"warnings,omitempty"`
	Members  []Member       `json:"members"`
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
	CountsOnly   bool `json:"counts_only,omitempty"` // released, but no longer set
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
	*overrides.Running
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

// Usage is the whole cluster's usage in the last minute.
type Usage struct {
	usage.Report
	Nodes   int      `json:"nodes"`             // nodes that responded
	Missing []string `json:"missing,omitempty"` // members that have not
	// Conditions has the condition of each node, by name. It lacks nodes that have not responded.
	Conditions map[string]*Condition `json:"conditions"`
	// Unsettled has the reasons why no node should be killed now. It is empty if each counter is on
	// two nodes.
	Unsettled []string `json:"unsettled"`
	// Networks are those from which several addresses have sent requests, busiest first.
	Networks []Network `json:"networks"`
	// Programs are the rules that programs apply themselves, as the nodes know them.
	Programs []Program `json:"programs,omitempty"`
	// SentLimits are those that checks have carried themselves. Only a report of selected keys has them.
	SentLimits       []transport.Limit `json:"-"`
	HasAllSentLimits bool              `json:"-"`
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

// A Network is one from which several addresses have sent requests. Floods often come from more
// than one address.
type Network struct {
	Network   string `json:"network"`
	Addresses int    `json:"addresses"`
	Allowed   int64  `json:"allowed"`
	Denied    int64  `json:"denied"`
	// Blocked says that an operator's block denies the whole network.
	Blocked bool `json:"blocked,omitempty"`
}

// A Condition is a node's status for people: which partitions are moving to it, and its current and
// past faults.
type Condition struct {
	// Coming is how many partitions this node has yet to take over. 0: no move is in progress.
	Coming int `json:"coming"`
	// Move is a sentence about the move in progress, or else about the last one. "": there was none.
	Move   string  `json:"move,omitempty"`
	Faults []Fault `json:"faults"`
	// Copies is the replication status.
	Copies *node.ReplicationReport `json:"copies,omitempty"`
}

// A Fault is something that has gone wrong once or more since the node started, or that is wrong now.
type Fault struct {
	Cause string `json:"cause"` // from a small fixed set
	// Kind tells apart the faults of a node that have the same cause. It may be "".
	Kind  string `json:"kind,omitempty"`
	Count uint64 `json:"count"`
	// Text says what happened, what it means for limits, and what to do.
	Text string `json:"text"`
	// Now means that the fault is ongoing. Such a fault leaves the list when it ends.
	Now bool `json:"now,omitempty"`
}

// A History is the usage before the last minute.
type History = usagehistory.Result

// A HistoryGap is usage that a History may lack.
type HistoryGap = usagehistory.Gap

// An Explanation says how a caller's next request would be decided, and why.
type Explanation struct {
	node.Explanation
	// Caller is the name that was asked for, with secrets hashed. It differs from Key if no rule
	// counts by it.
	Caller string `json:"caller,omitempty"`
	// Row says where a table lists the caller's secret, such as "customers.csv, row 17".
	Row string `json:"row,omitempty"`
	// PausedKey is paused for another PausedMS. It is Key, or the name that was asked for.
	PausedKey string `json:"paused_key,omitempty"`
	PausedMS  int64  `json:"paused_ms,omitempty"`
	// Rules are those that an override or a reset of the caller can select.
	Rules []usage.Rule `json:"rules,omitempty"`
	// Narrower are the rules that Limits lacks, because they need more of the key.
	Narrower []inspect.NarrowerRule `json:"narrower,omitempty"`
	// the overrides and blocks of the keys by which this caller is counted
	Operators []Record `json:"operators,omitempty"`
	// Reasons say why the rules that tell callers apart apply to this one, or why they do not.
	Reasons []inspect.Reason `json:"reasons,omitempty"`
	// PartlyBlocked has the blocks that deny some of the caller's requests, such as that of a customer's API key.
	PartlyBlocked []Record `json:"partly_blocked,omitempty"`
	// Hint suggests another key if this one seems mistaken.
	Hint string `json:"hint,omitempty"`
	// the tenants that were cut back in the last minute under the caller's fair limits
	CutBack []node.CutBackTenant `json:"cut_back,omitempty"`
}

// A Record is an override, a block, or a push of policies.
type Record = overrides.Record

// Records are the active overrides and blocks.
type Records struct {
	Records []Record `json:"records"`
	// Total is the number of records on all pages.
	Total int `json:"total"`
	// Next is the parameter after of the next page. It is omitted on the last page.
	Next string `json:"next,omitempty"`
}

// A ChangeResult is the response to a ChangeRequest that sets or removes a record.
type ChangeResult struct {
	Record  Record   `json:"record"`
	Records []Record `json:"records,omitempty"` // all that were set: policies may write one caller differently
	// Reached is how many callers of the last minute the key matches. It is nil if that is unknown,
	// because no rule counts by the key.
	Reached *int     `json:"reached,omitempty"`
	Missed  []string `json:"missed"`          // nodes that did not respond
	Older   []string `json:"older,omitempty"` // nodes whose release cannot apply the change
	Note    string   `json:"note,omitempty"`  // the notes of Effect in one text
	Effect  Effect   `json:"effect"`
	// Superseded says that a concurrent change has won. Note names it.
	Superseded bool `json:"superseded,omitempty"`
	// Remains says that another override or block applies after a removal. Note names it.
	Remains bool `json:"remains,omitempty"`
	// Region is where Reached was counted, if the cluster is joined with other regions.
	Region string `json:"region,omitempty"`
}

// Reset is the response to a reset of counters.
type Reset struct {
	Key     string `json:"key"`
	Limits  int    `json:"limits"`            // how many were reset
	Reached *int   `json:"reached,omitempty"` // how many callers of the last minute the key names
	Note    string `json:"note,omitempty"`    // names the counters that others share, and what was not reset
	Region  string `json:"region,omitempty"`  // as in ChangeResult
	Effect  Effect `json:"effect,omitzero"`

	// Callers is how many callers of a network or a wildcard were reset, including idle ones.
	Callers int `json:"callers,omitempty"`

	SlotsFreed int `json:"slots_freed"` // concurrency slots that were taken until now
	SlotsTaken int `json:"slots_taken"` // those that stay taken, because the request did not ask for them
}

// Revoked is the response to a revocation of portal links.
type Revoked struct {
	Key    string   `json:"key"`
	Missed []string `json:"missed"`          // nodes that did not respond
	Older  []string `json:"older,omitempty"` // released, but no longer set
	Note   string   `json:"note,omitempty"`  // what the operator may not expect
}

// A PortalLink leads to a customer's page.
type PortalLink struct {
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

// Pushed is the response to a push or its removal.
type Pushed struct {
	Push   int64    `json:"push"`            // its number
	Missed []string `json:"missed"`          // nodes that did not respond
	Older  []string `json:"older,omitempty"` // released, but no longer set
	Newer  string   `json:"newer,omitempty"` // a concurrent push by another operator, which is now active
	Note   string   `json:"note,omitempty"`  // the notes of Effect in one text
	Effect Effect   `json:"effect,omitzero"`
	// Restores is set in the response to a rollback: the restored push, or 0 for the nodes' own files.
	Restores *int64 `json:"restores,omitempty"`
}

// A LastPush is the last push, or its removal.
type LastPush struct {
	Push   int64        `json:"push"` // its number; 0: the nodes use their own files
	Since  int64        `json:"since_ms,omitempty"`
	Author string       `json:"author,omitempty"`
	Reason string       `json:"reason,omitempty"`
	Files  []PolicyFile `json:"files"`
}

// A WebhookTest is the result of a test event to one webhook.
type WebhookTest struct {
	Policy  string `json:"policy"`
	Webhook string `json:"webhook"`         // its host: the rest of the URL may be a secret
	Signed  bool   `json:"signed"`          // false: the policy has no secret_file for it
	Error   string `json:"error,omitempty"` // "": the webhook accepted the event
	MS      int64  `json:"ms"`
}

// WebhookTests has one result for each webhook.
type WebhookTests struct {
	Tests []WebhookTest `json:"tests"`
}
