package slotring

import (
	"testing"

	"github.com/stint-limiter/stint/bucket"
)

func TestAnExportedSpacingKeepsItsDeadlines(t *testing.T) {
	const span, first, phase = 60_000_000, 1003, 5
	for _, size := range []Size{OneByte, TwoBytes, FourBytes} {
		g := New(size, span, phase)
		var ring, counts [5]uint64
		spacing := g.SpacingFor(span, 100, &counts, 1)
		g.ChangeSpacing(Spacing{}, spacing, &ring, phase)
		for i := range g.SlotCount() {
			g.Add(spacing, &ring, &counts, first+i, 1, g.Start(first+i)+bucket.Instant(i*g.Width/50))
		}
		leads := g.ExportSpacing(spacing, &ring, first)
		imported := counts
		if got := g.ImportSpacing(&imported, &leads, first, phase); got != spacing || imported != ring {
			t.Errorf("size %d: ImportSpacing() = %+v with %x, want %+v with %x", size, got, imported, spacing, ring)
		}

		// The second slot has taken further hits, which need a bit of every lead.
		joined := uint64(1) << spacing.CountBits
		imported = counts
		g.SetHits(&imported, first+1, joined)
		g.ForgetLead(&leads, 1)
		got := g.ImportSpacing(&imported, &leads, first, phase)
		if got.Gap != spacing.Gap || got.count(g.Hits(&imported, first+1)) != joined || g.HitLeavesAt(got, &imported, first+1, 0) != g.LeavesAt(first+1) {
			t.Errorf("size %d: ImportSpacing() = %+v with %x, want %d hits that leave with the second slot", size, got, imported, joined)
		}
	}
}

func TestAnUnusableSpacingLeavesTheCounts(t *testing.T) {
	g := New(TwoBytes, 60_000_000, 0)
	for name, c := range map[string]struct{ gap, countBits, hits uint64 }{
		"no bits for a count": {1000, 0, 0},
		"too long a lead":     {1000, 2, 1},
		"no bits for a lead":  {1000, 15, 1},
		"too large a count":   {1000, 3, 1 << 14},
		"too long a gap":      {maxGap + maxGap/2, 3, 1},
		"a gap that wraps":    {1 << 60, 3, 1},
	} {
		var leads [5]uint64
		g.writeSpare(&leads, c.gap, c.countBits)
		ring := [5]uint64{c.hits}
		if got := g.ImportSpacing(&ring, &leads, 0, 0); got.IsSet() || ring != [5]uint64{c.hits} {
			t.Errorf("%s: ImportSpacing() = %+v with %x, want no spacing and no change", name, got, ring)
		}
	}
}
