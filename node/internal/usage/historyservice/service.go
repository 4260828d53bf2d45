package historyservice

import (
	"context"
	"errors"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"golang.org/x/time/rate"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/datadir"
	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

// saveInterval is how often the history is polled for unsaved changes.
const saveInterval = 500 * time.Millisecond

// A Service moves what the recorder has counted into the history, and from there to the disk and
// to replicas. Each of these has its own goroutine, so that a slow one does not delay the others.
type Service struct {
	config     Config
	history    *usagehistory.History
	replicator *usagehistory.Replicator
	saver      *saver.Saver
	log        *slog.Logger

	warnOfOutage rate.Sometimes
	toReplicate  signal
	saved        signal // a save has succeeded
	// settledWith is the membership for which the last round of replication left nothing to do.
	settledWith atomic.Pointer[string]

	// writing is held while the file is written. It protects isClosed.
	writing  sync.Mutex
	isClosed bool

	end     context.CancelFunc
	working sync.WaitGroup // counting and replicating
	// unsaved is why HandOver or Stop has failed.
	unsaved error
}

// A Config says for which node a Service works.
type Config struct {
	Name     string
	Node     *node.Node
	Tasks    *wait.Tasks
	Recorder *usage.Recorder
	// Keys is the number of customers for which the history is exact.
	Keys int
	// Replicas is the number of other nodes that keep this node's history.
	Replicas int
	Data     string // the data directory; if it is empty, the history is only in memory
	// MaxInMemory is usagehistory.Config.MaxInMemory.
	MaxInMemory int64
	// Files knows whether the last run has written its history. It is nil without Data.
	Files *datadir.Memory
	// Overlapping returns the nodes whose files are yet to be passed to Import.
	Overlapping func() []string
	// LivePeers returns the names of the other live members.
	LivePeers func() []string
	// Customers is usagehistory.Config.Customers.
	Customers func() usagehistory.Customers
	// LimitsLogins may be nil.
	LimitsLogins usage.LoginTest
	// AcceptedGaps returns the IDs of the gaps that operators have accepted.
	AcceptedGaps func() []string
	// OtherRegions is nil unless the cluster is joined with others. Region is then its name.
	OtherRegions func(context.Context) []Region
	Region       string
	// Memberships returns when each region has served.
	Memberships func() map[string]facts.Membership
	Log         *slog.Logger
}

// A signal wakes a goroutine. Sending never blocks.
type signal chan struct{}

func (s signal) send() {
	select {
	case s <- struct{}{}:
	default:
	}
}

// wait reports false if ctx has ended.
func (s signal) wait(ctx context.Context) bool {
	select {
	case <-s:
	case <-ctx.Done():
	}
	return ctx.Err() == nil
}

// Start begins to record, replicate and save the history. Call HandOver and then Stop to end it.
func Start(c Config) *Service {
	view := c.Node.Gossip().View()
	self, _ := view.Get(view.Self)
	config := usagehistory.Config{
		Self:         usagehistory.RunID{Node: c.Name, Start: self.StartID},
		Keys:         c.Keys,
		Replicas:     c.Replicas,
		Recorder:     c.Recorder,
		Customers:    c.Customers,
		LimitsLogins: c.LimitsLogins,
		SawExit:      c.Node.SawExit,
		Log:          c.Log,
	}
	if c.Data != "" {
		config.Path, config.MaxInMemory = usagehistory.Path(c.Data, c.Name), c.MaxInMemory
		config.MayImport, config.Imported = c.Files.MayImport, c.Files.DropImported
		last, isLost := c.Files.LastUsage()
		config.LastRun, config.HasLostFile = usagehistory.RunID(last), isLost
	}
	h := &Service{config: c, history: usagehistory.New(config, time.Now()), log: config.Log, saved: make(signal, 1)}
	h.warnOfOutage.Interval = 10 * time.Second
	h.replicator = usagehistory.NewReplicator(h.history, c.Replicas)
	if config.Path != "" {
		h.saver = saver.Start(saver.Config{What: "usage history", Every: saveInterval, Save: h.save, Log: h.log})
	}
	ctx, cancel := context.WithCancel(context.Background())
	h.end = cancel
	h.toReplicate = make(signal, 1)
	toMaintain := make(signal, 1)
	h.working.Go(func() { h.count(ctx, toMaintain) })
	h.working.Go(func() { h.replicate(ctx) })
	// HandOver does not wait for these two, because they read the disk.
	c.Tasks.Go(func() { h.maintain(ctx, toMaintain) })
	c.Tasks.Go(func() { h.recallAssumed(ctx) })
	return h
}

func (h *Service) replicate(ctx context.Context) {
	for h.toReplicate.wait(ctx) {
		members := h.members()
		result := h.replicator.Replicate(ctx, members, time.Now())
		if result.IsDone {
			h.settledWith.Store(new(membership(members)))
		} else {
			h.settledWith.Store(nil)
		}
		if result.HasMore {
			h.toReplicate.send()
		}
	}
}

// membership returns a text that changes whenever the places of replicas may.
func membership(members []usagehistory.Member) string {
	var names []string
	for _, m := range members {
		if m.IsLive {
			names = append(names, fmt.Sprint(m.RunID, m.IsLeaving))
		}
	}
	slices.Sort(names)
	return strings.Join(names, " ")
}

// IsReplicated reports whether the current members have all replicas that they should get from this
// node, apart from its last seconds.
func (h *Service) IsReplicated() bool {
	if settled := h.settledWith.Load(); settled != nil && *settled == membership(h.members()) {
		return true
	}
	h.toReplicate.send()
	return false
}

// recallAssumed waits for the first save, because that loads the file.
func (h *Service) recallAssumed(ctx context.Context) {
	if h.saved.wait(ctx) {
		h.history.RecallAssumed(time.Now())
	}
}

func (h *Service) maintain(ctx context.Context, due signal) {
	for due.wait(ctx) {
		for !h.history.Maintain(time.Now()) && ctx.Err() == nil {
			h.log.Info("rolling up a backlog of usage history")
			select {
			case <-time.After(saveInterval):
			case <-ctx.Done():
			}
		}
	}
}

func (h *Service) save(now time.Time, isLast bool) error {
	h.writing.Lock()
	defer h.writing.Unlock()
	if h.isClosed {
		return errClosed
	}
	h.isClosed = isLast
	if isLast {
		h.history.CommitNext()
	}
	err := h.history.SaveChanges(now)
	if err == nil {
		h.config.Files.UsageSaved(h.history.Self.Start)
		h.saved.send()
	}
	if isLast {
		err = errors.Join(err, h.history.Close())
	}
	return err
}

// count rotates the recorder at multiples of usage.SliceTime, so that no slice spans two minutes.
// It also passes on what cannot wait for the next slice.
func (h *Service) count(ctx context.Context, toMaintain signal) {
	untilNextSlice := func() time.Duration { return time.Until(time.Now().Truncate(usage.SliceTime).Add(usage.SliceTime)) }
	sliceEnd := time.NewTimer(untilNextSlice())
	defer sliceEnd.Stop()
	for minute := time.Now().Truncate(time.Minute); ; {
		select {
		case <-h.config.Recorder.Woken():
			if h.history.Wake() {
				h.toReplicate.send()
				h.saver.SaveNow()
			}
		case <-h.history.SaveDue():
			h.saver.SaveNow()
		case <-sliceEnd.C:
			now := time.Now()
			h.history.Rotate(now)
			h.toReplicate.send()
			if !now.Truncate(time.Minute).Equal(minute) {
				minute = now.Truncate(time.Minute)
				toMaintain.send()
			}
			sliceEnd.Reset(untilNextSlice())
		case <-ctx.Done():
			return
		}
	}
}

// Checkpoint starts to save and replicate all that is recorded so far, for a node that may soon be killed.
func (h *Service) Checkpoint() {
	h.history.Rotate(time.Now())
	h.toReplicate.send()
	h.saver.SaveNow()
}

// HandOver ends the history and sends it to the remaining members. Call it once the node serves no
// more checks. It exceeds the timeout only to send hours and days that no other node has, and Unsaved
// reports if that fails.
func (h *Service) HandOver(timeout time.Duration) {
	ctx, cancel := context.WithTimeout(context.Background(), timeout)
	defer cancel()
	h.end()
	h.working.Wait()
	h.history.End(time.Now())
	h.saver.SaveNow() // the process may be killed during a long handover
	err := h.replicator.HandOver(ctx, h.members(), time.Now())
	const hint = "reports name what is missing until this node returns with its --data"
	if errors.Is(err, usagehistory.ErrBacklog) {
		h.log.Error("cannot hand over usage history", "error", err, "hint", hint)
		h.unsaved = err
	} else if err != nil {
		h.log.Info("usage history not handed over", "reason", err, "hint", hint)
	}
}

// slowestDisk is the speed, in bytes per second, below which the last save takes the disk to hang.
const slowestDisk = 1 << 20

// writeTime returns how long a working disk may take for what is unsaved.
func (h *Service) writeTime() time.Duration {
	return time.Duration(h.history.UnsavedBytes()/slowestDisk) * time.Second
}

// Stop saves the history for the last time, and closes its file. It waits for the timeout, and longer
// if there is much to write. It returns Unsaved.
func (h *Service) Stop(timeout time.Duration) error {
	err := h.saver.Stop(max(timeout, saver.StopTimeout) + h.writeTime())
	if err == nil {
		return h.unsaved
	}
	lost := "all usage since this node started"
	if saved := h.Stats().Saved; !saved.IsZero() { // a save has only the slices that have ended
		lost = "usage since " + saved.Add(-usage.SliceTime).Truncate(usage.SliceTime).UTC().Format(time.RFC3339)
	}
	h.unsaved = errors.Join(h.unsaved, fmt.Errorf("%w; lost unless another node keeps it: %s", err, lost))
	return h.unsaved
}

// Unsaved returns, after Stop, what was not handed over or not saved.
func (h *Service) Unsaved() error { return h.unsaved }

// RecordUnidentified names a gap for requests whose tokens could not be verified.
func (h *Service) RecordUnidentified(since, until time.Time) {
	h.history.RecordUnidentified(since, until)
}

// RecordSkew is usagehistory.History.RecordSkew.
func (h *Service) RecordSkew(now time.Time, ahead time.Duration) { h.history.RecordSkew(now, ahead) }

// LeaveRunning notes that this node has saved running requests for its next start.
func (h *Service) LeaveRunning() { h.history.LeaveRunning() }

// Resume notes that this node has taken up the requests that an earlier start has saved.
func (h *Service) Resume(startID uint64) { h.history.Resume(startID) }

// SaveFailure returns why the latest save of the history has failed, or nil.
func (h *Service) SaveFailure() error { return h.saver.Failure() }

// Stats returns nil if the history is only in memory.
func (h *Service) Stats() *usagehistory.Stats { return h.history.Stats() }

// Overflow says whether this node has had more customers than its history keeps.
func (h *Service) Overflow() usagehistory.Overflow { return h.history.Overflow() }

// CostFaults says which rules have recently lacked a price or a response on this node.
func (h *Service) CostFaults() []usagehistory.CostFault { return h.history.CostFaults() }
