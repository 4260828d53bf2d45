package usagehistory

import (
	"strings"
	"testing"
)

func TestAGapKeepsItsEndUnderEachLaterName(t *testing.T) {
	for _, names := range []string{"a b c d", "d c b a", "a b a b"} {
		c, dir := newCluster(t), t.TempDir()
		first, later, _ := strings.Cut(names, " ")
		c.start(first, Path(dir, first))
		c.serve(2)
		c.crash(first)
		c.dead = nil // no node is left that has seen it
		for name := range strings.FieldsSeq(later) {
			c.start(name, Path(dir, name))
			c.serve(3)
			c.expect(0, first+" 23:59:10-23:59:16")
			c.stop(name)
		}
	}
}

func TestAReplicaIsImportedFromAllFilesThatHaveAPart(t *testing.T) {
	c, dir := newCluster(t, "peer"), t.TempDir()
	c.start("a", Path(dir, "a"))
	c.serve(2)
	c.stop("a")
	c.start("b", Path(dir, "b"))
	c.serve(40) // long enough to roll up the slices that the file of a has
	c.stop("peer")
	c.serve(1)
	c.stop("b")
	c.start("c", Path(dir, "c"))
	c.expect(0)
	c.serve(40)
	c.expect(0)
	c.stop("c")
}

// Each file names all runs of its cluster, but has the blocks of only some.
func TestTheFilesOfAWholeClusterAreImportedOneByOne(t *testing.T) {
	c, dir := newCluster(t), t.TempDir()
	names := strings.Fields("a b c d e")
	for _, name := range names {
		c.start(name, Path(dir, name))
	}
	c.serve(14)
	for _, n := range c.nodes {
		n.runs[n.Self].Ended = true
	}
	for _, n := range c.nodes {
		for _, other := range c.nodes {
			n.runs.learn(other.runs[other.Self])
		}
		n.saving.dirty = true
		c.save(n)
		mustSucceed(t, n.Close())
	}
	c.nodes = nil

	n := c.start("new", Path(t.TempDir(), "new"))
	for range 2 { // the second import adds nothing
		for _, name := range names {
			mustSucceed(t, n.Import(dir, name, c.now))
		}
		c.serve(1)
		c.expect(0)
	}
	c.stop("new")
}
