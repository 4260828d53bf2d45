package pattern

import "unicode/utf8"

// Initials is a set of the letters with which paths begin. No pattern can match a target
// whose initials it does not share. Letters in either case have one bit, which some other bytes share.
type Initials uint32

// AllInitials rules out nothing.
const AllInitials = ^Initials(0)

func initialOf(segment string) Initials {
	if segment[0] >= utf8.RuneSelf { // another case may be any byte, as k is for the Kelvin sign
		return AllInitials
	}
	return 1 << (segment[0] % 32)
}

// Initials returns those of the paths that the pattern can match in any spelling.
func (p *Pattern) Initials() Initials {
	if len(p.Segments) == 0 || p.Segments[0].Wild {
		return AllInitials
	}
	return initialOf(p.Segments[0].Text)
}

// Initials returns those of the path. The set is never empty.
func (t *Target) Initials() Initials {
	if len(t.segs) == 0 || t.alias != nil {
		return AllInitials
	}
	return initialOf(t.segs[0])
}
