package provenance

import (
	"testing"
	"time"
)

// Origins and cluster IDs are times. The newcomers began at 7, and the clusters were founded at 9.

func brief(checks uint16) Service { return Service{Brief, checks} }

var long = Service{Long, 5000}

func newcomer(s Service) Node {
	return Node{State: State{Origin: 7, Content: Used, Service: s}, HasSeeds: true, UsesHashKey: true}
}

func cluster(s Service) Node {
	return Node{State: State{Content: Used, Service: s}, Cluster: 9, IsEstablished: true, IsServing: true, HasSeeds: true, UsesHashKey: true}
}

func (n Node) with(change func(*Node)) Node {
	change(&n)
	return n
}

func TestDecide(t *testing.T) {
	withRules := newcomer(brief(50)).with(func(n *Node) { n.HasEdits = true })
	standalone := Node{State: State{Origin: 8, Content: Used, Service: brief(50)}, IsServing: true, UsesHashKey: true}
	servedAlone := cluster(brief(50)).with(func(n *Node) { n.Cluster, n.IsEstablished = 0, false })
	empty := cluster(Service{}).with(func(n *Node) { n.Content = Empty })
	provisional := func(n *Node) { n.IsEstablished = false }
	otherKey := func(n *Node) { n.HashKey = 1 }
	unchecked := func(n *Node) { n.Content = Unchecked }
	meant := func(n *Node) { n.WasMeantToJoin = true }
	yieldedTo := func(at uint64) Node { return withRules.with(meant).with(func(n *Node) { n.YieldedToAt = at }) }
	edited := func(n *Node) { n.HasEdits = true }
	later := func(n *Node) { n.Origin = 10 }
	for name, c := range map[string]struct {
		self, other Node
		here, there Verdict
	}{
		"members that return":               {cluster(long).with(func(n *Node) { n.Cluster = 2 }), cluster(long), Belongs, Belongs},
		"nodes that had a wrong --join":     {servedAlone, servedAlone, Belongs, Belongs},
		"one of them has rules, too":        {withRules.with(meant), cluster(long), Yields, Pending},
		"two of them have":                  {withRules.with(meant).with(later), withRules.with(meant), Yields, Pending},
		"one of those has served more":      {withRules.with(meant).with(later).with(func(n *Node) { n.Service = long }), withRules.with(meant), Prevails, Pending},
		"the one that has yielded is back":  {yieldedTo(8), servedAlone, Prevails, Pending},
		"two are back, as a cluster":        {yieldedTo(8), cluster(brief(50)), Prevails, Pending},
		"a cluster from before that":        {yieldedTo(10), cluster(brief(50)), Yields, Pending},
		"a later one that has served long":  {yieldedTo(8), cluster(long), Yields, Pending},
		"an earlier node with rules":        {yieldedTo(11).with(later), withRules.with(meant), Yields, Pending},
		"such a node meets a trial":         {withRules.with(meant), withRules.with(later), Pending, Foreign},
		"its own cluster":                   {withRules.with(unchecked), cluster(long).with(func(n *Node) { n.Cluster = 7 }), Belongs, Belongs},
		"the same origin":                   {withRules, cluster(long).with(func(n *Node) { n.Origin = 7 }), Belongs, Belongs},
		"old files with its hash key":       {withRules, cluster(long).with(func(n *Node) { n.HashKey = 7 }), Belongs, Belongs},
		"an empty cluster, too early":       {withRules.with(unchecked), empty, Pending, Pending},
		"an empty cluster":                  {withRules, empty, Belongs, Belongs},
		"one with another hash key":         {withRules, empty.with(otherKey), Prevails, Pending},
		"a provisional one with that":       {withRules, empty.with(otherKey).with(provisional), Belongs, Belongs},
		"a cluster after a smoke test":      {newcomer(brief(30)), cluster(brief(1)), Prevails, Pending},
		"a provisional one after that":      {newcomer(brief(30)), cluster(brief(1)).with(provisional), Prevails, Pending},
		"a smoke test of 20 checks":         {newcomer(brief(21)), cluster(brief(20)), Prevails, Pending},
		"a cluster with one check more":     {newcomer(brief(65535)), cluster(brief(21)), Foreign, Pending},
		"a cluster with only an override":   {newcomer(brief(600)), cluster(brief(0)).with(edited), Foreign, Pending},
		"a push and a few checks":           {newcomer(brief(20)).with(edited), cluster(brief(1)), Foreign, Pending},
		"a cluster after a load test":       {newcomer(long), cluster(brief(65535)).with(edited), Prevails, Pending},
		"a cluster that has served long":    {newcomer(Service{Long, 65535}), cluster(long), Foreign, Pending},
		"a cluster that reads its history":  {newcomer(long), cluster(Service{}), Foreign, Pending},
		"a load test beside a cluster":      {newcomer(brief(65535)).with(later), cluster(brief(1)), Foreign, Pending},
		"long service beside a cluster":     {newcomer(long).with(later), cluster(brief(30)), Prevails, Pending},
		"a grown cluster, and a lost node":  {cluster(brief(50)).with(provisional).with(later), withRules.with(meant), Prevails, Pending},
		"two standalone nodes":              {newcomer(brief(50)), standalone, Belongs, Belongs},
		"one of them has rules":             {withRules, standalone, Yields, Pending},
		"the called one has rules":          {newcomer(brief(50)), standalone.with(func(n *Node) { n.HasEdits = true }), Belongs, Belongs},
		"one has another hash key":          {newcomer(brief(50)), standalone.with(otherKey), Yields, Pending},
		"but has not counted under it":      {newcomer(brief(50)).with(func(n *Node) { n.UsesHashKey = false }), standalone.with(otherKey), Belongs, Belongs},
		"one of them was only tried":        {newcomer(brief(4)), standalone, Foreign, Pending},
		"a node that waits for its members": {withRules, servedAlone, Foreign, Pending},
		"one that has just started alone":   {withRules, servedAlone.with(func(n *Node) { n.HasSeeds = false }), Yields, Pending},
		"two that start with rules":         {withRules.with(later), withRules, Yields, Pending},
		"the later one serves already":      {withRules, withRules.with(later).with(func(n *Node) { n.IsServing = true }), Yields, Pending},
		"rules beside a grown cluster":      {withRules, cluster(brief(50)).with(provisional).with(func(n *Node) { n.Origin = 8 }), Yields, Pending},
	} {
		here, _ := Decide(c.self, c.other)
		there, _ := Decide(c.other, c.self)
		if here != c.here || there != c.there {
			t.Errorf("%s: Decide() = %d, and %d on the other side; want %d and %d", name, here, there, c.here, c.there)
		}
	}
}

