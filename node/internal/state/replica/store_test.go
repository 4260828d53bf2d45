package replica_test

import (
	"bytes"
	"encoding/json"
	"fmt"
	"math/rand/v2"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"testing"
	"time"

	. "github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/state/replica/replicatest"
)

var noon = time.Date(2027, 3, 1, 12, 0, 0, 0, time.UTC)

// These tests have kinds of their own. A note can be replaced, and the first claim stands.
const noteKind, claimKind = "note", "claim"

type note struct{ Header }

func userNote(i int) *note { return &note{Kind: noteKind, Key: fmt.Sprint("user=", i)} }

func newStore(node uint64) *Store {
	s := New(Config{Node: node})
	s.Register(&Kind{Name: noteKind, Decode: JSON[note], Merge: Latest}, &Kind{Name: claimKind, Decode: JSON[note], Merge: Earliest})
	return s
}

func put(t *testing.T, at *Store, now time.Time, v Value) []*Entry {
	t.Helper()
	entries, err := at.Put(now, v)
	if err != nil {
		t.Fatal(err)
	}
	return entries
}

// text describes the active notes.
func text(s *Store, now time.Time) string {
	var list []string
	for _, n := range All[*note](s, noteKind) {
		if n.IsActive(now) {
			list = append(list, fmt.Sprintf("%s %+v", n.Key, n))
		}
	}
	slices.Sort(list)
	return fmt.Sprint(list)
}

// One sync is enough, whichever side begins it, also if the kind's merge does not prefer the later record.
func TestAKindsOwnMergeDecides(t *testing.T) {
	for _, isFirstCalling := range []bool{true, false} {
		first, second := newStore(1), newStore(2)
		put(t, first, noon, &note{Kind: claimKind, Key: "order-1", Author: "ann"})
		put(t, second, noon.Add(time.Hour), &note{Kind: claimKind, Key: "order-1", Author: "bob"})
		if isFirstCalling {
			replicatest.Sync(t, noon, first, second)
		} else {
			replicatest.Sync(t, noon, second, first)
		}
		repeated := put(t, second, noon.Add(2*time.Hour), &note{Kind: claimKind, Key: "order-1", Author: "cat"})
		if first.Checksum() != second.Checksum() || repeated[0].Author != "ann" {
			t.Errorf("with the first store calling: %v, the second has the claim of %s; want equal stores with ann's", isFirstCalling, repeated[0].Author)
		}
	}
}

func TestPutStoresAllOrNothing(t *testing.T) {
	s := newStore(1)
	for _, bad := range []*note{{Kind: "other", Key: "k"}, {Kind: noteKind}, {Kind: noteKind, Key: "k", Removed: true}} {
		if _, err := s.Put(noon, userNote(1), bad); err == nil || len(s.Entries()) > 0 {
			t.Errorf("Put() with %+v = %v and stores %d records; want an error and none", bad, err, len(s.Entries()))
		}
	}
}

// Nodes with clocks hours apart make random changes, including removals. Messages are lost, and
// random pairs sync. In the end all stores are equal, and the last change of each key wins.
func TestStoresConverge(t *testing.T) {
	for seed := range uint64(60) {
		r := rand.New(rand.NewPCG(seed, 1))
		stores := make([]*Store, 2+r.IntN(5))
		ahead := make([]time.Duration, len(stores))
		for i := range stores {
			stores[i], ahead[i] = newStore(uint64(i+1)), time.Duration(r.IntN(3)-1)*time.Hour
		}
		for step := range 100 {
			i, k := r.IntN(len(stores)), r.IntN(len(stores))
			now := noon.Add(time.Duration(step) * time.Second)
			if r.IntN(3) > 0 {
				entries, err := stores[i].Put(now.Add(ahead[i]), &note{Kind: noteKind, Key: fmt.Sprint("user=", r.IntN(5)), Removed: r.IntN(3) == 0, Reason: fmt.Sprint(step)})
				if err == nil && r.IntN(2) == 0 && i != k { // half of the pushes are lost
					if _, _, err := stores[k].HandleRequest(now, &Request{Records: Raws(entries)}); err != nil {
						t.Fatal(err)
					}
				}
			} else if i != k {
				replicatest.Sync(t, now, stores[i], stores[k])
			}
		}
		for range 2 {
			for i := range stores[1:] {
				replicatest.Sync(t, noon, stores[i], stores[i+1])
				replicatest.Sync(t, noon, stores[i+1], stores[0])
			}
		}
		for i := range stores {
			if _, differed := replicatest.Sync(t, noon, stores[0], stores[i]); differed || text(stores[i], noon) != text(stores[0], noon) {
				t.Fatalf("seed %d: store %d differs:\n%s\n%s", seed, i, text(stores[0], noon), text(stores[i], noon))
			}
		}
		// A later change wins everywhere, whatever the clocks showed before.
		i := r.IntN(len(stores))
		put(t, stores[i], noon, &note{Kind: noteKind, Key: "user=1", Reason: "last"})
		for k := range stores {
			replicatest.Sync(t, noon, stores[k], stores[i])
			if got := stores[k].Get(Header{Kind: noteKind, Key: "user=1"}); got == nil || got.Reason != "last" {
				t.Fatalf("seed %d: Get() = %+v; want the last note", seed, got)
			}
		}
	}
}

