package native

import (
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/admission"
	"github.com/stint-limiter/stint/transport/policy"
)

// A call has all memory for one request, and the next request uses it again. So in steady state a
// check with a key and limits allocates nothing. From Get to Put only one goroutine uses it.
type call struct {
	door       *Door
	policies   []*policy.Policy // those in force when the request arrived
	now        bucket.Instant   // when the policies were asked
	receivedAt time.Time        // when the request had arrived

	// The request.
	checkIndex int             // index of the check that is being read, for errors; −1: none
	items      []item          // one for each entry of the request's checks
	round      admission.Round // the checks of all items
	timeout    time.Duration

	texts [][]byte          // the limits of the check that is being read
	attrs map[string]string // the attributes of the check that is being read

	// The limits that were last read, in this request or an earlier one, and their bytes in it.
	memo       []byte
	memoLimits []transport.Limit

	// The answer.
	rendered policy.Answer
	shadow   []string
	out      []byte
	json     jsonSource
	mp       msgpackSource
}

// An item is one entry of the request's `checks`, and of the answer's `decisions`. It has one check
// of its own, or the checks that a policy made of its attributes.
type item struct {
	policy         *policy.Policy // nil: the check names its key and limits
	plan           *policy.Plan
	first          int // its checks are round.Checks[first : first+n]
	n              int
	render         bool
	receipt        bool // the check asks for a receipt
	job            bool // the check has an operation or an id
	useFailureMode bool // mode answers: the policy is missing, or it cannot be applied in full and failure_mode denies
	mode           transport.Mode
}

var calls = sync.Pool{New: func() any {
	return &call{attrs: make(map[string]string)}
}}

func (d *Door) acquire(receivedAt time.Time) *call {
	c := calls.Get().(*call)
	c.door = d
	c.receivedAt = receivedAt
	c.checkIndex = -1
	c.timeout = transport.DefaultTimeout
	return c
}

// release clears what belongs to the request and the door. It keeps the memory, and the limits that
// were last read, which mean the same to every door.
func (c *call) release() {
	clear(c.items)
	c.round.Reset()
	clear(c.texts[:cap(c.texts)])
	if len(c.attrs) > 0 {
		clear(c.attrs)
	}
	c.door = nil
	c.policies = nil
	c.now = 0
	c.items, c.texts = c.items[:0], c.texts[:0]
	c.out = c.out[:0]
	c.json, c.mp = jsonSource{}, msgpackSource{}
	calls.Put(c)
}
