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

// A RetiredGeneration is a history that a partition no longer has, because all its lines expired or
// because it was folded into another one. If a copy of it arrives late, the copy is ignored unless
// its Seq is higher.
type RetiredGeneration struct {
	Name GenerationName
	// Seq is how far the history had come. For a folded one it is the largest number there is, so
	// no copy is ever accepted: it would count what is already in the folded history once more.
	Seq uint64
}

// maxRetired bounds how many past histories are remembered. A copy comes late if it was on its way, or
// with a member that was cut off. Four histories may be live at a time, so eight past ones reach
// back far enough.
const maxRetired = 8

// compactedSeq is PastHistory.Seq of a history that was folded.
const compactedSeq = 1<<64 - 1

func (p *Partition) addRetired(past ...RetiredGeneration) {
	for _, x := range past {
		if x.Name == (GenerationName{}) || x.Seq <= p.retiredSeq(x.Name) {
			continue
		}
		p.retired = slices.DeleteFunc(p.retired, func(y RetiredGeneration) bool { return y.Name == x.Name })
		if len(p.retired) == maxRetired {
			p.retired = slices.Delete(p.retired, 0, 1)
		}
		p.retired = append(p.retired, x)
	}
}

// retiredSeq returns how far a past history had come, or 0.
func (p *Partition) retiredSeq(name GenerationName) uint64 {
	for _, x := range p.retired {
		if x.Name == name {
			return x.Seq
		}
	}
	return 0
}

// generationNamed returns the history with this name, or nil.
func (p *Partition) generationNamed(name GenerationName) *generation {
	if p.own.name == name {
		return &p.own
	}
	for _, gen := range p.others {
		if gen.name == name {
			return gen
		}
	}
	return nil
}

// retire notes an empty history as past. The caller takes it out of the partition.
func (p *Partition) retire(gen *generation) {
	p.freeEntries(gen)
	p.addRetired(RetiredGeneration{gen.name, gen.seq})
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
func (p *Partition) generations(yield func(*generation) bool) {
	if !yield(&p.own) {
		return
	}
	for _, gen := range p.others {
		if !yield(gen) {
			return
		}
	}
}

// entriesOf appends the lines that all histories have for an ID.
func (p *Partition) entriesOf(id ID, f family, to []*entry) []*entry {
	for gen := range p.generations {
		if e := gen.find(id, f); e != nil {
			to = append(to, e)
		}
	}
	return to
}

// expired reports whether nothing spent on the line counts any more. The lines of a token bucket in
// several histories refill one after the other (sum.go), so none of them is expired before all are.
func (p *Partition) expired(e *entry, now bucket.Instant) bool {
	if now < e.expiry() {
		return false
	}
	if e.kind() != token || len(p.others) == 0 {
		return true
	}
	var buf [maxGenerations]*entry
	entries := p.entriesOf(e.id, tokenFamily, buf[:0])
	if !slices.Contains(entries, e) {
		// lineTable.removeIf moves lines while it calls this, so find may miss l.
		entries = append(entries, e)
	}
	return now >= fullAgainAt(entries)
}