// Records of a later release are stored and forwarded unchanged. Invalid records are rejected.
func TestUnknownRecords(t *testing.T) {
	a, b := newStore(1), newStore(2)
	later := json.RawMessage(`{"kind":"greeting","key":"k","text":"hello","stamp":5,"node":9}`)
	if accepted, err := a.Merge(noon, []json.RawMessage{later, json.RawMessage(`{}`), json.RawMessage(`{"kind":"note","key":"k","stamp":9007199254740993,"node":1}`)}); len(accepted) != 1 || err == nil {
		t.Errorf("Merge() = %v, %v; want one record and an error", accepted, err)
	}
	replicatest.Sync(t, noon, b, a)
	if got := b.Entries(); len(got) != 1 || string(got[0].Raw()) != string(later) {
		t.Errorf("the peer received %v; want the unchanged record", got)
	}
}

func TestDisk(t *testing.T) {
	path := Path(filepath.Join(t.TempDir(), "new"), "n0")
	x := newStore(1)
	put(t, x, noon, &note{Kind: noteKind, Key: "a", Reason: "a \"reason\"\nof two lines"})
	put(t, x, noon, &note{Kind: noteKind, Key: "b"})
	put(t, x, noon, &note{Kind: noteKind, Key: "b", Removed: true})
	if err := x.Save(path, noon); err != nil {
		t.Fatal(err)
	}
	y := newStore(2)
	if n, old, err := y.Load(path, noon); n != 2 || old != nil || err != nil || text(y, noon) != text(x, noon) {
		t.Errorf("Load() = %d records, %v: %s; want the 2 saved records", n, err, text(y, noon))
	}
	// A stale file is returned, not merged.
	late, z := noon.Add(KeepReplaced+time.Hour), newStore(3)
	n, old, err := z.Load(path, late)
	if n != 0 || len(old) != 2 || err != nil {
		t.Errorf("Load() of a stale file merged %d records and returned %d, %v; want 0 and 2", n, len(old), err)
	}
	if accepted, err := z.Merge(late, old); len(accepted) != 1 || err != nil || text(z, late) != text(x, late) {
		t.Errorf("Merge() = %v, %v: %s; want the one record that is still active", accepted, err, text(z, late))
	}
	if n, _, err := newStore(3).Load(path+"x", noon); n != 0 || err != nil {
		t.Errorf("without a file: %d, %v; want 0 and no error", n, err)
	}
	whole, err := os.ReadFile(path)
	if err != nil {
		t.Fatal(err)
	}
	for _, bad := range []string{"", "x", string(whole[:len(whole)-5]), `{"stint_steering":2}` + "\n"} {
		if err := os.WriteFile(path, []byte(bad), 0o600); err != nil {
			t.Fatal(err)
		}
		if _, _, err := newStore(3).Load(path, noon); err == nil {
			t.Errorf("Load() accepted %.20q; want an error", bad)
		}
	}
}

// Records past their retention are pruned, and a member that still has one cannot resurrect it.
func TestPrune(t *testing.T) {
	x, away := newStore(1), newStore(2)
	put(t, x, noon, &note{Kind: noteKind, Key: "a", Expires: noon.Add(time.Hour).UnixMilli()})
	put(t, x, noon, &note{Kind: noteKind, Key: "b"})
	put(t, x, noon, &note{Kind: noteKind, Key: "b", Removed: true})
	replicatest.Sync(t, noon, away, x)
	for _, c := range []struct {
		after time.Duration
		left  int
	}{{time.Hour, 2}, {26 * time.Hour, 1}, {KeepReplaced + time.Hour, 0}} {
		now := noon.Add(c.after)
		x.Prune(now)
		replicatest.Sync(t, now, x, away)
		if n := len(x.Entries()); n != c.left {
			t.Errorf("after %v there are %d records, want %d", c.after, n, c.left)
		}
	}
}

// A member that was down for days still has a permanent note. Meanwhile its peers removed it, or
// replaced it with one that has long expired.
func TestReplacedRecordsAreNotResurrected(t *testing.T) {
	for name, then := range map[string]*note{
		"a shorter note":        {Kind: noteKind, Key: "a", Expires: noon.Add(time.Hour).UnixMilli()},
		"a removal":             {Kind: noteKind, Key: "a", Removed: true},
		"a removal with an end": {Kind: noteKind, Key: "a", Removed: true, Expires: noon.Add(time.Hour).UnixMilli()},
	} {
		x, away := newStore(1), newStore(2)
		put(t, x, noon, &note{Kind: noteKind, Key: "a"})
		replicatest.Sync(t, noon, away, x)
		put(t, x, noon, then)
		now := noon.Add(80 * 24 * time.Hour)
		x.Prune(now)
		replicatest.Sync(t, now, away, x)
		if list := text(away, now); list != "[]" {
			t.Errorf("after the %s was pruned, the notes are %s; want the old one to stay removed", name, list)
		}
	}
	// The tombstone of an expiring record is retained no longer than that record.
	x := newStore(1)
	put(t, x, noon, &note{Kind: noteKind, Key: "a", Expires: noon.Add(time.Hour).UnixMilli()})
	put(t, x, noon, &note{Kind: noteKind, Key: "a", Removed: true})
	x.Prune(noon.Add(26 * time.Hour))
	if len(x.Entries()) != 0 {
		t.Error("the removal of a short note is kept for long")
	}
}

