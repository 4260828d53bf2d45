package pushes

import (
	"encoding/json"
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/peer/wiretest"
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// The files that releases have stored are opened in package server. These tests have the states that those lack.

type object = map[string]any

func listed(policy, mark string) object {
	return object{"name": policy + ".yaml", "text": []byte("name: " + policy + " # " + mark)}
}

func pushedPart(policy string, push, stamp int64) object {
	return object{"policy": policy, "push": push, "stamp": stamp, "names": []string{policy + ".yaml"}}
}

// receiveCombined gives a member the combined record. catalog is nil for a whole push.
func (m *member) receiveCombined(stamp int64, catalog object, files ...object) {
	raw, _ := json.Marshal(object{
		"kind": combinedKind, "key": "policies", "push": 1, "stamp": stamp, "catalog": catalog, "files": files,
		"removed": files == nil, "kept_ms": replica.Forever,
	})
	m.receive(raw)
}

func TestAWholePushKeepsItsPoliciesTogether(t *testing.T) {
	m := newMember(t, 1, "shop", "api")
	m.receiveCombined(100, nil, listed("shop", "a"), listed("web", "b"))
	m.want("after the upgrade", "shop=a web=b default:shop,web")
	m.must(pushing("shop", "c"))
	m.must(pushing("cms", "d"))
	m.want("after later pushes", "cms=d shop=c web=b default:shop,web")
	m.node.Own = []string{"cms"}
	m.want("with another team's file", "cms=d shop=c web=b default:cms")
}

func TestTheDefaultsOfAWholePushStayTogetherInACatalog(t *testing.T) {
	m := newMember(t, 1, "shop")
	parts := []object{pushedPart("shop", 2, 200), pushedPart("web", 1, 100)}
	m.receiveCombined(200, object{"parts": parts, "defaults": []string{"shop", "web"}, "base_ms": 100}, listed("shop", "a"), listed("web", "b"))
	m.want("after the upgrade", "shop=a web=b default:shop,web")
}

func TestStoredFilesOfOneNameStayWithTheirPolicies(t *testing.T) {
	m := newMember(t, 1)
	cms, shop, nested := pushedPart("cms", 1, 100), pushedPart("shop", 2, 200), listed("shop", "b")
	shop["names"], nested["name"] = cms["names"], "shop/cms.yaml"
	m.receiveCombined(200, object{"parts": []object{cms, shop}}, listed("cms", "a"), nested)
	m.want("after the upgrade", "cms=a shop=b default:cms")
}

func TestStoredDefaultsCountOnlyWithoutFiles(t *testing.T) {
	m := newMember(t, 1)
	parts := []object{pushedPart("cms", 1, 100), pushedPart("shop", 2, 200)}
	m.receiveCombined(200, object{"parts": parts, "defaults": []string{"shop"}}, listed("cms", "a"), listed("shop", "b"))
	m.must(pushing("shop", "c"))
	m.want("without files", "cms=a shop=c default:shop")
	m.node.Own = []string{"blog"}
	m.want("with a file", "blog=own cms=a shop=c default:blog")
}

func TestAStoredRemovalKeepsItsMeaning(t *testing.T) {
	removal := object{"policy": "shop", "stamp": 200, "removed": true, "lineage": object{"defaults": []string{"shop"}}}
	for name, c := range map[string]struct {
		own      []string
		other    object
		defaults string
		want     string
	}{
		"a rename":                {[]string{"shop"}, pushedPart("store", 1, 200), "store", "store=a default:store"},
		"a rename, pushed again":  {[]string{"shop"}, pushedPart("store", 1, 300), "store", "store=a default:store"},
		"a rename that has ended": {[]string{"shop"}, object{"policy": "store", "stamp": 300}, "store", "shop=own default:shop"},
		"beside another team":     {[]string{"shop"}, pushedPart("store", 1, 100), "shop", "store=a default:"},
		"the first of two pushes": {nil, pushedPart("store", 1, 100), "shop", "store=a default:"},
	} {
		m := newMember(t, 1, c.own...)
		m.receiveCombined(300, object{"parts": []object{removal, c.other}, "defaults": []string{c.defaults}}, listed("store", "a"))
		m.want("with "+name, c.want)
	}
}

func TestAStoredFirstPushThatWasUndoneKeepsItsPlace(t *testing.T) {
	m := newMember(t, 1)
	parts := []object{pushedPart("cms", 2, 200), {"policy": "shop", "stamp": 300}}
	m.receiveCombined(300, object{"parts": parts, "defaults": []string{"shop"}}, listed("cms", "a"))
	m.want("after the upgrade", "cms=a default:")
	m.must(pushing("shop", "b"))
	m.want("after its next push", "cms=a shop=b default:shop")
}

func TestAPushAfterARollbackOfTheReleaseWins(t *testing.T) {
	m := newMember(t, 1)
	m.must(pushing("shop", "upgraded"))
	m.must(pushing("cms", "upgraded"))
	later := m.now.Add(time.Hour).UnixMilli()
	m.receiveCombined(later, object{"parts": []object{pushedPart("cms", 1, 100), pushedPart("shop", 3, later)}}, listed("cms", "old"), listed("shop", "downgraded"))
	if got := m.applies(); !strings.HasPrefix(got, "cms=upgraded shop=downgraded") || len(m.Snapshot().NewConflicts()) > 0 {
		t.Errorf("the node applies %q with %d conflicts, want the later version of each policy and none", got, len(m.Snapshot().NewConflicts()))
	}
}

func TestTheCombinedRecordStaysUntilItHasLeftTheHistory(t *testing.T) {
	m := newMember(t, 1)
	m.receiveCombined(100, object{"parts": []object{pushedPart("shop", 1, 100)}}, listed("shop", "old"))
	m.receive([]byte(`{"kind":"past-policies","key":"0","policy":"shop","stamp":100,"past":{"policy":"shop"}}`))
	for push := range MaxPastPushes + 1 {
		if m.store.Get(replica.Header{Kind: combinedKind, Key: "policies"}) == nil {
			t.Fatalf("after %d pushes, the record is gone", push)
		}
		m.must(pushing("shop", fmt.Sprint(push)))
	}
	for _, e := range m.store.Entries() {
		if e.Kind == combinedKind || e.Kind == slotKind {
			t.Errorf("%s stays, although no version of it is in the history", e.Raw())
		}
	}
}

func TestAPrevailingSideKeepsItsStoredAndItsLaterPushes(t *testing.T) {
	served, tested := newMember(t, 1), newMember(t, 2)
	served.receiveCombined(100, nil, listed("api", "a"), listed("shop", "b"))
	served.must(pushing("shop", "c"))
	tested.receiveCombined(200, nil, listed("trial", "d"))
	tested.must(pushing("api", "e"))
	tested.must(func(d *Draft) error { return d.UseOwnFiles([]string{"api"}) })
	served.now = noon.Add(time.Hour)
	served.store.Prevail(served.now)
	served.meet(tested)
	tested.want("after the merge", "api=a shop=c default:api,shop")
}

func TestFilesBehindAPlaceholderAreRead(t *testing.T) {
	m, text := newMember(t, 1), "name: shop # "+strings.Repeat("x", maxHeld)
	hidden := []object{{"name": "shop.yaml", "gzip": compress([]byte(text))}}
	m.receiveCombined(100, object{"parts": []object{pushedPart("shop", 1, 100)}}, object{"name": "placeholder", "text": []byte("no"), "hidden": hidden})
	if files, err := m.Snapshot().FilesOf(m.Snapshot().Of("shop")); err != nil || string(files.Text("shop.yaml")) != text {
		t.Errorf("FilesOf() = %q, %v; want the hidden file", files.Names(), err)
	}
}

func TestRecordedRecords(t *testing.T) {
	wiretest.JSON[head](t, "head")
	wiretest.JSON[versionRecord](t, "version")
	wiretest.JSON[fileRecord](t, "file")
	wiretest.JSON[conflict](t, "conflict")
}
