package rls

import (
	"errors"
	"fmt"
	"slices"
	"strings"

	ratelimit "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	typev3 "github.com/envoyproxy/go-control-plane/envoy/type/v3"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// Limits for one call. The numbers of descriptors and entries come from Envoy's configuration, so
// they are small.
const (
	maxDescriptors = 100
	maxEntries     = 64
	maxValue       = 64 << 10 // bytes; paths and tokens can be long, and a key stores only their hash
)

// read fills in c.mode, c.requests and c.hits. It fails only for calls that Envoy never makes.
//
// Envoy fails open if the call fails, and end users influence descriptors: an omitted header leaves
// one empty, and a header may hold any bytes. So nothing in a descriptor causes an error. Invalid
// parts are dropped, and the rest is enforced.
func (c *call) read(in *rlsv3.RateLimitRequest) error {
	switch {
	case in.Domain == "":
		return errors.New("domain is empty; it selects the policy")
	case len(in.Descriptors) == 0:
		return errors.New("the request has no descriptors")
	case len(in.Descriptors) > maxDescriptors:
		return fmt.Errorf("the request has %d descriptors; the maximum is %d", len(in.Descriptors), maxDescriptors)
	}
	mode, err := modeOf(in)
	if err != nil {
		return err
	}
	c.mode = mode
	total := 0
	for _, d := range in.Descriptors {
		total += min(len(d.GetEntries()), maxEntries)
	}
	c.entries = slices.Grow(c.entries, total) // descriptors alias it, so it must not be reallocated
	for i, d := range in.Descriptors {
		from := len(c.entries)
		for _, e := range d.GetEntries()[:min(len(d.GetEntries()), maxEntries)] {
			value := e.GetValue()
			c.entries = append(c.entries, request.Entry{Name: e.GetKey(), Value: value[:min(len(value), maxValue)]})
		}
		r := request.OfDescriptor(c.entries[from:len(c.entries):len(c.entries)])
		r.Limit, err = limitOf(d.GetLimit())
		if err != nil {
			c.partlyInvalid = true
			c.gate.Log.Debug("invalid limit override in descriptor; using the policy's limits",
				"domain", door.Quote(in.Domain), "descriptor", i, "error", err)
		}
		c.requests = append(c.requests, r)
		c.hits = append(c.hits, hitsOf(in, d))
		c.plans = append(c.plans, c.round.NewPlan())
	}
	return nil
}

// hitsOf returns the hits of a descriptor. They are negative for a refund.
func hitsOf(in *rlsv3.RateLimitRequest, d *ratelimit.RateLimitDescriptor) int64 {
	hits := uint64(max(in.HitsAddend, 1))
	if d.GetHitsAddend() != nil {
		hits = d.HitsAddend.Value
	}
	n := int64(min(hits, transport.MaxHits))
	if d.GetIsNegativeHits() {
		return -n
	}
	return n
}

// units maps Envoy's units to windows. Envoy's month has 30 days and its year 365. Limit overrides
// have no unit for a week.
var units = [...]struct {
	window bucket.Window
	typed  typev3.RateLimitUnit
	unit   rlsv3.RateLimitResponse_RateLimit_Unit
}{
	{365 * day, typev3.RateLimitUnit_YEAR, rlsv3.RateLimitResponse_RateLimit_YEAR},
	{30 * day, typev3.RateLimitUnit_MONTH, rlsv3.RateLimitResponse_RateLimit_MONTH},
	{7 * day, -1, rlsv3.RateLimitResponse_RateLimit_WEEK},
	{day, typev3.RateLimitUnit_DAY, rlsv3.RateLimitResponse_RateLimit_DAY},
	{day / 24, typev3.RateLimitUnit_HOUR, rlsv3.RateLimitResponse_RateLimit_HOUR},
	{60_000, typev3.RateLimitUnit_MINUTE, rlsv3.RateLimitResponse_RateLimit_MINUTE},
	{1000, typev3.RateLimitUnit_SECOND, rlsv3.RateLimitResponse_RateLimit_SECOND},
}

const day bucket.Window = 24 * 60 * 60 * 1000

// limitOf converts a descriptor's limit override. It returns the zero Limit if there is none.
func limitOf(o *ratelimit.RateLimitDescriptor_RateLimitOverride) (l bucket.Limit, err error) {
	if o == nil {
		return l, nil
	}
	for i := range units {
		if units[i].typed != o.Unit || o.Unit <= 0 {
			continue
		}
		times := bucket.Window(max(o.UnitMultiplier.GetValue(), 1))
		if times > bucket.MaxWindow/units[i].window {
			return l, fmt.Errorf("limit: %d times %s is longer than 366 days", times, strings.ToLower(o.Unit.String()))
		}
		return bucket.Limit{Count: o.RequestsPerUnit, Window: times * units[i].window}, nil
	}
	return l, fmt.Errorf("limit: unknown unit %s", o.Unit)
}

func domains(policies []*policy.Policy) string {
	const maxListed = 10
	var all []string
	for _, p := range policies[:min(len(policies), maxListed)] {
		all = append(all, p.Domain())
	}
	if len(policies) > maxListed {
		all = append(all, fmt.Sprintf("and %d more", len(policies)-maxListed))
	}
	if len(all) == 0 {
		return "none; start the node with --policy FILE"
	}
	return strings.Join(all, ", ")
}
