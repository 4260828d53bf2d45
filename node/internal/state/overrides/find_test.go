package overrides

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport"
)

// A record for a network or a wildcard applies to all callers in it, however a check spells them.
// The most specific record wins.
func TestFindGroups(t *testing.T) {
	x := newTable(1)
	for _, r := range []Record{
		{Kind: Block, Key: "ip=203.0.113.0/24", Group: true},
		{Kind: Block, Key: "ip=198.51.100.7"},
		{Kind: Block, Key: "ip=2001:db8:5::/48", Group: true},
		{Kind: Override, Key: "ip=203.0.113.7", Limits: []string{"7/1m"}},
		{Kind: Override, Key: "ip=203.0.113.8", Rule: "search", Limits: []string{"8/1m"}},
		{Kind: Block, Key: "user=corp-*", Group: true},
		{Kind: Override, Key: "user=*-7", Group: true, Limits: []string{"9/1m"}},
		{Kind: Block, Key: "user=eve,ip=192.0.2.0/24", Group: true},
		// As earlier releases have stored them. They are for one caller.
		{Kind: Block, Key: `user="old-*"`}, {Kind: Block, Key: "user=raw-*"}, {Kind: Block, Key: "ip=10.0.0.0/8"}, {Kind: Block, Key: "ip=2001:db8:7::/64"}, {Kind: Block, Key: "192.0.2.77"},
	} {
		put(t, x, noon, r)
	}
	for key, want := range map[string]string{
		"ip=203.0.113.9": "ip=203.0.113.0/24", "203.0.113.9": "ip=203.0.113.0/24", "ip=::ffff:203.0.113.9": "ip=203.0.113.0/24", "remote_address=203.0.113.9": "ip=203.0.113.0/24",
		"ip=203.0.114.9": "", "user=203.0.113.9": "", "203.0.113": "", "ip=203.0.113.7": "", "ip=203.0.113.8": "ip=203.0.113.0/24",
		"ip=198.51.100.7": "ip=198.51.100.7", "198.51.100.7": "ip=198.51.100.7", "::ffff:198.51.100.7": "ip=198.51.100.7", "ip=198.51.100.8": "",
		"ip=2001:db8:5:1::/64": "ip=2001:db8:5::/48", "ip=2001:DB8:5:1::9": "ip=2001:db8:5::/48", `remote_address="2001:db8:5:1::9"`: "ip=2001:db8:5::/48", "ip=2001:db8::/32": "",
		"user=corp-8": "user=corp-*", `user="corp-a b"`: "user=corp-*", `user="corp-\"x\""`: "user=corp-*", "user=corp-7": "user=corp-*", "user=acorp-8": "", "user=corp-8,seller=1": "",
		"user=eve,ip=192.0.2.9": "user=eve,ip=192.0.2.0/24", "user=eve,ip=192.0.3.9": "", "user=eva,ip=192.0.2.9": "", "user=eve": "",
		`user="old-*"`: `user="old-*"`, "user=old-1": "", "user=raw-*": "user=raw-*", "user=raw-1": "", "ip=10.1.2.3": "", "ip=10.0.0.0/8": "ip=10.0.0.0/8",
		"ip=2001:db8:7::/64": "ip=2001:db8:7::/64", "192.0.2.77": "192.0.2.77", "ip=192.0.2.77": "",
	} {
		got := ""
		if b := x.Find([]byte(key)).BlockAt(noon); b != nil {
			got = b.Key
		}
		if got != want {
			t.Errorf("%s is blocked by %q, want %q", key, got, want)
		}
	}
	if o := x.Find([]byte("user=corp-7")).LimitsAt(&transport.Limit{Policy: "api", Rule: "all"}, noon); o == nil || o.Key != "user=*-7" {
		t.Errorf("LimitsAt() = %+v; want the override of user=*-7", o)
	}
	for _, r := range x.List(noon) { // what is taken back has no effect on anybody
		r.Removed = true
		put(t, x, noon.Add(time.Second), Record{Kind: r.Kind, Key: r.Key, Rule: r.Rule, Removed: true})
	}
	if left := x.index.Load(); !x.Empty() || left.addresses || len(left.groups) > 0 {
		t.Errorf("after removing everything, the index has %d keys: %+v; want it empty", left.tree.Len(), left)
	}
}

// Each check is compared with every wildcard, so their number is bounded.
func TestWildcardsAreBounded(t *testing.T) {
	x := newTable(1)
	for i := range maxWildcards {
		put(t, x, noon, Record{Kind: Block, Key: fmt.Sprintf("user=%d-*", i), Group: true})
	}
	if _, err := x.Put(noon, Record{Kind: Block, Key: "user=more-*", Group: true}); err == nil || !strings.Contains(err.Error(), "wildcard") {
		t.Error(err)
	}
	put(t, x, noon, Record{Kind: Block, Key: "ip=10.0.0.0/8", Group: true})
}

// Find does not allocate, with or without records for networks.
func TestFindAllocatesNothing(t *testing.T) {
	x := newTable(1)
	for _, r := range []Record{{Kind: Block, Key: "ip=203.0.113.0/24", Group: true}, {Kind: Block, Key: "ip=2001:db8:5::/48", Group: true}, {Kind: Block, Key: "user=corp-*", Group: true}, {Kind: Block, Key: "ip=198.51.100.7"}} {
		put(t, x, noon, r)
	}
	for _, key := range []string{"ip=203.0.113.9", "ip=192.0.2.1", "ip=2001:db8:6:1::/64", "ip=2001:db8:5:1::/64", "user=42", `user="a b"`, "account:42", "cafe:42", strings.Repeat("x", 300)} {
		k := []byte(key)
		if n := testing.AllocsPerRun(100, func() { x.Find(k).BlockAt(noon) }); n > 0 {
			t.Errorf("%s: %v allocations; want 0", key, n)
		}
	}
}

// Expired wildcards do not count toward the bound, because nobody can list or remove them. They
// also cost checks no time.
func TestExpiredWildcardsDoNotCount(t *testing.T) {
	x := newTable(1)
	for i := range maxWildcards {
		put(t, x, noon, Record{Kind: Block, Key: fmt.Sprintf("user=%d-*", i), Group: true, Expires: noon.Add(time.Minute).UnixMilli()})
	}
	put(t, x, noon.Add(time.Hour), Record{Kind: Block, Key: "user=more-*", Group: true, Expires: noon.Add(2 * time.Hour).UnixMilli()})
	if n := len(x.index.Load().groups); n != 1 {
		t.Errorf("the index has %d wildcards; want 1", n)
	}
	x.store.Prune(noon.Add(3 * time.Hour))
	if !x.Empty() || len(x.store.Entries()) != maxWildcards+1 {
		t.Errorf("after all expired: empty %v, %d records retained; want true and maxWildcards+1", x.Empty(), len(x.store.Entries()))
	}
	x.store.Prune(noon)
	if x.Find([]byte("user=7-a")).BlockAt(noon) == nil {
		t.Error("the block is inactive after the clock was set back; want it active again")
	}
}

// The records come from a peer's request, so they may be invalid.
func TestAppliesToARecordWithoutAKey(t *testing.T) {
	if applies := Applies([]Record{{}, {Group: true}, {Key: "user=7"}}); !applies("user=7") || applies("user=8") {
		t.Error("want only user=7")
	}
}
