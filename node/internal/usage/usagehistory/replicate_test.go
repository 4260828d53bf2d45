package usagehistory

import (
	"context"
	"fmt"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/usage"
)

// A cluster is histories that replicate to each other, in simulated time.
type cluster struct {
	t     *testing.T
	now   time.Time
	nodes []*clusterNode
	dead  []Member
	sent  int64 // allowed requests
}

type clusterNode struct {
	*History
	*Replicator
	source Source
}

func newCluster(t *testing.T, names ...string) *cluster {
	c := &cluster{t: t, now: monday.Add(-time.Minute)} // the first minutes cross a day
	for _, name := range names {
		c.start(name, "")
	}
	return c
}

func (c *cluster) start(name, path string) *clusterNode {
	h := newRun(name, path, DayKeys)
	h.runs[h.Self].Began, h.runs[h.Self].Through = c.now.Unix(), c.now.Unix()
	n := &clusterNode{h, NewReplicator(h, 1), sourceOf(h)}
	c.save(n)
	c.nodes = append(c.nodes, n)
	c.dead = slices.DeleteFunc(c.dead, func(m Member) bool { return m.Node == name })
	return n
}

func (c *cluster) save(n *clusterNode) {
	if err := n.SaveChanges(c.now); err != nil {
		c.t.Fatal(err)
	}
}

func (c *cluster) members() []Member {
	members := slices.Clone(c.dead)
	for _, n := range c.nodes {
		members = append(members, Member{RunID: n.Self, IsLive: true, Source: n.source})
	}
	return members
}

// serve lets each node allow one request in each of count slices.
func (c *cluster) serve(count int) {
	for range count {
		for _, n := range c.nodes {
			n.add(slice(c.now, "user=1", search, 1))
			c.sent++
		}
		c.now = c.now.Add(usage.SliceTime)
		for _, n := range c.nodes {
			n.Replicate(c.t.Context(), c.members(), c.now)
			c.save(n)
		}
	}
}

func (c *cluster) remove(name string) *clusterNode {
	i := slices.IndexFunc(c.nodes, func(n *clusterNode) bool { return n.Self.Node == name })
	n := c.nodes[i]
	c.nodes = slices.Delete(c.nodes, i, i+1)
	c.t.Cleanup(func() { _ = n.Close() })
	return n
}

func (c *cluster) stop(name string) {
	n := c.remove(name)
	n.mu.Lock()
	n.runs[n.Self].Ended, n.saving.dirty = true, true
	n.mu.Unlock()
	if err := n.HandOver(c.t.Context(), c.members(), c.now); err != nil {
		c.t.Fatal(err)
	}
	c.save(n)
	_ = n.Close()
}

func (c *cluster) crash(name string) {
	n := c.remove(name)
	_ = n.Close()
	c.dead = append(c.dead, Member{RunID: n.Self})
}

// expect checks the reports by each unit: how many requests they lack, and whose gaps they name.
func (c *cluster) expect(lost int64, gaps ...string) {
	c.t.Helper()
	sources := map[string]Source{}
	for _, n := range c.nodes {
		sources[n.Self.Node] = n.source
	}
	for _, u := range []Unit{Minute, Hour, Day, Month} {
		q := Query{From: monday.Add(-time.Hour), To: c.now, Each: true, Unit: u}
		r := q.Ask(c.t.Context(), c.now, sources, nil)
		var allowed int64
		for _, p := range r.Periods {
			for _, e := range p.Entries {
				allowed += e.Allowed
			}
		}
		var named []string
		for _, g := range r.Gaps {
			named = append(named, fmt.Sprintf("%s %s-%s", g.Node, g.From.Format(time.TimeOnly), g.To.Format(time.TimeOnly)))
		}
		if allowed != c.sent-lost || !slices.Equal(named, gaps) || r.Complete != (len(gaps) == 0) {
			c.t.Fatalf("by %v: %d allowed and the gaps %q, want %d and %q: %+v", u, allowed, named, c.sent-lost, gaps, r.Gaps)
		}
	}
}

func TestEveryMachineCanBeReplaced(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	for _, name := range []string{"a", "b", "c"} {
		c.serve(9)
		c.expect(0)
		c.stop(name)
		c.expect(0)
		c.start("new-"+name, "")
	}
	c.stop("new-a")
	c.stop("new-b")
	c.expect(0)
}

func TestACrashIsNamedWithItsPeriod(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.serve(30)
	c.crash("a")
	c.serve(2)
	c.expect(0, "a 00:01:30-00:01:40") // it may be serving behind a network partition
	c.start("a", "")                   // with an empty disk
	c.serve(6)
	c.expect(0, "a 00:01:30-00:01:46")

	// The replicas were restored, so the others can fail too, one after the other.
	c.crash("b")
	c.serve(1)
	c.crash("c")
	c.serve(1)
	c.expect(0, "a 00:01:30-00:01:46", "b 00:02:10-00:02:20", "c 00:02:15-00:02:20")
}

func TestLosingAllReplicasIsNamed(t *testing.T) {
	c := newCluster(t, "a", "b", "c")
	c.serve(13)
	replica := replicaNodes("a", c.members(), 2)[1].Node
	c.crash("a")
	c.crash(replica)
	c.serve(1)
	r := runQuery(t, c.now, Query{From: monday.Add(-time.Hour), To: c.now}, c.nodes[0].History)
	isLost := func(g Gap) bool {
		return g.Node == "a" && g.Reason == reasonLost && g.From.Equal(monday.Add(-time.Minute))
	}
	if r.Complete || !slices.ContainsFunc(r.Gaps, isLost) {
		t.Errorf("the gaps are %+v, want one for all usage of a", r.Gaps)
	}
}

