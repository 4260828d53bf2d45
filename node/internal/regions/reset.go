package regions

import (
	"math/rand/v2"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/internal/regions/charges"
	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport"
)

// An operator's reset is a record whose content is a block of charges. As a record it outlasts the
// node that made it, and reaches every node, which drops what it has queued for those counters. As a
// block it is applied once in each region.

// Resets implements manage.Regions.
func (s *Service) Resets(peeks []transport.Check) (records []*facts.Reset) {
	now := s.config.Node.Clock().Now()
	for some := range slices.Chunk(peeks, charges.MaxCharges) {
		block, ends := charges.Block{Stream: rand.Uint64(), Sealed: now}, now
		for _, c := range some {
			reset := charges.Reset(now, s.config.Node.HashKey(c.Key), &c.Limits[0])
			block.Charges, ends = append(block.Charges, reset), max(ends, reset.Expires)
		}
		charges.NewNumbering(rand.Uint64()).Assign(&block)
		records = append(records, facts.NewReset(block.Stream, s.config.Region, block.Encode(), time.Now().Add(ends.Sub(now))))
	}
	return records
}

// ApplyReset implements manage.Regions.
func (s *Service) ApplyReset(r *facts.Reset, isFromRegion bool) {
	block, err := charges.Decode(r.Counters)
	if err != nil {
		s.config.Log.Warn("cannot read the reset of another region", "region", r.Region, "error", err)
		return
	}
	s.collect() // so that the collector has no earlier hits
	for _, l := range s.links {
		l.forget(block.Charges)
	}
	if !isFromRegion || r.Region == s.config.Region {
		return
	}
	attempt := func() bool {
		now := s.config.Node.Clock().Now()
		block.Age = now.Sub(block.Sealed)
		result := charges.Apply(s.config.Node, block, now, time.Now().Add(applyTimeout))
		return block.Acknowledge(&result)
	}
	if !attempt() {
		go wait.Until(s.running, maxRetryPause, attempt)
	}
}
