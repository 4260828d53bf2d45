package table

import (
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

// maxRetired is how many retired generations an export can name. A partition names the latest. The
// oldest of a full list is its watermark: all generations before it count as retired too. So no number
// of restarts makes a partition accept an old copy again.
const maxRetired = 8

// firstClaimEpoch is the highest epoch of a claim by a node that knows no earlier holder.
const firstClaimEpoch = 3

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
			i := slices.Index(*list, slices.MinFunc(*list, compareRetired))
			*list = slices.Delete(*list, i, i+1)
		}
	}
}

func compareRetired(a, b RetiredGeneration) int { return a.Name.compare(b.Name) }

// seq returns the Seq of a retired generation, or 0.
func (list *retiredList) seq(name GenerationName) uint64 {
	for _, x := range *list {
		if x.Name == name {
			return x.Seq
		}
	}
	return 0
}

// isBelowWatermark reports whether the generation is so old that the list would no longer name it.
func (list *retiredList) isBelowWatermark(name GenerationName) bool {
	return len(*list) == maxRetired && name.compare(slices.MinFunc(*list, compareRetired).Name) < 0
}

// isNewcomer reports whether the generation has a low epoch only because its writer knew no other
// holder. That process has then started after those of the retired generations.
func (list *retiredList) isNewcomer(name GenerationName) bool {
	isLater := func(x RetiredGeneration) bool { return x.Name.StartID >= name.StartID }
	return name.Epoch <= firstClaimEpoch && !slices.ContainsFunc(*list, isLater)
}

// reaches reports whether a generation of this epoch or a later one may have been compacted.
func (list *retiredList) reaches(name GenerationName) bool {
	isLater := func(x RetiredGeneration) bool { return x.compacted() && x.Name.Epoch >= name.Epoch }
	return slices.ContainsFunc(*list, isLater) || list.isBelowWatermark(GenerationName{Epoch: name.Epoch})
}

// mayHaveCompacted reports whether the generation was compacted, or is below the watermark. Either way
// the partition has what still counts of it.
func (list *retiredList) mayHaveCompacted(name GenerationName) bool {
	return list.seq(name) == compactedSeq || list.isBelowWatermark(name) && !list.isNewcomer(name)
}

// overlaps reports whether a generation that the other list has as compacted may be so in this one.
func (list *retiredList) overlaps(other retiredList) bool {
	return slices.ContainsFunc(other, func(x RetiredGeneration) bool { return x.compacted() && list.mayHaveCompacted(x.Name) })
}
