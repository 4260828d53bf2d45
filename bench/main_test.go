package main

import (
	"bytes"
	"errors"
	"flag"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/valyala/fasthttp"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/stint-limiter/stint/bench/fault"
	"github.com/stint-limiter/stint/bench/load"
	"github.com/stint-limiter/stint/bench/try"
)

func TestEcho(t *testing.T) {
	send := func(body []byte) (int, []byte) {
		var ctx fasthttp.RequestCtx
		ctx.Request.SetBody(body)
		echo(&ctx)
		return ctx.Response.StatusCode(), ctx.Response.Body()
	}
	for _, n := range []int{1, 100} {
		q, err := msgpack.Marshal(map[string]any{"checks": make([]map[string]any, n)})
		if err != nil {
			t.Fatal(err)
		}
		var response struct {
			Decisions []struct {
				Allowed bool   `msgpack:"allowed"`
				Via     string `msgpack:"via"`
			} `msgpack:"decisions"`
		}
		status, body := send(q)
		if err := msgpack.Unmarshal(body, &response); status != 200 || err != nil || len(response.Decisions) != n ||
			!response.Decisions[n-1].Allowed || response.Decisions[0].Via != "holder" {
			t.Errorf("%d checks: status %d, %v, %+v; want 200, and each allowed by the holder", n, status, err, response)
		}
	}
	for _, bad := range []string{"", "\x80", "{}", "\x81\xa6checks\xc3"} {
		if status, _ := send([]byte(bad)); status != 400 {
			t.Errorf("%q: status %d, want 400", bad, status)
		}
	}
}

func TestPlan(t *testing.T) {
	plan := parsePlan(defaultPlan)
	if len(plan) != 9 {
		t.Fatalf("the plan has %d items, want 9", len(plan))
	}
	for _, text := range []string{fullPlan, variantPlan} {
		for _, it := range parsePlan(text) {
			if _, err := load.NewWorkload(it.name, it.batch, 64, 1); err != nil {
				t.Error(err)
			}
		}
	}
	if got, want := plan[7], (item{text: "uniform@50%", loadID: loadID{"uniform", 1}, percent: 50}); got != want {
		t.Errorf("got %+v, want %+v", got, want)
	}
	if it := parseItem("hot/100@2000"); it != (item{text: "hot/100@2000", loadID: loadID{"hot", 100}, rate: 2000}) {
		t.Errorf("parseItem() = %+v, want hot with batches of 100 at rate 2000", it)
	}
	for bad, says := range map[string]string{
		"uniform/0": "1 to 1000", "uniform/1001": "1 to 1000", "uniform/x": "want NAME", "uniform@": "want NAME",
		"uniform@0": "an open loop", "uniform@1.2.3": "an open loop",
		"uniform@-1": "want NAME", "uniform@NaN": "want NAME", "uniform@99999999": "10000000", "uniform@201%": "200%",
		"hot,uniform@50%": "before it", "uniform/100,uniform@50%": "before it", "uniform@5,uniform@50%": "before it",
	} {
		if err := try.Catch(func() { parsePlan(bad) }); err == nil || !strings.Contains(err.Error(), says) || !errors.Is(err, errUsage) {
			t.Errorf("%q: got %v, want %q", bad, err, says)
		}
	}
}

func TestUsage(t *testing.T) {
	for _, args := range []string{
		"", "fly", "run --callers 0", "run --duration 1ms", "run --arrivals never", "run --workloads unifrom",
		"run --workloads uniform:0", "run more",
		"run --nodes 0", "run --nodes 3,", "run --replication no", "run --leases on,on,of", "run --memory -1",
		"run --variant-workloads hot@50%", "run --servers ech0",
		"memory --keys 1", "memory --rate 0", "memory --keys 50000001", "memory --keys 50000000 --rate 1000",
		"memory --rest 1ms", "disk --duration 1s", "compare", "compare one", "compare one two three", "show", "show one two",
		"load --workload uniform@50%", "load --callers 0", "faults --runs 0",
		"faults --only clam", "faults --rate 0", "faults --callers 0", "echo --addr 0.0.0.0:7060", "cluster 3 4",
	} {
		if err := dispatch(t.Context(), strings.Fields(args)); !errors.Is(err, errUsage) {
			t.Errorf("bench %s = %v, want a usage error", args, err)
		}
	}
	if err := dispatch(t.Context(), []string{"run", "-h"}); !errors.Is(err, flag.ErrHelp) {
		t.Errorf("bench run -h = %v, want flag.ErrHelp", err)
	}
	var b bytes.Buffer
	printHelp(&b)
	for _, w := range commands() {
		if !strings.Contains(b.String(), "\n  "+w.name+" ") {
			t.Errorf("help has no %s", w.name)
		}
	}
}

