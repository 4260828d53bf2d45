// Package report holds the results of a benchmark run, and formats them as tables, JSON and plots.
//
// A row's statistics are medians over its rounds. A ratio to the echo is computed within each
// round, whose measurements are seconds apart, and the median is taken of those ratios. On a shared
// machine, a ratio of medians could compare a quiet minute with a busy one. Latency percentiles
// cover all rounds.
//
// [Report.Benchmarks] formats the rounds for benchstat, which compares two runs.
// [Report.WritePlots] draws plots.
//
// The package does not judge whether a result is good.
package report

import (
	"context"
	"encoding/json"
	"fmt"
	"os"
	"path/filepath"
	"slices"
	"time"

	"github.com/HdrHistogram/hdrhistogram-go"

	"github.com/stint-limiter/stint/bench/load"
	"github.com/stint-limiter/stint/bench/try"
)

// A Report is one run. Its JSON is what `--json` writes; Version rises when a field changes its
// meaning.
type Report struct {
	Version int       `json:"version"`
	Started time.Time `json:"started"`
	Command string    `json:"command"`
	Machine Machine   `json:"machine"`
	Callers int       `json:"callers"`
	Seed    uint64    `json:"seed"`
	Rows    []*Row    `json:"rows,omitempty"`
	Memory  []*Memory `json:"memory,omitempty"`
	// Skipped says why a server, or a row, is not there, by its name.
	Skipped map[string]string `json:"skipped,omitempty"`
}

// Version of the JSON. 2: rounds have their ratios, and rows a group.
const Version = 2

func New(ctx context.Context, command string, callers int, seed uint64) *Report {
	return &Report{
		Version: Version, Started: time.Now().Truncate(time.Second), Command: command, Machine: ThisMachine(ctx),
		Callers: callers, Seed: seed, Skipped: map[string]string{},
	}
}

type Row struct {
	// Group names the rows that were measured in turn, and is "" for the first group. Each group
	// has its own echo.
	Group    string  `json:"group,omitempty"`
	Workload string  `json:"workload"`          // uniform
	Keys     int     `json:"keys"`              //
	Batch    int     `json:"checks_a_request"`  //
	Open     float64 `json:"offered,omitempty"` // open loop: requests due per second; 0 is a closed loop
	// Share is Open as a percentage of Stint's closed-loop rate, or 0 if Open was given directly.
	Share   float64 `json:"share,omitempty"`
	Server  string  `json:"server"` // echo, redis, stint
	Nodes   int     `json:"nodes"`
	Procs   int     `json:"gomaxprocs,omitempty"` // of each process, where it was set
	Variant string  `json:"variant,omitempty"`    // flags of a server that are not its defaults
	Rounds  []Round `json:"rounds"`
	// Latency is of all rounds, in µs.
	Latency Latency `json:"latency_us"`
	// Slow is the share of the requests that took SlowAfter or longer, in percent.
	Slow float64 `json:"slow_percent,omitempty"`
	// Verdict is nil for a server that counts nothing.
	Verdict *load.Verdict `json:"verdict,omitempty"`
	Median  Stats         `json:"median"`
	// Wakes is how often a node detected a stall longer than its timers allow.
	Wakes uint64 `json:"wakes,omitempty"`
	// Error is the error of the first check that got no response.
	Error string `json:"error,omitempty"`
}

type Round struct {
	Seconds  float64 `json:"seconds"`
	Requests uint64  `json:"requests"`
	Checks   uint64  `json:"checks"`
	Admitted uint64  `json:"admitted"` // checks
	Unsent   uint64  `json:"unsent,omitempty"`
	Stats
	P50  float64           `json:"p50_us,omitempty"`
	P99  float64           `json:"p99_us"`
	Late float64           `json:"generator_late_p99_us,omitempty"`
	Via  map[string]uint64 `json:"via,omitempty"`
}

// Stats are the statistics of one round, or the medians of all rounds. 0 means unknown.
type Stats struct {
	Rate   float64 `json:"checks_per_second"` // excluding failed checks
	CPU    float64 `json:"server_us_per_check,omitempty"`
	OwnCPU float64 `json:"generator_us_per_check"`
	Allocs float64 `json:"allocations_per_check,omitempty"` // of all nodes
	// Ratios to what was measured seconds before or after in the same round.
	RateOf    float64 `json:"rate_to_echo,omitempty"`
	CPUOf     float64 `json:"server_cpu_to_echo,omitempty"`
	P99Of     float64 `json:"p99_to_echo,omitempty"`
	RateRedis float64 `json:"rate_to_redis,omitempty"`
	P99Redis  float64 `json:"p99_to_redis,omitempty"`
	// Bytes is the IP traffic between zones for each check, with --rtt or --loss. That of an idle
	// cluster counts for Redis too.
	Bytes float64 `json:"bytes_between_zones_per_check,omitempty"`

	Failed uint64 `json:"failed"` // checks, of all rounds together
}

