package roster

import (
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"time"
)

const (
	testSettle = time.Second
	testStep   = 100 * time.Millisecond
)

// A cluster is machines that exchange messages in simulated time.
type cluster struct {
	t       *testing.T
	rng     *rand.Rand
	now     time.Duration
	starts  uint64
	nodes   map[string]*node // those that run
	ended   map[string]Member
	sides   map[string]int  // by name; nodes reach each other if their sides are equal
	dead    map[string]bool // they and the others list each other as dead
	packets []packet
	// delay is the probability that a packet stays in the network for another step, and loss that it
	// is dropped.
	delay, loss float64
}

type node struct {
	*Machine
	id      uint64
	startID uint64
	leaving bool
}

type packet struct {
	from, to string
	startID  uint64
	message  *Message
}

// newCluster starts a node for each letter, and lets them found a roster.
func newCluster(t *testing.T, names string) *cluster {
	c := &cluster{t: t, rng: rand.New(rand.NewPCG(1, 1)), nodes: map[string]*node{}, ended: map[string]Member{}, sides: map[string]int{}}
	for _, name := range names {
		c.start(string(name), Roster{})
	}
	c.nodes[names[:1]].set(rosterOf(c.starts, names))
	c.run(time.Second)
	return c
}

func (c *cluster) names() []string { return slices.Sorted(maps.Keys(c.nodes)) }

func (c *cluster) start(name string, stored Roster) {
	c.starts++
	delete(c.ended, name)
	newOrigin := func() uint64 { c.starts++; return c.starts }
	c.nodes[name] = &node{Machine: NewMachine(Config{Self: name, Settle: testSettle, NewOrigin: newOrigin}, stored), id: 1, startID: c.starts}
}

// stop ends a node. The others see it as `as`.
func (c *cluster) stop(name string, as Member) {
	delete(c.nodes, name)
	c.ended[name] = as
}

// leave stops a node gracefully, and returns its roster.
func (c *cluster) leave(name string) Roster {
	n := c.nodes[name]
	n.leaving = true
	c.run(time.Second)
	c.stop(name, Member{Left: true})
	return n.roster
}

// membersOf returns what a node knows of the others.
func (c *cluster) membersOf(self string) Members {
	members := Members{}
	for name, m := range c.ended {
		if c.sides[name] == c.sides[self] {
			members[name] = m
		}
	}
	for name, n := range c.nodes {
		reaches := c.sides[name] == c.sides[self]
		members[name] = Member{ID: n.id, StartID: n.startID, Responds: reaches, Heard: reaches, Serving: true, Leaving: n.leaving && name == self,
			Dead: c.dead[name] != c.dead[self]}
	}
	return members
}

func (c *cluster) step() {
	c.now += testStep
	packets := c.packets
	c.packets = nil
	c.rng.Shuffle(len(packets), func(i, j int) { packets[i], packets[j] = packets[j], packets[i] })
	for _, p := range packets {
		switch to := c.nodes[p.to]; {
		case c.rng.Float64() < c.delay:
			c.packets = append(c.packets, p)
		case to != nil && c.sides[p.from] == c.sides[p.to] && c.rng.Float64() >= c.loss:
			to.Receive(p.from, p.startID, p.message)
		}
	}
	for _, name := range c.names() {
		n := c.nodes[name]
		n.FoundIfDue(c.membersOf(name), Start{Join: Join{Silent: 1}})
		n.Step(c.now, c.membersOf(name), func(to string, m *Message) { c.packets = append(c.packets, packet{name, to, n.startID, m}) })
	}
}

func (c *cluster) run(d time.Duration) {
	for end := c.now + d; c.now < end; {
		c.step()
	}
}

func (c *cluster) count(name string) Count {
	members := c.membersOf(name)
	return c.nodes[name].Count(members, members.responds)
}

// expect checks how each of some nodes counts its side.
func (c *cluster) expect(names string, ours, whole int, missing ...string) {
	c.t.Helper()
	for _, name := range names {
		if got := c.count(string(name)); got.Ours != ours || got.Whole != whole || !slices.Equal(got.Missing, missing) {
			c.t.Errorf("at %v, %c counts %+v; want %d of %d, without %v", c.now, name, got, ours, whole, missing)
		}
	}
}

func (c *cluster) cutOff(names string) {
	for _, name := range names {
		c.sides[string(name)] = 1
	}
}
