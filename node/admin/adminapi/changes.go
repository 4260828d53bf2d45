package adminapi

import (
	"time"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
)

// A ChangeRequest is the body of a request that sets, removes or resets something.
type ChangeRequest struct {
	Key    string   `json:"key" want:"a caller, such as \"user=42\""`
	Policy string   `json:"policy,omitempty" want:"a policy name, such as \"shop\""`
	Rule   string   `json:"rule,omitempty" want:"a rule name, such as \"search\""`
	Limits []string `json:"limits,omitempty" want:"a list of limits, such as [\"1000/1m\"]"`
	// 0: no expiry
	ForMS int64 `json:"for_ms,omitempty" want:"a number of milliseconds, such as 3600000 for an hour"`
	// KeepOthers is nil if an override replaces only the limits that it stands for. True also adds a rate with
	// a new window, and false replaces all rate limits.
	KeepOthers *bool `json:"keep_others,omitempty" want:"true or false"`
	// DespiteBlocks makes an override exempt its key from the block of a network or a wildcard.
	DespiteBlocks bool `json:"despite_blocks,omitempty" want:"true or false"`
	// OnTop makes a removal select the temporary change that ends first, or whichever has Limits. With Restores, it puts the
	// change on top of the record. Any other temporary change goes on top.
	OnTop bool `json:"on_top,omitempty" want:"true or false"`
	// OwnOnly makes a reset leave the counters that the caller shares with others, such as those of
	// an API key's customer, even under the rule that it names.
	OwnOnly bool `json:"own_only,omitempty" want:"true or false"`
	// Slots makes a reset free the concurrency slots too.
	Slots bool `json:"slots,omitempty" want:"true or false"`
	// IfStamp refuses the change of an override or a block unless the active one has this stamp.
	IfStamp int64 `json:"if_stamp,omitempty" want:"the stamp of a record"`
	// Restores undoes a change: the record is stored with exactly these limits and this extent. It needs IfStamp.
	Restores *overrides.Extent `json:"restores,omitempty" want:"an object with keep_others, in_place_of and the other such fields of a record"`
	// Groups means that the key is a network or has a wildcard. It has no effect, except that a
	// release without groups rejects the request instead of misreading it.
	Groups bool   `json:"groups,omitempty" want:"true or false"`
	Reason string `json:"reason,omitempty" want:"a string, such as \"launch day\""`
	Author string `json:"author,omitempty" want:"a name, such as \"ann\""`
}

// MaxFor is the longest lifetime of a record that expires.
const MaxFor = 10 * 365 * 24 * time.Hour

// DirectPolicy, as the policy of a request or a record, selects direct checks.
const DirectPolicy = overrides.DirectPolicy

// A ShadowRequest is the body of a request to /v1/shadows. An empty policy or rule means all.
type ShadowRequest struct {
	Policy string `json:"policy,omitempty" want:"a policy name, such as \"shop\""`
	Rule   string `json:"rule,omitempty" want:"a rule name, such as \"search\""`
	ForMS  int64  `json:"for_ms,omitempty" want:"a number of milliseconds, such as 3600000 for an hour"`
	Reason string `json:"reason,omitempty" want:"a string, such as \"load test\""`
	Author string `json:"author,omitempty" want:"a name, such as \"ann\""`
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

// MaxPage is the most overrides and blocks on one page of /v1/steering.
const MaxPage = 1000

// A ChangeResult is the response to a ChangeRequest that sets or removes a record.
type ChangeResult struct {
	Record  Record   `json:"record"`
	Records []Record `json:"records,omitempty"` // all that were set: policies may write one caller differently
	// Reached is how many callers of the last minute the key matches. It is nil if that is unknown,
	// because no rule counts by the key.
	Reached *int     `json:"reached,omitempty"`
	Missed  []string `json:"missed"`         // nodes that did not respond
	Note    string   `json:"note,omitempty"` // the notes of Effect in one text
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

// Reach is the response of /v1/reach: whom a block, an override or a reset of a key would hit.
type Reach struct {
	Key string `json:"key"` // with secrets hashed
	// Several says that the key stands for more than one caller, or may.
	Several bool `json:"several"`
	// Callers is how many were seen. It is a lower bound, because some are known only from a sample.
	Callers int `json:"callers"`
	// Share is their fraction of all requests.
	Share float64 `json:"share"`
	// Note names the counters that a reset would take from other callers too.
	Note string `json:"note,omitempty"`
	// Region is where Callers and Share were counted, if the cluster is joined with other regions.
	Region string `json:"region,omitempty"`
	// Records and Effect are those of the change in the query, if it has one.
	Records []Record `json:"records,omitempty"`
	Effect  Effect   `json:"effect,omitzero"`
}
