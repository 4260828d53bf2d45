package node

import (
	"testing"
	"testing/synctest"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codekey"
)

func TestASnapshotTellsWhetherItHasFormerNames(t *testing.T) {
	for _, hasFormerNames := range []bool{false, true} {
		synctest.Test(t, func(t *testing.T) {
			dir := t.TempDir()
			n := startAlone(t, dir)
			n.SetOlderRegion(hasFormerNames)
			askNode(n, "key", 1, limit(t, "5/1h"))
			leaveNow(t, n)
			n = startAlone(t, dir)
			if at := n.FormerNamesUsedAt(); at.IsZero() == hasFormerNames {
				t.Errorf("former names in the snapshot: %v, but FormerNamesUsedAt() = %v", hasFormerNames, at)
			}
			leaveNow(t, n)
		})
	}
}

func TestACarryUndoesNoReset(t *testing.T) {
	inCode := func(key string) string { return string(caller.AppendOfRule(nil, codekey.Policy, "api", []byte(key))) }
	plain, hashed, l := inCode("key=ann"), inCode(codekey.Hashed("key=ann")), limit(t, "5/1h")
	for name, c := range map[string]struct {
		reset func(*Node)
		want  uint64
	}{
		"none":     {func(*Node) {}, 3},
		"by value": {func(n *Node) { askNode(n, plain, -transport.MaxHits, l) }, 0},
		"by hash":  {func(n *Node) { askNode(n, hashed, -transport.MaxHits, l) }, 0},
		"from another region": {func(n *Node) {
			r := transport.Request{Checks: []transport.Check{{Limits: []transport.Limit{l}, Hits: -transport.MaxHits}}}
			n.CheckHashed(&r, []table.KeyHash{n.HashKey([]byte(hashed))})
		}, 0},
	} {
		synctest.Test(t, func(t *testing.T) {
			n := startAlone(t, "")
			n.SetOlderRegion(true)
			askNode(n, plain, 3, l)
			n.SetOlderRegion(false)
			c.reset(n)
			clear(n.former.carried) // as at another node
			if d := askNode(n, plain, 0, l); d.Current != c.want {
				t.Errorf("reset %s: %d hits count, want %d", name, d.Current, c.want)
			}
			leaveNow(t, n)
		})
	}
}
