package resources

import (
	"strings"
	"testing"
)

// A stateNode is a proxy of 256 MiB whose operator sets blocks and pushes policies.
type stateNode struct {
	testNode
	blocks, policies, tokens int64 // in bytes
}

const blockBytes = 1500

func newStateNode(entries int64) *stateNode {
	n := &stateNode{testNode: newTestNode(grpcProxy, 256<<20, 0, entries)}
	blocks := func() int64 { return n.blocks }
	n.State.Track(StateUsers{
		Changes:   []func() int64{blocks, func() int64 { return n.policies }},
		Overrides: blocks,
		Caches:    []func() int64{func() int64 { return n.tokens }},
	})
	n.follow()
	return n
}

// follow does what the node's timers do.
func (n *stateNode) follow() {
	n.followState(n.table)
	n.lender.resize(n.table, n.plan.tableBytes, 0)
	n.sizeState(n.table)
}

// blockUntilRefused returns the refusal, and how many blocks were set before and after health began to warn.
func (n *stateNode) blockUntilRefused() (quiet, warned int, err error) {
	for {
		if err := n.State.AdmitOverride(blockBytes); err != nil {
			return quiet, warned, err
		}
		if n.State.Shortage() == "" {
			quiet++
		} else {
			warned++
		}
		n.blocks += blockBytes
		n.follow()
	}
}

func (n *stateNode) push(bytes int64) error {
	err := n.State.Admit(bytes)
	if err == nil {
		n.policies += bytes
		n.follow()
	}
	return err
}

func TestChangesEvictNoCounter(t *testing.T) {
	capacity := newStateNode(0).table.capacity
	for _, percent := range []int64{0, 30, 60, 90, 100} {
		n := newStateNode(capacity * percent / 100)
		quiet, warned, _ := n.blockUntilRefused()
		if quiet < 1000 || warned < quiet/5 {
			t.Errorf("table %d%% full: %d blocks before the warning and %d after it, want over 1,000 and a fifth of that", percent, quiet, warned)
		}
		if err := n.push(2 << 20); err != nil {
			t.Errorf("table %d%% full: a push after the blocks = %v, want nil", percent, err)
		}
		for n.push(100<<10) == nil {
			continue
		}
		if n.table.capacity < n.table.entries {
			t.Errorf("table %d%% full: the changes leave room for %d of its %d counters", percent, n.table.capacity, n.table.entries)
		}
	}
}

func TestFewCountersLeaveTheWholeBudgetToChanges(t *testing.T) {
	n := newStateNode(50_000)
	_, _, err := n.blockUntilRefused()
	if budget := n.plan.state; n.blocks < budget-blockBytes || strings.Contains(err.Error(), "counters") {
		t.Errorf("%d bytes of blocks are accepted, and then %q; want the budget of %d", n.blocks, err, budget)
	}
	if got := n.State.LoadCapacity(); got <= loadHeadroom {
		t.Errorf("beside the blocks, a policy may load in %d bytes, want more than the headroom", got)
	}
	if n = newStateNode(50_000); n.push(n.plan.state) != nil || n.push(1) == nil {
		t.Error("policies can take more or less than the budget")
	}
}

func TestARefusalForCountersEndsWhenTheyExpire(t *testing.T) {
	capacity := newStateNode(0).table.capacity
	n := newStateNode(capacity)
	_, _, err := n.blockUntilRefused()
	if !strings.Contains(err.Error(), "without evicting") {
		t.Errorf("the refusal is %q, want it to name the counters", err)
	}
	n.table.entries = 1000
	n.follow()
	if err := n.State.AdmitOverride(blockBytes); err != nil || n.State.Shortage() != "" || n.table.capacity >= capacity {
		t.Errorf("a block = %v, the warning is %q, and the capacity %d; want nil, none, and less than %d",
			err, n.State.Shortage(), n.table.capacity, capacity)
	}
}

// A larger node has accepted the changes, and this one must store them.
func TestAStateBeyondTheOverdraftEvicts(t *testing.T) {
	n := newStateNode(newStateNode(0).table.capacity)
	n.blocks = n.plan.state
	n.follow()
	if n.table.capacity >= n.table.entries*3/4 || n.State.Shortage() == "" {
		t.Errorf("room for %d of %d counters, and the warning %q; want far fewer, and a warning", n.table.capacity, n.table.entries, n.State.Shortage())
	}
}

func TestUnknownMemoryLeavesTheWholeBudget(t *testing.T) {
	n := newTestNode(grpcProxy, 0, 0, 8_000_000)
	n.sizeState(n.table)
	if err := n.State.AdmitOverride(maxStateBytes); err != nil {
		t.Errorf("AdmitOverride = %v, want nil", err)
	}
}

func TestAFloodLeavesRoomForBlocks(t *testing.T) {
	n := newStateNode(newStateNode(0).table.capacity)
	n.tokens = n.State.TokenCacheBytes()
	n.follow()
	if quiet, warned, err := n.blockUntilRefused(); quiet+warned < 1000 {
		t.Errorf("%d blocks are accepted beside a full cache, and then %q; want over 1,000", quiet+warned, err)
	}
}

func TestARestartedNodeWithAFullTableTakesBlocks(t *testing.T) {
	before := newStateNode(0)
	if err := before.push(10 << 20); err != nil {
		t.Fatal(err)
	}
	n := newStateNode(before.table.capacity)
	n.policies = before.policies
	n.deductStoredChanges(n.table)
	n.follow()
	if warning := n.State.Shortage(); warning != "" || n.table.capacity < n.table.entries {
		t.Errorf("the warning is %q, with room for %d of %d counters; want none, and all", warning, n.table.capacity, n.table.entries)
	}
	if quiet, _, err := n.blockUntilRefused(); quiet < 1000 {
		t.Errorf("%d blocks are accepted without a warning, and then %q; want over 1,000", quiet, err)
	}
}

func TestChangesCannotEvictFromAFixedCapacity(t *testing.T) {
	n := newStateNode(newStateNode(0).table.capacity)
	n.cfg.MaxEntries = int(n.table.entries)
	n.follow()
	if err := n.State.AdmitOverride(n.plan.state); err != nil {
		t.Errorf("with --max-counters, AdmitOverride of the whole budget = %v, want nil", err)
	}
}

func TestTheTimerTakesTheMemoryOfChangesFromTheTable(t *testing.T) {
	defer func(before func() int64) { readLimit = before }(readLimit)
	n := newStateNode(0)
	readLimit = func() int64 { return n.limit }
	before := n.table.capacity
	n.policies = 10 << 20
	n.followLimits(n.table, 1)
	if lost := (before - n.table.capacity) * entryBytes; lost < n.policies/2 {
		t.Errorf("the table has given %d bytes to policies of %d", lost, n.policies)
	}
}
