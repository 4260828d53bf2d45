// Package sweep times what users do with Stint, through each interface, to find what is slow.
//
// It begins with an input that is small in every respect, and then makes one [Dimension] after another a hundred times
// as large. Every [Work] is timed at every size, because the gaps are where nobody expected a dependency.
//
// Each time has a budget. A person or a scraper waits a fixed time. A request may take a fifth more CPU than with the
// small input, and some more for each byte of its body. A row's gap is its time divided by its budget.
package sweep

import (
	"cmp"
	"context"
	"regexp"
	"slices"
	"time"

	"github.com/stint-limiter/stint/bench/apps"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// A Config describes a sweep.
type Config struct {
	Group *proc.Group
	// Stint is the binary. The client packages are always those of the checkout.
	Stint string
	// Frameworks run the applications. If it is nil, the sweep leaves out the Python and JavaScript packages.
	Frameworks *apps.Frameworks
	Dimensions []Dimension
	Only       *regexp.Regexp // selects works by their names
	Turn       time.Duration  // how long to send one kind of request
	Rounds     int
	Say        func(format string, args ...any)
}

// A Work is one thing that users do through one interface.
type Work struct {
	Name string
	// patience is how long its user would wait. It is 0 for a request, which is measured in CPU time.
	patience time.Duration
	prepare  preparation
}

// A preparation returns a function that does a work once and returns its time, and one that frees what it needed.
type preparation func(ctx context.Context, w *world) (measure func() time.Duration, free func())

// A Row is the result of one work when one dimension grows.
type Row struct {
	Work         string
	Dimension    string
	Small, Large time.Duration // medians
	Budget       time.Duration
	// Failure says why the work could not be done at the large size, or is "".
	Failure string `json:",omitempty"`
}

// Gap returns how many times its budget the work took.
func (r Row) Gap() float64 { return float64(r.Large) / float64(r.Budget) }

// Works returns all works, in the order in which they run.
func Works() []Work {
	return slices.Concat(policyCommands(), integrations(), packages(), adminRoutes(), nodeCommands(), lifeOfANode())
}

// Run returns a row for each work and dimension, the worst first.
func Run(ctx context.Context, c Config) (rows []Row, err error) {
	defer try.Return(&err)
	works := slices.DeleteFunc(Works(), func(w Work) bool {
		return !c.Only.MatchString(w.Name) || (c.Frameworks == nil && needsFrameworks(w))
	})
	small := newWorld(ctx, &c, "small", smallSize)
	defer small.close()
	for _, d := range c.Dimensions {
		affected := slices.DeleteFunc(slices.Clone(works), d.skips)
		if len(affected) > 0 {
			rows = append(rows, c.grow(ctx, small, d, affected)...)
		}
	}
	slices.SortStableFunc(rows, func(a, b Row) int {
		return cmp.Or(cmp.Compare(b.Failure, a.Failure), cmp.Compare(b.Gap(), a.Gap()))
	})
	return rows, nil
}

func (c *Config) grow(ctx context.Context, small *world, d Dimension, works []Work) (rows []Row) {
	c.Say("%s: preparing", d.Name)
	large := newWorld(ctx, c, d.Name, d.large())
	defer large.close()
	for i, work := range works {
		c.Say("%s: %s (%d of %d)", d.Name, work.Name, i+1, len(works))
		row := Row{Work: work.Name, Dimension: d.Name}
		if err := try.Catch(func() { row.Small, row.Large = c.inTurn(ctx, work, small, large) }); err != nil {
			try.To(ctx.Err())
			row.Failure = err.Error()
		}
		row.Budget = work.budget(row.Small, large.size)
		rows = append(rows, row)
	}
	return rows
}

// inTurn ends early after a slow round, whose noise does not matter.
func (c *Config) inTurn(ctx context.Context, work Work, small, large *world) (ofSmall, ofLarge time.Duration) {
	measureSmall, freeSmall := work.prepare(ctx, small)
	defer freeSmall()
	measureLarge, freeLarge := work.prepare(ctx, large)
	defer freeLarge()
	var smalls, larges []time.Duration
	for len(larges) < c.Rounds && (len(larges) == 0 || larges[0] < slowRound) {
		smalls, larges = append(smalls, measureSmall()), append(larges, measureLarge())
	}
	return median(smalls), median(larges)
}

const slowRound = 2 * time.Second

func (w Work) budget(small time.Duration, large size) time.Duration {
	const perByte = 5 * time.Nanosecond // a body is received, parsed and passed on
	if w.patience > 0 {
		return w.patience
	}
	return max(small, time.Microsecond)*6/5 + time.Duration(large.bodyBytes-smallSize.bodyBytes)*perByte
}

func median(all []time.Duration) time.Duration { return slices.Sorted(slices.Values(all))[len(all)/2] }

// timed is a work that needs no preparation, and is measured by the clock.
func timed(name string, patience time.Duration, do func(context.Context, *world)) Work {
	return Work{Name: name, patience: patience, prepare: measuring(func(ctx context.Context, w *world) time.Duration {
		return timeOf(func() { do(ctx, w) })
	})}
}

// measuring returns the preparation of a work that needs none.
func measuring(measure func(context.Context, *world) time.Duration) preparation {
	return func(ctx context.Context, w *world) (func() time.Duration, func()) {
		return func() time.Duration { return measure(ctx, w) }, func() {}
	}
}

func timeOf(do func()) time.Duration {
	began := time.Now()
	do()
	return time.Since(began)
}
