package pushes

import (
	"encoding/json"
	"errors"
	"fmt"
	"math/rand/v2"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/state/replica/replicatest"
	"github.com/stint-limiter/stint/transport/caller"
)

// Members with clocks hours apart take random steps, and get each other's records singly, late, twice or never.
func TestStepsConvergeInAnyOrder(t *testing.T) {
	names := []string{"shop", "store", "cms"}
	for seed := range uint64(40) {
		random := rand.New(rand.NewPCG(seed, 1))
		var members []*member
		for id := range uint64(3) {
			m := newMember(t, id+1, names[:seed%2]...)
			m.now = noon.Add(time.Duration(random.IntN(3)) * time.Hour)
			members = append(members, m)
		}
		var sent []json.RawMessage
		for step := range 60 {
			name, other, mark := names[random.IntN(3)], names[random.IntN(3)], fmt.Sprint(step)
			plans := []func(*Draft) error{
				pushing(name, mark), pushing(name, mark), rollingBack(name, 0), rollingBack(name, 1+random.Int64N(20)),
				pushing(name, mark, without([]string{other}, []string{name})...),
				func(d *Draft) error { return d.Remove([]string{name}) },
				func(d *Draft) error { return d.UseOwnFiles([]string{name}) },
			}
			entries, _ := members[random.IntN(3)].try(plans[random.IntN(len(plans))]) // some have nothing to do
			sent = append(sent, replica.Raws(entries)...)
			for range min(random.IntN(8), len(sent)) {
				m := members[random.IntN(3)]
				m.receive(sent[len(sent)-1-random.IntN(min(len(sent), 20))])
				m.applies() // whatever has arrived, each head has its files
			}
		}
		for _, pair := range [][2]int{{0, 1}, {1, 2}, {2, 0}, {0, 1}} {
			members[pair[0]].meet(members[pair[1]])
		}
		late := newMember(t, 9, names[:seed%2]...)
		random.Shuffle(len(sent), func(i, j int) { sent[i], sent[j] = sent[j], sent[i] })
		late.receive(sent...)
		for i, m := range append(members, late) {
			if got, want := m.applies(), members[0].applies(); got != want || len(m.Snapshot().Awaited) > 0 {
				t.Fatalf("seed %d: member %d applies %q and awaits %d, want %q and nothing", seed, i, got, m.Snapshot().Awaited, want)
			}
			if got := len(m.Snapshot().History); got > len(names)*(1+MaxPastPushes) {
				t.Fatalf("seed %d: the history has %d versions, want at most %d for each policy", seed, got, 1+MaxPastPushes)
			}
		}
	}
}

func TestTwoSidesKeepEachOthersPolicies(t *testing.T) {
	left, right := newMember(t, 1), newMember(t, 2)
	right.now = noon.Add(time.Minute)
	left.must(pushing("shop", "a"))
	left.must(pushing("both", "left"))
	right.must(pushing("cms", "b"))
	right.must(pushing("both", "right"))
	left.meet(right)
	left.want("after the merge", "both=right cms=b shop=a default:shop")
}

func TestEachOfThreeConcurrentPushesRollsBackToTheVersionBefore(t *testing.T) {
	for winner := range 3 {
		members := []*member{newMember(t, 1), newMember(t, 2), newMember(t, 3)}
		members[0].must(pushing("shop", "before"))
		members[0].meet(members[1])
		members[0].meet(members[2])
		members[winner].now = noon.Add(time.Minute)
		for i, m := range members {
			m.must(pushing("shop", fmt.Sprint(i)))
		}
		members[0].meet(members[1])
		members[0].meet(members[2])
		members[0].want("after the race", fmt.Sprintf("shop=%d default:shop", winner))
		members[0].must(rollingBack("shop", 0))
		members[0].want("after a rollback", "shop=before default:shop")
	}
}

