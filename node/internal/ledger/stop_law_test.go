//go:build !race

package ledger

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/server"
)

var stopSeeds = flag.Uint64("stop-seeds", 10, "how many random deploys to run")

// stopLawPolicy has a rule for each thing that a running request can need from its node.
const stopLawPolicy = `name: api
client_ip: { trusted_proxies: [192.0.2.0/24, 198.51.100.0/24] }
attributes: { user: { header: X-User } }
key: [user]
rules:
  tokens:
    match: /tokens
    limits: [9000/month fixed_window, 1 concurrent max=9s]
    cost: { default: 1000, answer: { expr: response.tokens.total } }
  slots: { match: /slots, limits: [9000/month fixed_window, 1 concurrent max=9s] }
  polls: { match: /polls, limits: 9000/month fixed_window }
`

var stopLawPaths = []string{"/tokens", "/slots", "/polls"}

// A deploy stops some nodes while requests run, and starts them again.
type deploy struct {
	Requests []runningRequest
	Stops    []nodeStop
}

type runningRequest struct {
	Node   int
	Path   string
	Length time.Duration
	// IsSilent says that the response starts only at the end.
	IsSilent bool
	IsEnvoys bool
}

type nodeStop struct {
	Node  int
	After time.Duration
	// SuccessorAfter is when the next process starts, counted from the signal. With 0, it waits for the exit of all.
	SuccessorAfter time.Duration
	HasFullDisk    bool
	MovesData      bool
}

func generateDeploy(r *rand.Rand, nodes int) (d deploy) {
	upTo := func(limit time.Duration) time.Duration {
		return time.Duration(1+r.Int64N(limit.Milliseconds())) * time.Millisecond
	}
	stopsAll, overlaps := r.IntN(3) > 0, r.IntN(2) == 0
	for i, node := range r.Perm(nodes) {
		if i > 0 && !stopsAll {
			break
		}
		stop := nodeStop{Node: node, After: upTo(3 * time.Second)}
		if overlaps {
			stop.SuccessorAfter = upTo(12 * time.Second)
		} else {
			stop.HasFullDisk, stop.MovesData = r.IntN(5) == 0, r.IntN(3) == 0
		}
		d.Stops = append(d.Stops, stop)
	}
	longest := 27 * time.Second // what a node waits for while nothing else serves
	if overlaps {
		longest = 70 * time.Second
	}
	paths := stopLawPaths[r.IntN(len(stopLawPaths)):]
	for range r.IntN(16) {
		d.Requests = append(d.Requests, runningRequest{
			Node: r.IntN(nodes), Path: paths[r.IntN(len(paths))], Length: upTo(longest), IsSilent: r.IntN(2) == 0, IsEnvoys: r.IntN(6) == 0,
		})
	}
	return d
}

// A stopOutcome has all that callers and operators can observe, by its description.
type stopOutcome map[string]string

// A planned stop changes nothing, in any order, also of all nodes. What a restart has lost, the new process says.
//
// Two clusters get the same requests and commands. In one, nodes stop meanwhile.
//
// Exceptions: a request that outlasts the wait of its node is cut, and costs what it has delivered. Reports have a gap
// for a time in which a gateway has had no node.
func TestAPlannedStopChangesNothing(t *testing.T) {
	t.Parallel()
	for seed := *firstSeed; seed < *firstSeed+*stopSeeds; seed++ {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			r := rand.New(rand.NewPCG(seed, 11))
			nodes := 1 + r.IntN(3)
			d := generateDeploy(r, nodes)
			t.Logf("%d nodes, %+v", nodes, d)
			want, _ := runDeploy(t, nodes, deploy{Requests: d.Requests})
			got, reportsLoss := runDeploy(t, nodes, d)
			mayLose := slices.ContainsFunc(d.Stops, func(s nodeStop) bool { return s.HasFullDisk })
			if reportsLoss && !mayLose {
				t.Error("health reports a loss, although every disk has worked")
			}
			for _, what := range slices.Sorted(maps.Keys(want)) {
				if got[what] != want[what] && (!reportsLoss || strings.HasPrefix(what, "response")) {
					t.Errorf("%s is %s, and %s without the stops", what, got[what], want[what])
				}
			}
		})
	}
}

