package overrides

import (
	"archive/zip"
	"bytes"
	"cmp"
	"errors"
	"io"
	"slices"
	"strconv"
)

// The node that replaces a version of a policy copies it into a record of the kind PastPolicies. Each policy has a
// fixed number of slots, which are the keys of those records. So the history needs no tombstones, and one team's
// pushes never displace another's. The slots without a policy have whole pushes.

const (
	// MaxPastPushes is how many earlier versions of a policy are kept.
	MaxPastPushes = 10
	// maxArchives bounds their compressed files. The policies divide it equally, but none gets more than maxCompressed.
	maxArchives = 2 * maxCompressed
	// archiveShare says that the archives take at most 1/8 of the free memory budget. They are in memory twice.
	archiveShare = 8
)

// A Lineage says what came before a push or its removal.
type Lineage struct {
	// Previous is the stamp of the push to which a rollback leads. It is nil if there is none, and 0 for
	// the nodes' own files before the first push.
	Previous *int64 `json:"previous_ms,omitempty"`
	// Restores is set in a rollback: the number of the restored push, or 0 for the nodes' own files.
	Restores *int64 `json:"restores,omitempty"`
	// OwnFiles has those that a push has replaced on its node. It is nil if the push follows another, or was stored without them.
	OwnFiles FileSums `json:"own_files,omitempty"`
	// SeenFiles identifies each version of the policy's local files that the operator has known of: those that the members had at the
	// time, and the pushed ones. It covers only the members of Region. A stored push may lack both.
	SeenFiles []string `json:"seen_files,omitempty"`
	Region    string   `json:"region,omitempty"`
	// Defaults is set in the removal of a default policy: the default policies until then, which return with it.
	Defaults []string `json:"defaults,omitempty"`
	// DeniedBefore is the fraction of the requests that were denied in the minute before.
	DeniedBefore float64 `json:"denied_before"`
	// ChangedRules has that fraction for each rule that the push has changed, by POLICY/RULE. A stored push may lack it.
	ChangedRules map[string]float64 `json:"changed_rules,omitempty"`
	// Unmatched has the forms of the records that pushes have left without a match. It stands in for
	// Record.OfPolicy, which stored records may lack.
	Unmatched []string `json:"unmatched,omitempty"`
}

// FileSums identifies the content of each file, by its name without the directory.
type FileSums map[string]string

// A PastPush is an entry of the history.
type PastPush struct {
	Part
	// Archive has the files as a ZIP archive. It is nil if there was no room for them.
	Archive []byte `json:"archive,omitempty"`
	// HashKey names the key of the hashed secrets in the files. It is "" if they have none.
	HashKey string `json:"hash_key,omitempty"`
	// OverruledBy is the stamp of the push that has replaced this one without knowing it, or 0 (history_merge.go).
	OverruledBy int64 `json:"overruled_by_ms,omitempty"`
}

// historySlots returns a record for each slot of a policy: the latest push first, and the unused slots last.
func (t *Table) historySlots(policy string) []Record {
	t.mu.Lock()
	defer t.mu.Unlock()
	var used, unused []Record
	for i := range MaxPastPushes {
		slot := Record{Kind: PastPolicies, Key: strconv.Itoa(i), Policy: policy}
		if e := t.all[hash(slot.identity())]; e != nil && e.Past != nil {
			slot.Past = new(*e.Past)
			used = append(used, slot)
		} else {
			unused = append(unused, slot)
		}
	}
	slices.SortStableFunc(used, func(a, b Record) int { return laterFirst(*a.Past, *b.Past) })
	return append(used, unused...)
}

// allSlots returns the used slots of all policies, the latest push first.
func (t *Table) allSlots() (slots []*Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for i := range MaxPastPushes {
		for _, e := range t.byIndexKey[indexKeyOf(&Record{Kind: PastPolicies, Key: strconv.Itoa(i)})] {
			if e.Kind == PastPolicies && e.Past != nil {
				slots = append(slots, &e.Record)
			}
		}
	}
	slices.SortStableFunc(slots, func(a, b *Record) int { return laterFirst(*a.Past, *b.Past) })
	return slots
}

func laterFirst(a, b PastPush) int {
	return cmp.Or(cmp.Compare(b.Stamp, a.Stamp), cmp.Compare(a.Policy, b.Policy))
}

// History returns the active and the earlier versions of all policies, from the latest to the oldest.
func (t *Table) History() (list []PastPush) {
	for _, part := range t.Policies().Parts() {
		list = append(list, PastPush{Part: part})
	}
	slots := t.allSlots()
	for _, slot := range slots {
		// Release 0.11.0 keeps a whole push of which this one has kept a policy.
		isWhole := func(r *Record) bool {
			return r.Policy == "" && r.Past.Stamp == slot.Past.Stamp && r.Past.Archive != nil
		}
		if slot.Policy == "" || !slices.ContainsFunc(slots, isWhole) {
			list = append(list, *slot.Past)
		}
	}
	slices.SortStableFunc(list, laterFirst)
	// Concurrent pushes keep the same one twice.
	return slices.CompactFunc(list, func(a, b PastPush) bool { return laterFirst(a, b) == 0 })
}

