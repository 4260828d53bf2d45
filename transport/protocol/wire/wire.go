// Package wire defines the JSON of POST /v1/check as Go types, and the headers and automatic IDs of a
// resent call.
//
// The server and package client encode the same fields without these types, to avoid allocations.
// Tests compare all three with the OpenAPI document.
package wire

import "time"

// Path is the path of the check endpoint.
const Path = "/v1/check"

// RecordsPath is where the Go client sends the records of the middleware's requests. While requests run,
// it sends a batch at least every RecordsHeartbeat.
const (
	RecordsPath      = "/v1/records"
	RecordsHeartbeat = time.Second
)

// UndecidedPath is where a client reports the requests that it has let pass while no node responded.
const UndecidedPath = "/v1/undecided"

// RefundableNames has the names of the values of bucket.Refundable in a record.
var RefundableNames = [...]string{"hits", "nothing", "all"}

// WakesPath is the path of the long poll for the turns that have come early.
const WakesPath = "/v1/wakes"

// HoldersHeader, with the value "true", requests the Node and Holders of an [Answer].
const HoldersHeader = "Stint-Holders"

// Media types of requests and responses.
const (
	TypeJSON    = "application/json"
	TypeMsgpack = "application/msgpack"
)

// MaxAttributes is the maximum number of attributes in one check.
const MaxAttributes = 64

// A Request is a batch of checks.
type Request struct {
	Checks  []Check `json:"checks"`
	Timeout int64   `json:"timeout_ms"` // 1 to 10000
	// Wait is how long the checks may wait for their turns, in milliseconds: 0 to 300000.
	Wait int64 `json:"wait_ms,omitempty"`
}

// A Check has a key and limits, or attributes for a policy.
type Check struct {
	Key    string   `json:"key,omitempty"`
	Limits []string `json:"limits,omitempty"`
	Value  string   `json:"value,omitempty"` // what `distinct` limits count
	// Hits is the number of hits to spend. Zero is a peek, and a negative number is a refund. If
	// nil, it is 1, or for a settlement the reserved amount.
	Hits *int64 `json:"hits,omitempty"`

	// PlainKey is what wildcards match in place of a hashed key. See [PlainKeysHeader].
	PlainKey string `json:"plain_key,omitempty"`

	// Tenant makes the limits fair among the tenants of the key. Weight is from 1 to 1000.
	Tenant string `json:"tenant,omitempty"`
	Weight int    `json:"weight,omitempty"`
	// Headroom is a percentage such as "25%", or a number of hits.
	Headroom any `json:"headroom,omitempty"`
	// Turn keeps a place in the queue of the key, for a client that waits by itself.
	Turn *Turn `json:"turn,omitempty"`
	// Record, if false, keeps the check out of usage reports, webhooks and other regions.
	Record *bool `json:"record,omitempty"`
	// PauseMS pauses the key for that long under all limits, and spends nothing: 0 to 3600000.
	PauseMS *int64 `json:"pause_ms,omitempty"`
	// Receipt is true to request a receipt, or the receipt of the hits to refund.
	Receipt any `json:"receipt,omitempty"`

	// ID is the job's idempotency key. At most one of the next four fields may be true.
	ID      string `json:"id,omitempty"`
	Charge  bool   `json:"charge,omitempty"`
	Reserve bool   `json:"reserve,omitempty"`
	Settle  bool   `json:"settle,omitempty"`
	Renew   bool   `json:"renew,omitempty"`

	Attributes map[string]string `json:"attributes,omitempty"`
	Policy     string            `json:"policy,omitempty"` // needed only with several policies
	Render     bool              `json:"render,omitempty"` // requests the policy's HTTP response

	Rule *CheckRule `json:"rule,omitempty"`
}

// A CheckRule is what a client says of a rule that it has applied itself.
type CheckRule struct {
	Shared  *SharedRule `json:"shared,omitempty"`
	Blocked bool        `json:"blocked,omitempty"`
}

// A SharedRule names a rule that counts under the keys of direct checks.
type SharedRule struct {
	Policy string `json:"policy"`
	Rule   string `json:"rule"`
}

// A Turn identifies the attempts of one waiting check.
type Turn struct {
	ID       string `json:"id"`
	WaitMS   int64  `json:"wait_ms,omitempty"`   // how much longer it may wait; 0 leaves the queue
	WaitedMS int64  `json:"waited_ms,omitempty"` // since its first attempt
	// Listener names the client, so that its polls of WakesPath report this turn.
	Listener string `json:"listener,omitempty"`
}

// Wakes is the response to a poll of WakesPath.
type Wakes struct {
	Woken []string `json:"woken"` // the IDs of the turns whose checks should be repeated now
}

// An Answer is a response. It has one decision per check, in order.
type Answer struct {
	Decisions []Decision `json:"decisions"`

	// Node is the name of the node that responds. See [HoldersHeader].
	Node string `json:"node,omitempty"`
	// Holders names, for each check, the node that decides it without a forward. "" means any node.
	Holders []string `json:"holders,omitempty"`
}

// A Decision is the result of one check.
type Decision struct {
	Allowed   bool   `json:"allowed"`
	By        string `json:"by,omitempty"` // the deciding limit; empty if none decided
	Limit     uint64 `json:"limit,omitempty"`
	Remaining uint64 `json:"remaining,omitempty"`
	ResetMS   int64  `json:"reset_ms,omitempty"`
	RetryMS   int64  `json:"retry_ms,omitempty"`
	Via       string `json:"via,omitempty"`
	Never     bool   `json:"never,omitempty"` // retrying cannot succeed

	// Unrecorded says that the usage lacks an allowed check with an automatic ID.
	Unrecorded bool `json:"unrecorded,omitempty"`
	// SendPlainKey says that nothing was decided, and that the check must be repeated with its PlainKey.
	SendPlainKey bool `json:"send_plain_key,omitempty"`

	Repeat  bool   `json:"repeat,omitempty"`  // the id was counted before
	Settled *bool  `json:"settled,omitempty"` // false: nothing was reserved under the id
	Receipt string `json:"receipt,omitempty"`

	Paused *bool  `json:"paused,omitempty"` // false only in the response to a pause
	Error  string `json:"error,omitempty"`  // why a pause has failed

	WaitedMS int64 `json:"waited_ms,omitempty"`
	Queued   *bool `json:"queued,omitempty"` // whether a check with a turn has a place

	// The remaining fields are set if a policy decided.
	Rule    string            `json:"rule,omitempty"`
	Current uint64            `json:"current,omitempty"`
	Shadow  []string          `json:"shadow,omitempty"` // rules that would have denied
	Status  int               `json:"status,omitempty"`
	Headers map[string]string `json:"headers,omitempty"`
	Body    string            `json:"body,omitempty"`
}