func TestARollbackSkipsAPushThatItsOwnHasSuperseded(t *testing.T) {
	m := newMember(t, 1)
	m.must(pushing("shop", "before"))
	m.must(func(d *Draft) error {
		m.must(pushing("shop", "superseded"))
		return pushing("shop", "winner")(d)
	})
	m.must(rollingBack("shop", 0))
	m.want("after a rollback", "shop=before default:shop")
}

func TestAnOverruledPushCanBeAppliedByItsNumber(t *testing.T) {
	left, right := newMember(t, 1), newMember(t, 2)
	left.must(pushing("shop", "first"))
	left.meet(right)
	left.must(pushing("shop", "left"))
	left.must(pushing("shop", "lost"))
	right.now = noon.Add(time.Minute)
	right.must(pushing("shop", "right"))
	left.meet(right)
	if _, err := left.store.Put(right.now, left.Snapshot().NewConflicts()...); err != nil {
		t.Fatal(err)
	}
	left.meet(right)
	s := right.Snapshot()
	if got := s.Overruled(right.now); len(got) != 1 || got[0].Push != 3 || len(s.NewConflicts()) > 0 {
		t.Errorf("Overruled() = %+v with %d new conflicts, want push 3 and none", got, len(s.NewConflicts()))
	}
	if got := s.Overruled(right.now.Add(25 * time.Hour)); len(got) > 0 {
		t.Errorf("after a day, Overruled() = %+v, want none", got)
	}
	right.must(rollingBack("shop", 4))
	right.want("with the push whose number was taken", "shop=left default:shop")
	if got, want := right.restorable(), []int64{5, 2, 3, 4, 1}; !slices.Equal(got, want) || len(right.Snapshot().Overruled(right.now)) > 0 {
		t.Errorf("the history has the pushes %d, want %d, of which none is still reported", got, want)
	}
}

func TestTheSamePushOnBothSidesIsNotOverruled(t *testing.T) {
	left, right := newMember(t, 1), newMember(t, 2)
	left.must(pushing("shop", "same"))
	right.must(pushing("shop", "same"))
	left.meet(right)
	left.store.Put(left.now, left.Snapshot().NewConflicts()...)
	if got := left.Snapshot().Overruled(left.now); len(got) > 0 {
		t.Errorf("Overruled() = %+v, want none", got)
	}
}

func TestARenameAppliesOnlyWhenItIsWhole(t *testing.T) {
	step := replica.Raws(newMember(t, 1, "shop").must(pushing("store", "new", "shop")))
	for missing := range step {
		m := newMember(t, 2, "shop")
		m.receive(slices.Delete(slices.Clone(step), missing, missing+1)...)
		if got := m.applies(); strings.HasSuffix(got, "default:") {
			t.Errorf("without %s, the node applies %q, want a default", step[missing], got)
		}
		m.receive(step...)
		m.want("with all records", "store=new default:store")
	}
}

func TestARemovalHidesOnlyFilesThatExist(t *testing.T) {
	for lacksNodes, want := range map[bool]string{false: "cms=own default:cms", true: "default:"} {
		m := newMember(t, 1)
		m.must(pushing("cms", "a"))
		m.must(func(d *Draft) error {
			d.LacksNodes = lacksNodes
			return d.Remove([]string{"cms"})
		})
		m.node.Own = []string{"cms"}
		m.want(fmt.Sprint("with a later file, and unknown nodes: ", lacksNodes), want)
	}
}

func TestTheHistoryDropsTheOldestFilesFirst(t *testing.T) {
	m, peer := newMember(t, 1), newMember(t, 2)
	m.SetFreeBytes(func() int64 { return historyShare * 25_000 })
	for push := range byte(5) {
		m.must(pushing("shop", caller.HashPrefix+string(noise(push, 10_000))))
		m.meet(peer)
	}
	if got, want := peer.restorable(), []int64{5, 4, 3}; !slices.Equal(got, want) || len(peer.Snapshot().History) != 6 {
		t.Errorf("%d versions with the files of %d, want 6 with those of %d", len(peer.Snapshot().History), got, want)
	}
	if _, err := m.try(rollingBack("shop", 2)); err == nil || !strings.Contains(err.Error(), "no room") {
		t.Errorf("a rollback to push 2 = %v, want an error about the room", err)
	}
	rekeyed := newMember(t, 3)
	rekeyed.store.HashKeyName = "second"
	rekeyed.meet(m)
	if _, err := rekeyed.try(rollingBack("shop", 0)); err == nil || !strings.Contains(err.Error(), "another hash key") {
		t.Errorf("a rollback to hashes of another key = %v, want an error", err)
	}
}

