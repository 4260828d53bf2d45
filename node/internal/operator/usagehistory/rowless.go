package usagehistory

import (
	"fmt"
	"hash/fnv"
	"slices"
	"strings"
	"time"
)

// A customer whose table lacks them has no columns, and their usage without a recorded calendar is reported
// for the calendar month. That is wrong if their row was removed, and right if they never had one.

// maxNamedKeys is how many keys a gap or a warning names.
const maxNamedKeys = 10

// A keySummary stands for a set of keys in bounded memory.
type keySummary struct {
	first []string // sorted
	count int
	hash  uint64 // does not depend on the order of the keys
}

func (s *keySummary) add(key string) {
	h := fnv.New64a()
	_, _ = h.Write([]byte(key))
	s.count, s.hash = s.count+1, s.hash+h.Sum64()
	at, _ := slices.BinarySearch(s.first, key)
	s.first = slices.Insert(s.first, at, key)[:min(s.count, maxNamedKeys)]
}

func (s *keySummary) String() string {
	text := strings.Join(s.first, ", ")
	if more := s.count - len(s.first); more > 0 {
		text += fmt.Sprintf(" and %d more", more)
	}
	return text
}

// rowless has the customers of a report that their table lacks.
type rowless struct{ removed, unknown keySummary }

// find adds the customers of one part of the keys.
func (r *rowless) find(e *Export, accounts []account) {
	if e.LacksRow == nil {
		return
	}
	wasRemoved := map[string]bool{}
	for _, c := range accounts {
		if lacks, hadRow := e.LacksRow(c.key, c.rule); lacks {
			wasRemoved[c.key] = wasRemoved[c.key] || hadRow
		}
	}
	for key, isCertain := range wasRemoved {
		if isCertain {
			r.removed.add(key)
		} else {
			r.unknown.add(key)
		}
	}
}

// report adds a gap for the removed customers, and a warning for the others. Accepting the gap does
// not accept the next removal, because its ID depends on the keys.
func (r *rowless) report(result *Result, from, to time.Time) {
	if r.removed.count > 0 {
		result.Gaps = append(result.Gaps, Gap{From: from.UTC(), To: to.UTC(), Reason: fmt.Sprintf(reasonNoRow, &r.removed),
			about: fmt.Sprintf("removed-rows-%016x", r.removed.hash)})
	}
	if r.unknown.count > 0 {
		result.Warnings = append(result.Warnings, fmt.Sprintf(
			"no row of a table has the billing day of %s, so they are reported for the calendar month; restore any row that was removed", &r.unknown))
	}
}
