package overrides

import (
	"fmt"
	"maps"
	"slices"
	"strings"
	"testing"
	"time"
)

// pushOne pushes one policy, as a node without own files does.
func (a *apart) pushOne(t *Table, name string, limit int) {
	d := NewDraft(t.Policies(), map[string]*Node{"n0": {}})
	d.Changes = Split(Files{{Name: "policy.yaml", Text: fmt.Appendf(nil, "name: %s\n# %d", name, limit)}})
	a.store(t, d)
}

func (a *apart) store(t *Table, d *Draft) {
	d.Complete()
	history, _ := t.Archive(d.Before.Of(d.Changes[0].Policy))
	for _, r := range append(history, d.Record()) {
		a.put(t, r)
	}
}

func (a *apart) wantLimits(t *Table, want map[string]int) {
	a.Helper()
	got := map[string]int{}
	for _, v := range t.Policies().Pushes().Versions {
		var limit int
		fmt.Sscanf(string(v.Files[0].Text), "name: "+v.Policy+"\n# %d", &limit)
		got[v.Policy] = limit
	}
	if !maps.Equal(got, want) {
		a.Errorf("the policies are %v, want %v", got, want)
	}
}

func TestPushesOfTwoSidesMergeByPolicy(t *testing.T) {
	a := &apart{t, time.UnixMilli(1_700_000_000_000)}
	left, right := NewTable(1, func() {}), NewTable(2, func() {})
	a.pushOne(left, "shop", 1)
	a.pushOne(left, "both", 2)
	a.pushOne(right, "cms", 3)
	a.pushOne(right, "both", 4)
	lost := left.Policies()
	a.merge(left, right)
	a.wantLimits(left, map[string]int{"shop": 1, "cms": 3, "both": 4})
	if got := right.Policies().Catalog.Defaults; !slices.Equal(got, []string{"shop"}) {
		t.Errorf("the defaults are %q, want shop, which was pushed first", got)
	}
	changes, err := left.KeepOverruled(lost)
	if err != nil {
		t.Fatal(err)
	}
	for _, r := range changes {
		a.put(left, r)
	}
	if got := left.OverruledPushes(a.now); len(got) != 1 || got[0].Policy != "both" || got[0].Push != 3 {
		t.Errorf("OverruledPushes() = %+v, want only the left version of both, with the new number 3", got)
	}
}

func TestARollbackOfARenameOutlastsAConcurrentPush(t *testing.T) {
	version := func(name string, stamp int64, files Files) Version {
		return Version{Part{Policy: name, Stamp: stamp}, files}
	}
	renamed := Pushes{Versions: []Version{{Part: Part{Policy: "api", Stamp: 1, Removed: true}}, version("shop", 1, Files{{}})}, Defaults: []string{"shop"}}
	undone := renamed.With(version("api", 3, nil), version("shop", 3, Files{{}}))
	undone.Defaults = []string{"api"}
	before, after := renamed.With(version("cms", 2, Files{{}})), renamed.With(version("cms", 4, Files{{}}))
	for when, pair := range map[string][2]*Pushes{"before": {&undone, &before}, "after": {&after, &undone}} {
		if joined, _ := join(pair[0], pair[1], 4); !slices.Equal(joined.Defaults, undone.Defaults) {
			t.Errorf("with a push %s the rollback, the defaults are %q, want api", when, joined.Defaults)
		}
	}
}

func TestAPrevailingTableTakesNoPolicyOfTheOtherSide(t *testing.T) {
	for _, isServedFirst := range []bool{true, false} {
		a := &apart{t, time.UnixMilli(1_700_000_000_000)}
		served, tested := NewTable(1, func() {}), NewTable(2, func() {})
		a.pushOne(served, "shop", 1)
		a.pushOne(tested, "trial", 2)
		if !isServedFirst {
			a.pushOne(served, "shop", 1)
		}
		served.Prevail(a.now.Add(time.Second))
		a.merge(tested, served)
		a.wantLimits(tested, map[string]int{"shop": 1})
	}
}

// Release 0.11.0 has ended cms while a node was down.
func TestAnOldRecordRevivesNothingThatAWholePushHasEnded(t *testing.T) {
	a := &apart{t, time.UnixMilli(1_700_000_000_000)}
	up, down := NewTable(1, func() {}), NewTable(2, func() {})
	a.pushOne(up, "cms", 1)
	a.merge(up, down)
	a.push(up, "name: shop\n# 2")
	a.pushOne(up, "blog", 3)
	a.merge(up, down)
	a.wantLimits(down, map[string]int{"shop": 2, "blog": 3})
}

