package table

import "slices"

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

// seq returns how far a past history had come, or 0.
func (list *retiredList) seq(name GenerationName) uint64 {
	for _, x := range *list {
		if x.Name == name {
			return x.Seq
		}
	}
	return 0
}
