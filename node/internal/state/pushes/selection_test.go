package pushes

import (
	"errors"
	"slices"
	"testing"
)

func usingOwnFiles(policy string) func(*Draft) error {
	return func(d *Draft) error { return d.UseOwnFiles([]string{policy}) }
}

func TestARemovalBesideAPushOfAnotherFileIsNoRename(t *testing.T) {
	m := newMember(t, 1, "shop", "legacy")
	m.must(pushing("shop", "a", "legacy"))
	m.must(usingOwnFiles("shop"))
	m.want("after --own-files shop", "shop=own default:shop")
	m.must(rollingBack("shop", 0))
	m.must(rollingBack("shop", 0))
	m.want("after both are undone", "legacy=own shop=own default:shop,legacy")

	stored := newMember(t, 2, "shop", "legacy")
	removal := object{"policy": "legacy", "stamp": 100, "removed": true, "lineage": object{"defaults": []string{"shop", "legacy"}}}
	stored.receiveCombined(100, object{"parts": []object{removal, pushedPart("shop", 1, 100)}, "defaults": []string{"shop"}}, listed("shop", "a"))
	stored.must(usingOwnFiles("shop"))
	stored.want("with a stored removal", "shop=own default:shop")
}

func TestARemovalBesideAnotherFileOutlastsItsPush(t *testing.T) {
	m := newMember(t, 1, "shop", "legacy")
	m.must(pushing("cms", "a", "legacy"))
	m.must(usingOwnFiles("cms"))
	m.want("after --own-files cms", "shop=own default:shop")
	m.must(rollingBack("cms", 0))
	m.want("after its rollback", "cms=a shop=own default:shop,cms")

	stored := newMember(t, 2, "shop", "legacy")
	removal := object{"policy": "legacy", "stamp": 100, "removed": true, "lineage": object{"defaults": []string{"shop", "legacy"}}}
	stored.receiveCombined(200, object{"parts": []object{{"policy": "cms", "stamp": 200}, removal}, "defaults": []string{"shop", "cms"}})
	stored.want("with those steps stored", "shop=own default:shop")
}

func TestAProxyPassesToNoOtherTeam(t *testing.T) {
	m := newMember(t, 1, "shop", "legacy")
	m.node.IsProxy = true
	m.must(pushing("cms", "a", "legacy"))
	_, err := m.try(func(d *Draft) error {
		d.Remove([]string{"shop"})
		d.Complete()
		return d.CheckProxies()
	})
	if _, isRefused := errors.AsType[RefusedError](err); !isRefused {
		t.Errorf("the removal of shop returns %v, want a refusal", err)
	}
}

func TestAProxyTakesANewNameOnlyWithoutAPolicyOfItsFiles(t *testing.T) {
	m := newMember(t, 1, "shop", "legacy")
	m.node.IsProxy = true
	for _, step := range []struct {
		plan func(*Draft) error
		want []string
	}{
		{pushing("cms", "a", "legacy"), []string{"shop"}},
		{pushing("store", "b", "shop"), []string{"store", "cms"}},
	} {
		m.must(step.plan)
		if got := m.Snapshot().ProxyAt(m.node); !slices.Equal(got, step.want) {
			t.Errorf("with %s, the proxy applies %q, want %q", m.applies(), got, step.want)
		}
	}
}

func TestTheOldNameOfARenameComesFirstAfterARollback(t *testing.T) {
	for _, to := range []int64{0, 1} {
		m := newMember(t, 1)
		m.must(pushing("api", "a"))
		m.must(pushing("v2", "b", "api"))
		m.must(pushing("v2", "c"))
		m.want("after the rename", "v2=c default:v2")
		m.must(rollingBack("api", to))
		m.want("after a rollback", "api=a v2=c default:api")
	}
}

func TestAFirstPushThatEndsAloneLeavesNoTrace(t *testing.T) {
	m := newMember(t, 1)
	m.must(pushing("shop", "a"))
	m.must(usingOwnFiles("shop"))
	m.must(pushing("cms", "b"))
	m.must(pushing("shop", "c"))
	m.want("in the end", "cms=b shop=c default:cms")
}
