package overrides

import (
	"slices"
	"testing"
	"time"
)

func TestAProxyKeepsWhatAWholePushHasApplied(t *testing.T) {
	a := &apart{t, time.UnixMilli(1_700_000_000_000)}
	files := Files{{Name: "shop.yaml", Text: []byte("name: shop")}, {Name: "web.yaml", Text: []byte("name: web")}}
	proxy := &Node{Own: []string{"shop"}, IsProxy: true}
	want := func(when string, table *Table, n *Node, names ...string) {
		t.Helper()
		if got := new(table.Policies().Pushes()).SelectAt(n).Proxy; !slices.Equal(got, names) {
			t.Errorf("%s, the proxy applies %q, want %q", when, got, names)
		}
	}

	upgraded := NewTable(1, func() {})
	a.put(upgraded, Record{Kind: Policies, Key: PoliciesKey, Files: files})
	want("after the upgrade", upgraded, proxy, "shop", "web")
	a.pushOne(upgraded, "web", 1)
	a.pushOne(upgraded, "cms", 2)
	want("after later pushes", upgraded, proxy, "shop", "web")
	want("with --default-policy", upgraded, &Node{Own: proxy.Own, Told: []string{"shop"}, IsProxy: true}, "shop")
	want("with another team's file", upgraded, &Node{Own: []string{"cms"}, IsProxy: true}, "cms")

	fresh, d := NewTable(2, func() {}), NewDraft(nil, map[string]*Node{"n0": {}})
	d.Changes = Split(files)
	a.store(fresh, d)
	want("without a whole push", fresh, proxy, "shop")
}
