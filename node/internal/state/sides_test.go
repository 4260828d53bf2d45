package state

import (
	"cmp"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/state/replica/replicatest"
)

// Two sides make changes apart, one after the other. Their states then meet.
type apart struct {
	*testing.T
	now time.Time
}

func newState(node uint64) *State { return New(replica.Config{Node: node}, nil) }

func (a *apart) put(s *State, r overrides.Record) {
	a.now = a.now.Add(time.Second)
	if _, err := s.Overrides.Put(a.now, r); err != nil {
		a.Fatal(err)
	}
}

func (a *apart) push(s *State, text string) {
	a.now = a.now.Add(time.Second)
	d := pushes.NewDraft(s.Pushes.Snapshot(), nil)
	d.Push(pushes.Split(pushes.Files{{Name: "api.yaml", Text: []byte(text)}})...)
	if _, err := s.Pushes.Commit(a.now, d); err != nil {
		a.Fatal(err)
	}
}

func (a *apart) merge(here, there *State) {
	for range 3 {
		replicatest.Sync(a.T, a.now, here.Store, there.Store)
	}
	if here.Checksum() != there.Checksum() {
		a.Fatal("the states differ after three syncs")
	}
}

// keysOf names a push by its policy.
func keysOf(rules []replica.Rule) (keys []string) {
	for _, r := range rules {
		keys = append(keys, cmp.Or(r.Meta().Policy, r.Meta().Key))
	}
	slices.Sort(keys)
	return keys
}

// wantPushed compares the texts of the pushed policies.
func (a *apart) wantPushed(s *State, want ...string) {
	a.Helper()
	policies, err := s.Pushes.Snapshot().PushedFiles()
	var got []string
	for _, p := range policies {
		got = append(got, string(p.Files[0].Text))
	}
	if err != nil || !slices.Equal(got, want) {
		a.Errorf("the pushed policies are %q, %v; want %q", got, err, want)
	}
}

func (a *apart) readFile(s *State, path string, now time.Time) *State {
	other, err := s.ReadFile(path, now)
	if err != nil {
		a.Fatal(err)
	}
	return other
}

func TestAPrevailingStateKeepsItsPolicies(t *testing.T) {
	a := &apart{t, time.UnixMilli(1_700_000_000_000)}
	served, tested := newState(1), newState(2)
	a.push(served, "name: shop # served")
	a.push(tested, "name: shop # tested")
	a.push(tested, "name: trial")
	served.Prevail(a.now.Add(time.Second))
	a.merge(tested, served)
	a.wantPushed(tested, "name: shop # served")

	path := replica.Path(t.TempDir(), "n0")
	if err := served.SaveOverruled(path, a.now); err != nil {
		t.Fatal(err)
	}
	a.wantPushed(a.readFile(served, path, a.now), "name: shop # tested", "name: trial")
}

func TestAPrevailingStateKeepsItsRules(t *testing.T) {
	a := &apart{t, time.UnixMilli(1_700_000_000_000)}
	served, tested := newState(1), newState(2)
	a.put(served, overrides.Record{Kind: overrides.Override, Key: "ann", Limits: []string{"5/1h"}})
	a.put(served, overrides.Record{Kind: overrides.Override, Key: "cat", Limits: []string{"7/1h"}})
	a.put(served, overrides.Record{Kind: overrides.Block, Key: "eve"})
	a.put(tested, overrides.Record{Kind: overrides.Override, Key: "ann", Limits: []string{"unlimited"}})
	a.put(tested, overrides.Record{Kind: overrides.Override, Key: "bob", Limits: []string{"unlimited"}})
	a.put(tested, overrides.Record{Kind: overrides.Override, Key: "cat", Limits: []string{"7/1h"}})
	a.put(tested, overrides.Record{Kind: overrides.Block, Key: "eve"})
	a.put(tested, overrides.Record{Kind: overrides.Block, Key: "eve", Removed: true})
	a.put(tested, overrides.Record{Kind: overrides.Block, Key: "mallory"})
	a.put(served, overrides.Record{Kind: overrides.Block, Key: "trudy", Expires: a.now.Add(time.Hour).UnixMilli()})
	a.put(tested, overrides.Record{Kind: overrides.Block, Key: "trudy"})
	a.push(tested, "name: loose")
	served.Prevail(a.now.Add(time.Second))
	a.put(tested, overrides.Record{Kind: overrides.Override, Key: "later", Limits: []string{"9/1h"}})
	a.merge(served, tested)

	if got, want := keysOf(tested.Rules(a.now)), []string{"ann", "cat", "later"}; !slices.Equal(got, want) {
		t.Errorf("the rules are for %q, want %q", got, want)
	}
	if got := tested.Overrides.OfKey(a.now, "ann")[0].Limits[0]; got != "5/1h" {
		t.Errorf("ann has %s, want 5/1h", got)
	}
	for _, key := range []string{"eve", "mallory"} {
		if len(tested.Overrides.OfKey(a.now, key)) != 1 {
			t.Errorf("%s is not blocked", key)
		}
	}
	if got := served.Overrides.OfKey(a.now, "trudy")[0].Expires; got != 0 {
		t.Errorf("trudy's block expires at %d, want the permanent one", got)
	}

	path := replica.Path(t.TempDir(), "n0")
	if err := served.SaveOverruled(path, a.now); err != nil {
		t.Fatal(err)
	}
	for _, wait := range []time.Duration{0, 2 * replica.KeepReplaced} {
		rules := a.readFile(served, path, a.now.Add(wait)).Rules(a.now)
		if got, want := keysOf(rules), []string{"ann", "bob", "loose"}; !slices.Equal(got, want) {
			t.Errorf("after %v, the overruled rules are for %q, want %q", wait, got, want)
		}
	}
}