func TestEachPolicyKeepsItsOwnFiles(t *testing.T) {
	policyWith := func(name, rows string) Version {
		return Split(Files{{Name: name + ".yaml", Text: []byte("name: " + name + "\ntables: { t: t.csv }")}, {Name: "t.csv", Text: []byte(rows)}})[0]
	}
	versions := []Version{policyWith("a", "shared"), policyWith("b", "shared"), policyWith("c", "its own")}
	var r Record
	r.SetPushes(&Pushes{Versions: versions})
	if got, want := r.Files.Names(), []string{"a.yaml", "t.csv", "b.yaml", "c/c.yaml", "c/t.csv"}; !slices.Equal(got, want) {
		t.Errorf("the record has the files %q, want %q", got, want)
	}
	hasSameFiles := func(a, b Version) bool { return a.Policy == b.Policy && a.Files.Equal(b.Files) }
	for how, got := range map[string][]Version{"by its catalog": r.Pushes().Versions, "as a whole push": Split(r.Files)} {
		if !slices.EqualFunc(got, versions, hasSameFiles) {
			t.Errorf("read %s, the record has %+v, want %+v", how, got, versions)
		}
	}
}

func TestEndedPoliciesTakeBoundedRoom(t *testing.T) {
	a := &apart{t, time.UnixMilli(1_700_000_000_000)}
	here, there := NewTable(1, func() {}), NewTable(2, func() {})
	const room = 2000
	here.SetFreeBytes(func() int64 { return archiveShare * room })
	for i := range 40 {
		name := fmt.Sprint("p", i)
		a.pushOne(here, name, i)
		d := NewDraft(here.Policies(), nil)
		d.Changes = []Version{{Part: Part{Policy: name}}}
		a.store(here, d)
	}
	size := 0
	for _, p := range here.History() {
		size += len(p.Archive)
	}
	if size == 0 || size > room {
		t.Errorf("the history has %d bytes of files, want some, and at most %d", size, room)
	}
	a.merge(here, there)
	a.now = a.now.Add(keepReplaced)
	a.pushOne(here, "shop", 1)
	a.merge(there, here)
	a.wantLimits(there, map[string]int{"shop": 1})
}

func TestAnOlderNodeLosesNoPolicyOfItsFiles(t *testing.T) {
	d := NewDraft(nil, map[string]*Node{"n0": {Own: []string{"shop", "cms"}}})
	d.Older, d.Changes = []string{"n1"}, Split(Files{{Name: "cms.yaml", Text: []byte("name: cms")}})
	d.Complete()
	if err := d.CheckOlderNodes(); err != nil {
		t.Errorf("CheckOlderNodes() = %v, want nil, because the push adds no policy", err)
	}
	if got := d.Trial().LossAtOlderNodes(); !strings.Contains(got, "push shop too") {
		t.Errorf("LossAtOlderNodes() = %q, want the advice to push shop too", got)
	}
}

func TestTheHistoryListsAWholePushOnce(t *testing.T) {
	a := &apart{t, time.UnixMilli(1_700_000_000_000)}
	table := NewTable(1, func() {})
	a.push(table, "name: shop\n# 1")
	whole := table.Policies().Whole()
	a.pushOne(table, "shop", 2)
	kept, _ := table.Archive(whole)
	a.put(table, kept[0])
	if got := slices.DeleteFunc(table.History(), func(p PastPush) bool { return p.Push != 1 }); len(got) != 1 {
		t.Errorf("the history has push 1 as %+v, want it once", got)
	}
}

func TestAProxyThatHasLeftItsPushedPolicyIsSplit(t *testing.T) {
	for seen, want := range map[string][]string{"the sum of a file": {"shop"}, "": nil} {
		shop := Version{Part{Policy: "shop", Stamp: 1, Lineage: &Lineage{SeenFiles: []string{seen}}}, Files{{}}}
		p := Pushes{Versions: []Version{shop}, Defaults: []string{"shop"}}
		if got := p.LeftByProxy(p.SelectAt(&Node{Own: []string{"store"}, IsProxy: true})); !slices.Equal(got, want) {
			t.Errorf("if the push has replaced %q, LeftByProxy() = %q, want %q", seen, got, want)
		}
	}
}
