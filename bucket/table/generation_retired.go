package table

import "slices"

// A RetiredGeneration was removed from its partition, because all its entries expired or because it
// was compacted. A late export of it is ignored unless it has a higher Seq.
type RetiredGeneration struct {
	Name GenerationName
	// Seq is the generation's last sequence number. For a compacted one it is the maximum, so that
	// no export is accepted: that would count its hits twice.
	Seq uint64
}

// maxRetired bounds the retired generations of a partition. An export is late if it was in flight,
// or on a member behind a network partition. Four generations can be live at a time, so eight
// retired ones reach back far enough.
const maxRetired = 8

// compactedSeq is the Seq of a generation that was retired by compaction.
const compactedSeq = 1<<64 - 1

// A retiredList has the latest maxRetired retired generations, oldest first, each name once.
type retiredList []RetiredGeneration

func (list *retiredList) add(retired ...RetiredGeneration) {
	for _, x := range retired {
		if x.Name == (GenerationName{}) || x.Seq <= list.seq(x.Name) {
			continue
		}
		*list = slices.DeleteFunc(*list, func(y RetiredGeneration) bool { return y.Name == x.Name })
		if len(*list) == maxRetired {
			*list = slices.Delete(*list, 0, 1)
		}
		*list = append(*list, x)
	}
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
