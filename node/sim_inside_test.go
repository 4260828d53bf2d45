package node

import (
	"fmt"
	"strings"
	"time"
)

// decidesFor reports whether the node decides for a partition.
func (x *simNode) decidesFor(p int) bool { return x.routes[p].Load().here() }

// underReplicated returns how many partitions of this node have no full replica on another member.
func (x *simNode) underReplicated() int {
	c := make(chan int, 1)
	x.queue.runInLoop(func(lp *loop) { c <- lp.machine.Counts().UnderReplicated })
	select {
	case n := <-c:
		return n
	case <-x.stopped:
		return 0
	}
}

// blockLoop makes the node's loop stall for a while.
func (x *simNode) blockLoop(d time.Duration) { x.queue.runInLoop(func(*loop) { time.Sleep(d) }) }

// describePartition returns what the node's machine knows of a partition.
func (x *simNode) describePartition(p int) string {
	e, _ := x.explainPartition(p)
	rt := x.routes[p].Load()
	return fmt.Sprintf("%+v, route %v %s epoch %d", e, rt.kind, rt.holderName, rt.epoch)
}

// describeView returns the node's view of the members.
func (x *simNode) describeView() string {
	var b strings.Builder
	for _, m := range x.members.View().Members {
		fmt.Fprintf(&b, "%s (start %d, %v, serving %v, leaving %v, ring %x) ", m.Name, m.StartID, m.State, m.Serving, m.Leaving, m.RingID)
	}
	return b.String()
}

// logged reports whether a node has logged a line with these words.
func (s *sim) logged(name, words string) bool { return s.logs(name, words) > 0 }

// logs returns how many such lines there are.
func (s *sim) logs(name, words string) (n int) {
	s.trace.mu.Lock()
	defer s.trace.mu.Unlock()
	for _, line := range s.trace.entries {
		if strings.Contains(line, "    "+name+": ") && strings.Contains(line, words) {
			n++
		}
	}
	return n
}
