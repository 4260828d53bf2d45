package table

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// A GenerationName names a history: the epoch and start ID of the node that claimed the partition and
// began it. The name stays when the partition is handed over. The zero name is that of a partition
// that nobody has named yet.
type GenerationName struct{ Epoch, StartID uint64 }

func (n GenerationName) compare(o GenerationName) int {
	return cmp.Or(cmp.Compare(n.Epoch, o.Epoch), cmp.Compare(n.StartID, o.StartID))
}

// A generation is what was spent in a partition since a node claimed it.
//
// A partition has more than one after a split or a crash: two nodes held it at the same time, or
// the new holder got an older copy late. Each history has its own line for a key. All of them count
// (sum.go), and only the own one is written.
type generation struct {
	entryTable
	// seq orders the copies of this history: it rises with every change. For the own history it is
	// also the partition's count of changes (Seq), which must never fall. So when another history
	// becomes the own one, it goes on from the larger of the two.
	seq  uint64
	name GenerationName // unique within the partition
}

// A generationSet has the generations of one partition. All of them count, and each name occurs once.
// Its methods look entries up and add them up. Whatever inserts or removes an entry is a method of
// Partition, which also accounts for capacity and tracks changes.
type generationSet struct {
	own    generation    // the only generation that checks write to
	others []*generation // at most maxGenerations-1 between calls
}

// maxGenerations is how many histories a partition may have: the own one, and three that count besides.
const maxGenerations = 4

// SetGeneration makes the named history the one that checks write to. After a handoff the partition
// has a copy of it, and the history goes on. After a claim it has none, and a new history begins.
// The history that was written before keeps counting. If there are too many now, the two oldest of
// the others are folded into one (fold.go).
func (p *Partition) SetGeneration(name GenerationName) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.own.name == name {
		return
	}
	was := p.own
	p.own = generation{name: name, seq: was.seq}
	if i := slices.IndexFunc(p.others, func(gen *generation) bool { return gen.name == name }); i >= 0 {
		p.own = *p.others[i]
		p.own.seq = max(p.own.seq, was.seq)
		p.others = slices.Delete(p.others, i, i+1)
	}
	if was.count > 0 {
		p.others = append(p.others, &was)
		p.limitGenerations()
	} else {
		p.retire(&was)
	}
	p.exportAllNext = true
}

// generationNamed returns the history with this name, or nil.
func (gs *generationSet) generationNamed(name GenerationName) *generation {
	if gs.own.name == name {
		return &gs.own
	}
	for _, gen := range gs.others {
		if gen.name == name {
			return gen
		}
	}
	return nil
}

// retire notes an empty history as past. The caller takes it out of the partition.
func (p *Partition) retire(gen *generation) {
	p.freeEntries(gen)
	p.retired.add(RetiredGeneration{gen.name, gen.seq})
}

// dropEmptyGenerations removes the other histories that have no lines. Checks are faster if only one
// history is left.
func (p *Partition) dropEmptyGenerations() {
	p.others = slices.DeleteFunc(p.others, func(gen *generation) bool {
		if gen.count == 0 {
			p.retire(gen)
		}
		return gen.count == 0
	})
}

// limitGenerations folds the oldest histories until there are at most maxHistories.
func (p *Partition) limitGenerations() {
	if len(p.others) >= maxGenerations {
		p.dropEmptyGenerations()
	}
	for len(p.others) >= maxGenerations {
		p.compactOldest()
	}
}

// generations yields all histories, the own one first.
func (gs *generationSet) generations(yield func(*generation) bool) {
	if !yield(&gs.own) {
		return
	}
	for _, gen := range gs.others {
		if !yield(gen) {
			return
		}
	}
}

// entriesOf appends the lines that all histories have for an ID.
func (gs *generationSet) entriesOf(id ID, f family, to []*entry) []*entry {
	for gen := range gs.generations {
		if e := gen.find(id, f); e != nil {
			to = append(to, e)
		}
	}
	return to
}

// expired reports whether nothing spent on the line counts any more. The lines of a token bucket in
// several histories refill one after the other (sum.go), so none of them is expired before all are.
func (gs *generationSet) expired(e *entry, now bucket.Instant) bool {
	if now < e.expiry() {
		return false
	}
	if e.kind() != token || len(gs.others) == 0 {
		return true
	}
	var buf [maxGenerations]*entry
	entries := gs.entriesOf(e.id, tokenFamily, buf[:0])
	if !slices.Contains(entries, e) {
		// lineTable.removeIf moves lines while it calls this, so find may miss l.
		entries = append(entries, e)
	}
	return now >= fullAgainAt(entries)
}

func (gs *generationSet) entryCount() int {
	n := gs.own.count
	for _, gen := range gs.others {
		n += gen.count
	}
	return n
}
