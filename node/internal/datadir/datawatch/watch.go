// Package datawatch follows what changes under --data while a node runs. It applies the files that an operator asks for,
// takes over those of an overlapping node, and reports to health what is left to do.
package datawatch

import (
	"cmp"
	"errors"
	"fmt"
	"log/slog"
	"maps"
	"slices"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/datadir"
	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/sys/textlist"
)

// PollEvery is how often a node should call [Watch.Poll].
const PollEvery = 500 * time.Millisecond

// A Config says for which node a Watch works.
type Config struct {
	Name   string
	Data   string // the data directory; if it is empty, Poll must not be called
	Dir    datadir.Dir
	Stores lifecycle.Stores
	// UnreadData is a directory that may have the node's latest state, instead of Data. It may be empty.
	UnreadData string
	Started    time.Time

	IsReady func() bool
	// IsAlone reports whether the node is the only member.
	IsAlone func() bool
	// Founded returns when the node's cluster was, or the zero time.
	Founded func() time.Time
	// SetOverruledAside saves the rules that have lost in a merge.
	SetOverruledAside func() error
	Log               *slog.Logger
}

// A Watch is safe for concurrent use, except that only one goroutine may call Poll.
type Watch struct {
	config Config
	latest atomic.Pointer[report]
	// mergedOnce names the nodes whose takeover has failed after Stores.MergeOnce. Only Poll uses it.
	mergedOnce []string
}

// A report is what the node has last found. It is immutable, so that nobody who asks waits for the disk.
type report struct {
	// overlapping has the nodes whose files this one has yet to take over, and why it could not.
	overlapping      map[string]error
	aside            []string // datadir.DescribeAside
	replacedSnapshot string   // datadir.DescribeReplacedSnapshot
	// applyFailure is why the files that an operator has last asked for could not be applied, or nil.
	applyFailure error
	asideFailure error // of Config.SetOverruledAside
	// unreadData is Config.UnreadData, until that turns out to be obsolete or another node's.
	unreadData string
}

// New makes the first report. It calls none of the functions in c.
func New(c Config) *Watch {
	first := &report{overlapping: map[string]error{}, unreadData: c.UnreadData}
	if c.Data != "" {
		first.aside = datadir.DescribeAside(c.Data)
		first.replacedSnapshot = datadir.DescribeReplacedSnapshot(c.Data, c.Name)
	}
	for _, name := range c.Dir.OverlappedAtStart {
		first.overlapping[name] = datadir.ErrRunning
	}
	w := &Watch{config: c}
	w.latest.Store(first)
	return w
}

// Poll acts on what has changed. All parts with a store must have started.
func (w *Watch) Poll() {
	c := &w.config
	next := *w.latest.Load()
	if c.IsReady() {
		if wasAsked, err := datadir.Apply(c.Data, w.apply); wasAsked {
			next.applyFailure = err
		}
	}
	next.asideFailure = c.SetOverruledAside()
	next.aside = datadir.DescribeAside(c.Data)
	next.replacedSnapshot = datadir.DescribeReplacedSnapshot(c.Data, c.Name)
	next.overlapping = w.takeOverStopped()
	if next.unreadData != "" && !w.mayLack(next.unreadData) {
		next.unreadData = ""
	}
	w.latest.Store(&next)
}

// mayLack reports whether the node may still lack the state in another directory. A cluster that is older than that
// state has taken it over, or is not the one that it belongs to.
func (w *Watch) mayLack(dir string) bool {
	written, founded := datadir.LastWritten(dir), w.config.Founded()
	hasOlderCluster := !founded.IsZero() && founded.Before(written)
	isWanted := !written.IsZero() && time.Since(w.config.Started) <= reportUnreadDataFor
	return isWanted && !hasOlderCluster && !datadir.IsInUse(dir)
}

// apply adds files that were set aside to the cluster's data.
func (w *Watch) apply(files datadir.ToApply) error {
	if err := w.config.Stores.Apply(files.Dir, files.NodesWith); err != nil {
		return err
	}
	w.config.Log.Info("applied the files that were set aside")
	return nil
}

// takeOverStopped returns the next report.overlapping.
func (w *Watch) takeOverStopped() map[string]error {
	if !w.config.IsAlone() { // members hand their data off
		return nil
	}
	names := slices.Concat(w.Overlapping(), w.config.Dir.Overlapping())
	slices.Sort(names)
	left := map[string]error{}
	for _, name := range slices.Compact(names) {
		if err := w.config.Dir.TakeOver(name, func() error { return w.mergeFilesOf(name) }); err != nil {
			left[name] = err
		}
	}
	w.mergedOnce = slices.DeleteFunc(w.mergedOnce, func(name string) bool { return left[name] == nil })
	return left
}

// mergeFilesOf adds the data of a stopped node to this node's. Repeating it counts nothing twice.
func (w *Watch) mergeFilesOf(name string) error {
	stores := w.config.Stores
	if !w.config.IsReady() {
		return errors.New("this node is not ready")
	}
	if err := stores.Merge(name); err != nil {
		return err
	}
	if !slices.Contains(w.mergedOnce, name) {
		stores.MergeOnce(name)
		w.mergedOnce = append(w.mergedOnce, name)
	}
	if err := stores.Flush(); err != nil {
		return err
	}
	w.config.Log.Info("took over the data of another container", "name", name)
	return nil
}

// Overlapping returns the nodes whose files this one has yet to take over.
func (w *Watch) Overlapping() []string {
	return slices.Sorted(maps.Keys(w.latest.Load().overlapping))
}

// Aside says for each directory of files that were set aside what it has, and what to do.
func (w *Watch) Aside() []string { return w.latest.Load().aside }

// UnreadFiles implements node.Config.UnreadFiles.
func (w *Watch) UnreadFiles(hasLeft func(name string, cluster uint64) bool) string {
	return cmp.Or(w.config.Dir.Warning(hasLeft), w.latest.Load().replacedSnapshot, w.describeUnreadData())
}

// reportUnreadDataFor ends the warning of a node that is meant to start from zero.
const reportUnreadDataFor = 24 * time.Hour

func (w *Watch) describeUnreadData() string {
	dir := w.latest.Load().unreadData
	if dir == "" {
		return ""
	}
	return fmt.Sprintf("This node has not read the state of a similar node with another port, path or rules, which is not running. "+
		"If that was a deploy, restart it with --data %s. Otherwise this warning ends with the next restart, or after a day.", dir)
}

// Faults is a health.Probe.
func (w *Watch) Faults(time.Time) (findings []health.Finding) {
	latest := w.latest.Load()
	if text := strings.Join(latest.aside, " "); text != "" {
		if latest.applyFailure != nil {
			text += " The last attempt to apply it has failed: " + textlist.FirstError(latest.applyFailure)
		}
		findings = append(findings, health.SetAside.Holds(text))
	}
	if latest.asideFailure != nil {
		text := "Pushes or overrides have lost in a merge, and this node cannot set them aside: " + textlist.FirstError(latest.asideFailure) + "."
		findings = append(findings, health.Disk.Advises(text).Of("overruled"))
	}
	for name, why := range latest.overlapping {
		text := fmt.Sprintf("%s has the same --data, and this node cannot take over its files: %s. Until then, its hits are missing from limits and usage reports.",
			name, textlist.FirstError(why))
		findings = append(findings, health.Overlap.Advises(text).Of(name))
	}
	return findings
}
