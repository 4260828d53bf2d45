package bucket

import (
	"strconv"
	"strings"
)

// A Lockout is how long a caller that exceeds a limit is locked out: one duration such as 1h, or
// durations that escalate with each violation, such as 2m/1h/3d. The zero value means no lockout.
//
// With the suffix +reset, as in 15m+reset, a violation also resets the counter. The caller then has
// the whole limit when the lockout ends. Such a lockout runs from the hit that has used up the limit,
// even if no check is denied during it.
//
// It packs up to four durations into 12 bits each, 2 for the unit and 10 for the number, so that it
// does not make a Limit larger. No bit is left for +reset, so that reverses the four positions.
// Durations increase, which makes the order unambiguous.
type Lockout [maxLockouts * 12 / 8]byte

const (
	maxLockouts = 4
	// maxLockoutUnits is the largest number that fits into the 10 bits of a duration.
	maxLockoutUnits = 1<<10 - 1
	// MaxLockout is the longest duration of a lockout.
	MaxLockout = 365 * day
)

// lockoutUnits are sorted by length.
var lockoutUnits = [4]Window{1000, 60 * 1000, 60 * 60 * 1000, day}

func (l Lockout) bits() (b uint64) {
	for i, x := range l {
		b |= uint64(x) << (8 * i)
	}
	return b
}

func lockoutOfBits(b uint64) (l Lockout) {
	for i := range l {
		l[i] = byte(b >> (8 * i))
	}
	return l
}

// at returns the duration at position i, counted from 0, or 0 if there is none.
func (l Lockout) at(i int) Window {
	x := l.bits() >> (12 * i)
	return Window(x&maxLockoutUnits) * lockoutUnits[x>>10&3]
}

// Resets reports whether a violation also resets the counter.
func (l Lockout) Resets() bool {
	last, before := l.at(maxLockouts-1), l.at(maxLockouts-2)
	return last > 0 && (before == 0 || before > last)
}

// WithoutReset returns a lockout with the same durations that leaves the counter as it is.
func (l Lockout) WithoutReset() Lockout {
	if l.Resets() {
		return l.reversed()
	}
	return l
}

func (l Lockout) reversed() Lockout {
	from, to := l.bits(), uint64(0)
	for range maxLockouts {
		to = to<<12 | from&(1<<12-1)
		from >>= 12
	}
	return lockoutOfBits(to)
}

// len returns the number of durations of a lockout without +reset.
func (l Lockout) len() (n int) {
	for n < maxLockouts && l.at(n) > 0 {
		n++
	}
	return n
}

// After returns the duration of the lockout after a number of violations. The last duration applies
// to all further violations.
func (l Lockout) After(violations uint64) Window {
	l = l.WithoutReset()
	if n := min(uint64(l.len()), violations); n > 0 {
		return l.at(int(n - 1))
	}
	return 0
}

// Memory returns how long violations are remembered after a lockout ends, which is the longest
// duration. It is 0 if there is only one duration, because nothing escalates.
func (l Lockout) Memory() Window {
	l = l.WithoutReset()
	if n := l.len(); n > 1 {
		return l.at(n - 1)
	}
	return 0
}

// valid reports whether the durations increase, and none follows an empty position.
func (l Lockout) valid() bool {
	l = l.WithoutReset()
	n := l.len()
	for i := range n {
		if l.at(i) > MaxLockout || (i > 0 && l.at(i) <= l.at(i-1)) {
			return false
		}
	}
	return l.bits()>>(12*n) == 0
}

// add appends a duration. It returns false if the Lockout is full or the duration cannot be
// represented.
func (l Lockout) add(w Window) (Lockout, bool) {
	n := l.len()
	for unit := len(lockoutUnits) - 1; unit >= 0 && n < maxLockouts; unit-- {
		if count := w / lockoutUnits[unit]; count*lockoutUnits[unit] == w && 0 < count && count <= maxLockoutUnits {
			return lockoutOfBits(l.bits() | uint64(unit<<10|int(count))<<(12*n)), true
		}
	}
	return l, false
}

// Durations returns the durations in the order in which they apply.
func (l Lockout) Durations() (list []Window) {
	l = l.WithoutReset()
	for i := range l.len() {
		list = append(list, l.at(i))
	}
	return list
}

// String formats the durations as Parse reads them, such as 2m/1h/3d or 15m+reset.
func (l Lockout) String() string {
	var texts []string
	for _, duration := range l.Durations() {
		texts = append(texts, duration.String())
	}
	if l.Resets() {
		return strings.Join(texts, "/") + resetSuffix
	}
	return strings.Join(texts, "/")
}

const (
	lockoutPrefix = "lockout="
	resetSuffix   = "+reset"
	lockoutHint   = "lockout=1h, or up to four escalating durations: lockout=2m/1h/3d"
)

// lockout reads `lockout=TIME` or `lockout=TIME/TIME/…`, with or without +reset.
func (p *parser) lockout(w word) (l Lockout) {
	at := w.at + len(lockoutPrefix)
	durations, resets := strings.CutSuffix(w.s[len(lockoutPrefix):], resetSuffix)
	for i, text := range strings.Split(durations, "/") {
		part := word{text, at}
		at += len(text) + 1
		switch {
		case text == "":
			p.fail(w.at, len(w.s), "lockout= needs a duration", lockoutHint)
			return l
		case strings.Contains(text, ","):
			p.fail(w.at, len(w.s), "lockout durations are separated by slashes", strings.ReplaceAll(w.s, ",", "/"))
			return l
		case i == maxLockouts:
			p.fail(part.at, len(text), "a lockout has at most four durations", lockoutHint)
			return l
		}
		us, ok := p.duration(part)
		if !ok {
			p.err = nil
			p.fail(part.at, len(text), "a lockout duration must be a number and a unit: "+strconv.Quote(text), unitHint)
			return l
		}
		duration := Window(us / 1000)
		if us < 1e6 || duration > MaxLockout {
			p.fail(part.at, len(text), "a lockout must be from 1s to 365d", "")
			return l
		}
		previous := l.After(maxLockouts)
		l, ok = l.add(duration)
		if !ok || us%1e6 != 0 {
			p.fail(part.at, len(text), "a lockout must be 1 to "+strconv.Itoa(maxLockoutUnits)+" seconds, minutes, hours or days", "")
			return l
		}
		if duration <= previous {
			p.fail(part.at, len(text), "each lockout duration must be longer than the previous one", lockoutHint)
			return l
		}
	}
	if resets {
		return l.reversed()
	}
	return l
}
