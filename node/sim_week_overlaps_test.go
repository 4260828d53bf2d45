//go:build !race

package node

import (
	"errors"
	"fmt"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/transport"
)

// The events of a week in which a name or an address does not say who a node is.

// deadTime is how long gossip takes to declare a member dead.
const deadTime = 12 * time.Second

func (w *week) isNormal() bool { return len(w.isFar)+w.absent+w.vacancies == 0 }

// checkOneMajority asks every node, and checks that only one side decides with on_split deny.
func (w *week) checkOneMajority() {
	deciding := map[bool][]string{}
	for _, x := range w.readyNodes() {
		if w.ask(x, w.newKey(), 1, transport.SplitDeny).Via != transport.ViaUnavailable {
			deciding[w.isFar[x.name]] = append(deciding[w.isFar[x.name]], x.name)
		}
	}
	if len(deciding) > 1 {
		w.errorf("TWO MAJORITIES: %v and %v", deciding[false], deciding[true])
	}
}

// obeyWarning runs the command that a node prints if its limits are off, and reports whether there was one.
func (w *week) obeyWarning(host string) bool {
	for _, warning := range w.get(host).Warnings() {
		if _, names, found := strings.Cut(warning.Text, "run: stint forget "); found {
			w.forget(host, strings.Fields(names)...)
			return true
		}
	}
	return false
}

func (w *week) forget(host string, names ...string) {
	w.logf("EVENT: stint forget %v at %s", names, host)
	for _, name := range names {
		if err := w.get(host).Forget(name); err != nil {
			w.errorf("%v", err)
		}
	}
}

// startAs starts a node under a given name on a new machine, and returns its host.
func (w *week) startAs(name string, far bool) string {
	host := w.addMachine(far, false)
	w.logf("EVENT: start another %s on %s", name, host)
	w.nodeNames[host] = name
	w.startAndWait(host)
	return host
}

// addNamesake "restarts" a node of the main side on the far side.
func (w *week) addNamesake(host string) {
	time.Sleep(deadTime)
	w.namesakes = append(w.namesakes, w.startAs(w.get(host).Name(), true))
	time.Sleep(3 * noticeTime)
}

// awaitExits does what `stint serve` does with fatal errors, and checks that exactly the nodes on these hosts exit.
func (w *week) awaitExits(hosts ...string) {
	if len(hosts) == 0 {
		return
	}
	var exited []string
	w.during(&w.mainMayFail, 0, func() {
		for end := w.now() + replaceTime; w.now() < end; time.Sleep(20 * time.Millisecond) {
			for _, x := range w.live() {
				if len(x.members.Fatal()) == 0 {
					continue
				}
				err := <-x.members.Fatal()
				w.logf("FATAL at %s: %v", x.name, err)
				w.crash(x, false)
				if _, startsAgain := errors.AsType[*members.LaterStartError](err); startsAgain {
					time.Sleep(20 * time.Millisecond)
					w.startOn(x.name)
				} else {
					exited = append(exited, x.name)
					delete(w.machines, x.name)
				}
			}
		}
	})
	if slices.Sort(exited); !slices.Equal(exited, slices.Sorted(slices.Values(hosts))) {
		w.errorf("EXITS: the nodes on %v have exited, want those on %v", exited, hosts)
	}
}

// replaceBoth loses a machine while a deploy has stopped another node, and starts two nodes with new names.
func (w *week) replaceBoth(stopped, lost string) (newest string) {
	w.logf("EVENT: stop %s, lose %s, and replace both", stopped, lost)
	w.mayLoseCounters = true
	w.leave(w.get(stopped))
	w.crash(w.get(lost), true)
	delete(w.machines, stopped)
	delete(w.machines, lost)
	for range 2 {
		newest = w.addMachine(false, false)
		w.startAndWait(newest)
	}
	time.Sleep(deadTime)
	return newest
}

func (w *week) loseInMidDeploy(stopped, lost string) {
	w.during(&w.mainMayFail, replaceTime, func() { w.obeyWarning(w.replaceBoth(stopped, lost)) })
}

