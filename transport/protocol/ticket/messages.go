package ticket

import "github.com/stint-limiter/stint/transport/policy/request"

// The paths of the routes.
const (
	BeginPath = "/v1/begin"
	WaitPath  = "/v1/wait"
	EndPath   = "/v1/end"
)

// A Request describes an HTTP request that an application has received.
type Request struct {
	Method string `json:"method"`
	// Path is the path and the query, still escaped.
	Path string `json:"path"`
	// PathAlias is Path with the application's root path if Path lacks that, or else without it.
	PathAlias string  `json:"path_alias,omitempty"`
	Headers   Headers `json:"headers,omitempty"`
	// Peer is the remote address of the connection.
	Peer string `json:"peer,omitempty"`
	// Size is the length of the body, or -1 if it is not declared.
	Size int64 `json:"size,omitempty"`
	Content
	// TooLong takes the place of a body that is longer than Verdict.SendBody.
	TooLong bool `json:"too_long,omitempty"`
	// Attributes take precedence over what the policy reads from the request. See also [LeftOutEntry].
	Attributes map[string]string `json:"attributes,omitempty"`
	// Policy names the policy to apply. Without it, all apply.
	Policy string `json:"policy,omitempty"`
	// Peek asks for no verdict. The node only peeks at the caller's counters, which starts a failover if a holder hangs.
	Peek bool `json:"peek,omitempty"`

	callback    *request.Callback // from the entries of Attributes that describe it
	namesHolder bool              // its call has wire.HoldersHeader
}

// These entries of Request.Attributes describe the application's function that supplies the others. Each
// has names, separated by spaces. The Python and JavaScript packages send them.
const (
	// LeftOutEntry has the names that the function has returned only for earlier requests. Middleware with
	// such a function always sends it.
	LeftOutEntry = "(left out)"
	// UndefinedEntry has the names that the function has returned without a value.
	UndefinedEntry = "(undefined)"
)

// MethodEntry, among the headers of a request, has the values of _method in its form. A node does not ask for a body
// to find them.
const MethodEntry = "(method)"

// Content is a body, or a part of one.
type Content struct {
	// Body is for text.
	Body *string `json:"body,omitempty"`
	// Attached is the number of bytes that follow the call's JSON for this item.
	Attached *int `json:"attached,omitempty"`

	bytes []byte // either of them; attached bytes are valid only during the call
}

func (c *Content) content() *Content { return c }
func (c *Content) isGiven() bool     { return c.Body != nil || c.Attached != nil }

// A Verdict tells middleware what to do with a request.
type Verdict struct {
	// Allowed means that the application gets the request, and that its response gets Headers.
	// Otherwise Status, Headers and Body are the response.
	Allowed bool              `json:"allowed"`
	Status  int               `json:"status,omitempty"`
	Headers map[string]string `json:"headers,omitempty"`
	Body    string            `json:"body,omitempty"`

	// SendBody means that nothing is decided, because the policy reads up to this many bytes of the body.
	SendBody int64 `json:"send_body,omitempty"`
	// SendFields means that an excerpt with Reads.Fields will do for SendBody.
	SendFields bool `json:"send_fields,omitempty"`
	// SendMethod means that nothing is decided, because the request lacks MethodEntry. The status is then 204.
	SendMethod bool `json:"send_method,omitempty"`
	// Reads is set if the request has the entry "(reads)" among its headers. With the status 204 nothing is decided,
	// because the request lacks some of them.
	Reads *Reads `json:"reads,omitempty"`
	// Queued means that nothing is decided, and that WaitPath has the verdict for Ticket.
	Queued bool `json:"queued,omitempty"`
	// Error means that this node cannot decide. Nothing was spent.
	Error string `json:"error,omitempty"`

	// Ticket is set if the request's end must be reported.
	Ticket  string `json:"ticket,omitempty"`
	RenewMs int64  `json:"renew_ms,omitempty"`
	// ReportStart means that the response's start must be reported before the client sees it.
	ReportStart bool `json:"report_start,omitempty"`
	// ReportBody means that the response's body must be reported.
	ReportBody bool `json:"report_body,omitempty"`
	// ReportHeaders are the only headers of the response that must be reported. It is set beside Reads.
	ReportHeaders []string `json:"report_headers,omitempty"`
	// Drain means that the application must finish its response even if the client leaves.
	Drain bool `json:"drain,omitempty"`
	// RequestHeaders replace headers of the request. An empty value removes one.
	RequestHeaders map[string]string `json:"request_headers,omitempty"`
	// Warnings name the parts of the policies that have no effect on this integration.
	Warnings []string `json:"warnings,omitempty"`
	// Callers is set if the request has the entry "(callers)" among its headers.
	Callers *Callers `json:"callers,omitempty"`

	// These fields are those of a decision at /v1/check.

	Limit     uint32   `json:"limit,omitempty"`
	Remaining uint32   `json:"remaining,omitempty"`
	Current   uint64   `json:"current,omitempty"`
	ResetMs   int64    `json:"reset_ms,omitempty"`
	RetryMs   int64    `json:"retry_ms,omitempty"`
	By        string   `json:"by,omitempty"`
	Rule      string   `json:"rule,omitempty"`
	Via       string   `json:"via,omitempty"`
	Never     bool     `json:"never,omitempty"`
	Shadow    []string `json:"shadow,omitempty"`

	holder *string // its entry of verdictList.Holders
}

// A verdictList is the response of BeginPath and WaitPath.
type verdictList struct {
	Verdicts []Verdict `json:"verdicts"`
	// Node and Holders answer wire.HoldersHeader. An entry of Holders is the node to which the caller's next
	// request should go, or "" for any node. It is nil if the request says nothing about that.
	Node    string    `json:"node,omitempty"`
	Holders []*string `json:"holders,omitempty"`
}

// A resultList is the response of EndPath.
type resultList struct {
	Results []Result `json:"results"`
}

// A Report says how a request stands, or how it has ended.
type Report struct {
	Ticket string `json:"ticket"`
	// Running means that more reports follow. Such a report renews the ticket and the slots.
	Running bool `json:"running,omitempty"`
	// Ending is a name of a lifetime.Ending. The default is answered.
	Ending string `json:"ending,omitempty"`

	// Status is 0 while there is no response.
	Status  int     `json:"status,omitempty"`
	Headers Headers `json:"headers,omitempty"`
	// Content is the part of the response's body that starts at Offset.
	Content
	Offset int64 `json:"offset,omitempty"`
	// Sent and Received are the sizes of the response's and the request's bodies so far. If the last report
	// has a Received that is positive and below Request.Size, the upload has broken off.
	Sent     *int64 `json:"sent,omitempty"`
	Received int64  `json:"received,omitempty"`
}

// A Result is the answer to a Report.
type Result struct {
	State State `json:"state"`
	// Headers replace those of the verdict, if the response has reported a cost in a header.
	Headers map[string]string `json:"headers,omitempty"`
	// SlotLost means that a concurrency slot has expired or was freed, so another request may hold it.
	SlotLost bool `json:"slot_lost,omitempty"`
}

// A State says what a report has done.
type State string

// The states of a Result.
const (
	Running State = "running"
	Ended   State = "ended"
	// Unknown: the ticket is forged, has expired, or was returned before.
	Unknown State = "unknown"
	// Orphaned: the owner has stopped, and no node has taken the request over. The slots were renewed or released, and the costs stay as reserved.
	Orphaned State = "orphaned"
	// Unavailable: the node that has the request did not respond in time, or may be restarting.
	// The report should be sent again.
	Unavailable State = "unavailable"
)