func runDeploy(t *testing.T, nodes int, d deploy) (outcome stopOutcome, reportsLoss bool) {
	outcome = stopOutcome{}
	runStopping(t, nodes, func(s *stopping) {
		s.push(stopLawPolicy)
		time.Sleep(time.Second)
		responses := make([]string, len(d.Requests))
		for i, r := range d.Requests {
			address := s.proxyOf(r.Node)
			if r.IsEnvoys {
				address = fmt.Sprintf("%s:%d", s.nodes[r.Node].ip, 9000+i)
				s.serve(address, s.processed(s.nodes[r.Node], http.HandlerFunc(slowModel)))
			}
			s.streams.Go(func() {
				url := fmt.Sprintf("http://%s%s?for=%v&silent=%v", address, r.Path, r.Length, r.IsSilent)
				response, body := s.request(http.MethodPost, url, fmt.Sprint("user", i))
				responses[i] = fmt.Sprint(response.StatusCode, " with the last event: ", strings.Contains(body, "message_stop"))
			})
		}
		time.Sleep(100 * time.Millisecond)
		s.deploy(d.Stops, func() { s.put(s.nodes[0], "/v1/blocks", fields{"key": "user=mallory"}) })
		s.streams.Wait()
		time.Sleep(30 * time.Second) // until the usage is booked

		for i := range nodes {
			_, text := s.request(http.MethodGet, "http://"+s.nodes[i].address(server.DefaultPort+server.AdminOffset)+"/metrics", "")
			reportsLoss = reportsLoss || strings.Contains(text, `stint_cluster_warning{cause="lost-counters"} 1`)
		}
		blocked, _ := s.request(http.MethodPost, "http://"+s.proxyOf(0)+"/polls", "mallory")
		outcome["the status of a blocked caller"] = blocked.Status
		for i := range d.Requests {
			user := fmt.Sprint("user", i)
			outcome["response to "+user] = responses[i]
			hits, _ := s.billed(0, user)
			outcome["the bill of "+user] = fmt.Sprint(hits)
		}
		var gaps []string
		hasGateway := slices.ContainsFunc(d.Requests, func(r runningRequest) bool { return r.IsEnvoys })
		for _, gap := range s.report(0).Gaps {
			if !hasGateway || !strings.HasPrefix(gap.Reason, "no node was running") {
				gaps = append(gaps, gap.Reason)
			}
		}
		outcome["the list of gaps"] = fmt.Sprintf("%q", gaps)
		for i, r := range d.Requests {
			user := fmt.Sprint("user", i)
			next, _ := s.request(http.MethodPost, "http://"+s.proxyOf(0)+r.Path, user)
			outcome["the next request of "+user] = fmt.Sprint(next.StatusCode, ", left: ", next.Header.Get("X-RateLimit-Remaining"))
		}
	})
	return outcome, reportsLoss
}

// deploy calls change when the disks are full, just before the first signal.
func (s *stopping) deploy(stops []nodeStop, change func()) {
	var emptyDisks []func()
	for _, stop := range stops {
		if stop.HasFullDisk {
			emptyDisks = append(emptyDisks, s.failSaves(stop.Node))
		}
	}
	change()
	var all sync.WaitGroup
	for _, stop := range stops {
		old := s.nodes[stop.Node]
		old.close = func() error { return nil }
		all.Go(func() {
			time.Sleep(stop.After)
			_ = old.Stop(5 * time.Second)
		})
		if stop.SuccessorAfter > 0 {
			all.Go(func() {
				time.Sleep(stop.After + stop.SuccessorAfter)
				began := time.Now()
				s.start(stop.Node)
				if took, drainLeft := time.Since(began), max(6*time.Second-stop.SuccessorAfter, 0); took > drainLeft+5*time.Second {
					s.t.Errorf("the successor of n%d has waited %v, want seconds after the drain", stop.Node, took)
				}
			})
		}
	}
	all.Wait()
	for _, empty := range emptyDisks {
		empty()
	}
	for _, stop := range stops {
		if stop.MovesData {
			s.moveData(fmt.Sprint("n", stop.Node))
		}
		if stop.SuccessorAfter == 0 {
			s.start(stop.Node)
		}
	}
	s.waitReady()
}

