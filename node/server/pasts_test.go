//go:build long

package server

import (
	"errors"
	"flag"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
)

// Package side explores orders of starts for nodes without data. This file does so for whole nodes with files.

var schedules = flag.Int("schedules", 1, "how many schedules to explore for each past and each slip")

// A campus runs nodes in simulated time. A host is a digit, and its node has no --name.
type campus struct {
	*testing.T
	rng     *rand.Rand
	network *simnet.Network
	nodes   map[rune]*Server
	disks   map[rune]string
	secret  []byte
}

func newCampus(t *testing.T, seed, stream uint64) *campus {
	return &campus{T: t, rng: rand.New(rand.NewPCG(seed, stream)), network: simnet.New(1),
		nodes: map[rune]*Server{}, disks: map[rune]string{}, secret: []byte("the secret of all clusters")}
}

func (s *campus) close() {
	s.stop("123456789")
	time.Sleep(2 * time.Minute) // for memberlist's last probes
}

func choose[T any](s *campus, choices ...T) T { return choices[s.rng.IntN(len(choices))] }

func (s *campus) start(hosts, join string) {
	s.Logf("start %s with --join %q", hosts, join)
	address := func(host rune) string { return "192.0.2." + string(host) }
	for _, host := range hosts {
		if s.disks[host] == "" {
			s.disks[host] = s.TempDir()
		}
		c := Config{Name: "host" + string(host), hasDefaultName: true, Network: s.network.Host(address(host)), Bind: address(host),
			AdminBind: address(host), Data: s.disks[host], Secret: s.secret, MaxLines: 1 << 16, Log: slog.New(slog.DiscardHandler)}
		for _, seed := range join {
			c.Join = append(c.Join, address(seed))
		}
		s.startWith(host, c)
	}
}

func (s *campus) startWith(host rune, c Config) {
	n, err := Start(c)
	if err != nil {
		s.Fatal(err)
	}
	s.nodes[host] = n
	time.Sleep(time.Millisecond) // start IDs are times
}

func (s *campus) stop(hosts string) {
	for _, host := range hosts {
		if n := s.nodes[host]; n != nil {
			n.Close()
			delete(s.nodes, host)
		}
	}
}

// run lets time pass, and restarts nodes as stint serve does.
func (s *campus) run(seconds int) {
	for range seconds {
		time.Sleep(time.Second)
		for host, n := range s.nodes {
			select {
			case err := <-n.Failed():
				if !errors.Is(err, ErrStartAgain) {
					s.Fatal(err)
				}
				s.Logf("host %c restarts by itself: %v", host, err)
				s.stop(string(host))
				s.startWith(host, n.c)
			default:
			}
		}
	}
}

const campusKeys = 20

// spend returns how many of an owner's keys still had their one hit.
func (s *campus) spend(host rune, owner string) (allowed int) {
	for i := range campusKeys {
		if d, _ := s.nodes[host].Allow(fmt.Sprint(owner, i), "1/24h"); d.Allowed {
			allowed++
		}
	}
	return allowed
}

// serve leaves counters, usage and a block that are named after their owner.
func (s *campus) serve(host rune, owner string) {
	s.run(4)
	s.spend(host, owner)
	if _, err := s.nodes[host].manager.Put(overrides.Record{Kind: overrides.Block, Key: owner}); err != nil {
		s.Fatal(err)
	}
	s.run(2)
}

// An ownedData is what a node has of the data that serve has left for an owner.
type ownedData struct{ Billed, Blocks, Exhausted int }

var allData = ownedData{Billed: campusKeys, Blocks: 1, Exhausted: campusKeys}

func (s *campus) wantData(host rune, owner string, want ownedData) {
	s.Helper()
	if got := s.dataOf(host, owner); got != want {
		s.Errorf("of %s, host %c has %+v; want %+v", owner, host, got, want)
	}
}

// wantNoTrial checks that the owner "test" is neither billed nor blocked. Its counters may have been added.
func (s *campus) wantNoTrial(host rune) {
	s.Helper()
	if got := s.dataOf(host, "test"); got.Billed > 0 || got.Blocks > 0 {
		s.Errorf("of a trial, host %c has %+v; want no usage and no block", host, got)
	}
}

