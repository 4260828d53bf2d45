package snapshot

import (
	"context"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
)

// finalReserve is how much of the shutdown time SaveFinal leaves unused, up to a quarter of it.
const finalReserve = 300 * time.Millisecond

// SaveFinal freezes all partitions that this node holds, and saves the table. So the snapshot has
// everything that was ever spent here. The Saver saves nothing after it.
//
// It returns shortly before the context's deadline at the latest. If the snapshot is not on disk by
// then, the one before stays, and FinalSaveError says so.
func (s *Saver) SaveFinal(ctx context.Context) {
	s.finalSem <- struct{}{}
	defer func() { <-s.finalSem }()
	s.finalCalled.Store(true)
	held := 0
	for i := range s.cfg.Cluster.Partitions {
		p := s.cfg.Table.Partition(i)
		if epoch, access := p.State(); access == table.Open {
			p.SetState(table.Frozen, epoch)
			held++
		}
	}
	if d, ok := ctx.Deadline(); ok {
		var cancel context.CancelFunc
		ctx, cancel = context.WithDeadline(ctx, d.Add(-min(finalReserve, time.Until(d)/4)))
		defer cancel()
	}
	saved := make(chan error, 1)
	go func() { saved <- s.save(func() bool { return ctx.Err() != nil }, saveLast) }()
	var err error
	select {
	case err = <-saved:
	case <-ctx.Done():
		err = errNotInTime
	}
	if err == nil {
		return
	}
	s.countFailure(err)
	lost := s.describeLoss(held)
	s.cfg.Log.Error("final snapshot failed", "error", err, "forgotten", lost,
		"hint", "the previous snapshot is kept")
	err = fmt.Errorf("cannot save the final snapshot in %s: %w; lost: %s", s.cfg.Dir, err, lost)
	s.finalError.Store(&err)
}

// FinalSaveError returns why SaveFinal failed, and what was lost. It is nil if the table was saved
// or there was nothing to save.
func (s *Saver) FinalSaveError() error {
	if err := s.finalError.Load(); err != nil {
		return *err
	}
	return nil
}

// describeLoss describes the hits that are not on disk. held is the number of partitions that the
// node still held.
func (s *Saver) describeLoss(held int) string {
	what := "all hits"
	if c := s.Stats(); !c.Saved.IsZero() {
		what = "hits since " + c.Saved.UTC().Format(time.RFC3339)
	} else if c.Restored > 0 {
		what = "hits since this node started"
	}
	if held == 0 {
		return what + ", if the nodes that took them over also stop"
	}
	return fmt.Sprintf("%s in the %d partitions that no other node took over", what, held)
}