// Two operators change one key concurrently. The loser learns of it from the first member that has
// both records.
func TestConcurrentChangeIsReported(t *testing.T) {
	x, y := newStore(1), newStore(2)
	lost := put(t, x, noon, &note{Kind: noteKind, Key: "a"})
	won := put(t, y, noon.Add(time.Millisecond), &note{Kind: noteKind, Key: "a", Author: "ann"})
	for _, c := range []struct {
		from, to *Store
		entries  []*Entry
		newer    bool
	}{{x, y, lost, true}, {y, x, won, false}} {
		q := Push(Raws(c.entries)...)
		r, _, err := c.to.HandleRequest(noon, &q)
		if err != nil {
			t.Fatal(err)
		}
		if _, err := c.from.Merge(noon, r.Records); err != nil {
			t.Fatal(err)
		}
		if newer := c.from.WinnersOver(c.entries); (newer != nil) != c.newer || (c.newer && newer[0].Author != "ann") {
			t.Errorf("WinnersOver(%s) = %+v; want ann's record for the loser only", Raws(c.entries), newer)
		}
	}
}

// Merge rejects nothing, so a store may exceed any bound of its kinds. Its file must still load completely.
func TestAFileBeyondTheBoundOpensWhole(t *testing.T) {
	const records = 2*100_000 + 1
	var text strings.Builder
	fmt.Fprintf(&text, `{"stint_steering":1,"saved_ms":%d,"records":%d}`+"\n", noon.UnixMilli(), records)
	for i := range records {
		fmt.Fprintf(&text, `{"kind":"note","key":"%d","stamp":1}`+"\n", i)
	}
	path := Path(t.TempDir(), "n0")
	if err := os.WriteFile(path, []byte(text.String()), 0o600); err != nil {
		t.Fatal(err)
	}
	// The records of a stale file are returned without being merged, which is faster.
	if _, old, err := newStore(1).Load(path, noon.Add(2*KeepReplaced)); err != nil || len(old) != records {
		t.Errorf("Load() = %d of %d records, %v; want all", len(old), records, err)
	}
}

func TestOneChangeIsAppendedToTheFile(t *testing.T) {
	path := filepath.Join(t.TempDir(), "n.steering")
	x := newStore(1)
	for i := range MinRecordsToAppend {
		put(t, x, noon, userNote(i))
	}
	saveChanges := func(wantRewritten bool) []byte {
		t.Helper()
		if rewritten, err := x.SaveChanges(path, noon); err != nil || rewritten != wantRewritten {
			t.Fatalf("SaveChanges = %v, %v, want %v, nil", rewritten, err, wantRewritten)
		}
		file, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		return file
	}
	before := saveChanges(true)
	put(t, x, noon, &note{Kind: noteKind, Key: "user=7", Removed: true})
	put(t, x, noon, userNote(-1))
	after := saveChanges(false)
	if !bytes.HasPrefix(after, before) || len(after) > len(before)+400 {
		t.Errorf("two changes turned a file of %d bytes into another of %d, want two more lines", len(before), len(after))
	}
	if err := os.WriteFile(path, slices.Concat(after, []byte(`{"kind":"blo`)), 0o600); err != nil {
		t.Fatal(err)
	}
	loaded := newStore(2)
	if _, _, err := loaded.Load(path, noon); err != nil || loaded.Checksum() != x.Checksum() {
		t.Errorf("Load of a file with a torn last line = %v, want nil and an equal store", err)
	}
	late := noon.Add(2 * KeepReplaced)
	_, old, _ := newStore(3).Load(path, late)
	revived := newStore(3)
	if _, err := revived.Merge(late, old); err != nil || strings.Contains(text(revived, late), "user=7 ") {
		t.Errorf("Merge of an old file = %v, want the removed note to stay removed", err)
	}
	for i := range MinRecordsToAppend / 4 {
		put(t, x, noon, userNote(i))
	}
	saveChanges(true)
}

func TestOnlyAChangeIsAnnounced(t *testing.T) {
	s, changes := newStore(1), 0
	s.Changed = func() { changes++ }
	entries := put(t, s, noon, userNote(1))
	s.Merge(noon, Raws(entries))
	s.Prune(noon)
	if notes := All[*note](s, noteKind); changes != 1 || len(notes) != 1 || notes[0].Key != "user=1" {
		t.Errorf("after a Put, its echo and a Prune, Changed was called %d times with the notes %+v; want once, with one", changes, notes)
	}
}
