package native

import (
	"errors"
	"fmt"
	"slices"
	"strconv"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
)

// This file parses and validates a request, in either format. It stops at the first error, and
// call.checkIndex then identifies the invalid check.

// errTooMany results in a 413, because the client can split the request.
var errTooMany = fmt.Errorf("checks: more than %d; send them in several requests", transport.MaxChecks)

// A fieldSet is a bit set of an object's fields.
type fieldSet uint32

func (f *fieldSet) add(bit fieldSet, name []byte) error {
	if *f&bit != 0 {
		return fmt.Errorf("%s appears twice", name)
	}
	*f |= bit
	return nil
}

// The fields of a request.
const (
	hasChecks fieldSet = 1 << iota
	hasTimeout
	hasWait
)

// The fields of a check.
const (
	hasKey fieldSet = 1 << iota
	hasLimits
	hasHits
	hasValue
	hasID
	hasCharge
	hasReserve
	hasSettle
	hasRenew
	hasReceipt
	hasPolicy
	hasAttributes
	hasRender
	hasTenant
	hasWeight
	hasHeadroom
	hasTurn
	hasRecord
	hasPause
	hasRule
	hasPlainKey

	hasJob = hasID | hasCharge | hasReserve | hasSettle | hasRenew
)

// checkField returns the bit of a check's field, or 0 if there is no such field.
func checkField(name []byte) fieldSet {
	switch string(name) {
	case "key":
		return hasKey
	case "limits":
		return hasLimits
	case "hits":
		return hasHits
	case "value":
		return hasValue
	case "id":
		return hasID
	case "charge":
		return hasCharge
	case "reserve":
		return hasReserve
	case "settle":
		return hasSettle
	case "renew":
		return hasRenew
	case "receipt":
		return hasReceipt
	case "policy":
		return hasPolicy
	case "attributes":
		return hasAttributes
	case "render":
		return hasRender
	case "tenant":
		return hasTenant
	case "weight":
		return hasWeight
	case "headroom":
		return hasHeadroom
	case "turn":
		return hasTurn
	case "record":
		return hasRecord
	case "pause_ms":
		return hasPause
	case "rule":
		return hasRule
	case "plain_key":
		return hasPlainKey
	}
	return 0
}

// read reads a whole request.
func (c *call) read(s source) error {
	clear(c.tenants)
	c.tenants = c.tenants[:0]
	if err := s.object(); err != nil {
		return fmt.Errorf("the request: %w", err)
	}
	var seen fieldSet
	for {
		name, more, err := s.field()
		if err != nil {
			return fmt.Errorf("the request: %w", err)
		}
		if !more {
			break
		}
		switch string(name) {
		case "checks":
			if err := seen.add(hasChecks, name); err != nil {
				return err
			}
			if !s.null() {
				if err := c.readChecks(s); err != nil {
					return err
				}
			}
		case "timeout_ms":
			if err := seen.add(hasTimeout, name); err != nil {
				return err
			}
			if !s.null() {
				ms, err := s.integer()
				if err != nil {
					return fmt.Errorf("timeout_ms: %w", err)
				}
				c.timeout, err = door.Timeout(ms)
				if err != nil {
					return err
				}
			}
		case "wait_ms":
			if err := seen.add(hasWait, name); err != nil {
				return err
			}
			if c.wait, err = readWait(s, transport.MaxWait); err != nil {
				return fmt.Errorf("wait_ms: %w", err)
			}
		default:
			return fmt.Errorf("unknown field %s; a request has checks, timeout_ms and wait_ms", door.Quote(name))
		}
	}
	if err := s.end(); err != nil {
		return err
	}
	if len(c.items) == 0 {
		return fmt.Errorf("checks is empty; a request must have 1 to %d", transport.MaxChecks)
	}
	if c.wait > 0 && c.hasPause {
		return errors.New("wait_ms and pause_ms are mutually exclusive: send the pause in a request of its own")
	}
	if c.wait > 0 && c.hasTurn {
		return errors.New("wait_ms and turn are mutually exclusive: with turn, the client does the waiting")
	}
	return nil
}