func (s *campus) dataOf(host rune, owner string) (got ownedData) {
	n := s.nodes[host]
	for _, period := range n.History(s.Context(), &HistoryQuery{From: time.Now().Add(-time.Hour), To: time.Now()}).Periods {
		for _, row := range period.Entries {
			if strings.HasPrefix(row.Key, owner) {
				got.Billed += int(row.Hits)
			}
		}
	}
	got.Blocks = len(n.manager.OfKey(owner))
	got.Exhausted = campusKeys - s.spend(host, owner)
	return got
}

func (s *campus) copyDisk(to, from rune) {
	s.disks[to] = s.TempDir()
	if err := os.CopyFS(s.disks[to], os.DirFS(s.disks[from])); err != nil {
		s.Fatal(err)
	}
}

// pasts prepare the disk of host 7, while production runs on hosts 1 and 2.
var pasts = map[string]func(*campus) (belongs bool){
	"tried out alone": func(s *campus) bool {
		secret := s.secret
		s.secret = choose(s, nil, secret)
		s.start("7", "")
		s.serve('7', "test")
		s.secret = secret
		return false
	},
	"of another cluster": func(s *campus) bool {
		s.start("78", "78")
		s.serve('7', "test")
		return false
	},
	"copied to a clone": func(s *campus) bool {
		s.copyDisk('7', '1')
		s.copyDisk('8', '2')
		s.start("78", "78")
		s.serve('7', "test")
		return false
	},
	"restored": func(s *campus) bool {
		s.copyDisk('7', '1')
		return true
	},
	"shared with a predecessor": func(s *campus) bool {
		s.start("8", "")
		s.serve('8', "test")
		s.disks['7'] = s.disks['8']
		s.start("7", "")
		s.serve('7', "overlap")
		order := choose(s, "87", "78") // a deploy may be rolled back
		s.stop(order[:1])
		s.run(2)
		s.wantData(rune(order[1]), "test", allData)
		s.wantData(rune(order[1]), "overlap", allData)
		return false
	},
}

// join starts host 3 on the disk of host 7, and the empty host 4. Production may restart meanwhile.
func (s *campus) join(productionJoin string) {
	s.stop("78")
	s.disks['3'] = s.disks['7']
	starts := [][2]string{{"3", "1234"}, {"4", "1234"}}
	if choose(s, false, false, true) {
		s.stop("12")
		starts = append(starts, [2]string{"12", productionJoin})
	}
	for _, i := range s.rng.Perm(len(starts)) {
		s.start(starts[i][0], starts[i][1])
		s.run(choose(s, 0, 0, 1, 5))
	}
	s.run(25)
}

// To explore more:
//
//	go test ./node/server -tags long,fewpartitions -run TestEveryOrderOfStartsWithAPast -schedules 100
func TestEveryOrderOfStartsWithAPast(t *testing.T) {
	for past, prepare := range pasts {
		for seed := range *schedules {
			t.Run(fmt.Sprint(past, "/", seed), func(t *testing.T) {
				synctest.Test(t, func(t *testing.T) {
					s := newCampus(t, uint64(seed), uint64(len(past)))
					defer s.close()
					join := choose(s, "12", "123") // established or provisional
					s.start("12", join)
					s.serve('1', "production")
					belongs := prepare(s)
					s.join(join)

					s.wantData('1', "production", allData)
					s.wantNoTrial('1')
					newcomer := s.nodes['3']
					health := fmt.Sprint(newcomer.node.Obstacles(), newcomer.faults())
					isReported := strings.Contains(health, "set-aside")
					if isReported == belongs || !s.nodes['1'].isMember("host3") || !newcomer.node.Ready() {
						t.Errorf("the disk belongs to production: %v. Its node reports %s", belongs, health)
					}
				})
			})
		}
	}
}

// The empty host 4 takes the data of host 3 before production is up. Neither may get it back from the other.
func TestTwoNodesSetTheSameDataAsideOnce(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := newCampus(t, 0, 0)
		defer s.close()
		s.start("12", "12")
		s.serve('1', "production")
		pasts["of another cluster"](s)
		s.stop("1278")
		s.disks['3'] = s.disks['7']
		s.start("43", "1234")
		s.start("12", "12")
		s.run(25)

		s.wantData('1', "production", allData)
		s.wantNoTrial('1')
		for _, host := range "34" {
			aside, _ := filepath.Glob(filepath.Join(s.disks[host], "set-aside-*"))
			if isReady := s.nodes[host].node.Ready(); len(aside) != 1 || !isReady {
				t.Errorf("host %c has set files aside %d times, and is ready: %v; want once, and ready", host, len(aside), isReady)
			}
		}
	})
}
