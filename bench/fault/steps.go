package fault

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bench/load"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// These steps of a story stop, start and kill nodes. kill, stop and leave tell the load first, so
// that it sends the node no more checks.

func (s *Stage) sleep(d time.Duration) {
	load.Sleep(s.ctx, d)
	try.To(s.ctx.Err())
}

// rest waits for so many seconds, in a quick run for fewer.
func (s *Stage) rest(full, quick float64) { s.sleep(s.Of(span(full, quick))) }

// node returns the i-th of the nodes that the story began with. Each run counts from another node.
func (s *Stage) node(i int) *proc.Node { return s.cluster.Nodes[(i+s.Run)%s.row.Nodes] }

// begin loads the cluster until the keys of few hits deny, and all copies are whole.
func (s *Stage) begin() {
	s.Step("under load")
	s.sleep(3 * time.Second)
	s.settle()
}

// idle pauses the load until the replicas have all that was admitted. That takes half a second,
// unless a node has stood still: such a node drops the copies that waited for it, and they come
// again up to a second later. The load stays paused.
func (s *Stage) idle() {
	s.Load.Pause()
	s.sleep(500 * time.Millisecond)
	for range 5 {
		if before := s.row.Stalls; s.countStalls() == before {
			return
		}
		s.sleep(1500 * time.Millisecond)
	}
}

// countStalls brings Row.Stalls up to date, and returns it.
func (s *Stage) countStalls() int {
	for _, n := range s.cluster.Running() {
		if metrics, err := n.Metrics(s.ctx); err == nil {
			stalls := int(metrics["stint_wakes_total"])
			s.row.Stalls += stalls - s.stalls[n.PID()]
			s.stalls[n.PID()] = stalls
		}
	}
	return s.row.Stalls
}

// kill ends nodes as a crash does, all at once. They died between the two returned times.
func (s *Stage) kill(nodes ...*proc.Node) (from, till time.Duration) {
	for _, n := range nodes {
		s.Step("kill -9 " + n.Name)
		s.Load.Lose(n.Name)
	}
	from = s.Load.Now()
	together(len(nodes), func(i int) error { nodes[i].Kill(); return nil })
	for _, n := range nodes {
		s.crashes = append(s.crashes, crash{n.Name, s.Load.Now()})
	}
	return from, s.Load.Now()
}

// stop suspends a node (SIGSTOP). The node stopped between the two returned times.
func (s *Stage) stop(n *proc.Node) (from, till time.Duration) {
	s.Load.Lose(n.Name)
	from = s.Load.Now()
	try.To(n.Pause())
	return from, s.Load.Now()
}

// leave stops nodes with SIGTERM, all at once, and waits until they have ended. The row has failed
// if a node had to be killed or ended with an error.
func (s *Stage) leave(nodes ...*proc.Node) {
	s.Step("until " + nodes[0].Name + " has left")
	for _, n := range nodes {
		s.Load.Avoid(n.Name)
	}
	if err := together(len(nodes), func(i int) error { return nodes[i].Stop(proc.StopTimeout) }); err != nil {
		s.row.fail("it does not end well: %v", err)
	}
}

// restart starts a node again that has ended. Call serve after it: the load only asks nodes that
// are ready.
func (s *Stage) restart(n *proc.Node) {
	s.Step("starting " + n.Name)
	try.To(s.cluster.Restart(n))
}

// serve waits until nodes are ready, and adds each to the load. It returns how long that took.
func (s *Stage) serve(nodes ...*proc.Node) time.Duration {
	from := time.Now()
	for _, n := range nodes {
		try.To(s.within(proc.StartTimeout, func() error { return n.Ready(s.ctx) }))
		s.Load.Up(n.Name, n.Checks())
	}
	return time.Since(from)
}

// finish pauses the load, and then spends what is left of all keys. It first waits until no hits
// are on loan, because the holder denies these, and the account would miss them.
func (s *Stage) finish() {
	s.Step("until all keys deny")
	s.Load.Pause()
	s.sleep(load.Lending)
	try.To(s.Load.Finish(s.ctx, s.Keys))
}

// fresh has the row be about new keys, which nobody has asked for yet. The old ones are only told of.
func (s *Stage) fresh() {
	old := s.Keys
	s.Keys = s.newKeys("fresh")
	s.Load.Use(s.Keys)
	s.later(func() { s.row.note(true, "%d over on keys from before the cut", s.Load.OverAt(old, forever)) })
}

// agree waits until all running nodes have the same ring, and each of them sees exactly the running
// nodes as alive.
func (s *Stage) agree() {
	s.Step("until all nodes agree")
	try.To(s.cluster.Agree(s.ctx))
}