func (c *call) readChecks(s source) error {
	n, err := s.array()
	if err != nil {
		return fmt.Errorf("checks: %w", err)
	}
	if n > transport.MaxChecks {
		return errTooMany
	}
	quick, _ := s.(*msgpackSource) // see parsefast.go
	for {
		more, err := s.element()
		if err != nil {
			return fmt.Errorf("checks: %w", err)
		}
		if !more {
			return nil
		}
		if len(c.items) == transport.MaxChecks {
			return errTooMany
		}
		if quick != nil && !c.hasGivenUp && c.plainKeys == "" && c.readCheckFast(quick) {
			continue
		}
		c.checkIndex = len(c.items)
		if err := c.readCheck(s); err != nil {
			return err
		}
		c.checkIndex = -1
	}
}

func (c *call) readCheck(s source) error {
	if err := s.object(); err != nil {
		return err
	}
	var (
		seen   fieldSet // fields that were read
		has    fieldSet // fields that were read and are not null
		check  = transport.Check{Hits: 1}
		it     item
		policy []byte
		rule   statedRule

		isRecorded = true
		hasAutoID  bool
	)
	c.texts = c.texts[:0]
	for {
		name, more, err := s.field()
		if err != nil {
			return err
		}
		if !more {
			break
		}
		bit := checkField(name)
		if string(name) == "wait_ms" {
			return errors.New("wait_ms is a field of the request: put it beside checks")
		}
		if bit == 0 {
			return fmt.Errorf("unknown field %s; a check has key, limits, hits, value, id, charge, reserve, settle, renew, "+
				"receipt, tenant, weight, headroom, turn, record, rule, plain_key, pause_ms, policy, attributes and render", door.Quote(name))
		}
		if seen&bit != 0 {
			return fmt.Errorf("%s appears twice", name)
		}
		seen |= bit
		if s.null() {
			continue
		}
		has |= bit
		switch bit {
		case hasKey:
			check.Key, err = s.text()
		case hasLimits:
			err = c.readLimits(s)
		case hasHits:
			check.Hits, err = s.integer()
		case hasPolicy:
			policy, err = s.text()
		case hasAttributes:
			err = c.readAttributes(s)
		case hasRender:
			it.render, err = s.boolean()
		case hasRecord:
			isRecorded, err = s.boolean()
		case hasRule:
			err = rule.read(s)
		case hasPlainKey:
			check.PlainKey, err = readPlainKey(s)
		case hasPause:
			check.Pause, err = readWait(s, transport.MaxPause)
		case hasTenant, hasWeight, hasHeadroom:
			err = c.readTenant(s, bit, &check)
		case hasTurn:
			it.waiter, err = c.readTurn(s)
			check.Waiter, c.hasTurn = it.waiter, true
		case hasReceipt:
			if s.isBoolean() {
				it.receipt, err = s.boolean()
			} else {
				check.Receipt, err = readReceipt(s)
			}
		case hasID:
			hasAutoID, err = readJobID(s, &check)
		default:
			err = readJob(s, bit, &check)
		}
		if err != nil {
			return fmt.Errorf("%s: %w", name, err)
		}
	}
	if has&hasPause != 0 {
		return c.addPause(has, &check)
	}
	if err := validateFields(has, check.Receipt != 0, check.Hits); err != nil {
		return err
	}
	if err := transport.ValidHits(check.Hits); err != nil {
		return err
	}
	var autoID bucket.JobID
	if hasAutoID && check.Op == bucket.Ask && check.Hits >= 0 {
		autoID, check.Job = check.Job, 0
		has &^= hasJob
	}
	it.job = has&hasJob != 0
	if it.job {
		if err := finishJob(has, &check); err != nil {
			return err
		}
	}
	it.first = len(c.round.Checks)
	if has&hasAttributes != 0 {
		return c.planItem(&it, policy, check.Hits)
	}
	// The source has checked that it is UTF-8.
	if n := len(check.Key); n == 0 || n > transport.MaxKey {
		return transport.ValidKey(check.Key)
	}
	var err error
	check.Limits, err = c.door.limits.Limits(c.texts)
	if err != nil {
		return err
	}
	if err = check.ValidJob(); err != nil {
		return err
	}
	if check.Value != 0 && !slices.ContainsFunc(check.Limits, func(l transport.Limit) bool { return l.Unit == bucket.Values }) {
		return errors.New("value requires a distinct limit, such as 5/1h distinct")
	}
	if err = validTenant(&check); err != nil {
		return err
	}
	it.hasAutoID, it.isUnrecorded = autoID != 0, !isRecorded
	isPlainSpend := !it.job && check.Hits > 0 && check.Waiter == nil
	if (it.hasAutoID && c.isAbandoned()) || (isPlainSpend && c.hasGivenUp) || (isRecorded && c.isTooLate(&check)) {
		c.skip(&it, transport.Deny)
		return nil
	}
	c.attributeToRule(&check, &rule)
	c.round.Checks = append(c.round.Checks, check) // a pointer to check itself would move that to the heap
	if c.lacksPlainKey(&c.round.Checks[it.first]) {
		c.round.Checks = slices.Delete(c.round.Checks, it.first, it.first+1)
		c.items = append(c.items, item{first: it.first, lacksPlainKey: true})
		return nil
	}
	it.n = 1
	c.countOnce(c.round.Checks[it.first:], autoID)
	if !isRecorded {
		c.round.LeaveUnrecorded()
	}
	c.items = append(c.items, it)
	return nil
}

