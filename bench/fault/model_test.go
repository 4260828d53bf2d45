package fault

import (
	"math/rand/v2"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/load"
)

// A fakeNode decides as the model does, but may have lost state.
type fakeNode struct {
	limitState
	before limitState // the last change
	clears int
}

// simulate checks a key for some seconds.
func simulate(m *keyModel, r *rand.Rand, side int, p *fakeNode, from, till time.Duration) {
	for now := from; now < till; now += 200 * ms {
		if now < m.begins {
			continue
		}
		a := m.next(r)
		said, then := m.decide(p.limitState, a, now+time.Duration(r.IntN(20))*ms)
		if then != p.limitState {
			p.before, p.limitState = p.limitState, then
		}
		if a.hits < 0 {
			p.clears++
		}
		m.observe(side, a, now, now+20*ms, said)
	}
}

// rowOf is the row of a scenario that has this one key.
func rowOf(m *keyModel) *Row {
	k := &Key{Name: "k", model: m}
	l := &Load{keys: []*Key{k}, records: []Record{{Reply: load.Denied}}}
	row := &Row{Account: l.Account(l.keys)}
	row.judge()
	return row
}

func TestNodesThatLoseStateFail(t *testing.T) {
	for _, kind := range limitModels {
		failures := 0
		for seed := range uint64(50) {
			r := rand.New(rand.NewPCG(seed, 1))
			m, p := newKeyModel(kind, 0), &fakeNode{}
			simulate(m, r, 0, p, time.Second, 20*time.Second)
			if row := rowOf(m); row.Wrong() || row.Due == 0 {
				t.Fatalf("%s, seed %d: verdict %s %q, want ok with hits due", kind.name, seed, row.Verdict(), row.Examples)
			}
			p.limitState = limitState{}
			simulate(m, r, 0, p, 20*time.Second, 40*time.Second)
			if row := rowOf(m); row.Wrong() && strings.Contains(row.Examples[0], kind.limit) {
				failures++
			}
		}
		if failures < 5 { // a key that is cleared soon afterward shows no loss
			t.Errorf("%s: nodes that lose state passed %d of 50 times, want at most 45", kind.name, 50-failures)
		}
	}
}

// A crash may cost the changes of the last moments, and no others.
func TestCrashMayLoseOnlyRecentChanges(t *testing.T) {
	for _, kind := range limitModels {
		lost := 0
		for seed := range uint64(200) {
			r := rand.New(rand.NewPCG(seed, 2))
			m, p := newKeyModel(kind, 0), &fakeNode{}
			at := time.Second + time.Duration(r.IntN(9000))*ms
			simulate(m, r, 0, p, time.Second, at)
			if m.allowLoss(at - 210*ms) { // the last check, at most
				lost++
				p.limitState = p.before
			}
			simulate(m, r, 0, p, at, 30*time.Second)
			if row := rowOf(m); row.Wrong() {
				t.Fatalf("%s, seed %d: verdict %s %q, want ok", kind.name, seed, row.Verdict(), row.Examples)
			}
		}
		if lost == 0 {
			t.Errorf("%s: nothing was ever lost", kind.name)
		}
	}
}

// Each side of a network partition keeps its state, and the heal merges both.
func TestNetworkPartitionKeepsState(t *testing.T) {
	for _, kind := range limitModels {
		failures := 0
		for seed := range uint64(100) {
			r := rand.New(rand.NewPCG(seed, 3))
			m, p := newKeyModel(kind, 0), &fakeNode{}
			simulate(m, r, 0, p, time.Second, 8*time.Second)
			other := *p
			if seed%2 == 0 {
				other = fakeNode{}
			}
			m.split(0, seed%2 == 1)
			p.clears, other.clears = 0, 0
			copiedHits := other.n
			simulate(m, r, 0, p, 8*time.Second, 16*time.Second)
			simulate(m, r, 1, &other, 16*time.Second, 24*time.Second)
			both := m.merge(p.limitState, other.limitState)
			m.heal()
			switch { // all checks of the other side came after those of the holder
			case other.clears > 0:
				p.limitState = other.limitState
			case p.clears > 0:
				p.n += other.n - copiedHits
			default:
				p.limitState = both[len(both)-1]
			}
			if seed%4 > 1 {
				p.limitState = limitState{} // the heal has cost them all
			}
			simulate(m, r, 0, p, 24*time.Second, 40*time.Second)
			row := rowOf(m)
			if row.Wrong() && seed%4 <= 1 {
				t.Fatalf("%s, seed %d: verdict %s %q, want ok", kind.name, seed, row.Verdict(), row.Examples)
			} else if row.Wrong() {
				failures++
			}
		}
		if failures < 5 {
			t.Errorf("%s: sides that lose state passed %d of 50 times, want at most 45", kind.name, 50-failures)
		}
	}
}
