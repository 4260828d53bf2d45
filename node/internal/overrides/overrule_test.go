package overrides

import (
	"slices"
	"testing"
	"time"
)

// Two sides make changes apart, one after the other. Their tables then meet.
type apart struct {
	*testing.T
	now time.Time
}

func (a *apart) put(t *Table, r Record) {
	a.now = a.now.Add(time.Second)
	if _, err := t.Put(a.now, r); err != nil {
		a.Fatal(err)
	}
}

func (a *apart) push(t *Table, text string) {
	history, _ := t.Archive(t.Policies().Whole())
	for _, r := range append(history, Record{Kind: Policies, Key: PoliciesKey, Files: Files{{Name: "api.yaml", Text: []byte(text)}}}) {
		a.put(t, r)
	}
}

func (a *apart) merge(here, there *Table) {
	for range 3 {
		here.Sync(a.now, func(q Request) (Response, error) {
			r, _, err := there.HandleRequest(a.now, &q)
			return r, err
		})
	}
	if here.Checksum() != there.Checksum() {
		a.Fatal("the tables differ after three syncs")
	}
}

func keysOf(records []Record) (keys []string) {
	for _, r := range records {
		keys = append(keys, r.Key)
	}
	slices.Sort(keys)
	return keys
}

func TestAPrevailingTableKeepsItsRules(t *testing.T) {
	a := &apart{t, time.UnixMilli(1_700_000_000_000)}
	served, tested := NewTable(1, func() {}), NewTable(2, func() {})
	a.put(served, Record{Kind: Override, Key: "ann", Limits: []string{"5/1h"}})
	a.put(served, Record{Kind: Override, Key: "cat", Limits: []string{"7/1h"}})
	a.put(served, Record{Kind: Block, Key: "eve"})
	a.put(tested, Record{Kind: Override, Key: "ann", Limits: []string{"unlimited"}})
	a.put(tested, Record{Kind: Override, Key: "bob", Limits: []string{"unlimited"}})
	a.put(tested, Record{Kind: Override, Key: "cat", Limits: []string{"7/1h"}})
	a.put(tested, Record{Kind: Block, Key: "eve"})
	a.put(tested, Record{Kind: Block, Key: "eve", Removed: true})
	a.put(tested, Record{Kind: Block, Key: "mallory"})
	a.put(served, Record{Kind: Block, Key: "trudy", Expires: a.now.Add(time.Hour).UnixMilli()})
	a.put(tested, Record{Kind: Block, Key: "trudy"})
	a.push(tested, "name: loose")
	served.Prevail(a.now.Add(time.Second))
	a.put(tested, Record{Kind: Override, Key: "later", Limits: []string{"9/1h"}})
	a.merge(served, tested)

	if got, want := keysOf(tested.Rules(a.now)), []string{"ann", "cat", "later"}; !slices.Equal(got, want) {
		t.Errorf("the rules are for %q, want %q", got, want)
	}
	if got := tested.OfKey(a.now, "ann")[0].Limits[0]; got != "5/1h" {
		t.Errorf("ann has %s, want 5/1h", got)
	}
	for _, key := range []string{"eve", "mallory"} {
		if len(tested.OfKey(a.now, key)) != 1 {
			t.Errorf("%s is not blocked", key)
		}
	}
	if got := served.OfKey(a.now, "trudy")[0].Expires; got != 0 {
		t.Errorf("trudy's block expires at %d, want the permanent one", got)
	}

	path := Path(t.TempDir(), "n0")
	if err := served.SaveOverruled(path, a.now); err != nil {
		t.Fatal(err)
	}
	for _, wait := range []time.Duration{0, 2 * keepReplaced} {
		_, rules, err := served.MergeUnopposed(path, a.now.Add(wait))
		if got, want := keysOf(rules), []string{"ann", "bob", PoliciesKey}; err != nil || !slices.Equal(got, want) {
			t.Errorf("after %v, the overruled rules are for %q, %v; want %q", wait, got, err, want)
		}
	}
}

func TestAFileThatWasSetAsideGivesAllButItsRules(t *testing.T) {
	a := &apart{t, time.Now()}
	tried, served, path := NewTable(1, func() {}), NewTable(2, func() {}), Path(t.TempDir(), "n0")
	for _, key := range []string{"shortened", "removed"} {
		a.put(served, Record{Kind: Block, Key: key})
		a.put(tried, Record{Kind: Block, Key: key, Expires: a.now.Add(time.Hour).UnixMilli()})
	}
	a.put(tried, Record{Kind: Block, Key: "removed", Removed: true})
	a.put(tried, Record{Kind: Override, Key: "ann", Limits: []string{"unlimited"}})
	a.put(tried, Record{Kind: Block, Key: "eve"})
	a.push(tried, "name: loose")
	tried.Save(path, a.now)
	accepted, rules, err := served.MergeUnopposed(path, a.now)
	if err != nil || !slices.Equal(keysOf(accepted), []string{"eve"}) || !slices.Equal(keysOf(rules), []string{"ann", PoliciesKey}) {
		t.Errorf("MergeUnopposed() takes %q and returns %q, %v; want eve's block, and then ann's override and the push", keysOf(accepted), keysOf(rules), err)
	}
}

