package client

import (
	"errors"
	"math"
	"strconv"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/protocol/msgpack"
)

// This file decodes MessagePack responses. It allocates only for the strings in a policy's
// decision, and never more than their encoded size. Unknown fields are skipped, because a newer
// server may add some.

// Response limits.
const (
	// Without a policy, the limit's text takes at most 128 bytes, the holder's name 64, and the other fields under 150.
	maxDecisionBytes       = 512
	maxPolicyDecisionBytes = 64 << 10 // a policy's decision may include headers and a body
	maxResponseBytes       = 8 << 20

	// maxWait caps durations in a response. A window is at most 366 days, so only a token bucket
	// that was charged years in advance could exceed it.
	maxWait = 100 * 366 * 24 * time.Hour
)

var errBadResponse = errors.New("unexpected response: check that the address is the check port of a stint node")

// maxResponseSize returns the largest valid size of a response to these calls.
func maxResponseSize(calls []*call) int {
	maxSize := 4 << 10 // for the text of an error
	for _, k := range calls {
		for i := range k.items {
			if k.items[i].hasAttributes() {
				maxSize += maxPolicyDecisionBytes
			} else {
				maxSize += maxDecisionBytes
			}
		}
	}
	return min(maxSize, maxResponseBytes)
}

// readResponse decodes the decisions of a response into the calls, in order. After an error, some
// may have been written.
func readResponse(body []byte, calls []*call) (envelope, error) {
	var fields envelope
	r := reader{msgpack.Reader{B: body}}
	checks := 0
	for _, k := range calls {
		checks += len(k.items)
	}
	seen := false
	for range r.Map() {
		name := r.Text()
		switch string(name) {
		case "node":
			fields.node = r.Text()
			continue
		case "holders":
			fields.holders = r.B
		}
		if string(name) != "decisions" || seen {
			r.Skip()
			continue
		}
		seen = true
		if n := r.Array(); n != checks {
			return fields, errBadResponse
		}
		for _, k := range calls {
			for i := range k.items {
				r.decision(&k.decisions[i], &k.items[i])
			}
		}
	}
	if r.Err != nil || !seen || len(r.B) != 0 {
		return fields, errBadResponse
	}
	return fields, nil
}

type reader struct{ msgpack.Reader }

// decision reads the decision for one item into d.
func (r *reader) decision(d *Decision, item *item) {
	*d = Decision{}
	allowed, isUnrecorded := false, false
	for range r.Map() {
		name := r.Text()
		switch string(name) {
		case "allowed":
			d.Allowed, allowed = r.Bool(), true
		case "limit":
			d.Limit = r.count()
		case "remaining":
			d.Remaining = r.count()
		case "reset_ms":
			d.Reset = r.milliseconds()
		case "retry_ms":
			d.Retry = r.milliseconds()
		case "by":
			d.By = limitText(r.Text(), item.limits)
		case "via":
			d.Via = parseVia(r.Text())
		case "never":
			d.Never = r.Bool()
		case "receipt":
			d.Receipt = r.receipt()
		case "repeat":
			d.Repeat = r.Bool()
		case "send_plain_key":
			d.wantsPlainKey = r.Bool()
		case "unrecorded":
			isUnrecorded = r.Bool()
		case "settled":
			d.Settled = r.Bool()
		case "paused":
			d.Paused = r.Bool()
		case "error":
			d.failure = string(r.Text())
		case "queued":
			d.turn = bucket.Refused
			if r.Bool() {
				d.turn = bucket.Queued
			}
		case "rule":
			d.Rule = string(r.Text())
		case "current":
			d.Current = r.Uint()
		case "shadow":
			d.Shadow = r.texts()
		case "status":
			d.answer().Status = int(min(r.Uint(), 999))
		case "headers":
			d.answer().Headers = r.headers()
		case "body":
			d.answer().Body = append([]byte(nil), r.Text()...)
		default:
			r.Skip()
		}
	}
	if !d.wantsPlainKey { // an ask leaves an earlier record as it is
		item.isInUsage = d.Allowed && !isUnrecorded
	}
	if !allowed {
		r.Fail(errBadResponse)
	}
}

func (d *Decision) answer() *Answer {
	if d.Answer == nil {
		d.Answer = new(Answer)
	}
	return d.Answer
}

// limitText converts text to a string. If it fields one of the check's limits, that limit's string
// is reused to avoid an allocation.
func limitText(text []byte, limits []transport.Limit) string {
	for i := range limits {
		if limits[i].Text == string(text) {
			return limits[i].Text
		}
	}
	return string(text)
}

// parseVia returns the Via with this name. An unknown name, from a newer server, maps to ViaHolder
// because some node did decide.
func parseVia(word []byte) transport.Via {
	for v := range transport.Via(transport.Vias) {
		if string(word) == v.String() {
			return v
		}
	}
	return transport.ViaHolder
}

func (r *reader) texts() []string {
	var list []string
	for range r.Array() {
		if text := r.Text(); r.Err == nil {
			list = append(list, string(text))
		}
	}
	return list
}

func (r *reader) headers() []Header {
	var list []Header
	for range r.Map() {
		name, value := r.Text(), r.Text()
		if r.Err == nil {
			list = append(list, Header{string(name), string(value)})
		}
	}
	return list
}

func (r *reader) count() uint32 {
	n := r.Uint()
	if n > math.MaxUint32 {
		r.Fail(errBadResponse)
		return 0
	}
	return uint32(n)
}

func (r *reader) milliseconds() time.Duration {
	return time.Duration(min(r.Uint(), uint64(maxWait/time.Millisecond))) * time.Millisecond
}

func (r *reader) receipt() bucket.Receipt {
	n, err := strconv.ParseUint(string(r.Text()), 16, 64)
	if err != nil {
		r.Fail(errBadResponse)
		return 0
	}
	return bucket.Receipt(n)
}