func TestASideHasTheServiceOfItsBusiestMember(t *testing.T) {
	if got, _ := Decide(newcomer(brief(300)), cluster(brief(1)), cluster(brief(100))); got != Foreign {
		t.Errorf("Decide() = %d, want Foreign", got)
	}
}

func TestTheChecksOfAllMembersAddUp(t *testing.T) {
	for want, counts := range map[Verdict][]int64{Foreign: {7, 7, 7}, Prevails: {7, 7, 6}} {
		var members []Node
		for _, checks := range counts {
			member := cluster(brief(uint16(checks)))
			member.State = member.HavingDecided(checks)
			members = append(members, member)
		}
		if got, _ := Decide(newcomer(brief(300)), members...); got != want {
			t.Errorf("after %v checks, Decide() = %d, want %d", counts, got, want)
		}
	}
	if got := (State{}).HavingDecided(256).Decided; got != smokeTest+1 {
		t.Errorf("256 checks are gossiped as %d, want %d", got, smokeTest+1)
	}
}

func TestFollow(t *testing.T) {
	node := func(origin uint64, content Content, cluster uint64) Node {
		return Node{State: State{Origin: origin, Content: content}, Cluster: cluster}
	}
	for name, c := range map[string]struct{ self, member, want Node }{
		"two empty nodes":                {node(0, Empty, 0), node(0, Empty, 0), node(0, Empty, 0)},
		"an empty node takes the origin": {node(0, Empty, 0), node(7, Used, 0), node(7, Used, 0)},
		"one with data takes none":       {node(0, Used, 0), node(7, Used, 0), node(0, Used, 0)},
		"the newcomer keeps it":          {node(7, Used, 0), node(0, Empty, 0), node(7, Used, 0)},
		"a node is back in its cluster":  {node(7, Unchecked, 0), node(0, Empty, 7), node(0, Used, 0)},
		"that cluster takes no origin":   {node(0, Empty, 7), node(7, Unchecked, 0), node(0, Used, 0)},
	} {
		if got := c.self.Follow(c.member); got != c.want.State {
			t.Errorf("%s: Follow() = %+v, want %+v", name, got, c.want.State)
		}
	}
}

func TestANodeThatFindsItsMembersIsNoNewcomer(t *testing.T) {
	alone, empty := Node{State: State{Origin: 7, Content: Used, WasMeantToJoin: true}}, Node{State: State{Content: Empty}}
	for _, got := range []State{alone.Follow(empty), empty.Follow(alone)} {
		if want := (State{Content: Used}); got != want {
			t.Errorf("Follow() = %+v, want %+v", got, want)
		}
	}
}

func TestServiceOf(t *testing.T) {
	for name, c := range map[string]struct {
		checks int64
		busy   time.Duration
		want   Service
	}{
		"a load test":    {5_000_000, time.Minute, brief(65535)},
		"a probe":        {999, 5 * time.Hour, brief(1024)},
		"an hour of use": {1000, time.Hour, Service{Long, 1024}},
		"a smoke test":   {20, time.Second, brief(20)},
	} {
		if got := ServiceOf(c.checks, c.busy); got != c.want {
			t.Errorf("%s: ServiceOf() = %+v, want %+v", name, got, c.want)
		}
	}
}
