package snapshot

import (
	"cmp"
	"io"
	"log/slog"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hold"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
)

// A Saver saves the table of one node to disk. Call Restore when the node starts, Run while it
// lives, and SaveFinal when it leaves. Its methods may be called from any goroutine.
type Saver struct {
	cfg     SaverConfig
	cluster atomic.Pointer[Cluster] // what the next snapshot is of; never nil
	// SaveFinal was called, so a running save aborts
	finalCalled atomic.Bool
	periodic    atomic.Pointer[saver.Saver] // nil until Run

	replace func(path string, write func(io.Writer) error) error // datafile.Replace, except in tests

	finalSem   chan struct{}         // semaphore, held during SaveFinal so that end waits for it
	finalError atomic.Pointer[error] // why SaveFinal failed; nil: it did not

	saveSem chan struct{} // semaphore, held during a save; protects the following fields
	file    *lockedFile   // the snapshot on disk, and the right to replace it
	// what the files have of each partition, so that an unchanged table need not be written again;
	// nil: this Saver did not write them
	saved []hold.Version
	// journal is nil if the next change needs a whole snapshot.
	journal *journalWriter
	// needsSnapshot says that the files lack changes which the table no longer lists, as after a failed save.
	needsSnapshot bool
	failing       bool   // the last save failed, and the log said so
	ended         bool   // the final save was done or the Saver has ended: nothing is saved any more
	buf           []byte // memory for the entries of one partition

	mu    sync.Mutex // protects stats
	stats Stats
}

// A SaverConfig configures a Saver. Only Wall and NamesByHash are optional.
type SaverConfig struct {
	Dir, Node string // see Path
	Cluster   Cluster
	Table     *table.Table
	Now       func() bucket.Instant // the clock of the table's instants
	// Versions returns the version of each partition on this node, whether held or replicated. It
	// is zero if the node has nothing. Seq is ignored for a held partition. A nil slice means that
	// nothing is known.
	Versions func() []hold.Version
	Log      *slog.Logger
	Wall     func() time.Time // default: time.Now
	// NamesByHash returns that field of the next Header.
	NamesByHash func() bool
}

// NewSaver returns a Saver. It has done nothing yet.
func NewSaver(cfg SaverConfig) *Saver {
	if cfg.Wall == nil {
		cfg.Wall = time.Now
	}
	s := &Saver{
		cfg:      cfg,
		replace:  datafile.Replace,
		file:     reservedOrNew(cfg.Dir, cfg.Node),
		saveSem:  make(chan struct{}, 1),
		finalSem: make(chan struct{}, 1),
	}
	s.SetCluster(cfg.Cluster)
	return s
}

// SetCluster records that the table now belongs to another cluster. A running save aborts.
func (s *Saver) SetCluster(c Cluster) { s.cluster.Store(&c) }

// Stats are counters, for metrics.
type Stats struct {
	Saves, Failures uint64
	Bytes           int64         // size of the last whole snapshot
	Took            time.Duration // how long the last save took
	Saved           time.Time     // when the snapshot on disk was last up to date; zero: never
	Failure         error         // why the latest save has failed or is overdue; nil: it is neither
	Restored        int           // partitions that were restored at the start
	Lost            int           // partitions of the snapshot that could not be used
}

// Stats returns the counters.
func (s *Saver) Stats() Stats {
	s.mu.Lock()
	defer s.mu.Unlock()
	stats := s.stats
	stats.Failure = cmp.Or(stats.Failure, s.periodic.Load().Failure())
	return stats
}

func (s *Saver) count(f func(*Stats)) {
	s.mu.Lock()
	defer s.mu.Unlock()
	f(&s.stats)
}

func (s *Saver) countFailure(err error) {
	s.count(func(c *Stats) {
		c.Failures++
		c.Failure = err
	})
}

const (
	// Every is how often the table is saved if it has changed. If all nodes of a cluster are killed
	// at once, the cluster loses what was spent since.
	Every = 10 * time.Second
	// endTimeout is how long a stopping node waits for a save to abort.
	endTimeout = time.Second
)

// Run saves the table every ten seconds until stop is closed. It then aborts a running save, waits
// for SaveFinal if that is running, and unlocks the snapshot. It does not wait for a stalled disk.
func (s *Saver) Run(stop <-chan struct{}) {
	defer s.end()
	timeUp := func() bool {
		select {
		case <-stop:
			return true
		default:
			return s.finalCalled.Load()
		}
	}
	periodic := saver.Start(saver.Config{
		What: "snapshot", Every: Every, Log: s.cfg.Log.With("file", s.file.path), IsFresh: true,
		Save: func(_ time.Time, last bool) error {
			if !last { // that is for SaveFinal
				_ = s.save(timeUp, saveChanges) // it counts and logs a failure, as it does for SaveNow
			}
			return nil
		},
		OnHang: func() { s.count(func(c *Stats) { c.Failures++ }) },
	})
	s.periodic.Store(periodic)
	<-stop
	periodic.Abandon()
}

// end unlocks the snapshot. If a save hangs on a stalled disk, it leaves that to the operating
// system, which unlocks the file when the process exits.
func (s *Saver) end() {
	s.finalSem <- struct{}{}
	defer func() { <-s.finalSem }()
	wait := endTimeout
	if s.FinalSaveError() != nil {
		wait /= 10 // SaveFinal has waited already
	}
	select {
	case s.saveSem <- struct{}{}:
		s.ended = true
		s.file.release()
		<-s.saveSem
	case <-time.After(wait):
	}
}
