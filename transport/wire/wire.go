// Package wire has the words of POST /v1/check as Go types, for programs that send and read its JSON. Those in a hurry use package client.
//
// The door and the client write and read the same words without these types, so that a check costs no memory. The tests compare all of them with the OpenAPI document.
package wire

// Path is where nodes take checks.
const Path = "/v1/check"

// The media types of requests and answers.
const (
	TypeJSON    = "application/json"
	TypeMsgpack = "application/msgpack"
)

// MaxAttributes limits the attributes of one check. Policies use only a few.
const MaxAttributes = 64

// A Request asks a node to decide checks.
type Request struct {
	Checks  []Check `json:"checks"`
	Timeout int64   `json:"timeout_ms"` // 1 to 10000
}

// A Check has a key and limits, or attributes for a policy.
type Check struct {
	Key    string   `json:"key,omitempty"`
	Limits []string `json:"limits,omitempty"`
	Value  string   `json:"value,omitempty"` // what `distinct` limits count
	// Hits to spend. 0 only looks, and negative ones are given back. Nil: 1, and for a settlement what was reserved.
	Hits *int64 `json:"hits,omitempty"`
	// Receipt is true to ask for one, or the receipt of what is given back.
	Receipt any `json:"receipt,omitempty"`

	// ID names the work that the check is for. Only one of the others may be true.
	ID      string `json:"id,omitempty"`
	Charge  bool   `json:"charge,omitempty"`
	Reserve bool   `json:"reserve,omitempty"`
	Settle  bool   `json:"settle,omitempty"`
	Renew   bool   `json:"renew,omitempty"`

	Attributes map[string]string `json:"attributes,omitempty"`
	Policy     string            `json:"policy,omitempty"` // needed only with several policies
	Render     bool              `json:"render,omitempty"` // asks for what the policy would send
}

// An Answer has a decision for each check, in order.
type Answer struct {
	Decisions []Decision `json:"decisions"`
}

// A Decision answers one check.
type Decision struct {
	Allowed   bool   `json:"allowed"`
	By        string `json:"by,omitempty"` // the deciding limit; "": no limit has decided
	Limit     uint64 `json:"limit,omitempty"`
	Remaining uint64 `json:"remaining,omitempty"`
	ResetMS   int64  `json:"reset_ms,omitempty"`
	RetryMS   int64  `json:"retry_ms,omitempty"`
	Via       string `json:"via,omitempty"`
	Never     bool   `json:"never,omitempty"` // waiting does not help

	Repeat  bool   `json:"repeat,omitempty"`  // the id was counted before
	Settled *bool  `json:"settled,omitempty"` // false: nothing was reserved under the id
	Receipt string `json:"receipt,omitempty"`

	// These are of a policy.
	Rule    string            `json:"rule,omitempty"`
	Current uint64            `json:"current,omitempty"`
	Shadow  []string          `json:"shadow,omitempty"` // rules that would have denied
	Status  int               `json:"status,omitempty"`
	Headers map[string]string `json:"headers,omitempty"`
	Body    string            `json:"body,omitempty"`
}