// failSaves makes a node unable to replace its files, with unfinished ones that it cannot remove.
func (s *stopping) failSaves(index int) (repair func()) {
	name := fmt.Sprint("n", index)
	var obstacles []string
	for _, kind := range []datafile.Kind{datafile.Snapshot, datafile.Overrides} {
		obstacle := kind.Path(s.dataOf(name), name) + ".new"
		if err := os.MkdirAll(filepath.Join(obstacle, "content"), 0o700); err != nil {
			s.t.Fatal(err)
		}
		obstacles = append(obstacles, obstacle)
	}
	return func() {
		for _, obstacle := range obstacles {
			os.RemoveAll(obstacle)
		}
	}
}

// moveData copies a node's files to another path, as to a new disk.
func (s *stopping) moveData(name string) {
	dataOf, moved := s.dataOf, s.dataOf(name)+"-moved"
	if err := os.CopyFS(moved, os.DirFS(dataOf(name))); err != nil {
		s.t.Fatal(err)
	}
	s.dataOf = func(other string) string {
		if other == name {
			return moved
		}
		return dataOf(other)
	}
}

func TestAKillLeavesAGapOnlyForCostsThatAreUnknown(t *testing.T) {
	t.Parallel()
	for path, wantsComplete := range map[string]bool{"/polls": true, "/slots": true, "/tokens": false} {
		runStopping(t, 1, func(s *stopping) {
			s.push(stopLawPolicy)
			s.streams.Go(func() { s.request(http.MethodPost, "http://"+s.proxyOf(0)+path+"?for=25s&silent=true", "ann") })
			time.Sleep(100 * time.Millisecond)
			atKill := s.data + "/at-kill"
			s.streams.Go(func() {
				time.Sleep(supervisorsKill)
				if err := os.CopyFS(atKill, os.DirFS(s.dataOf("n0"))); err != nil {
					t.Error(err)
				}
			})
			s.terminate(0)
			s.streams.Wait()
			s.dataOf = func(string) string { return atKill }
			s.startAll()
			if hits, isComplete := s.billed(0, "ann"); isComplete != wantsComplete || (isComplete && hits != 1) {
				t.Errorf("after a kill during %s, ann is billed %d hits, complete: %v; want complete: %v, and then 1 hit", path, hits, isComplete, wantsComplete)
			}
		})
	}
}

func TestReportsHaveAGapUntilThePredecessorsRequestsHaveEnded(t *testing.T) {
	t.Parallel()
	runStopping(t, 1, func(s *stopping) {
		s.stream(s.proxyOf(0), "ann", 2*time.Minute, true)
		s.streams.Go(func() {
			time.Sleep(time.Minute)
			if _, isComplete := s.billed(0, "ann"); isComplete {
				t.Error("the successor's report is complete, although a request still runs")
			}
			if response, _ := s.request(http.MethodPost, "http://"+s.proxyOf(0), "ann"); response.StatusCode != http.StatusTooManyRequests {
				t.Errorf("the successor answers %d, want 429, because the running request has the only slot", response.StatusCode)
			}
		})
		s.deploy([]nodeStop{{SuccessorAfter: time.Second}}, func() {})
		s.streams.Wait()
		time.Sleep(15 * time.Second)
		s.expectSettled(0, "ann", wholeStream)
	})
}

// n1 hands its counters to n0, and loses contact with it before its requests end.
func TestUndeliveredSettlementsWaitForTheNextStart(t *testing.T) {
	t.Parallel()
	runStopping(t, 2, func(s *stopping) {
		const users = 8
		for i := range users {
			s.stream(s.proxyOf(1), fmt.Sprint("user", i), 12*time.Second, true)
		}
		s.streams.Go(func() {
			time.Sleep(10 * time.Second)
			s.cut(s.nodes[0], s.nodes[1])
			s.cut(s.nodes[1], s.nodes[0])
		})
		s.streams.Go(func() {
			time.Sleep(3 * time.Second)
			s.terminate(0)
		})
		s.terminate(1)
		s.streams.Wait()
		s.heal()
		s.startAll()
		time.Sleep(time.Second)
		for i := range users {
			s.expectCounter(0, fmt.Sprint("user", i), wholeStream)
		}
	})
}
