package policy

import (
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine/callers"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/internal/engine/response"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// Blocked is the text of a limit that denies every request (`limits: blocked`).
const Blocked = transport.Blocked

// SmallBody is the size, on the wire and decompressed, up to which [Policy.PlanHead] reads a body.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
const SmallBody = request.SmallBody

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

// Recorded holds what a policy read from a request, with secrets hashed. As Request.Recorded, it
// stands in for the headers, the query and the body.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type Recorded = request.Recorded

// A TableInfo describes a table that a policy has read.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
type TableInfo = callers.TableInfo