// validateFields returns an error if a check has conflicting fields or lacks a required one.
func validateFields(has fieldSet, receipt bool, hits int64) error {
	if has&hasAttributes != 0 {
		switch {
		case has&(hasKey|hasLimits) != 0:
			return errors.New("attributes cannot be combined with key or limits: the policy selects the keys and limits")
		case has&hasReceipt != 0:
			return errors.New("receipt requires key and limits, not attributes")
		case has&hasRecord != 0:
			return errors.New("record requires key and limits, not attributes")
		case has&hasRule != 0:
			return errors.New("rule requires key and limits; with attributes, the policy selects the rules")
		case has&hasPlainKey != 0:
			return errors.New("plain_key requires key and limits, not attributes")
		case has&hasValue != 0:
			return errors.New("value requires key and limits; with attributes, the policy selects the value to count")
		case has&(hasTenant|hasWeight|hasHeadroom) != 0:
			return errors.New("tenant, weight and headroom require key and limits; with attributes, a rule's fair selects them")
		case has&hasJob != 0:
			return errors.New("id, charge, reserve, settle and renew require key and limits, not attributes")
		}
		return nil
	}
	switch {
	case has&(hasKey|hasLimits) == 0:
		return errors.New("a check needs either key and limits, or attributes")
	case has&hasKey == 0:
		return errors.New("key is missing")
	case has&hasLimits == 0:
		return errors.New("limits is missing; set at least one, such as 100/1m")
	case has&(hasPolicy|hasRender) != 0:
		return errors.New("policy and render require attributes, not key and limits")
	case receipt && hits >= 0:
		return errors.New("a receipt is for refunds, so hits must be negative; send \"receipt\":true to get a receipt")
	}
	return nil
}

func (c *call) readLimits(s source) error {
	n, err := s.array()
	if err != nil {
		return err
	}
	for {
		if n > transport.MaxLimits || len(c.texts) > transport.MaxLimits {
			return fmt.Errorf("more than %d entries", transport.MaxLimits)
		}
		more, err := s.element()
		if err != nil {
			return err
		}
		if !more {
			return nil
		}
		text, err := s.text()
		if err != nil {
			return fmt.Errorf("[%d]: %w", len(c.texts), err)
		}
		c.texts = append(c.texts, text)
	}
}

// readReceipt reads what appendReceipt wrote.
func readReceipt(s source) (bucket.Receipt, error) {
	text, err := s.text()
	if err != nil {
		return 0, fmt.Errorf("true or the receipt of an earlier decision: %w", err)
	}
	if len(text) > 16 {
		return 0, fmt.Errorf("%s is not a receipt; copy it from a decision", door.Quote(text))
	}
	n, err := strconv.ParseUint(string(text), 16, 64)
	if err != nil || n == 0 {
		return 0, fmt.Errorf("%s is not a receipt; copy it from a decision", door.Quote(text))
	}
	return bucket.Receipt(n), nil
}

func appendReceipt(b []byte, r bucket.Receipt) []byte { return strconv.AppendUint(b, uint64(r), 16) }
