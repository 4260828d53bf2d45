package client

import (
	"context"
	"errors"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// A Receipt identifies the window slot in which hits were counted, for an exact refund. Zero means
// no receipt.
type Receipt = bucket.Receipt

// A Check is one rate limit check. Set either Key and Limits, or Attributes, from which the node's
// policy derives them.
type Check struct {
	// Key identifies what is counted, such as an account: 1 to 512 bytes of UTF-8.
	Key string
	// Limits holds 1 to 16 limits, such as "100/1m" or "50/1s token_bucket burst=200". The hits are
	// spent under all of them, or under none if one denies.
	Limits []string

	// Hits is the number of hits to spend, up to 4294967295. Zero means one. A negative number is a
	// refund.
	Hits int64
	// Peek reads the state of the limits without spending. Hits must be zero.
	Peek bool
	// WantReceipt requests a receipt, which allows an exact refund later.
	WantReceipt bool
	// Receipt identifies the hits to refund when Hits is negative. Without it, the refund applies
	// to the oldest slot of the window.
	//
	// With a Receipt, the client generates an ID if there is none, and retries the refund safely.
	Receipt Receipt

	// ID is an idempotency key for the job: 1 to 128 bytes, unique among the jobs of this Key.
	// Checks with the same ID count once within a minute, whichever node receives them. Reserve,
	// Settle and Renew require an ID.
	ID string
	// Op is the operation. The default, Spend, spends the hits if all limits allow it.
	Op Op
	// Value is what a distinct limit such as "5/1h distinct" counts, for example the account name
	// in a login attempt: 1 to 512 bytes.
	Value string
	// Tenant shares the limits fairly among the tenants of Key, in proportion to Weight: 1 to 1000,
	// or 0 for 1.
	Tenant string
	Weight uint16
	// Headroom is the part of each limit that stays free for the tenants within their share: a percentage
	// such as "25%", or a number of hits. The default is about 5%.
	Headroom string

	// Attributes describe a request: method, path, ip, and any others that the policy uses. The
	// node's policy selects the rules, keys and limits from them.
	Attributes map[string]string
	// Policy selects a policy by name. It is required if the node has several.
	Policy string
	// Render requests the status, headers and body of the policy's HTTP response.
	Render bool
}

// A Decision is the result of a check.
type Decision struct {
	// Allowed reports whether the request may proceed.
	Allowed bool
	// Never reports that the check costs more than the limit can ever allow, so retrying is
	// pointless.
	Never bool
	// Via is the source of the decision. ViaUnavailable means that no node could decide and a
	// failure mode applied. ViaLocal means that the client decided instead; see [Local].
	Via transport.Via
	// Paused reports that the check is denied and its key is paused; see [Client.Pause].
	Paused bool

	// By is the deciding limit, and the next four fields are its state. All five are zero if no
	// limit decided.
	By        string
	Limit     uint32        // hits allowed per window
	Remaining uint32        // hits currently available
	Reset     time.Duration // time until Remaining next increases
	Retry     time.Duration // time until the same check would be allowed; 0 if it was
	// Receipt is set if the check requested one and spent hits.
	Receipt Receipt
	// Repeat reports that the check's ID was already counted, so nothing was spent.
	Repeat bool
	// Settled reports that this check or an earlier one settled the job's cost.
	Settled bool

	// Rule, Current and Shadow are set if a policy decided. They hold the deciding rule, the hits
	// in its window, and the shadow (dry run) rules that would have denied.
	Rule    string
	Current uint64
	Shadow  []string
	// Answer is the policy's HTTP response. It is set only if Check.Render was.
	Answer *Answer

	turn    bucket.Turn
	failure string // why a pause has failed

	wantsPlainKey bool
}

// An Answer is the HTTP response that a policy would send.
type Answer struct {
	Status  int
	Headers []Header
	Body    []byte
}

// A Header is one header field of an [Answer].
type Header struct{ Name, Value string }

// Allow spends one hit for key under all of the limits, or under none if one denies:
//
//	d, err := c.Allow(ctx, "account:42", "100/1m", "1000/1h")
//
// It returns by the deadline of ctx, or within Config.Timeout if ctx has none. The decision is
// valid even when the error is not nil. If no node could decide, the decision follows
// Config.OnError and the error is an [*Error] with the reason. If the check is invalid, the error
// wraps [ErrInvalid] and the decision is a denial.
func (c *Client) Allow(ctx context.Context, key string, limits ...string) (Decision, error) {
	return c.Do(ctx, Check{Key: key, Limits: limits})
}

// Do runs one check. Its results are as for [Client.Allow].
func (c *Client) Do(ctx context.Context, check Check) (Decision, error) {
	return c.do(ctx, &check, nil)
}

// do runs one check. waiter may be nil.
func (c *Client) do(ctx context.Context, check *Check, waiter *transport.Waiter) (Decision, error) {
	d, err := c.askNodes(ctx, check, waiter)
	c.completeLocally(check, waiter, &d, err)
	c.outages.noteResult(check, &d, err)
	return d, err
}

// askNodes is do without the local limits.
func (c *Client) askNodes(ctx context.Context, check *Check, waiter *transport.Waiter) (Decision, error) {
	if c.isMemory {
		return c.doInMemory(check, waiter)
	}
	k := c.getCall()
	if err := c.add(k, check, waiter); err != nil {
		c.putCall(k)
		return Decision{Via: transport.ViaUnavailable}, fmt.Errorf("%w: %w", ErrInvalid, err)
	}
	item, now := &k.items[0], c.now()
	if d, ok := c.findDenial(k, item, now); ok {
		c.putCall(k)
		return d, nil
	}
	k.deadline = c.deadline(ctx, now)
	mine, err := c.roundTrip(ctx, k, now)
	if err != nil {
		if mine {
			c.putCall(k)
		}
		return c.errorDecision(err), err
	}
	d, err := c.finish(k, item, &k.decisions[0])
	c.putCall(k)
	return d, err
}

// DoBatch runs the checks of each key in order, and appends one decision per check to into. It splits
// them by holder, and into requests of at most 1,000 checks and 1 MiB. The error is the first that
// [Client.Do] would have returned. If any check is invalid, none is sent.
func (c *Client) DoBatch(ctx context.Context, checks []Check, into []Decision) ([]Decision, error) {
	first := len(into)
	for range checks {
		into = append(into, c.failureDecision())
	}
	out, now := into[first:], c.now()
	if c.isMemory {
		return into, c.doBatchInMemory(checks, out)
	}
	var inline [4]*call
	calls := inline[:0] // one for each request
	for i := range checks {
		if n := len(calls) - 1; n < 0 || len(calls[n].items) == transport.MaxChecks || len(calls[n].buf) > maxBatchBytes-maxCheckBytes {
			calls = append(calls, c.getCall())
		}
		k := calls[len(calls)-1]
		if err := c.add(k, &checks[i], nil); err != nil {
			for j := range out {
				out[j] = Decision{Via: transport.ViaUnavailable}
			}
			for _, k := range calls {
				c.putCall(k)
			}
			return into, fmt.Errorf("checks[%d]: %w: %w", i, ErrInvalid, err)
		}
		last := len(k.items) - 1
		k.items[last].index = i
		if d, ok := c.findDenial(k, &k.items[last], now); ok {
			out[i] = d
			c.completeLocally(&checks[i], nil, &out[i], nil)
			k.truncate(last)
		}
	}
	deadline := c.deadline(ctx, now)
	var failed firstError
	var inlineParts [16]*call
	for _, k := range calls {
		if len(k.items) == 0 {
			c.putCall(k)
			continue
		}
		parts := c.divide(inlineParts[:0], k)
		for _, part := range parts {
			part.deadline = deadline
			c.start(ctx, part, c.now())
		}
		for _, part := range parts {
			c.collect(ctx, part, checks, out, &failed)
		}
	}
	return into, failed.err
}

// A firstError keeps the error of the earliest check in a batch.
type firstError struct {
	err   error
	index int
}

func (f *firstError) note(index int, err error) {
	if err != nil && (f.err == nil || index < f.index) {
		f.err, f.index = err, index
	}
}

// collect waits for a call with some of a batch's checks, and writes their decisions to out.
func (c *Client) collect(ctx context.Context, k *call, checks []Check, out []Decision, failed *firstError) {
	mine, callErr := c.await(ctx, k, c.now())
	for i := range k.items {
		item := &k.items[i]
		check, d := &checks[item.index], &out[item.index]
		err := callErr
		if callErr != nil {
			*d = c.errorDecision(err)
			c.completeLocally(check, nil, d, err)
			c.outages.noteResult(check, d, err)
		} else {
			*d, err = c.finish(k, item, &k.decisions[i])
			c.completeLocally(check, nil, d, err)
		}
		failed.note(item.index, err)
	}
	if mine {
		c.putCall(k)
	}
}

// deadline returns the deadline of ctx in client time, or now plus Config.Timeout if it has none.
func (c *Client) deadline(ctx context.Context, now int64) int64 {
	if at, ok := ctx.Deadline(); ok {
		return int64(at.Sub(c.startedAt))
	}
	return now + int64(c.cfg.Timeout)
}

// finish turns a node's decision into the caller's result, and caches it if it is a denial.
func (c *Client) finish(k *call, item *item, d *Decision) (Decision, error) {
	if d.Via == transport.ViaUnavailable {
		c.stats.undecided.Add(1)
		isByPolicy := item.hasAttributes() // the client knows no limit to share
		if c.cfg.OnError != transport.ByDefault && (c.cfg.OnError != Local || !isByPolicy) {
			d.Allowed = c.cfg.OnError.Allows()
		}
		return *d, k.decidedBy.undecidedError()
	}
	if d.turn == bucket.Queued {
		c.expectWake(k.decidedBy, item.turn)
	}
	c.storeDenial(k, item, d)
	return *d, nil
}

// validate returns an error if the check is invalid. It stores the key and parsed limits in k.
func (c *Client) validate(k *call, check *Check) error {
	if check.Peek && check.Hits != 0 {
		return fmt.Errorf("with Peek, Hits must be 0, not %d", check.Hits)
	}
	if err := transport.ValidHits(check.Hits); err != nil {
		return err
	}
	if len(check.Attributes) > 0 || check.Policy != "" || check.Render {
		return validAttributes(check)
	}
	if len(check.Key) > transport.MaxKey {
		return fmt.Errorf("key is %d bytes; the maximum is %d: hash longer keys", len(check.Key), transport.MaxKey)
	}
	if check.Receipt != 0 && check.Hits >= 0 {
		return errors.New("a Receipt is for refunds, so Hits must be negative; set WantReceipt to get a receipt")
	}
	if len(check.Limits) == 0 || len(check.Limits) > transport.MaxLimits {
		return fmt.Errorf("limits: got %d; a check must have 1 to %d, such as 100/1m", len(check.Limits), transport.MaxLimits)
	}
	k.key = c.keyPrefix.appendDirect(k.key[:0], check.Key)
	if err := transport.ValidKey(k.key); err != nil {
		return err
	}
	var err error
	k.limits, err = c.limitCache.LimitsOf(check.Limits)
	if err != nil {
		return err
	}
	return validJob(check, k.limits)
}

// add validates a check and appends it to a call. waiter may be nil.
func (c *Client) add(k *call, check *Check, waiter *transport.Waiter) error {
	if err := c.validate(k, check); err != nil {
		return err
	}
	hits := hitsOf(check)
	if len(check.Attributes) > 0 {
		k.addAttributes(check, hits, c.turnOf(waiter))
		return nil
	}
	job := c.jobOf(check, hits)
	job.waiter = c.turnOf(waiter)
	k.addCheck(c, k.key, k.limits, hits, 0, check.WantReceipt && check.Receipt == 0, job)
	if check.Receipt != 0 {
		k.addReceipt(c, check.Receipt)
	}
	return nil
}

// addReceipt appends the receipt of a refund to the call's last check. The refund gets an ID unless it has one, so
// that it can be retried.
func (k *call) addReceipt(c *Client, receipt Receipt) {
	item := &k.items[len(k.items)-1]
	k.buf = appendReceipt(k.buf, item.from, receipt)
	if !item.idempotent {
		job := jobOf{numericID: nextID()}
		k.buf = job.append(k.buf, item.from)
		item.idempotent = true
	}
	item.to = len(k.buf)
}

// hitsOf returns the hits of a check, with their default.
func hitsOf(check *Check) int64 {
	if check.Hits == 0 && !check.Peek && check.Op != Settle && check.Op != Renew {
		return 1
	}
	return check.Hits
}
