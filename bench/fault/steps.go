package fault

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bench/load"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// This file has the steps that scenarios are made of. kill, stop and leave first tell the load, so
// that it sends the node no more checks.

func (s *Harness) sleep(d time.Duration) {
	load.Sleep(s.ctx, d)
	try.To(s.ctx.Err())
}

// rest sleeps for the given number of seconds in a full or a quick run.
func (s *Harness) rest(full, quick float64) { s.sleep(s.Of(span(full, quick))) }

// node returns the i-th initial node, rotated by the number of the run.
func (s *Harness) node(i int) *proc.Node { return s.cluster.Nodes[(i+s.Run)%s.row.Nodes] }

// hostsExcept returns the hosts of the initial nodes, without some.
func (s *Harness) hostsExcept(omitted ...int) (hosts []int) {
	for host := range s.row.Nodes {
		if !slices.Contains(omitted, host) {
			hosts = append(hosts, host)
		}
	}
	return hosts
}

// warmUp loads the cluster until the keys with small limits deny and all replicas are complete.
func (s *Harness) warmUp() {
	s.Step("under load")
	s.sleep(3 * time.Second)
	s.settle()
}

// idle pauses the load until the replicas have every admitted hit. That takes half a second, unless
// a node has stalled: it then drops its queued replication, which is resent up to a second later.
// The load stays paused.
func (s *Harness) idle() {
	s.Load.Pause()
	s.sleep(500 * time.Millisecond)
	s.awaitShortTimeouts()
	for range 5 {
		if before := s.row.Stalls; s.countStalls() == before {
			return
		}
		s.sleep(1500 * time.Millisecond)
	}
}

// awaitShortTimeouts waits for the end of a shortage of CPU, which the load can cause on a busy machine. The bounds of the
// next fault hold only with spare CPU. If the shortage lasts, the scenario goes on and is judged by them all the same.
func (s *Harness) awaitShortTimeouts() {
	_ = s.within(15*time.Second, func() error {
		for _, n := range s.cluster.Running() {
			if metrics, err := n.Metrics(s.ctx); err == nil && metrics["stint_timeout_factor"] > 1 {
				return fmt.Errorf("%s has lengthened its timeouts", n.Name)
			}
		}
		return nil
	})
}