func TestAnUnchangedTableTakesNoRoomInTheHistory(t *testing.T) {
	m := newMember(t, 1)
	m.SetFreeBytes(func() int64 { return historyShare * 25_000 })
	for push := range 20 {
		m.must(func(d *Draft) error {
			d.Push(PolicyFiles{"shop", Files{{Name: "a.yaml", Text: fmt.Append(nil, push)}, {Name: "a.csv", Text: noise(0, 100_000)}}})
			return nil
		})
	}
	if got := m.restorable(); len(got) != 1+MaxPastPushes || m.store.Bytes() > 300_000 {
		t.Errorf("the pushes %d take %d bytes, want %d of them with one table", got, m.store.Bytes(), 1+MaxPastPushes)
	}
}

func TestEndedPoliciesShareTheRoomOfOne(t *testing.T) {
	m := newMember(t, 1)
	m.SetFreeBytes(func() int64 { return historyShare * 50_000 })
	m.must(pushing("shop", string(noise(100, 10_000))))
	m.must(pushing("shop", "small"))
	for i := range byte(20) {
		name := fmt.Sprint("preview-", i)
		m.must(pushing(name, string(noise(i, 10_000))))
		m.must(func(d *Draft) error { return d.UseOwnFiles([]string{name}) })
	}
	if got := m.restorable(); !slices.Equal(got, []int64{22, 21, 2, 1}) {
		t.Errorf("the history has the files of %d, want those of the last two previews and of shop", got)
	}
}

// Until a new member has the heads' files, it applies no push, and so would divide the history's room in another way.
func TestANewMemberGetsLargeHeadsBesideAFullHistory(t *testing.T) {
	const unit = 200 << 10
	m := newMember(t, 1)
	for i, push := range []struct {
		policy string
		size   int
	}{{"api", 13}, {"shop", 15}, {"shop", 15}, {"api", 17}, {"shop", 17}} {
		m.must(pushing(push.policy, string(noise(byte(i), push.size*unit))))
	}
	joining := newMember(t, 2)
	for accepted := 1; accepted > 0; { // as the initial sync does
		accepted, _ = replicatest.Sync(t, noon, joining.store, m.store)
	}
	if got := joining.restorable(); len(got) != 5 || len(joining.Snapshot().Awaited) > 0 {
		t.Errorf("the new member has the pushes %d and awaits %d, want all five", got, joining.Snapshot().Awaited)
	}
}

func TestAMemberWithoutMemoryDropsNoOtherPolicysHistory(t *testing.T) {
	m, full := newMember(t, 1), newMember(t, 2)
	m.must(pushing("shop", "a"))
	m.must(pushing("shop", "b"))
	full.SetFreeBytes(func() int64 { return 0 })
	full.meet(m)
	full.must(pushing("cms", "c"))
	full.must(pushing("cms", "d"))
	if got, want := full.restorable(), []int64{4, 2, 1}; !slices.Equal(got, want) {
		t.Errorf("the history has the files of %d, want %d", got, want)
	}
}

func TestARollbackThatAPushOvertakesIsRefused(t *testing.T) {
	for overtaking, want := range map[string]error{"shop": ErrMoved, "cms": nil} {
		m := newMember(t, 1)
		m.must(pushing("shop", "a"))
		m.must(pushing("shop", "b"))
		_, err := m.try(func(d *Draft) error {
			defer m.must(pushing(overtaking, "c"))
			return rollingBack("shop", 0)(d)
		})
		if !errors.Is(err, want) {
			t.Errorf("after a push of %s, the rollback of shop returns %v, want %v", overtaking, err, want)
		}
	}
}