// reuseAddress loses a machine, and starts a second cluster with the same secret at its address for a while.
func (w *week) reuseAddress(host string) {
	w.settle(maxSettleTime)
	w.lose(host)
	time.Sleep(deadTime)
	w.logf("EVENT: another cluster gets the address of %s", host)
	hosts := []string{host, w.unusedHosts[0]}
	var otherCluster []*simNode
	for _, at := range hosts {
		w.data, w.seeds = "", hosts
		otherCluster = append(otherCluster, w.start(at, false))
		w.mu.Lock()
		delete(w.up, at)
		w.mu.Unlock()
		time.Sleep(2 * noticeTime) // the first cluster calls while this node has none
	}
	time.Sleep(deadTime)
	w.restart(w.running()[0], func() {}) // its --join leads to both clusters
	time.Sleep(deadTime)
	for _, cluster := range [][]*simNode{w.live(), otherCluster} {
		x := cluster[0]
		isWarned := slices.ContainsFunc(x.Warnings(), func(w health.Finding) bool { return w.Cause == health.OtherCluster })
		if got := x.members.View().CountLive(); got != len(cluster) || !isWarned {
			w.errorf("MERGED: %s has %d members and warns of %v, want %d and the other cluster", x.name, got, x.Warnings(), len(cluster))
		}
	}
	for _, x := range otherCluster {
		w.crash(x, true)
	}
	w.replace(host, false)
}

func TestAMachineIsLostInMidDeploy(t *testing.T) {
	t.Run("the printed command", func(t *testing.T) {
		inWeek(t, 1, 3, false, func(w *week) { w.loseInMidDeploy("a", "b") })
	})
	t.Run("only the lost one is named", func(t *testing.T) {
		inWeek(t, 1, 3, false, func(w *week) {
			w.during(&w.mainMayFail, 4*noticeTime, func() {
				newest := w.replaceBoth("a", "b")
				w.wantWarning(w.get(newest), "missing-members", "count nothing")
				w.forget(newest, "b")
			})
		})
	})
}

func TestANamesakeMakesNoSecondMajority(t *testing.T) {
	inWeek(t, 1, 3, false, func(w *week) {
		w.keepingCounters(func() {
			w.partition("a")
			w.addNamesake("b")
			w.checkLimits()
			w.wantWarning(w.get("a"), "missing-members", "count nothing", "The new b", "stint forget b c")
			w.repair()
		})
	})
}

func TestNamesakesOnBothSides(t *testing.T) {
	inWeek(t, 1, 5, false, func(w *week) {
		w.partition("d", "e")
		w.addNamesake("a")
		w.checkLimits()
		w.startAs("e", false)
		w.hasGivenUp = true
		w.namesakes = append(w.namesakes, "e") // the majority has replaced it
		time.Sleep(3 * noticeTime)
		w.checkLimits()
	})
}

func TestTwoReplacedNodesReturnTogether(t *testing.T) {
	inWeek(t, 1, 5, false, func(w *week) {
		w.partition("d", "e")
		w.startAs("d", false)
		w.startAs("e", false)
		w.hasGivenUp = true
		w.namesakes = []string{"d", "e"}
		time.Sleep(3 * noticeTime)
		w.checkLimits()
	})
}

// Only an operator can tell two lost machines from a network partition. Two killed processes need none.
func TestNamesakesReplaceMostMembers(t *testing.T) {
	for _, areLost := range []bool{true, false} {
		t.Run(fmt.Sprint("lost ", areLost), func(t *testing.T) {
			inWeek(t, 1, 3, false, func(w *week) {
				w.mayLoseCounters = true
				time.Sleep(noticeTime) // an exit is certain only if it closes a connection, which a new cluster may lack
				w.during(&w.mainMayFail, 4*noticeTime, func() {
					time.Sleep(7 * time.Millisecond) // between two heartbeats
					for _, name := range []string{"b", "c"} {
						w.crash(w.get(name), areLost)
						delete(w.machines, name)
					}
					w.startAs("b", false)
					w.startAs("c", false)
					time.Sleep(noticeTime)
					if asks := w.obeyWarning("a"); asks != areLost {
						w.errorf("a asks for an operator: %v, want %v", asks, areLost)
					}
				})
			})
		})
	}
}

