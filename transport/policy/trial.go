package policy

import (
	"errors"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/admission"
	"github.com/stint-limiter/stint/transport/internal/engine"
	"github.com/stint-limiter/stint/transport/internal/local"
)

// A Trial decides requests as a node would, with real counters, but locally and in simulated time.
// It is not safe for concurrent use.
type Trial struct {
	// Status is the API's response status for the next request, which `outcomes` uses to decide
	// whether it counts. If it is 0, every request counts.
	Status int
	// Size is the size of that response in bytes, or 0 if unknown.
	Size int64

	Plan Plan
	// Decisions are the decisions for Plan's checks, and Answer is the resulting response. Both are
	// valid until the next request.
	Decisions []transport.Decision
	Answer    Answer

	policy *Policy
	node   *local.Node
	sim    *admission.Simulation // see simulation
	call   *admission.Call       // of the last request that was evaluated; it fills in Plan and Answer
	// reopenedAt is when the last denial ended the stream. The client has sent the later messages again.
	reopenedAt bucket.Instant
	stream     *engine.Stream // if set, the trial decides messages instead of requests
}

// NewTrial returns a trial that holds at most maxLines counters. A caller needs one counter per
// limit, of about 80 bytes.
func NewTrial(p *Policy, maxLines int) *Trial {
	return &Trial{policy: p, node: local.New(0, admission.BusyPartitions, maxLines)}
}

func (t *Trial) simulation() *admission.Simulation {
	if t.sim == nil {
		t.sim = admission.NewSimulation(t.node)
	}
	return t.sim
}

// Ask decides one request at time now, which must not be earlier than the previous request. The
// request cannot wait: under a rule with `delay` it is denied, as at /v1/auth.
//
// An error ([ErrKeys] or [ErrLimits]) means that the policy cannot be applied in full. The checks
// that fit are still decided, as on a node with failure_mode `allow`. A trial does not know how
// long requests run, so it never enforces concurrency limits.
func (t *Trial) Ask(r *Request, now time.Time) error {
	t.node.Now = bucket.Instant(now.UnixMicro())
	err := t.evaluate(r, t.Status != 0)
	if t.call.Allowed {
		t.call.EndWith(&admission.SimulatedResponse{Status: t.Status, Size: t.Size})
	}
	if errors.Is(err, ErrPlaces) {
		return nil
	}
	return err
}

// evaluate decides a request at once, and leaves it running.
func (t *Trial) evaluate(r *Request, seesResponse bool) error {
	if t.call == nil {
		t.call = admission.NewCallInto(t.Plan.own(), &t.Answer)
	}
	c := t.call
	c.Reset()
	c.Request = *r
	c.AddPolicy(t.policy.own())
	t.simulation().Begin(c, admission.Arrival{SeesResponse: seesResponse, Stream: t.stream})
	t.Decisions = c.Round().Decisions
	return c.PolicyError()
}

// send lets a request arrive now, at a proxy. decided gets its call and how long it has waited, at once or
// when the clock reaches its turn, and must release the call. The API then has responded, unless answer is nil.
func (t *Trial) send(r *Request, answer *TryAnswer, decided func(c *admission.Call, waited time.Duration)) (err error) {
	c, arrival := admission.NewCall(), t.node.Now
	c.Request = *r
	c.AddPolicy(t.policy.own())
	t.simulation().Begin(c, admission.Arrival{SeesResponse: true, MayWait: true, Stream: t.stream, Planned: func() {
		err = c.PolicyError()
	}, Decided: func() {
		if c.Allowed && answer != nil {
			c.EndWith((*admission.SimulatedResponse)(answer))
		}
		decided(c, t.node.Now.Sub(arrival))
	}})
	if err != nil {
		return fmt.Errorf("evaluate the policy: %w", err)
	}
	return nil
}

// failsClosedText explains the only problem that a simulated call can have.
const failsClosedText = "the key to verify the request's token is missing, and failure_mode is deny"

// Counts reports whether the last request counts under the plan's check with the given index,
// taking the API's response into account.
func (t *Trial) Counts(check int) bool { return t.Plan.own().CountsWith(check, t.Status) }

// Hits returns the final cost of the last request under the plan's check with the given index.
func (t *Trial) Hits(check int) int64 { return t.Plan.own().HitsWith(check, t.Status, t.Size) }

// Forgotten returns the number of counters that were evicted before their windows ended, or could
// not be created, because the trial was full. Their callers may have been allowed too many
// requests.
func (t *Trial) Forgotten() uint64 { return t.simulation().Forgotten() }