func (f *Stats) each() []*float64 {
	return []*float64{&f.Rate, &f.CPU, &f.OwnCPU, &f.Allocs, &f.RateOf, &f.CPUOf, &f.P99Of, &f.RateRedis, &f.P99Redis, &f.Bytes}
}

// Latency has percentiles in µs.
type Latency struct {
	P50  float64 `json:"p50"`
	P90  float64 `json:"p90"`
	P99  float64 `json:"p99"`
	P999 float64 `json:"p999"`
	Max  float64 `json:"max"`
}

func NewLatency(h *hdrhistogram.Histogram) Latency {
	at := func(quantile float64) float64 { return us(h.ValueAtQuantile(quantile)) }
	return Latency{P50: at(50), P90: at(90), P99: at(99), P999: at(99.9), Max: us(h.Max())}
}

// NewRound builds a round from an interval and the CPU time that the servers and the generator used
// in it.
func NewRound(s load.Interval, servers, own time.Duration) Round {
	r := Round{
		Seconds: s.Elapsed.Seconds(), Requests: s.Requests, Checks: s.Checks, Admitted: s.Admitted, Unsent: s.Unsent,
		P50: us(s.Latency.ValueAtQuantile(50)), P99: us(s.Latency.ValueAtQuantile(99)), Stats: Stats{Rate: s.Rate(), Failed: s.Failed},
		Via: map[string]uint64{},
	}
	if n := float64(s.Checks - s.Failed); n > 0 {
		r.CPU, r.OwnCPU = us(servers.Nanoseconds())/n, us(own.Nanoseconds())/n
	}
	if s.Late != nil {
		r.Late = us(s.Late.ValueAtQuantile(99))
	}
	for v, n := range s.Via {
		if n > 0 {
			r.Via[load.Vias[v]] = n
		}
	}
	return r
}

func us(ns int64) float64 { return float64(ns) / 1e3 }

// Sum fills in Median of a row, and the ratios of its rounds; echo and redis are the rows of the
// same workload and group, or nil.
func (r *Row) Sum(echo, redis *Row) {
	for i := range r.Rounds {
		x := &r.Rounds[i]
		if e := echo.round(i); e != nil {
			x.RateOf = divide(x.Rate, e.Rate)
			x.CPUOf = divide(x.CPU, e.CPU)
			x.P99Of = divide(x.P99, e.P99)
		}
		if e := redis.round(i); e != nil {
			x.RateRedis, x.P99Redis = divide(x.Rate, e.Rate), divide(x.P99, e.P99)
		}
		r.Median.Failed += x.Failed
	}
	for i, to := range r.Median.each() {
		*to = median(r.known(func(x Round) float64 { return *x.each()[i] }))
	}
}

func (r *Row) round(i int) *Round {
	if r == nil || i >= len(r.Rounds) {
		return nil
	}
	return &r.Rounds[i]
}

// known returns a statistic of each round that has it.
func (r *Row) known(f func(Round) float64) []float64 {
	var v []float64
	for _, x := range r.Rounds {
		if n := f(x); n != 0 {
			v = append(v, n)
		}
	}
	return v
}

// divide returns a / b, or 0 (unknown) if b is 0.
func divide(a, b float64) float64 {
	if b == 0 {
		return 0
	}
	return a / b
}

// median returns the median of v, or 0 if v is empty.
func median(v []float64) float64 {
	if len(v) == 0 {
		return 0
	}
	v = slices.Sorted(slices.Values(v))
	return (v[(len(v)-1)/2] + v[len(v)/2]) / 2
}

// shares returns the fraction of the checks for each value of `via`.
func (r *Row) shares() map[string]float64 {
	n, sum := map[string]float64{}, 0.0
	for _, x := range r.Rounds {
		for via, k := range x.Via {
			n[via] += float64(k)
			sum += float64(k)
		}
	}
	for via := range n {
		n[via] /= sum
	}
	return n
}

// WriteFile writes a report as JSON, making the directory where it is missing.
func WriteFile(file string, r any) (err error) {
	defer try.Return(&err)
	b := try.Get(json.MarshalIndent(r, "", "  "))
	try.To(os.MkdirAll(filepath.Dir(file), 0o755))
	return os.WriteFile(file, append(b, '\n'), 0o644)
}

// ReadFile reads the report of a run. Files of another version are refused.
func ReadFile(file string) (*Report, error) {
	b, err := os.ReadFile(file)
	r := &Report{}
	if err == nil {
		err = json.Unmarshal(b, r)
	}
	if err != nil {
		return nil, fmt.Errorf("read a report: %s: %w", file, err)
	}
	if r.Version != Version {
		return nil, fmt.Errorf("read a report: %s has version %d, this program knows %d: measure again", file, r.Version, Version)
	}
	return r, nil
}
