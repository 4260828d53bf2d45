// Package usage counts how many requests each key makes under each rule: how many were allowed, how
// many were denied, and the hits that they cost.
//
// There may be millions of keys. So memory keeps the heaviest ones, and each count states by how
// much it may be too low (Entry.Error). Counts of rules are exact. Addresses and customers have
// separate shares of that memory (class.go).
//
//	Recorder   counts what this node answers, in slices of five seconds
//	Sums       are the counts of one slice, or of any other time
//	Total      adds up the Sums of several times or nodes; the errors add up too
//	Report     is what was asked in the last minute
package usage
