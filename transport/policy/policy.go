package policy

import (
	"time"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine/callers"
	"github.com/stint-limiter/stint/transport/internal/engine/cost"
	"github.com/stint-limiter/stint/transport/internal/engine/pattern"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/internal/engine/response"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// A Policy is a validated, compiled policy file, as returned by [Parse]. It is safe for concurrent
// use once its Set methods have been called.
type Policy struct {
	Name string // part of the identity of every counter
	File string // the file name, for messages
	Line int    // the line of `name`

	identity   callers.Config
	domain     string  // the Envoy domain; "" means Name
	rules      []*rule // in file order
	defaultKey []callers.Key
	// unlimitedKeys are the keys under which unlimited rules are reported. compile sets them.
	unlimitedKeys []callers.Alternative
	denied        response.Denied
	shown         []int // the attributes that templates show
	countDenied   bool
	timeZone      bucket.TimeZone // where calendar days, weeks and months start
	// mode and onSplit are the defaults, already copied to rules that set none.
	mode    transport.Mode
	onSplit transport.OnSplit
	notify  []Notification
	// quotaPage is the path at which integrations serve the caller's usage, or "".
	quotaPage    string
	customerPage customerPage
	exempt       []callers.Exemption
	tables       []TableInfo
	bytes        int64 // see Bytes

	compiled
}

func (p *Policy) spoofable(a int) bool { return p.identity.Attributes[a].Spoofable }
func (p *Policy) isNetwork(a int) bool { return p.identity.Attributes[a].IsNetwork() }

type rule struct {
	name      string
	at        *rulePositions
	index     int
	patterns  []pattern.Pattern
	per       subject
	otherwise bool // `match: otherwise`: for requests that no other rule matches
	// descriptor has the entries that an Envoy descriptor must match. It is nil for a rule that
	// matches requests.
	descriptor []callers.DescriptorPart
	replaces   []string // rules that do not apply when this one matches
	envoyName  string   // the limit name reported to Envoy, or ""
	when       []callers.Condition
	exempt     []callers.Exemption
	keys       []callers.Key       // empty if the rule counts by the whole descriptor
	limits     []transport.Limit   // with scope, shadow and count_denied
	quota      *quota              // nil unless the limit comes with the request
	renewal    *renewal            // nil if months start on the same day for all callers
	fair       *fairness           // nil unless tenants share the limits fairly
	unlimited  bool                // `limits: unlimited`: matching requests are exempt from the whole policy
	blocked    bool                // `limits: blocked`: matching requests are denied
	lockout    bucket.Lockout      // how long a caller that exceeds a limit is locked out
	distinct   callers.Alternative // the attribute whose distinct values are counted; no parts if unused
	cost       cost.Cost
	outcomes   cost.Outcomes // the response statuses that count
	overrides  []override
	shadow     bool
	shared     bool // uses the same counters as checks that specify their own limits
	regions    reach
	mode       transport.Mode
	onSplit    transport.OnSplit
	denied     *response.Denied // merged with the policy's; nil to use the policy's
	delay      time.Duration    // how long a request may be queued; 0 denies it immediately
	counters   ruleCounters

	// These are set by compile.
	alternatives    []callers.Alternative
	sortedOverrides []*override          // most specific first
	settling        *cost.SettlementRule // nil if the cost is known in advance
	limitSets       [2]*combination
}

// rulePositions holds the YAML nodes of a rule's fields, for messages. It is released after parsing.
type rulePositions struct {
	name, descriptor              *yaml.Node
	match, replaces, keys, limits []*yaml.Node // parallel to the rule's lists; nil if the field is absent
}

// An override replaces a rule's limits for one caller.
type override struct {
	match     []callers.Condition
	limits    []transport.Limit // empty if the caller is unlimited
	until     time.Time         // zero if it never expires
	limitSets [2]*combination
}

type (
	// A File is the name and content of a policy file or table.
	File = yamlfile.File
	// A Problem is an error, warning or note about a policy file.
	Problem = yamlfile.Problem
	// Problems lists the problems that [Parse] found, in file order.
	Problems = yamlfile.Problems
	// A Severity is [Error], [Warning] or [Note].
	Severity = yamlfile.Severity

	// A Request holds what an integration knows about the request being checked.
	Request = request.Request
	// An Entry is one name and value of an Envoy descriptor.
	Entry = request.Entry
	// A Stream is a request body that may not have arrived in full.
	Stream = request.Stream
	// A WatchedStream is a [Stream] that a policy may stop reading once it has the fields it needs.
	// The integration then verifies the rest of the body while forwarding it.
	WatchedStream = request.WatchedStream
	// A WholeBody is a [Stream] that is entirely in memory.
	WholeBody = request.WholeBody

	// An Answer is the status, headers and body that [Policy.Render] produces for a request.
	Answer = response.Answer
	// A Header is one header of an [Answer].
	Header = response.Header
	// A Protocol is what a caller speaks: gRPC or plain HTTP. The zero Protocol is unknown.
	//
	// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
	Protocol = response.Protocol
)

// ProtocolOf detects a request's protocol from its Content-Type header or its content-type attribute.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func ProtocolOf(r *Request) Protocol { return response.ProtocolOf(r) }

// Severities of a [Problem].
const (
	Error   = yamlfile.Error   // the file cannot be used
	Warning = yamlfile.Warning // the file is valid, but probably has a mistake
	Note    = yamlfile.Note    // informational; never fails a check
)

// Size limits of a policy file.
const (
	MaxFile       = yamlfile.MaxFile       // bytes per file
	MaxRules      = yamlfile.MaxRules      // rules per policy
	MaxPatterns   = yamlfile.MaxPatterns   // patterns per policy
	MaxRuleLimits = yamlfile.MaxRuleLimits // limits per rule or override
	MaxAliases    = yamlfile.MaxAliases    // YAML aliases, including nested ones
	MaxDepth      = yamlfile.MaxDepth      // levels of YAML nesting
	MaxDescriptor = callers.MaxDescriptor  // entries per descriptor
	MaxTemplate   = response.MaxTemplate   // bytes in the body template of a denial
)

// Size limits of a request body, in bytes.
const (
	DefaultMaxBody = request.DefaultMaxBody // the default for Request.BodyLimit
	MaxBody        = request.MaxBody        // the longest Request.Body that is read
)

var (
	// CutBody is the [Stream] for a truncated body. Policies treat its fields as unreadable.
	CutBody = request.CutBody
	// ErrContradiction means that the rest of a body has a different value for a field that was
	// already used, or is not valid JSON.
	ErrContradiction = request.ErrContradiction
)

// OfDescriptor returns the request for an Envoy descriptor. The entries `method`, `path` and `host`
// set the corresponding request fields.
func OfDescriptor(entries []Entry) Request { return request.OfDescriptor(entries) }

// IsAddressList reports whether s is a list of addresses, as in X-Forwarded-For, rather than a
// single address.
func IsAddressList(s string) bool { return request.IsAddressList(s) }

// UTF8 converts text to UTF-8 without a byte order mark. It accepts UTF-16, which some Windows
// editors and shells write.
func UTF8(text []byte) []byte { return yamlfile.UTF8(text) }