func TestGroups(t *testing.T) {
	for _, c := range []struct {
		flags string
		want  []string
	}{
		{"", []string{""}},
		{"--nodes 3,1,5", []string{"", "1 node", "5 nodes"}},
		{"--nodes 3,1 --replication on,off --leases off,on", []string{"", "leases on", "replication off", "1 node"}},
		{"--nodes 3,1 --replication on,off --cross", []string{"", "replication off", "1 node", "1 node, replication off"}},
		{"--nodes 3,3 --replication off,off", []string{""}},
	} {
		o := &options{}
		f := new(flag.FlagSet)
		o.flags(f)
		if err := f.Parse(strings.Fields(c.flags)); err != nil {
			t.Fatal(err)
		}
		var got []string
		for i, g := range o.groups() {
			got = append(got, g.name)
			if (len(g.servers) == 4) != (i == 0) || (len(g.plan) == 9) != (i == 0) {
				t.Errorf("%s: group %d = %+v, want all servers and the whole plan only in the first", c.flags, i, g)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s: %q, want %q", c.flags, got, c.want)
		}
	}
	if got := (variant{3, [2]bool{true, true}}).args(); !slices.Equal(got, []string{"--replicas=0", "--leases=false"}) {
		t.Errorf("args() = %v, want --replicas=0 --leases=false", got)
	}
}

func TestGubernatorIsMeasuredWhereItIsNamed(t *testing.T) {
	for flags, want := range map[string]string{
		"":                                "echo,redis,redis-replica,stint",
		"--gubernator h:1":                "echo,redis,redis-replica,gubernator,stint",
		"--all --gubernator h:1":          "echo,echoes,redis,redis-replica,ratelimit,gubernator,stint",
		"--gubernator h:1 --servers echo": "echo",
	} {
		o := &options{}
		f := new(flag.FlagSet)
		o.flags(f)
		if err := f.Parse(strings.Fields(flags)); err != nil {
			t.Fatal(err)
		}
		o.check(f)
		if o.servers != want {
			t.Errorf("%s: %s, want %s", flags, o.servers, want)
		}
	}
}

func TestQuickKeepsExplicitFlags(t *testing.T) {
	o := &options{}
	f := new(flag.FlagSet)
	o.flags(f)
	if err := f.Parse([]string{"--quick", "--rounds", "2"}); err != nil {
		t.Fatal(err)
	}
	o.check(f)
	if o.rounds != 2 || o.duration != 500*time.Millisecond {
		t.Errorf("options = %+v, want 2 rounds of 500ms", o)
	}
}

// The help of integrations has the default that it uses, which is not that of run.
func TestDoorsNameTheirOwnDuration(t *testing.T) {
	f := flag.NewFlagSet("integrations", flag.ContinueOnError)
	f.Usage = func() {}
	_ = try.Catch(func() { integrationsCommand(t.Context(), f, []string{"-h"}) }) // it ends with flag.ErrHelp
	if d := f.Lookup("duration"); d.DefValue != d.Value.String() {
		t.Errorf("the help says %s, and it is %s", d.DefValue, d.Value)
	}
}

func TestFaultsAreChosen(t *testing.T) {
	o := &faultOptions{}
	f := new(flag.FlagSet)
	o.flags(f)
	if err := f.Parse([]string{"--quick", "--only", "rolling,calm", "--flags", "--patience 2"}); err != nil {
		t.Fatal(err)
	}
	o.check(f)
	if o.runs != 1 || len(o.of.Flags) != 2 {
		t.Errorf("options = %+v, want 1 run and 2 flags", o)
	}
	if some := o.chosen(); len(some) != 2 || some[0].Name != "rolling" {
		t.Errorf("chosen() = %+v, want 2 scenarios, starting with rolling", some)
	}
	o = &faultOptions{only: "split,pause-1"}
	if some := o.chosen(); len(some) != 10 || some[8].Name != "split-90-share" || some[9].Name != "pause-1" {
		t.Errorf("chosen() = %+v, want the 9 split scenarios and pause-1", some)
	}
	o = &faultOptions{}
	if all := o.chosen(); len(all) != len(fault.Scenarios()) {
		t.Errorf("chosen() = %+v, want all scenarios", all)
	}
	f = new(flag.FlagSet)
	o.flags(f)
	o.check(f)
	if o.runs != 3 {
		t.Errorf("options = %+v, want 3 runs", o)
	}
}