// within calls f until it succeeds or the time is over. It returns the last error of f, and ends
// the story if the run is over.
func (s *Stage) within(d time.Duration, f func() error) error {
	ctx, cancel := context.WithTimeout(s.ctx, d)
	defer cancel()
	err := proc.Until(ctx, f)
	try.To(s.ctx.Err())
	return err
}

// These functions read what nodes say on their admin ports: who holds a key, and the metrics.

type explanation struct {
	Holder string
	Epoch  uint64
	Backup string
}

// explain asks a node for the holder and the replica of each key.
func (s *Stage) explain(n *proc.Node) ([]explanation, error) {
	all := make([]explanation, len(s.Keys))
	for i := range s.Keys {
		if err := proc.Call(s.ctx, http.MethodGet, n.AdminURL()+"/v1/explain?usage=false&key="+url.QueryEscape(s.Keys[i].counted()), nil, &all[i]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// together calls f for each of n at the same time, and joins the errors.
func together(n int, f func(i int) error) error {
	errs := make([]error, n)
	var wg sync.WaitGroup
	for i := range n {
		wg.Go(func() { errs[i] = f(i) })
	}
	wg.Wait()
	return errors.Join(errs...)
}

// agreeOnHolders returns an error if two nodes name different holders for a key. With epochs, they
// must name the same epoch too.
func (s *Stage) agreeOnHolders(epochs bool) error {
	nodes := s.cluster.Running()
	views := make([][]explanation, len(nodes))
	if err := together(len(nodes), func(i int) (err error) { views[i], err = s.explain(nodes[i]); return err }); err != nil {
		return err
	}
	for k := range s.Keys {
		for i := range nodes {
			a, b := views[0][k], views[i][k]
			if a.Holder == "" || a.Holder != b.Holder || (epochs && a.Epoch != b.Epoch) {
				return fmt.Errorf("%s says that %q holds %s at epoch %d, %s that %q does at %d",
					nodes[0].Name, a.Holder, s.Keys[k].Name, a.Epoch, nodes[i].Name, b.Holder, b.Epoch)
			}
		}
	}
	return nil
}

// soon waits until f succeeds, and notes what holds then, and how long it took since a moment. The
// row has failed if that was longer than `most`.
func (s *Stage) soon(what string, since, most time.Duration, f func() error) error {
	s.Step("until " + what)
	err := s.within(since+most+5*time.Second-s.Load.Now(), f)
	took := s.Load.Now() - since
	if err != nil {
		s.row.fail("not %s after %s: %v", what, seconds(took), err)
	} else {
		s.row.note(took <= most, "%s after %s", what, seconds(took))
	}
	return err
}

// holders waits until all nodes name the same holder for each key.
func (s *Stage) holders(since, most time.Duration) {
	s.soon("one holder each", since, most, func() error { return s.agreeOnHolders(true) })
}

// held returns the places (Key.At) of the keys that the node `by` holds. It asks the node `says`
// for them.
func (s *Stage) held(by, says *proc.Node) map[int]bool {
	held := map[int]bool{}
	for i, e := range try.Get(s.explain(says)) {
		if e.Holder == by.Name {
			held[s.Keys[i].At] = true
		}
	}
	return held
}

// settle waits until each key has one holder, and each replica has a complete copy. If this takes
// too long, the row has failed, but the story still goes on.
func (s *Stage) settle() {
	s.Step("until copies are whole")
	if err := s.within(15*time.Second, func() error {
		if err := s.agreeOnHolders(false); err != nil {
			return err
		}
		if n := s.cluster.Sum(s.ctx)["stint_backup_pending"]; n > 0 {
			return fmt.Errorf("%.0f copies are not whole", n)
		}
		return nil
	}); err != nil {
		s.row.fail("unsettled: %v", err)
	}
}

// missNobody waits until no node misses a member. Before that, nodes act as one side of a split,
// and grant less with on_split share or deny.
func (s *Stage) missNobody() {
	s.Step("until nobody is missing")
	try.To(s.within(proc.StartTimeout, func() error {
		for _, n := range s.cluster.Running() {
			metrics, err := n.Metrics(s.ctx)
			if err != nil {
				return err
			}
			// the number of members that the node hears, and the number of all; they are equal if
			// it misses none
			values := map[float64]bool{}
			for name, v := range metrics {
				if strings.HasPrefix(name, "stint_split_members{") {
					values[v] = true
				}
			}
			if len(values) != 1 {
				return fmt.Errorf("%s misses members", n.Name)
			}
		}
		return nil
	}))
}

func seconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', 1, 64) + " s" }
