package main

import (
	"cmp"
	"context"
	"flag"
	"fmt"
	"io"
	"os"
	"os/exec"
	"path/filepath"
	"regexp"
	"runtime"
	"strconv"

	"github.com/stint-limiter/stint/bench/embed"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/report"
	"github.com/stint-limiter/stint/bench/try"
)

const (
	// With maxEmbedKeys, a key has at most 8 digits, and a limiter takes about 1 GB.
	maxEmbedKeys   = 10_000_000
	maxEmbedRounds = 10_000
)

// embedCommand runs the benchmarks of package embed, and has benchstat compare the limiters with
// the first of them.
func embedCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	keys := f.Int("keys", 1_000_000, "number of `keys` in each limiter")
	rounds := f.Int("rounds", 10, "how many `turns` each limiter has under each load")
	parse(f, args, 0)
	usageErrorIf(*keys < 1 || *keys > maxEmbedKeys, "--keys is from 1 to %d", maxEmbedKeys)
	usageErrorIf(*rounds < 1 || *rounds > maxEmbedRounds, "--rounds is from 1 to %d", maxEmbedRounds)
	g := try.Get(proc.NewGroup())
	defer try.Finally(g.Close)
	binary := filepath.Join(g.Dir, "embed.test")
	try.Get(proc.Go(ctx, "", nil, "test", "-c", "-o", binary, "github.com/stint-limiter/stint/bench/embed"))
	results := try.Get(os.Create(filepath.Join(g.Dir, "figures")))
	defer results.Close()
	// Each limiter gets a process of its own, because its memory is the growth of the resident set.
	// In a shared process, what an earlier limiter releases late would count against a later one.
	for _, limiter := range embed.Limiters {
		cmd := exec.CommandContext(ctx, binary, "-test.run=^$", "-test.bench=Hit/^limiter="+regexp.QuoteMeta(limiter)+"$",
			"-test.benchtime=100000x", "-test.count", strconv.Itoa(*rounds),
			"-test.cpu", fmt.Sprintf("1,%d", runtime.GOMAXPROCS(0)), "-keys", strconv.Itoa(*keys))
		cmd.Stdout, cmd.Stderr = io.MultiWriter(results, os.Stderr), os.Stderr
		err := cmd.Run()
		try.To(cmp.Or(ctx.Err(), err))
	}
	fmt.Printf("%s\n\n%s", report.ThisMachine(ctx), benchstat(ctx, "-row", "/keys,/gomaxprocs", "-col", "/limiter", results.Name()))
}

// benchstat compares benchmark results; ~ marks a difference that may be noise. Its version is
// pinned with those of the linters.
func benchstat(ctx context.Context, args ...string) string {
	tools := filepath.Join(try.Get(proc.ModuleRoot(ctx)), ".ci", "tools.mod")
	return try.Get(proc.Go(ctx, "", proc.NoWorkspace, append([]string{"tool", "-modfile=" + tools, "benchstat"}, args...)...))
}
