package server

import (
	"context"
	"errors"
	"log/slog"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/usage"
	"github.com/stint-limiter/stint/node/internal/operator/usagehistory"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
)

// saveUsageEvery is how often the history is checked for what the disk lacks.
const saveUsageEvery = 500 * time.Millisecond

// A historian moves what the recorder has counted into the history, and from there to the disk and
// to replicas. Each of these has its own goroutine, so that a slow one does not delay the others.
type historian struct {
	history    *usagehistory.History
	replicator *usagehistory.Replicator
	members    func() []usagehistory.Member
	saver      *saver.Saver
	log        *slog.Logger

	end     context.CancelFunc
	working sync.WaitGroup // counting and replicating
}

func (s *Server) startHistorian() *historian {
	c := &s.c
	view := s.node.Gossip().View()
	self, _ := view.Get(view.Self)
	config := usagehistory.Config{Self: usagehistory.RunID{Node: c.Name, Start: self.StartID}, Keys: c.UsageKeys, Recorder: s.checker.usage, Log: s.logger("usage")}
	if c.Data != "" {
		config.Path = usagehistory.Path(c.Data, c.Name)
	}
	replicas := c.Copies
	if c.NoBackups {
		replicas = 0
	}
	h := &historian{history: usagehistory.New(config, time.Now()), members: s.historyMembers, log: config.Log}
	h.replicator = usagehistory.NewReplicator(h.history, replicas)
	if config.Path != "" {
		h.saver = saver.Start("usage history", saveUsageEvery, h.save, h.log)
	}
	ctx, cancel := context.WithCancel(context.Background())
	h.end = cancel
	toReplicate, toMaintain := make(chan struct{}, 1), make(chan struct{}, 1)
	h.working.Go(func() { h.count(ctx, toReplicate, toMaintain) })
	h.working.Go(func() {
		for range toReplicate {
			h.replicator.Replicate(ctx, h.members(), time.Now())
		}
	})
	go func() { // nothing waits for it, because it reads the disk
		for range toMaintain {
			h.history.Maintain(time.Now())
		}
	}()
	return h
}

func (h *historian) save(now time.Time, isLast bool) error {
	err := h.history.Save(now)
	if isLast {
		err = errors.Join(err, h.history.Close())
	}
	return err
}

// count ends each slice of the recorder by the clock, so that none belongs to two minutes.
func (h *historian) count(ctx context.Context, toReplicate, toMaintain chan<- struct{}) {
	defer close(toReplicate)
	defer close(toMaintain)
	notify := func(to chan<- struct{}) {
		select {
		case to <- struct{}{}:
		default:
		}
	}
	for minute := time.Now().Truncate(time.Minute); ; {
		select {
		case <-time.After(time.Until(time.Now().Truncate(usage.SliceTime).Add(usage.SliceTime))):
		case <-ctx.Done():
			return
		}
		now := time.Now()
		h.history.Turn(now)
		notify(toReplicate)
		if !now.Truncate(time.Minute).Equal(minute) {
			minute = now.Truncate(time.Minute)
			notify(toMaintain)
		}
	}
}

// handOver ends the history once nobody asks this node any more, and sends it to the members that stay.
func (h *historian) handOver(ctx context.Context, timeout time.Duration) {
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	h.end()
	h.working.Wait()
	h.history.End(time.Now())
	if err := h.replicator.HandOver(ctx, h.members(), time.Now()); err != nil {
		h.log.Info("usage history not handed over", "reason", err, "hint", "reports name what is missing until this node returns with its --data")
	}
}

// stop saves what is new.
func (h *historian) stop() { h.saver.Stop(saver.LastWait) }
