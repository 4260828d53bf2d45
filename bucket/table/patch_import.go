package table

import (
	"errors"
	"fmt"
	"slices"

	"github.com/stint-limiter/stint/bucket"
)

// ErrIncomplete means that patches leave sections out, and that there is no full export for those.
var ErrIncomplete = errors.New("bucket: changes of counters without the counters that they change")

// A Stored is what a node has saved of a partition.
type Stored struct {
	// Full is the encoding of a full export. It is nil if there is none.
	Full []byte
	// FullAt is when that was made, by the clock of the table that reads it.
	FullAt bucket.Instant
	// Patches are those that were made afterward, oldest first.
	Patches []Patch
}

// PrepareStored is PrepareWhatFits for a stored partition. It takes each section from the newest export that has it.
// It skips the entries that have expired at now, to save capacity.
func (p *Partition) PrepareStored(pr *Prepared, now bucket.Instant, stored Stored) error {
	a := assembly{pr: pr, now: now}
	var export Export
	for _, patch := range slices.Backward(stored.Patches) {
		in := patchReader{rest: patch.Sections}
		seq, sections := in.head()
		wanted := a.covered.addAll(&sections)
		if a.exports > 0 && wanted == (sectionSet{}) && !in.isBad {
			continue
		}
		if err := export.readFull(patch.Generations); err != nil {
			return err
		}
		in.records(&export)
		if in.isBad || len(export.Generations) == 0 {
			return errBadPatch
		}
		export.Seq, export.Generations[0].Seq = seq, seq
		if err := a.add(&export, patch.At, &wanted); err != nil {
			return err
		}
	}
	if wanted := a.covered.addAll(&allSections); wanted != (sectionSet{}) {
		if stored.Full == nil {
			return ErrIncomplete
		}
		if err := export.readFull(stored.Full); err != nil {
			return err
		}
		if err := a.add(&export, stored.FullAt, &wanted); err != nil {
			return err
		}
	}
	if a.exports > 1 {
		a.sort()
	}
	return p.reserveFor(pr, fitReplica)
}

// readFull decodes a full export after which nothing follows.
func (export *Export) readFull(b []byte) error {
	rest, err := export.read(b)
	if err == nil && (len(rest) > 0 || !export.Full) {
		err = fmt.Errorf("read counters: incomplete export or trailing bytes: %w", ErrBadExport)
	}
	return err
}

// An assembly fills a Prepared from several exports, newest first. The newest says which generations there are.
type assembly struct {
	pr      *Prepared
	now     bucket.Instant
	covered sectionSet // by the exports so far
	exports int        // how many were added
}

// add takes some sections from an export that was made at an instant.
func (a *assembly) add(export *Export, at bucket.Instant, wanted *sectionSet) error {
	export.DropExpired(max(a.now.Sub(at), 0))
	a.exports++
	pr := a.pr
	if a.exports == 1 {
		return pr.convert(at, export)
	}
	var layers []entry
	for _, c := range export.Generations {
		i := slices.IndexFunc(pr.generations, func(x preparedGeneration) bool { return x.name == c.Name })
		if i < 0 { // its entries have expired since
			continue
		}
		x := &pr.generations[i]
		entries, err := c.appendEntries(x.entries, &layers, clamp(at), true)
		if err != nil {
			return err
		}
		kept := slices.DeleteFunc(entries[len(x.entries):], func(e entry) bool { return !wanted.has(sectionOf(e.ID.Key)) })
		x.entries = entries[:len(x.entries)+len(kept)]
	}
	// A history belongs to the section of its bucket. The layers of each stay adjacent, as importHistories needs them.
	for i := range layers {
		if layer, _ := layerIn(&layers[i]); wanted.has(sectionOf(layer.counterID.Key)) {
			pr.layers = append(pr.layers, layers[i])
		}
	}
	return nil
}

// sort orders the entries by ID. Each section has come from one export and is in order, so a counting sort suffices.
func (a *assembly) sort() {
	for i := range a.pr.generations {
		x := &a.pr.generations[i]
		var next [sectionCount]int
		for j := range x.entries {
			next[sectionOf(x.entries[j].ID.Key)]++
		}
		start := 0
		for section, n := range next {
			next[section] = start
			start += n
		}
		sorted := make([]entry, len(x.entries))
		for j := range x.entries {
			section := sectionOf(x.entries[j].ID.Key)
			sorted[next[section]] = x.entries[j]
			next[section]++
		}
		x.entries = sorted
	}
}
