package report

import (
	"bytes"
	"os"
	"path/filepath"
	"slices"
	"testing"
)

func TestPlots(t *testing.T) {
	r := example()
	// One more batch size, number of keys and of nodes, so that there is something to draw a curve of.
	for _, x := range []Row{
		{Workload: "uniform", Keys: 100_000, Batch: 100, Server: "stint", Nodes: 3},
		{Workload: "uniform:1m", Keys: 1_000_000, Batch: 100, Server: "stint", Nodes: 3},
		{Group: "1 node", Workload: "uniform", Keys: 100_000, Batch: 1, Server: "stint", Nodes: 1},
	} {
		x.Rounds = []Round{{Stats: Stats{Rate: 1000, CPU: 2}}}
		x.Sum(&Row{Rounds: []Round{{Stats: Stats{Rate: 2000, CPU: 1}}}}, nil)
		r.Rows = append(r.Rows, &x)
	}
	dir := filepath.Join(t.TempDir(), "plots")
	names, err := r.WritePlots(dir)
	want := []string{"cost-batch.svg", "cost-keys.svg", "cost-nodes.svg", "cpu-100.svg", "cpu.svg",
		"latency-uniform-1-50.svg", "throughput-100.svg", "throughput.svg", "variants.svg"}
	if err != nil || !slices.Equal(names, want) {
		t.Fatalf("WritePlots() = %v, %v; want %v", names, err, want)
	}
	for name, says := range map[string][]string{
		"throughput.svg": {"36", "stint", "redis", "uniform"}, "cpu.svg": {"24.75"}, "cost-batch.svg": {">100<"},
		"cost-keys.svg":            {">1000000<"},
		"latency-uniform-1-50.svg": {"(50 %)", "p99.9"}, "variants.svg": {"3 nodes", "1 node"},
	} {
		b, err := os.ReadFile(filepath.Join(dir, name))
		for _, text := range says {
			if err != nil || !bytes.Contains(b, []byte(text)) {
				t.Errorf("%s has no %q: %v\n%s", name, text, err, b)
			}
		}
	}
	if names, err := (&Report{}).WritePlots(dir); err != nil || len(names) != 0 {
		t.Errorf("WritePlots() of an empty report = %v, %v; want none", names, err)
	}
}
