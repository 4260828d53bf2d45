package regions

import (
	"cmp"
	"slices"
)

// Regions that have merged their records are a group. A region that has merged with none is a group of its own.
// Whatever one member of a group gets, all get. So consent is between groups, and this file decides it.

// isInGroupOf reports whether two regions have merged before, directly or through others.
func (p *profile) isInGroupOf(o *profile) bool {
	return slices.Contains(p.Joins, o.Group()) || slices.Contains(o.Joins, p.Group())
}

func (p *profile) hasChanges() bool { return p.Count > 0 }

// isOlderThan orders all groups, even those that began in the same second.
func (p *profile) isOlderThan(o *profile) bool {
	return cmp.Or(cmp.Compare(p.Since, o.Since), cmp.Compare(p.Group(), o.Group())) < 0
}

// isFirstJoin reports whether a merge would join two groups without an operator's consent.
func isFirstJoin(a, b *profile) bool {
	isReturn := a.HasRetired || b.HasRetired
	hasConsent := a.Admits || b.Admits
	return (isReturn || !a.isInGroupOf(b)) && !hasConsent
}

// A verdict says whether two regions may merge their records. Both come to the same one.
type verdict uint8

const (
	mayMerge verdict = iota
	// mayMergeSoon: one of them may be merging with a third group that has changes, which a later look will show.
	mayMergeSoon
	// awaitsOlder: each must join a third, older group first. Otherwise an empty region could take the changes
	// of a trial, and pass them on to production.
	awaitsOlder
	// needsConsent: the merge would bring changes into the older group.
	needsConsent
)

// judge returns the verdict on a merge, and the name of the third region that it is about.
func judge(a, b *profile) (v verdict, third string) {
	changesOlder := func(from, to *profile) bool { return from.hasChanges() && to.Since <= from.Since }
	switch {
	case !isFirstJoin(a, b):
		return mayMerge, ""
	case changesOlder(a, b) || changesOlder(b, a):
		return needsConsent, ""
	}
	hasChanges := a.hasChanges() || b.hasChanges()
	for _, other := range slices.Concat(a.Others, b.Others) {
		isOldest := other.isOlderThan(a) && other.isOlderThan(b)
		switch {
		case other.isInGroupOf(a) || other.isInGroupOf(b):
		case isOldest && hasChanges:
			return awaitsOlder, other.Region
		case !isOldest && other.hasChanges():
			v = mayMergeSoon
			third = other.Region
		}
	}
	return v, third
}