func TestPushesOnBothSidesEndUpInOneHistory(t *testing.T) {
	a := &apart{t, time.UnixMilli(1_700_000_000_000)}
	left, right := NewTable(1, func() {}), NewTable(2, func() {})
	a.push(left, "name: first")
	first := left.Policies()
	a.merge(left, right)
	a.push(left, "name: left")
	a.push(left, "name: lost")
	lost := left.Policies()
	a.push(right, "name: right")
	a.merge(left, right)

	if changes, _ := left.KeepOverruled(first); len(changes) > 0 {
		t.Errorf("KeepOverruled() of a push in the history = %+v, want nothing", changes)
	}
	if got := left.TakeReplacedPush(a.now); got != nil {
		t.Errorf("at the time of the merge, TakeReplacedPush() = %+v, want nil", got)
	}
	changes, _ := left.KeepOverruled(left.TakeReplacedPush(a.now.Add(time.Second)))
	for _, r := range changes {
		a.put(left, r)
	}
	a.merge(left, right)
	if got := right.OverruledPushes(a.now); len(got) != 1 || got[0].Stamp != lost.Stamp {
		t.Errorf("OverruledPushes() = %+v, want the last push on the left", got)
	}
	if got := right.OverruledPushes(a.now.Add(25 * time.Hour)); len(got) > 0 {
		t.Errorf("after a day, OverruledPushes() = %+v, want none", got)
	}
	a.push(right, "name: next")
	var numbers []int64
	for _, p := range right.History() {
		numbers = append(numbers, p.Push)
	}
	if want := []int64{5, 2, 3, 4, 1, 0}; !slices.Equal(numbers, want) {
		t.Errorf("the history has the pushes %d, want %d", numbers, want)
	}
	if got := right.OverruledPushes(a.now); len(got) > 0 {
		t.Errorf("after another push, OverruledPushes() = %+v, want none", got)
	}
}

func TestTheSamePushOnBothSidesIsNotOverruled(t *testing.T) {
	a := &apart{t, time.UnixMilli(1_700_000_000_000)}
	left, right := NewTable(1, func() {}), NewTable(2, func() {})
	a.push(left, "name: api")
	replaced := left.Policies()
	a.push(right, "name: api")
	a.merge(left, right)
	if changes, _ := left.KeepOverruled(replaced); len(changes) > 0 {
		t.Errorf("KeepOverruled() = %+v, want nothing", changes)
	}
}

func TestATableThatYieldsReplacesNothing(t *testing.T) {
	a := &apart{t, time.UnixMilli(1_700_000_000_000)}
	served, tested := NewTable(1, func() {}), NewTable(2, func() {})
	a.put(served, Record{Kind: Override, Key: "ann", Limits: []string{"5/1h"}})
	a.put(served, Record{Kind: Override, Key: "cat", Limits: []string{"7/1h"}})
	a.put(served, Record{Kind: Block, Key: "eve"})
	a.put(tested, Record{Kind: Override, Key: "ann", Limits: []string{"unlimited"}})
	a.put(tested, Record{Kind: Override, Key: "cat", Limits: []string{"unlimited"}})
	a.put(tested, Record{Kind: Override, Key: "cat", Removed: true})
	a.put(tested, Record{Kind: Block, Key: "eve"})
	a.put(tested, Record{Kind: Block, Key: "eve", Removed: true})
	a.put(tested, Record{Kind: Block, Key: "mallory"})
	a.push(tested, "name: loose")
	a.push(tested, "name: looser")
	tested.Yield(a.now)
	a.merge(served, tested)

	if got, want := keysOf(tested.Rules(a.now)), []string{"ann", "cat"}; !slices.Equal(got, want) {
		t.Errorf("the rules are for %q, want %q", got, want)
	}
	if got := tested.OfKey(a.now, "ann")[0].Limits[0]; got != "5/1h" {
		t.Errorf("ann has %s, want 5/1h", got)
	}
	for _, key := range []string{"eve", "mallory"} {
		if len(served.OfKey(a.now, key)) != 1 {
			t.Errorf("%s is not blocked", key)
		}
	}
	if slices.ContainsFunc(served.historySlots(""), func(slot Record) bool { return slot.Past != nil }) {
		t.Error("the history has a push, want none")
	}
	if got, want := keysOf(tested.Overruled()), []string{"ann", PoliciesKey}; !slices.Equal(got, want) {
		t.Errorf("the overruled rules are for %q, want %q", got, want)
	}
}
