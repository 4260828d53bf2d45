package conformance

import (
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/internal/conformance/model"
	"github.com/stint-limiter/stint/node/internal/conformance/scenario"
)

const (
	// longestObeyedWait bounds the waits on clusters, where simulated time costs CPU.
	longestObeyedWait = 10 * time.Second
	// queueTolerance is how much later than due a queued request may be decided.
	queueTolerance = time.Millisecond
)

// A run is one scenario on several clusters in lockstep.
type run struct {
	policy   *model.Policy
	model    *model.Model
	clusters []*cluster
	inFlight []*flight
	commands []model.Command   // those that were accepted
	sockets  map[string]socket // the open ones, by node and request
	totals   *totals
}

// A flight is one request of the scenario, with its exchange with each cluster.
type flight struct {
	send      *scenario.Send
	clusters  []*cluster
	exchanges []*exchange
	decision  model.Decision
	decidedAt time.Time
}

// runOnClusters returns an error for the first step at which a cluster differs from the model.
func runOnClusters(s *scenario.Scenario, clusters []*cluster, totals *totals) (err error) {
	r := &run{policy: &s.Policy, model: model.New(&s.Policy), sockets: map[string]socket{}, totals: totals}
	for _, c := range clusters {
		if c.isTwin && len(s.Policy.WithoutShadowRules().Rules) == 0 {
			continue
		}
		if err := c.push(s.Policy); err != nil {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		r.clusters = append(r.clusters, c)
	}
	defer r.cleanUp()
	start := time.Now()
	for i, step := range s.Steps {
		sleepToWholeMillisecond()
		synctest.Wait()
		err := r.step(step)
		if r.model.Undetermined != "" {
			totals.undetermined++
			return nil
		}
		if err != nil {
			return fmt.Errorf("step %d: %w", i+1, err)
		}
	}
	for len(r.inFlight) > 0 {
		if err := r.finishOldest(); err != nil {
			return fmt.Errorf("after the last step: %w", err)
		}
	}
	return errors.Join(r.checkUsage(start), r.checkDenials())
}

// sleepToWholeMillisecond keeps a fractional wait in a queue from making all later comparisons inexact.
func sleepToWholeMillisecond() {
	time.Sleep(time.Until(time.Now().Add(time.Millisecond - 1).Truncate(time.Millisecond)))
}

func (r *run) cleanUp() {
	for _, s := range r.sockets {
		s.close()
	}
	for len(r.inFlight) > 0 {
		_ = r.finishOldest()
	}
	undo := map[model.Verb]model.Verb{model.SetOverride: model.RemoveOverride, model.Block: model.Unblock, model.StartShadow: model.StopShadow}
	for _, command := range r.commands {
		if command.Verb == model.Pause {
			time.Sleep(command.For) // it belongs to the key, so it would outlive the policy
		}
		for _, c := range r.clusters {
			if verb, ok := undo[command.Verb]; ok {
				// The override or block may have expired, so the error is ignored.
				_ = c.node(0).run(model.Command{Verb: verb, Key: command.Key, Rule: command.Rule})
			}
		}
	}
}

func (r *run) step(step scenario.Step) error {
	switch {
	case step.Send != nil:
		return r.sendAndObey(step.Send, step.Node)
	case step.Message != nil:
		return r.sendMessage(step.Message, step.Node)
	case step.Command != nil:
		return r.command(*step.Command, step.Node)
	case step.Finish && len(r.inFlight) > 0:
		return r.finishOldest()
	}
	time.Sleep(step.Pause)
	return nil
}

// command runs a command on all clusters. One that is refused, for example because no rule counts
// by its key, must change nothing.
func (r *run) command(command model.Command, nodeIndex int) error {
	now := time.Now()
	accepted := false
	var refusal error // of the first cluster
	for _, c := range r.clusters {
		err := c.node(nodeIndex).run(command)
		if c == r.clusters[0] {
			refusal = err
		}
		var refused *statusError
		if err != nil && (!errors.As(err, &refused) || refused.response.Status >= http.StatusInternalServerError) {
			return fmt.Errorf("%s: %w", c.name, err)
		}
		if !c.isTwin && c != r.clusters[0] && accepted != (err == nil) {
			return fmt.Errorf("%s: the command returned %v, but %s accepted it: %v", c.name, err, r.clusters[0].name, accepted)
		}
		if c.isTwin && !accepted && err == nil {
			r.commands = append(r.commands, command) // to be undone
			if strings.Contains(refusal.Error(), "no rule counts by the key") {
				r.model.Undetermined = "a node accepts a key that an earlier scenario has used, and the twin had other traffic"
			}
			if strings.Contains(refusal.Error(), "has the window of") && len(r.policy.WithoutShadowRules().Rules) < len(r.policy.Rules) {
				r.model.Undetermined = "a shadow rule, which the twin lacks, may make an override ambiguous"
			}
			return fmt.Errorf("the command is accepted only by the twin: %w", refusal)
		}
		accepted = accepted || err == nil
	}
	if accepted {
		r.totals.commands++
		r.commands = append(r.commands, command)
		r.model.Run(command, now)
	}
	return nil
}

// sendAndObey sends a request. If the client obeys Retry-After, the request must then pass.
func (r *run) sendAndObey(send *scenario.Send, nodeIndex int) error {
	if send.ChecksViews {
		if err := r.checkViews(send, nodeIndex); err != nil {
			return err
		}
	}
	if send.InBurst {
		if waits, ok := r.model.Burst(send.Request, send.Via, time.Now(), scenario.BurstSize); ok {
			return r.sendBurst(send, nodeIndex, waits)
		}
	}
	first, err := r.send(send, nodeIndex)
	if err != nil || !send.Obeys || !first.decision.PromisesToPass() {
		return err
	}
	wait := retryAfter(first.exchanges[0].response.Headers)
	if wait > longestObeyedWait {
		return nil
	}
	time.Sleep(wait)
	synctest.Wait()
	second, err := r.send(send, nodeIndex+1)
	if err != nil {
		return fmt.Errorf("after waiting %v: %w", wait, err)
	}
	r.totals.obeyed++
	if !second.decision.Allowed && !r.model.LimitsChanged(first.decidedAt, second.decidedAt) {
		return fmt.Errorf("the request is denied again after its Retry-After of %v", wait)
	}
	return nil
}

func retryAfter(headers http.Header) time.Duration {
	if ms, err := strconv.Atoi(headers.Get("Retry-After-Ms")); err == nil {
		return time.Duration(ms) * time.Millisecond
	}
	seconds, _ := strconv.Atoi(headers.Get("Retry-After"))
	return time.Duration(seconds) * time.Second
}

func (r *run) send(send *scenario.Send, nodeIndex int) (*flight, error) {
	sentAt := time.Now()
	f := &flight{send: send}
	begin := func(isInconsequential bool) {
		for _, c := range r.clusters {
			if !c.isTwin || !isInconsequential {
				f.clusters = append(f.clusters, c)
				f.exchanges = append(f.exchanges, r.begin(c.node(nodeIndex), send, r.secondNode(f, c, nodeIndex)))
			}
		}
	}
	// The other clusters must then agree with the first.
	r.model.Verdict = func() bool {
		begin(false)
		first := f.exchanges[0]
		<-first.decided
		return first.reachedAPI || first.response.Status == http.StatusOK
	}
	f.decision = r.model.Decide(send.Request, send.Via, sentAt)
	r.model.Verdict = nil
	if f.exchanges == nil {
		begin(!f.decision.Allowed && f.decision.Queued == nil && !f.decision.LeavesTrace)
	}
	r.inFlight = append(r.inFlight, f)
	if err := r.awaitDecision(f, sentAt); err != nil {
		return nil, err
	}
	r.totals.count(f.decision)
	allReachedAPI := !slices.ContainsFunc(f.exchanges, func(e *exchange) bool { return !e.reachedAPI })
	if send.StaysInFlight && f.decision.Allowed && allReachedAPI {
		return f, nil
	}
	r.inFlight = r.inFlight[:len(r.inFlight)-1]
	return f, r.finish(f)
}

// secondNode returns the node to which a request is resent, or nil.
func (r *run) secondNode(f *flight, c *cluster, first int) *node {
	if !f.send.LosesResponse || !f.decision.CountsOnce(f.send.Via) {
		return nil
	}
	r.totals.resent++
	if f.send.Via == model.BeginEnd {
		return c.node(first) // a relay takes time, and the model has none for it
	}
	return c.node(first + 1)
}

// begin sends a request in the background. resentTo may be nil.
func (r *run) begin(n *node, send *scenario.Send, resentTo *node) *exchange {
	e := n.cluster.api.newExchange(send.Response)
	how := delivery{resentTo: resentTo}
	if send.LosesResponse {
		how.autoID = e.id
	}
	go func() {
		e.response, e.err = n.send(r.policy, send.Request, send.Via, e.id, how)
		n.cluster.api.exchanges.Delete(e.id)
		e.markDecided(false)
		close(e.done)
	}()
	return e
}

// awaitDecision waits until all clusters have decided, and checks how long that took.
func (r *run) awaitDecision(f *flight, sentAt time.Time) error {
	var due model.Span
	queued := f.decision.Queued
	if queued != nil {
		r.totals.queued++
		due = model.Span{Min: queued.Wait.Min - time.Microsecond, Max: queued.Wait.Max + queueTolerance}
	}
	for _, e := range f.exchanges {
		<-e.decided
	}
	synctest.Wait()
	f.decidedAt = f.exchanges[0].decidedAt
	for i, e := range f.exchanges {
		waited := e.decidedAt.Sub(sentAt)
		if waited < due.Min || waited > due.Max {
			return fmt.Errorf("%s: decided after %v, want %v to %v", f.clusters[i].name, waited, due.Min, due.Max)
		}
		if !e.decidedAt.Equal(f.decidedAt) {
			return fmt.Errorf("%s: decided after %v, but %s after %v", f.clusters[i].name, waited, f.clusters[0].name, f.decidedAt.Sub(sentAt))
		}
	}
	if queued != nil {
		f.decidedAt = f.decidedAt.Add(time.Microsecond - 1).Truncate(time.Microsecond) // the unit of the model
		f.decision = r.model.Dequeue(queued, f.send.Via, f.decidedAt)
	}
	return nil
}

func (r *run) finishOldest() error {
	f := r.inFlight[0]
	r.inFlight = r.inFlight[1:]
	return r.finish(f)
}

// finish lets the API respond, and compares what the client receives with the model.
func (r *run) finish(f *flight) error {
	for _, e := range f.exchanges {
		close(e.released)
	}
	for _, e := range f.exchanges {
		<-e.done
	}
	synctest.Wait()
	if f.decision.Job != nil {
		r.model.Settle(f.decision.Job, f.send.Response, time.Now())
	}
	for i, e := range f.exchanges {
		got, err := e.response, e.err
		if e.reachedAPI {
			got.Status, got.Body = http.StatusOK, ""
		}
		if err == nil {
			err = r.policy.Verify(f.send.Request, f.send.Via, f.decision.Responded(f.send.Response), f.decidedAt, got)
		}
		if err != nil {
			return fmt.Errorf("%s: %w\nthe response: %+v", f.clusters[i].name, err, got)
		}
	}
	return nil
}