// countStalls brings Row.Stalls up to date, and returns it.
func (s *Harness) countStalls() int {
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
func (s *Harness) kill(nodes ...*proc.Node) (from, till time.Duration) {
	for _, n := range nodes {
		s.Step("kill -9 " + n.Name)
		s.Load.Lose(n.Name)
	}
	from = s.Load.Now()
	_ = inParallel(len(nodes), func(i int) error { nodes[i].Kill(); return nil })
	for _, n := range nodes {
		s.crashes = append(s.crashes, crash{n.Name, s.Load.Now()})
	}
	return from, s.Load.Now()
}

// stop suspends a node (SIGSTOP). The node stopped between the two returned times.
func (s *Harness) stop(n *proc.Node) (from, till time.Duration) {
	s.Load.Lose(n.Name)
	from = s.Load.Now()
	try.To(n.Pause())
	return from, s.Load.Now()
}

// leave stops nodes with SIGTERM, all at once, and waits until they have ended. The row has failed
// if a node had to be killed or ended with an error.
func (s *Harness) leave(nodes ...*proc.Node) {
	s.Step("until " + nodes[0].Name + " has left")
	for _, n := range nodes {
		s.Load.Avoid(n.Name)
	}
	if err := inParallel(len(nodes), func(i int) error { return nodes[i].Stop(proc.StopTimeout) }); err != nil {
		s.row.fail("graceful shutdown failed: %v", err)
	}
}

// restart starts a node that has exited. Call serve afterward to add it to the load.
func (s *Harness) restart(n *proc.Node) {
	s.Step("starting " + n.Name)
	try.To(s.cluster.Restart(n))
}

// serve waits until nodes are ready, and adds each to the load. It returns how long that took.
func (s *Harness) serve(nodes ...*proc.Node) time.Duration {
	from := time.Now()
	for _, n := range nodes {
		try.To(s.within(proc.StartTimeout, func() error { return n.Ready(s.ctx) }))
		s.Load.Up(n.Name, n.Checks())
	}
	return time.Since(from)
}

// finish pauses the load and exhausts all keys. It first waits for leases to be returned, because
// the holder denies leased hits and the account would miss them.
func (s *Harness) finish() {
	s.Step("until all keys deny")
	s.Load.Pause()
	s.sleep(load.LeaseExpiry)
	try.To(s.Load.Finish(s.ctx, s.Keys))
	s.awaitShortTimeouts()
}

// useFreshKeys switches the load and the row to unused keys. The old keys are reported but not judged.
func (s *Harness) useFreshKeys() {
	old := s.Keys
	s.Keys = s.newKeys("fresh")
	s.Load.Use(s.Keys)
	s.later(func() { s.row.check(true, "%d over on keys from before the cut", s.Load.OverAt(old, forever)) })
}

// agree waits until all running nodes have the same ring, and each of them sees exactly the running
// nodes as alive.
func (s *Harness) agree() {
	s.Step("until all nodes agree")
	try.To(s.cluster.Agree(s.ctx))
}

// within polls f until it succeeds or d has passed, and returns its last error. It ends the
// scenario if the run is canceled.
func (s *Harness) within(d time.Duration, f func() error) error {
	ctx, cancel := context.WithTimeout(s.ctx, d)
	defer cancel()
	err := proc.Until(ctx, f)
	try.To(s.ctx.Err())
	return err
}

// These functions query the admin ports for the holders of keys and for metrics.

type explanation struct {
	Holder string
	Epoch  uint64
	Backup string
}

// explain queries a node for the holder and the replica of each key.
func (s *Harness) explain(n *proc.Node) ([]explanation, error) {
	all := make([]explanation, len(s.Keys))
	for i := range s.Keys {
		if err := proc.Call(s.ctx, http.MethodGet,
			n.AdminURL()+"/v1/explain?usage=false&key="+url.QueryEscape(s.Keys[i].storedName()), nil, &all[i]); err != nil {
			return nil, err
		}
	}
	return all, nil
}

// inParallel calls f for 0 to n-1 concurrently, and joins the errors.
func inParallel(n int, f func(i int) error) error {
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
func (s *Harness) agreeOnHolders(epochs bool) error {
	nodes := s.cluster.Running()
	views := make([][]explanation, len(nodes))
	if err := inParallel(len(nodes), func(i int) (err error) { views[i], err = s.explain(nodes[i]); return err }); err != nil {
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

// expectWithin polls f until it succeeds, and records how long that took after since. The row fails
// if it took longer than limit.
func (s *Harness) expectWithin(what string, since, limit time.Duration, f func() error) error {
	s.Step("until " + what)
	err := s.within(since+limit+5*time.Second-s.Load.Now(), f)
	took := s.Load.Now() - since
	if err != nil {
		s.row.fail("not %s after %s: %v", what, seconds(took), err)
	} else {
		s.row.check(took <= limit, "%s after %s", what, seconds(took))
	}
	return err
}

// awaitHolders waits until all nodes name the same holder for each key.
func (s *Harness) awaitHolders(since, limit time.Duration) {
	_ = s.expectWithin("one holder each", since, limit, func() error { return s.agreeOnHolders(true) })
}

// held returns the indexes of the keys that the node `by` holds, according to the node `source`.
func (s *Harness) held(by, source *proc.Node) map[int]bool {
	held := map[int]bool{}
	for i, e := range try.Get(s.explain(source)) {
		if e.Holder == by.Name {
			held[s.Keys[i].Index] = true
		}
	}
	return held
}

// settle waits until each key has one holder and all replicas are complete. If that takes too long,
// the row fails but the scenario continues.
func (s *Harness) settle() {
	s.Step("until replicas are complete")
	if err := s.within(15*time.Second, func() error {
		if err := s.agreeOnHolders(false); err != nil {
			return err
		}
		if n := s.cluster.Sum(s.ctx)["stint_backup_pending"]; n > 0 {
			return fmt.Errorf("%.0f replicas are incomplete", n)
		}
		return nil
	}); err != nil {
		s.row.fail("unsettled: %v", err)
	}
}

// awaitAllMembers waits until no node misses a member. Until then, nodes act as one side of a
// network partition, and admit less with on_split share or deny.
func (s *Harness) awaitAllMembers() {
	s.Step("until no member is missing")
	try.To(s.within(proc.StartTimeout, s.haveAllMembers))
}

// haveAllMembers returns an error if a node misses a member, or has not merged its counters yet.
func (s *Harness) haveAllMembers() error {
	for _, n := range s.cluster.Running() {
		metrics, err := n.Metrics(s.ctx)
		if err != nil {
			return err
		}
		// The metric has the number of reachable members and the number of all members. They
		// are equal if none is missing.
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
}

func seconds(d time.Duration) string { return strconv.FormatFloat(d.Seconds(), 'f', 1, 64) + " s" }