func TestAFileThatWasSetAsideGivesAllButItsRules(t *testing.T) {
	a := &apart{t, time.Now()}
	tried, served, path := newState(1), newState(2), replica.Path(t.TempDir(), "n0")
	for _, key := range []string{"shortened", "removed"} {
		a.put(served, overrides.Record{Kind: overrides.Block, Key: key})
		a.put(tried, overrides.Record{Kind: overrides.Block, Key: key, Expires: a.now.Add(time.Hour).UnixMilli()})
	}
	a.put(tried, overrides.Record{Kind: overrides.Block, Key: "removed", Removed: true})
	a.put(tried, overrides.Record{Kind: overrides.Override, Key: "ann", Limits: []string{"unlimited"}})
	a.put(tried, overrides.Record{Kind: overrides.Block, Key: "eve"})
	a.push(tried, "name: loose")
	tried.Save(path, a.now)
	aside := a.readFile(served, path, a.now)
	accepted, err := served.MergeUnopposed(aside.Store, a.now)
	if err != nil || len(accepted) != 1 || accepted[0].Key != "eve" {
		t.Errorf("MergeUnopposed() takes %s, %v; want only eve's block", replica.Raws(accepted), err)
	}
	if got, want := keysOf(aside.Rules(a.now)), []string{"ann", "loose"}; !slices.Equal(got, want) {
		t.Errorf("the file's rules are for %q, want %q", got, want)
	}
}

func TestAStateThatYieldsReplacesNothing(t *testing.T) {
	a := &apart{t, time.UnixMilli(1_700_000_000_000)}
	served, tested := newState(1), newState(2)
	a.put(served, overrides.Record{Kind: overrides.Override, Key: "ann", Limits: []string{"5/1h"}})
	a.put(served, overrides.Record{Kind: overrides.Override, Key: "cat", Limits: []string{"7/1h"}})
	a.put(served, overrides.Record{Kind: overrides.Block, Key: "eve"})
	a.put(tested, overrides.Record{Kind: overrides.Override, Key: "ann", Limits: []string{"unlimited"}})
	a.put(tested, overrides.Record{Kind: overrides.Override, Key: "cat", Limits: []string{"unlimited"}})
	a.put(tested, overrides.Record{Kind: overrides.Override, Key: "cat", Removed: true})
	a.put(tested, overrides.Record{Kind: overrides.Block, Key: "eve"})
	a.put(tested, overrides.Record{Kind: overrides.Block, Key: "eve", Removed: true})
	a.put(tested, overrides.Record{Kind: overrides.Block, Key: "mallory"})
	a.push(tested, "name: loose")
	a.push(tested, "name: looser")
	tested.Yield(a.now)
	a.merge(served, tested)

	if got, want := keysOf(tested.Rules(a.now)), []string{"ann", "cat"}; !slices.Equal(got, want) {
		t.Errorf("the rules are for %q, want %q", got, want)
	}
	if got := tested.Overrides.OfKey(a.now, "ann")[0].Limits[0]; got != "5/1h" {
		t.Errorf("ann has %s, want 5/1h", got)
	}
	for _, key := range []string{"eve", "mallory"} {
		if len(served.Overrides.OfKey(a.now, key)) != 1 {
			t.Errorf("%s is not blocked", key)
		}
	}
	if len(served.Pushes.Snapshot().History) > 0 {
		t.Error("the history has a push, want none")
	}
	if got, want := keysOf(tested.Overruled()), []string{"ann", "loose", "looser"}; !slices.Equal(got, want) {
		t.Errorf("the overruled rules are for %q, want %q", got, want)
	}
	path := replica.Path(t.TempDir(), "n0")
	if err := tested.SaveOverruled(path, a.now); err != nil {
		t.Fatal(err)
	}
	a.wantPushed(a.readFile(served, path, a.now), "name: loose", "name: looser")
}