// HistoryOf returns the active version of a policy, and then its earlier ones and the whole pushes, the latest first.
func (t *Table) HistoryOf(active Part) []PastPush {
	var earlier []PastPush
	for _, slot := range slices.Concat(t.historySlots(active.Policy), t.historySlots("")) {
		if slot.Past != nil && slot.Past.Stamp != active.Stamp {
			earlier = append(earlier, *slot.Past)
		}
	}
	slices.SortStableFunc(earlier, func(a, b PastPush) int { return cmp.Compare(b.Stamp, a.Stamp) })
	earlier = slices.CompactFunc(earlier, func(a, b PastPush) bool { return a.Stamp == b.Stamp })
	return append([]PastPush{{Part: active}}, earlier...)
}

// Archive returns the records that add a version to the history, and drop the older files that no longer fit.
// The first has that version.
func (t *Table) Archive(v Version) ([]Record, error) {
	past := PastPush{Part: v.Part}
	if past.Push > 0 {
		var err error
		if past.Archive, err = pack(v.Files); err != nil {
			return nil, err
		}
		if v.Files.HaveHashes() {
			past.HashKey = t.hashKeyName
		}
	}
	room := maxArchives
	if t.freeBytes != nil {
		room = int(min(maxArchives, max(t.freeBytes(), 0)/archiveShare))
	}
	pushed := slices.DeleteFunc(slices.Clone(t.Policies().Parts()), func(p Part) bool { return p.Push == 0 && p.Policy != v.Policy })
	var ended []Record // of policies that are not pushed any more, which together get one share
	for _, slot := range t.allSlots() {
		isPushed := slot.Policy == v.Policy || slices.ContainsFunc(pushed, func(p Part) bool { return p.Policy == slot.Policy })
		if !isPushed && slot.Past.Archive != nil {
			ended = append(ended, Record{Kind: PastPolicies, Key: slot.Key, Policy: slot.Policy, Past: new(*slot.Past)})
		}
	}
	room = min(room/max(len(pushed)+min(len(ended), 1), 1), maxCompressed)
	slots := t.historySlots(v.Policy)
	added := Record{Kind: PastPolicies, Key: slots[MaxPastPushes-1].Key, Policy: v.Policy, Past: &past}
	if len(past.Archive) > room {
		past.Archive = nil
	}
	return slices.Concat([]Record{added}, dropBeyond(room-len(past.Archive), slots[:MaxPastPushes-1]), dropBeyond(room, ended)), nil
}

// dropBeyond drops the files that do not fit, and returns the slots that have lost theirs. Earlier slots come first.
func dropBeyond(room int, slots []Record) (changed []Record) {
	for _, slot := range slots {
		switch {
		case slot.Past == nil:
		case len(slot.Past.Archive) > room:
			slot.Past.Archive = nil
			changed = append(changed, slot)
		default:
			room -= len(slot.Past.Archive)
		}
	}
	return changed
}

func pack(files Files) ([]byte, error) {
	var packed bytes.Buffer
	archive := zip.NewWriter(&packed)
	for _, f := range files {
		w, err := archive.Create(f.Name)
		if err != nil {
			return nil, err
		}
		if _, err := w.Write(f.Text); err != nil {
			return nil, err
		}
	}
	err := archive.Close()
	return packed.Bytes(), err
}

// FilesOf returns the files of an earlier push.
func (t *Table) FilesOf(p *PastPush) (files Files, err error) {
	switch {
	case p.Archive == nil:
		return nil, errors.New("the history had no room for its files")
	case p.HashKey != "" && p.HashKey != t.hashKeyName:
		return nil, errors.New("its secrets were hashed with another hash key")
	}
	archive, err := zip.NewReader(bytes.NewReader(p.Archive), int64(len(p.Archive)))
	if err != nil {
		return nil, err
	}
	for _, f := range archive.File {
		if len(files) == maxFiles || f.UncompressedSize64 > uint64(max(MaxPolicies-files.Size(), 0)) {
			return nil, errors.New("its files exceed the maximum size of a push")
		}
		r, err := f.Open()
		if err != nil {
			return nil, err
		}
		text, err := io.ReadAll(r) // it fails beyond the stated size
		if err := errors.Join(err, r.Close()); err != nil {
			return nil, err
		}
		files = append(files, File{Name: f.Name, Text: text})
	}
	return files, nil
}
