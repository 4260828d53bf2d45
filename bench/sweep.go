package main

import (
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"os"
	"regexp"
	"slices"
	"strings"
	"time"

	"github.com/dustin/go-humanize"

	"github.com/stint-limiter/stint/bench/apps"
	"github.com/stint-limiter/stint/bench/report"
	"github.com/stint-limiter/stint/bench/sweep"
	"github.com/stint-limiter/stint/bench/try"
)

// sweepCommand times every interface on small and large inputs, and prints the worst rows first.
func sweepCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	stint := stintFlag(f)
	c := sweep.Config{Say: func(format string, args ...any) { fmt.Fprintf(os.Stderr, format+"\n", args...) }}
	grow := f.String("grow", "", "only grow these `dimensions`: "+strings.Join(dimensionNames(), ",")+" (default all)")
	only := f.String("only", "", "only time the works whose names match this regular `expression`")
	f.DurationVar(&c.Turn, "turn", 400*time.Millisecond, "how long to send each kind of request in a round")
	f.IntVar(&c.Rounds, "rounds", 3, "how many `turns` each size has")
	shown := f.Int("worst", 30, "how many `rows` to print")
	file := f.String("json", "", "save all rows in this `file`")
	parse(f, args, 0)
	usageErrorIf(c.Turn < 100*time.Millisecond, "--turn is at least 100ms")
	usageErrorIf(c.Rounds < 1, "--rounds is at least 1")
	usageErrorIf(*shown < 1, "--worst is at least 1")
	c.Dimensions = chooseDimensions(*grow)
	c.Only = try.Get(regexp.Compile(*only))
	usageErrorIf(!slices.ContainsFunc(sweep.Works(), func(w sweep.Work) bool { return c.Only.MatchString(w.Name) }), "--only matches no work")

	if err := apps.Missing(); err != nil {
		c.Say("leaving out Python and JavaScript: %v", err)
	} else {
		c.Frameworks = new(try.Get(apps.FetchFrameworks(ctx)))
	}
	c.Group, c.Stint = setUp(ctx, *stint)
	defer try.Finally(c.Group.Close)
	rows := try.Get(sweep.Run(ctx, c))
	if *file != "" {
		try.To(os.WriteFile(*file, try.Get(json.MarshalIndent(rows, "", " ")), 0o644))
	}
	printSweep(rows, *shown)
}

func dimensionNames() (names []string) {
	for _, d := range sweep.Dimensions {
		names = append(names, d.Name)
	}
	return names
}

func dimensionNamed(name string) sweep.Dimension {
	at := slices.Index(dimensionNames(), name)
	usageErrorIf(at < 0, "--grow takes %s", strings.Join(dimensionNames(), ", "))
	return sweep.Dimensions[at]
}

// chooseDimensions takes names with commas between them, or "" for all.
func chooseDimensions(names string) (chosen []sweep.Dimension) {
	if names == "" {
		return sweep.Dimensions
	}
	for name := range strings.SplitSeq(names, ",") {
		chosen = append(chosen, dimensionNamed(name))
	}
	return chosen
}

func printSweep(rows []sweep.Row, shown int) {
	table := report.Table{{"work", "input", "small", "large", "budget", "gap"}}
	overBudget := 0
	for i, r := range rows {
		if r.Failure != "" || r.Gap() > 1 {
			overBudget++
		}
		small, large := dimensionNamed(r.Dimension).Sizes()
		input := fmt.Sprintf("%s %s → %s", r.Dimension, humanize.Comma(int64(small)), humanize.Comma(int64(large)))
		switch {
		case r.Failure != "":
			table.Add(fmt.Sprintf("FAILED: %s, %s: %s", r.Work, input, r.Failure))
		case i < shown:
			table.Add(r.Work, input, seconds(r.Small), seconds(r.Large), seconds(r.Budget), fmt.Sprintf("%.1f", r.Gap()))
		}
	}
	fmt.Printf("%s\n%d of %d rows are over their budget.\n", table.Align(0, 1), overBudget, len(rows))
}

func seconds(d time.Duration) string { return humanize.SIWithDigits(d.Seconds(), 1, "s") }
