package main

import (
	"context"
	"errors"
	"flag"
	"fmt"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bench/load"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/report"
	"github.com/stint-limiter/stint/bench/try"
)

// loadCommand sends load to servers that are already running. Their CPU time is unknown, so it is
// not shown.
func loadCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	o := &options{}
	o.flagsOf(f, "callers", "arrivals", "seed", "json")
	o.rounds = 1
	addrs := f.String("addr", "127.0.0.1:7070", "comma-separated addresses of the cluster's nodes, which are called in turn")
	text := f.String("workload", "uniform", "workload to send; see help")
	f.DurationVar(&o.duration, "duration", 10*time.Second, "duration of the load")
	parse(f, args, 0)
	o.check(f)
	it := parseItem(*text)
	usageErrorIf(it.percent > 0, "--workload %s: the closed loop's rate is not known here; say requests per second, %s@2000", it.text, it.name)
	list := strings.Split(*addrs, ",")
	m := newMeasurement(ctx, o, commandLine(f, args), warmUpTime+o.duration)
	m.testbed = &testbed{ctx: ctx, o: o, servers: []*server{{name: "stint", nodes: len(list),
		target: try.Get(load.Native.Open(o.callers, list...)), counts: true}}}
	m.item(ctx, it)
	m.progress.Close()
	show(m.rep, o.json)
}

func newWorkload(name string, batch, callers int, seed uint64) *load.Workload {
	w, err := load.NewWorkload(name, batch, callers, seed)
	usageErrorIf(err != nil, "%v", err)
	return w
}

const (
	usageCallers = 64
	usagePrefix  = "user="
	// maxUsageDuration keeps the whole load within the minute that /v1/top covers.
	maxUsageDuration = 40 * time.Second
)

func usageCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	keys := f.Int("keys", 1_000_000, "number of `keys`, with a Zipf distribution")
	nodes := f.Int("nodes", 3, "how many `nodes`")
	duration := f.Duration("duration", 20*time.Second, "how long, 40s at most")
	stint := stintFlag(f)
	parse(f, args, 0)
	usageErrorIf(*duration <= 0 || *duration > maxUsageDuration || *nodes < 1,
		"--duration is at most %v, --nodes at least 1", maxUsageDuration)
	w := newWorkload("mixed:"+strconv.Itoa(*keys), 1, usageCallers, 1)
	g, binary := setUp(ctx, *stint)
	defer try.Finally(g.Close)
	cl := try.Get(g.StartCluster(ctx, proc.ClusterConfig{Binary: binary, Nodes: *nodes, Args: []string{"--data", g.Dir}}))
	s := try.Get(load.NewSession(try.Get(load.Native.Open(usageCallers, cl.Checks()...)), w, usagePrefix, usageCallers))
	defer s.Close()
	memory := func() string {
		var all []string
		for _, n := range cl.Nodes {
			all = append(all, strconv.FormatUint(try.Get(n.RSS())>>20, 10))
		}
		return strings.Join(all, ", ") + " MB"
	}
	before := memory()
	t := s.Closed(ctx, *duration)
	try.To(errors.Join(ctx.Err(), t.Err))
	fmt.Println(report.ThisMachine(ctx))
	fmt.Printf("%d checks in %.0f s, %d admitted, %d failed. Memory of a node: %s before, %s after\n\n",
		t.Checks, t.Elapsed.Seconds(), t.Admitted, t.Failed, before, memory())
	wrong := 0
	for _, page := range []struct{ name, path string }{{"STINT TOP", "/v1/top"}, {"STINT USAGE", "/v1/usage?since=1h"}} {
		var reported struct {
			usageList
			Periods []usageList
		}
		try.To(proc.Call(ctx, http.MethodGet, "http://"+cl.Nodes[len(cl.Nodes)-1].Admin()+page.path, nil, &reported))
		if len(reported.Periods) > 0 {
			reported.usageList = reported.Periods[0]
		}
		wrong += reported.compare(page.name, s)
	}
	if wrong > 0 {
		try.To(errors.New("FAILED: the reported usage differs from what was sent"))
	}
}

// A usageList is a report of the busiest keys, with a bound on all others.
type usageList struct {
	Entries []struct {
		Key                          string
		Allowed, Denied, Hits, Error uint64
		HitsError                    uint64 `json:"hits_error"`
	}
	Unseen     uint64
	UnseenHits uint64 `json:"unseen_hits"`
}

// compare prints the list beside what was sent, and returns the number of keys that it gets wrong.
func (reported *usageList) compare(name string, s *load.Session) (wrong int) {
	sent := func(key uint32) (allowed, denied, hits uint64) {
		requested, admitted := s.Account.Of(key)
		each := uint64(s.Workload.TermsOf(key).Hits)
		return admitted / each, (requested - admitted) / each, admitted
	}
	var table report.Table
	table.Add(name, "allowed", "sent", "denied", "sent", "hits", "sent", "error")
	listed := map[uint32]bool{}
	for i, e := range reported.Entries {
		k, err := strconv.ParseUint(strings.TrimPrefix(e.Key, usagePrefix), 10, 32)
		if err != nil || k >= uint64(s.Workload.Keys) { // never sent
			wrong++
			continue
		}
		listed[uint32(k)] = true
		allowed, denied, hits := sent(uint32(k))
		if e.Allowed > allowed || e.Denied > denied || e.Hits > hits || e.Allowed+e.Denied+e.Error < allowed+denied ||
			e.Hits+e.HitsError < hits {
			wrong++
		}
		if i < 5 || i == len(reported.Entries)-1 {
			table.Add(e.Key, e.Allowed, allowed, e.Denied, denied, e.Hits, hits, fmt.Sprintf("%d, %d hits", e.Error, e.HitsError))
		}
	}
	var missing uint64 // the highest request count of an unlisted key
	for k := range uint32(s.Workload.Keys) {
		if allowed, denied, hits := sent(k); !listed[k] {
			missing = max(missing, allowed+denied)
			if allowed+denied > reported.Unseen || hits > reported.UnseenHits {
				wrong++
			}
		}
	}
	fmt.Print(table.Align(0))
	fmt.Printf("%d keys are listed. Any other one had at most %d requests, it says, and really %d. "+
		"Beyond the stated error: %d keys\n\n", len(reported.Entries), reported.Unseen, missing, wrong)
	return wrong
}
