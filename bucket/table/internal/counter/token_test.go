package counter

import (
	"math/rand/v2"
	"slices"
	"testing"

	"github.com/stint-limiter/stint/bucket"
)

// tenASecond never fills up in these tests.
const tenASecond = "600/1m token_bucket burst=1000"

// A history is a token bucket that keeps all its layers.
type history struct {
	*meter
	layers Layers
}

func newHistory(t *testing.T) *history {
	return &history{newMeter(t, tenASecond), Layers{{Height: AllMissing}}}
}

func (h *history) spend(now bucket.Instant, hits uint64) {
	h.layers = h.layers.Spend(now, h.MissingAt(now, h.limit.Count))
	h.meter.spend(now, hits)
}

// It is the example in token_layers.go.
func TestARefundTakesTokensFromItsLayerAndBelow(t *testing.T) {
	for name, layersOf := range map[string]func(*history) Layers{
		"a history": func(h *history) Layers { return h.layers },
		"layers that are recovered from the reservations": func(h *history) Layers {
			return Sum{&h.Entry}.RecoverLayers([]TimedHits{{noon, 100}, {noon + 2*second, 100}}, 1)
		},
	} {
		t.Run(name, func(t *testing.T) {
			h, now := newHistory(t), noon+3*second
			h.spend(noon, 100)
			h.spend(noon+2*second, 100)
			h.spend(now, 50)
			layers := layersOf(h)
			h.RefundTokens(now, noon+2*second, h.limit.Count, 100, &layers)
			h.wantUsed(t, now, 120)
			h.RefundTokens(now, noon, h.limit.Count, 100, &layers)
			h.wantUsed(t, now, 50)
		})
	}
}

func TestRefundsLeaveABucketAsIfTheirHitsWereNeverSpent(t *testing.T) {
	r := rand.New(rand.NewPCG(5, 1))
	for range 200 {
		h, summaryOnly, now := newHistory(t), newMeter(t, tenASecond), noon
		var spent []TimedHits
		for range 12 {
			now += 1 + bucket.Instant(r.Int64N(int64(8*second)))
			hits := 1 + r.Uint64N(120)
			h.spend(now, hits)
			summaryOnly.spend(now, hits)
			spent = append(spent, TimedHits{now, hits})
		}
		for len(spent) > 1 {
			i := r.IntN(len(spent))
			refunded := spent[i]
			spent = slices.Delete(spent, i, i+1)
			if !h.RefundTokens(now, refunded.At, h.limit.Count, refunded.Count, &h.layers) {
				h.Expire(now)
			}
			if !summaryOnly.Refund(now, refunded.At, h.limit.Count, refunded.Count) {
				summaryOnly.Expire(now)
			}
			want := idealUsed(h.limit, spent, now, 0)
			if h.used(now) != want || summaryOnly.used(now) < want {
				t.Fatalf("%d tokens are missing with a history and %d without, want %d and at least as many", h.used(now), summaryOnly.used(now), want)
			}
		}
	}
}

func TestTheSummaryRefundsAllToABucketThatWasNeverNearlyFull(t *testing.T) {
	for _, isMoved := range []bool{false, true} {
		m := newMeter(t, tenASecond)
		m.spend(noon, 500)
		m.spend(noon+second, 20)
		m.spend(noon+10*second, 100)
		if isMoved {
			record := Sum{&m.Entry}.TokenRecord(&m.Entry, noon+11*second)
			record.Import(&m.Entry, noon+11*second)
		}
		m.Refund(noon+11*second, noon+second, m.limit.Count, 20)
		m.wantUsed(t, noon+11*second, 500+100-110)
	}
}

func TestCoarsenHalvesTheLayers(t *testing.T) {
	h := newHistory(t)
	for i := range bucket.Instant(64) {
		h.spend(noon+i*second, 20)
	}
	coarse := slices.Clone(h.layers).Coarsen(uint64(h.Span()))
	if len(coarse) < 64/5 || len(coarse) > 64/2 {
		t.Errorf("Coarsen() left %d of 64 layers, want a fifth to half", len(coarse))
	}
	for i, l := range coarse {
		if !slices.Contains(h.layers, l) || !coarse[:i].CanAppend(l, h.limit.Window) {
			t.Errorf("layer %d is %+v, want one of the old layers, above the one before", i, l)
		}
	}
}

func TestCanAppendRejectsLayersOutOfOrder(t *testing.T) {
	layers := Layers{{noon, Tokens{Whole: 5}}}
	for name, next := range map[string]Layer{
		"the same instant":     {noon, Tokens{Whole: 6}},
		"the same height":      {noon + 1, Tokens{Whole: 5}},
		"an improper fraction": {noon + 1, Tokens{Whole: 6, Frac: uint64(minute)}},
	} {
		if layers.CanAppend(next, 60_000) {
			t.Errorf("CanAppend() of a layer with %s = true", name)
		}
	}
}

func TestChangeRateKeepsWhenTheBucketIsFull(t *testing.T) {
	m := newMeter(t, tenASecond)
	m.spend(noon, 100)
	m.ChangeRate(noon, &m.limit, 600, 300, MaxMissing)
	m.limit.Count = 300
	m.wantUsed(t, noon, 50)
	m.wantUsed(t, noon+10*second, 0)
}

// The importer may refill the generations in another order, so each record has the summary of all.
func TestTheRecordsOfASumShareItsLastSpend(t *testing.T) {
	old, own := newMeter(t, tenASecond), newMeter(t, tenASecond)
	old.spend(noon, 500)
	sum, now := Sum{&old.Entry, &own.Entry}, noon+5*second
	sum.Spend(&own.Entry, noon+2*second, &own.limit, 0, 100)
	var imported Sum
	for _, e := range []*Entry{&old.Entry, &own.Entry} {
		record, here := sum.TokenRecord(e, now), new(Entry)
		record.Import(here, now)
		imported = append(imported, here)
		if last := here.lastSpend(600); here.NotFullSince() != noon || last < noon+2*second || last > noon+2*second+second/10 {
			t.Errorf("the import was full at noon + %v and has last spent at noon + %v, want 0s and 2s", here.NotFullSince().Sub(noon), last.Sub(noon))
		}
	}
	if got := imported.Used(now, &own.limit); got != 550 {
		t.Errorf("the imports lack %d tokens, want 550", got)
	}
}