// A StatefulSet without volumes replaces pods under their names, at new addresses.
func TestNamesakesReplaceHalfOfTheMembers(t *testing.T) {
	for _, half := range [][]string{{"a"}, {"c", "d"}} {
		for _, end := range []string{"stopped", "lost"} {
			t.Run(fmt.Sprint(len(half), " ", end), func(t *testing.T) {
				inWeek(t, 1, 2*len(half), false, func(w *week) {
					w.mayLoseCounters = len(half) > 1
					w.during(&w.mainMayFail, 4*noticeTime, func() {
						if end == "stopped" {
							w.stopTogether(half...)
						}
						for _, name := range half {
							if end == "lost" {
								w.crash(w.get(name), true)
							}
							delete(w.machines, name)
						}
						for _, name := range half {
							w.startAs(name, false)
						}
					})
				})
			})
		}
	}
}

func TestAReplacedHalfThatStillRunsIsNoMajority(t *testing.T) {
	inWeek(t, 1, 4, false, func(w *week) {
		w.during(&w.mainMayFail, 4*noticeTime, func() {
			w.partition("c", "d")
			w.startAs("c", false)
			w.startAs("d", false)
		})
		w.namesakes = []string{"c", "d"}
		w.checkOneMajority()
	})
}

func TestTheLastNodeRestartsAlone(t *testing.T) {
	inWeek(t, 1, 3, true, func(w *week) {
		w.seeds = w.running()
		w.keepingCounters(func() {
			w.scaleDown("c")
			w.scaleDown("b")
			w.during(&w.mainMayFail, 30*time.Second, func() {
				w.leave(w.get("a"))
				w.data = w.machines["a"].disk
				w.start("a", false)
			})
		})
		w.checkLimits()
		w.scaleUp()
	})
}

func (w *week) stopTogether(hosts ...string) {
	var stops sync.WaitGroup
	for _, host := range hosts {
		x := w.get(host)
		stops.Go(func() { w.leave(x) })
	}
	stops.Wait()
}

// startWithJoin starts nodes on their disks. Each letter of join is a host.
func (w *week) startWithJoin(join string, hosts ...string) {
	for _, host := range hosts {
		w.data = w.machines[host].disk
		w.seeds = strings.Split(join, "")
		w.start(host, false)
	}
	time.Sleep(30 * time.Second)
}

func TestSomeNodesReturnFromAFullStop(t *testing.T) {
	for join, outlook := range map[string]string{"ab": "Start those nodes", "abcde": "count nothing"} {
		t.Run("--join "+join, func(t *testing.T) {
			inWeek(t, 1, 5, true, func(w *week) {
				w.mayLoseCounters = true
				w.during(&w.mainMayFail, 4*noticeTime, func() {
					w.stopTogether(w.running()...)
					w.startWithJoin(join, "a", "b")
					via := w.ask(w.get("a"), w.newKey(), 1, transport.SplitDeny).Via
					if decides := via != transport.ViaUnavailable; decides != (join == "ab") {
						w.errorf("a decides: %v, want that only if the others were taken out of --join", decides)
					}
					w.wantWarning(w.get("a"), "missing-members", "restarted without c, d, e", outlook, "stint forget c d e")
					w.obeyWarning("a")
					for _, name := range []string{"c", "d", "e"} {
						delete(w.machines, name)
					}
				})
			})
		})
	}
}

func TestAShorterJoinMakesNoSecondMajority(t *testing.T) {
	inWeek(t, 1, 5, true, func(w *week) {
		w.partition("d", "e")
		w.stopTogether("d", "e")
		w.startWithJoin("de", "d", "e")
		w.checkOneMajority()
	})
}

func TestASecondClusterReusesAnAddress(t *testing.T) {
	inWeek(t, 1, 3, false, func(w *week) { w.keepingCounters(func() { w.reuseAddress("c") }) })
}

// The restarted side founds a cluster with a new ID.
func TestAMajorityRestartsWithoutDisksDuringAPartition(t *testing.T) {
	inWeek(t, 1, 5, false, func(w *week) {
		w.partition("d", "e")
		w.during(&w.mainMayFail, 5*noticeTime, func() {
			for _, name := range w.onSide(false) {
				w.crash(w.get(name), false)
			}
			for _, name := range w.onSide(false) {
				w.startOn(name)
			}
		})
		w.checkOneMajority()
		w.during(&w.mainMayFail, 0, w.repair)
	})
}
