package pattern

import (
	"slices"
	"strings"
	"unicode"
	"unicode/utf8"
)

// An Index finds the few patterns that can match a request, so that the others need not be tried. It never misses one
// that [Pattern.MatchURL] accepts, whatever ignore_case says. It may return some that do not match.
//
// It is a tree with a level for the host and one for each segment. The zero Index is empty.
type Index struct {
	hosts branch
	// always has the IDs without patterns, which match even a request without a path.
	always []int
}

// A branch has the patterns that begin with the host and the segments on the way to it.
type branch struct {
	literal map[foldedHash]*branch
	wild    *branch
	// exact has the IDs of the patterns that end here, and prefixes of those that also match deeper paths.
	exact, prefixes []int
}

// Add enters the patterns of something, such as a rule, under its ID. Without patterns it matches every request.
func (x *Index) Add(id int, patterns ...Pattern) {
	if len(patterns) == 0 {
		x.always = append(x.always, id)
	}
	for _, p := range patterns {
		b := x.hosts.child(p.Host, p.Host == "" || strings.HasPrefix(p.Host, "*"))
		for _, s := range p.Segments {
			b = b.child(s.Text, s.Wild)
		}
		if p.IsPrefix() {
			b.prefixes = append(b.prefixes, id)
		} else {
			b.exact = append(b.exact, id)
		}
	}
}

// child adds the branch if it is missing.
func (b *branch) child(text string, isWild bool) *branch {
	if isWild {
		if b.wild == nil {
			b.wild = new(branch)
		}
		return b.wild
	}
	if b.literal == nil {
		b.literal = map[foldedHash]*branch{}
	}
	hash := hashFolded(text)
	if b.literal[hash] == nil {
		b.literal[hash] = new(branch)
	}
	return b.literal[hash]
}

// Find returns the IDs that may match one of the targets, in ascending order and each once. It overwrites buffer.
func (x *Index) Find(buffer []int, targets []Target) []int {
	ids := append(buffer[:0], x.always...)
	for i := range targets {
		t := &targets[i]
		ids = x.hosts.wild.appendSpellings(ids, t)
		if x.hosts.literal != nil {
			ids = x.hosts.literal[hashFolded(PlainHost(t.Host))].appendSpellings(ids, t)
		}
	}
	slices.Sort(ids)
	return slices.Compact(ids)
}

func (b *branch) appendSpellings(ids []int, t *Target) []int {
	if t.alias != nil {
		ids = b.appendBelow(ids, t.alias.segs)
	}
	return b.appendBelow(ids, t.segs)
}

// appendBelow appends the IDs for a path of which these segments are left. b may be nil.
func (b *branch) appendBelow(ids []int, segments []string) []int {
	if b == nil {
		return ids
	}
	ids = append(ids, b.prefixes...)
	if len(segments) == 0 {
		return append(ids, b.exact...)
	}
	text, rest := segments[0], segments[1:]
	ids = b.wild.appendBelow(ids, rest)
	if b.literal == nil {
		return ids
	}
	hash := emptyHash
	for at, r := range text {
		if at > longestLiteral {
			return ids
		}
		if mayBeginFormat := r == '.' && len(rest) == 0; mayBeginFormat { // /login.json is a spelling of /login
			ids = b.literal[hash].appendBelow(ids, nil)
		}
		hash = hash.with(r)
	}
	return b.literal[hash].appendBelow(ids, rest)
}

// longestLiteral bounds the bytes of a segment that equals a literal, whose letters may be longer in another case.
const longestLiteral = maxPattern * utf8.UTFMax

// A foldedHash is the same for all texts that [strings.EqualFold] takes as equal. It is FNV-1a, because that has the
// hash of each prefix on the way. A collision only adds a pattern to try.
type foldedHash uint64

const emptyHash foldedHash = 14695981039346656037

func hashFolded(text string) foldedHash {
	hash := emptyHash
	for _, r := range text {
		hash = hash.with(r)
	}
	return hash
}

func (h foldedHash) with(r rune) foldedHash {
	const prime, lowerCaseBit = 1099511628211, 0x20
	if r >= utf8.RuneSelf {
		r = smallestCase(r)
	}
	return (h ^ foldedHash(r|lowerCaseBit)) * prime
}

// smallestCase returns the same rune for all cases of a letter, such as K for the Kelvin sign.
func smallestCase(r rune) rune {
	smallest := r
	for other := unicode.SimpleFold(r); other != r; other = unicode.SimpleFold(other) {
		smallest = min(smallest, other)
	}
	return smallest
}