func TestReplicasAndGapsSurviveARestartOfAll(t *testing.T) {
	dir := t.TempDir()
	c := newCluster(t)
	for _, name := range []string{"a", "b", "c"} {
		c.start(name, filepath.Join(dir, name))
	}
	c.serve(14)
	c.crash("a")
	c.dead = nil // the operator has forgotten it
	c.serve(1)
	c.stop("b")
	c.stop("c")
	c.start("b", filepath.Join(dir, "b"))
	c.start("c", filepath.Join(dir, "c"))
	c.serve(1)
	c.expect(0, "a 00:00:10-00:00:16")
	c.stop("b")
	c.expect(0, "a 00:00:10-00:00:16")
	c.stop("c")
}

func TestLargeBlocksAreReplicatedInChunks(t *testing.T) {
	c := newCluster(t, "a", "b")
	data, sent := bulk(bulkKeys)
	c.nodes[0].addBlock(t, Minute, c.now, data)
	c.now = c.now.Add(time.Minute)
	if size := c.nodes[0].bytes; size <= maxChunk {
		t.Fatalf("the block has %d bytes, want more than a chunk", size)
	}
	c.stop("a")
	c.sent = sent
	r := runQuery(t, c.now, Query{From: monday.Add(-time.Hour), To: c.now}, c.nodes[0].History)
	if listed, _ := hits(&r.Periods[0]); listed != c.sent || !r.Complete {
		t.Errorf("the replica has %d hits and the gaps %v, want %d and none", listed, r.Gaps, c.sent)
	}
}

func TestAMemberThatNeverAnnouncedItselfIsAGap(t *testing.T) {
	c := newCluster(t, "a", "mute")
	c.now = c.now.Add(usage.SliceTime)
	c.nodes[0].Replicate(t.Context(), c.members(), c.now)
	c.expect(0)
	c.remove("mute")
	c.serve(1)
	r := runQuery(t, c.now, Query{From: monday.Add(-time.Hour), To: c.now}, c.nodes[0].History)
	if len(r.Gaps) != 1 || r.Gaps[0].Node != "mute" {
		t.Errorf("the gaps are %+v, want one for that member", r.Gaps)
	}
}

func TestBlocksOfAnEarlierReleaseAreHandedOver(t *testing.T) {
	path := filepath.Join(t.TempDir(), "a.usage")
	c := newCluster(t, "b")
	file := &disk{path: path, node: "a", max: MaxFile, log: quiet}
	var blocks []block
	for u := range unitCount {
		id := blockID{Run: RunID{Node: "a"}, Unit: u, Start: u.startOf(c.now.Unix() - 60), Serial: 7}
		blocks = append(blocks, block{blockID: id, data: encode(&slice(c.now, "user=1", search, 5).Sums)})
	}
	if err := file.write(nil, blocks, &state{}, c.now); err != nil {
		t.Fatal(err)
	}
	_ = file.close()
	c.sent += 5
	c.start("a", path)
	c.serve(1)
	c.expect(0)
	c.stop("a")
	c.expect(0)
}

// The end of a minute starts both a round and a rollup.
func TestASliceIsRolledUpWhileItIsOffered(t *testing.T) {
	c := newCluster(t, "a", "b")
	c.serve(11)
	a, b := c.nodes[0], c.nodes[1]
	a.addSlice(slice(c.now, "user=1", search, 1))
	c.sent++
	c.now = c.now.Add(usage.SliceTime)
	receive := b.source
	b.source = func(ctx context.Context, r Request) (Response, error) {
		a.Maintain(c.now)
		return receive(ctx, r)
	}
	if a.Replicate(t.Context(), c.members(), c.now).HasMore {
		expectEqual(t, "the next round", a.Replicate(t.Context(), c.members(), c.now), Replication{IsDone: true})
	}
	c.crash("a")
	c.serve(1)
	c.expect(0, "a 00:00:00-00:00:05")
}

func TestARoundDoesNotGrowWithTheCluster(t *testing.T) {
	const size = 300
	c := newCluster(t)
	called := make([]bool, size)
	for i := range size {
		n := c.start(fmt.Sprint("n", i), "")
		receive := n.source
		n.source = func(ctx context.Context, r Request) (Response, error) {
			called[i] = true
			return receive(ctx, r)
		}
	}
	sender := c.nodes[0]
	round := func() (members int) {
		clear(called)
		sender.add(slice(c.now, "user=1", search, 1))
		c.now = c.now.Add(usage.SliceTime)
		sender.Replicate(t.Context(), c.members(), c.now)
		for _, wasCalled := range called {
			if wasCalled {
				members++
			}
		}
		return members
	}
	expectEqual(t, "the members that a new run calls", round(), size-1)
	expectEqual(t, "the members that it calls next", round(), 1)

	c.now = c.now.Add(announceEvery)
	began := c.now.Unix()
	for range size {
		if members := round(); members != 2 {
			t.Fatalf("a round has called %d members, want the replica and one other", members)
		}
	}
	for _, n := range c.nodes {
		if through := n.runs[sender.Self].Through; through <= began {
			t.Errorf("%s knows the run until %d, want a time after %d", n.Self.Node, through, began)
		}
	}
}
