package native

import (
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/diagnosis/sentrules"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
)

// A call holds all memory for one request. Calls are pooled, so in steady state a check with a key
// and limits does not allocate. One goroutine owns a call from acquire to release.
type call struct {
	door       *Door
	policies   []*policy.Policy // the active policies when the request arrived
	now        bucket.Instant   // when the policies were evaluated
	receivedAt time.Time

	// The request.
	checkIndex int             // the check being parsed, for error messages, or -1
	items      []item          // one for each entry of the request's checks
	round      admission.Round // the checks of all items
	timeout    time.Duration
	wait       time.Duration // from wait_ms
	mayWait    bool          // the body has the text wait_ms, which may follow the checks
	lacksKeys  bool          // an item's token has a pending key, so the item has no checks yet
	hasTurn    bool          // a check has a turn
	hasPause   bool          // a check has pause_ms
	listened   []listenedTurn
	tenants    []transport.Tenant // of the checks that name one

	texts [][]byte          // the limits of the check that is being read
	attrs map[string]string // the attributes of the check that is being read

	// The last parsed limits and their encoded bytes. They are kept across requests.
	memo       []byte
	memoLimits []transport.Limit

	sender       sentrules.Sender
	namesHolders bool   // the request has wire.HoldersHeader
	isResent     bool   // the request has wire.ResentHeader
	undecided    string // its wire.UndecidedHeader
	modes        string // its wire.ModesHeader
	plainKeys    string // its wire.PlainKeysHeader

	client        clientConn // nil if hasClientLeft is final
	hasClientLeft bool
	hasGivenUp    bool // the client waited, and left before the request was read

	idleConn   clientConn    // nil if unread is final
	unread     time.Duration // see unreadTime
	lateChecks int           // those in doubt because of unread

	statedLimits []transport.Limit // scratch space of attributeToRule
	bodyCopy     []byte            // scratch space of connectionDoor.Answer

	// The response.
	waited   []time.Duration // for each check of the round; nil unless the request may wait
	rendered response.Answer
	shadow   []string
	out      []byte
	json     jsonSource
	mp       msgpackSource
}

// An item is one entry of the request's `checks` and of the response's `decisions`. It maps to one
// check, or to the checks that a policy derived from its attributes.
type item struct {
	policy *policy.Policy // nil: the check names its key and limits
	plan   *policy.Plan
	waiter *transport.Waiter // from turn, or nil
	// request and hits are kept if it may wait or lacks a key, to plan it again.
	request        *request.Request
	hits           int64
	first          int // its checks are round.Checks[first : first+n]
	n              int
	render         bool
	receipt        bool // the check requests a receipt
	job            bool // the check has an operation or an id
	hasAutoID      bool
	isUnrecorded   bool // its client sends the record
	pause          bool // the check has pause_ms
	lacksPlainKey  bool // it is not decided, and the client must repeat it
	useFailureMode bool // mode decides: the client has left, or the policy is missing, or applies in part and fails closed
	mode           transport.Mode
}

var calls = sync.Pool{New: func() any {
	return &call{attrs: make(map[string]string)}
}}

func (d *Door) acquire(receivedAt time.Time) *call {
	c := calls.Get().(*call)
	c.door = d
	c.sender = 0
	c.receivedAt = receivedAt
	c.checkIndex = -1
	c.timeout = transport.DefaultTimeout
	return c
}

// release returns the call to the pool. It keeps the buffers and the memoized limits, which are
// valid for every door.
func (c *call) release() {
	clear(c.items)
	c.round.Reset()
	clear(c.texts[:cap(c.texts)])
	if len(c.attrs) > 0 {
		clear(c.attrs)
	}
	c.door = nil
	c.policies = nil
	c.namesHolders, c.isResent, c.undecided, c.modes, c.plainKeys = false, false, "", "", ""
	c.client, c.hasClientLeft, c.hasGivenUp = nil, false, false
	c.idleConn, c.unread, c.lateChecks = nil, 0, 0
	c.now, c.lacksKeys, c.hasPause = 0, false, false
	c.wait, c.hasTurn, c.listened, c.waited = 0, false, nil, nil
	c.items, c.texts = c.items[:0], c.texts[:0]
	c.out = c.out[:0]
	c.json, c.mp = jsonSource{}, msgpackSource{}
	calls.Put(c)
}
