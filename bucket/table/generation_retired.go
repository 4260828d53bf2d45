package table

import (
	"cmp"
	"slices"
)

// A RetiredGeneration was removed from its partition, because all its entries expired or because it
// was compacted. A late export of it is ignored unless it has a higher Seq.
type RetiredGeneration struct {
	Name GenerationName
	// Seq is the generation's last sequence number. For a compacted one it is the maximum, so that
	// no export is accepted: that would count its hits twice.
	Seq uint64
}

func (x RetiredGeneration) compacted() bool { return x.Seq == compactedSeq }

// maxRetired bounds the retired generations of a partition. An export is late if it was in flight,
// or on a member behind a network partition. Eight cover four compactions. Older generations are
// then recognized only by their epoch (mayHaveCompacted).
const maxRetired = 8

// compactedSeq is the Seq of a generation that was retired by compaction.
const compactedSeq = 1<<64 - 1

// A retiredList has up to maxRetired retired generations, each name once.
type retiredList []RetiredGeneration

func (list *retiredList) add(retired ...RetiredGeneration) {
	for _, x := range retired {
		if x.Name == (GenerationName{}) || x.Seq <= list.seq(x.Name) {
			continue
		}
		*list = slices.DeleteFunc(*list, func(y RetiredGeneration) bool { return y.Name == x.Name })
		*list = append(*list, x)
		if len(*list) > maxRetired {
			i := slices.Index(*list, slices.MinFunc(*list, compareImportance))
			*list = slices.Delete(*list, i, i+1)
		}
	}
}

// compareImportance orders retired generations for removal from a full list. Empty ones go first,
// because only a forgotten compacted one could count twice. Then the oldest goes. That is not the
// first one added: a merge adds old names from the other side.
func compareImportance(a, b RetiredGeneration) int {
	if a.compacted() != b.compacted() {
		return cmp.Compare(a.Seq, b.Seq)
	}
	return a.Name.compare(b.Name)
}

// seq returns the Seq of a retired generation, or 0.
func (list *retiredList) seq(name GenerationName) uint64 {
	for _, x := range *list {
		if x.Name == name {
			return x.Seq
		}
	}
	return 0
}

// reaches reports whether a generation of this epoch or a later one was compacted.
func (list *retiredList) reaches(name GenerationName) bool {
	return slices.ContainsFunc(*list, func(x RetiredGeneration) bool { return x.compacted() && x.Name.Epoch >= name.Epoch })
}

// mayHaveCompacted reports whether the generation was compacted, or is so old that the list would no
// longer have it.
func (list *retiredList) mayHaveCompacted(name GenerationName) bool {
	if list.seq(name) == compactedSeq {
		return true
	}
	wouldBeKept := func(x RetiredGeneration) bool { return compareImportance(x, RetiredGeneration{name, compactedSeq}) < 0 }
	return len(*list) == maxRetired && !slices.ContainsFunc(*list, wouldBeKept)
}

// overlaps reports whether a generation that the other list has as compacted may be so in this one.
func (list *retiredList) overlaps(other retiredList) bool {
	return slices.ContainsFunc(other, func(x RetiredGeneration) bool { return x.compacted() && list.mayHaveCompacted(x.Name) })
}
