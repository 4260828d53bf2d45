package lateends

import (
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"io/fs"
	"log/slog"
	"os"
	"path/filepath"
	"slices"
	"strconv"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

// A Run is one start of a node.
type Run struct {
	Name    string
	StartID uint64
	Data    string // its data directory
	Log     *slog.Logger
}

// An Inbox applies the files that earlier processes have written.
type Inbox struct {
	Run
	Node interface {
		transport.Checker
		lifetime.RecordSink
	}
	// Succeeds reports whether this node continues the work of one with another name.
	Succeeds func(name string) bool
	// Complete is called when all records of an earlier run have arrived.
	Complete func(startID uint64)

	mu       sync.Mutex // is held while a file is applied, and protects the following fields
	isClosed bool
	// settled has the settlements whose records are yet to arrive.
	settled map[job][]settlement
	senders map[uint64]*sender // by start ID
}

// A sender is an earlier run.
type sender struct {
	applied int // entries
	// isComplete says that its last batch has arrived, and hasLoss that one could not be applied.
	isComplete, hasLoss bool
}

type job struct {
	key string
	id  bucket.JobID
}

type settlement struct {
	check    transport.Check
	decision transport.Decision
}

// Poll applies the files that have appeared. The node must be ready.
func (in *Inbox) Poll() {
	files, _ := os.ReadDir(in.Data) // the snapshot reports a directory that cannot be read
	for _, file := range files {
		match := fileName.FindStringSubmatch(file.Name())
		if match == nil || (match[1] != in.Name && !in.Succeeds(match[1])) {
			continue
		}
		path := filepath.Join(in.Data, file.Name())
		if err := in.take(path); err != nil && !errors.Is(err, fs.ErrNotExist) {
			in.Log.Error("cannot apply the ends of an earlier process's requests", "file", path, "error", err,
				"hint", "they cost what they have reserved, and usage reports have a gap for them")
			return // the file may still be there, and must not be overtaken
		}
	}
}

// Awaits reports whether an earlier run may still send records.
func (in *Inbox) Awaits(startID uint64) bool {
	in.mu.Lock()
	defer in.mu.Unlock()
	if from := in.senders[startID]; from != nil && !from.isComplete {
		return true
	}
	files, _ := os.ReadDir(in.Data)
	return slices.ContainsFunc(files, func(file os.DirEntry) bool {
		match := fileName.FindStringSubmatch(file.Name())
		return match != nil && match[2] == strconv.FormatUint(startID, 10)
	})
}

// Close leaves all further files to the next start. It waits for the one that is being applied.
func (in *Inbox) Close(ctx context.Context) {
	if wait.Until(ctx, time.Millisecond, in.mu.TryLock) {
		in.isClosed = true
		in.mu.Unlock()
	}
}

func (in *Inbox) take(path string) error {
	text, err := os.ReadFile(path)
	if err != nil {
		return err
	}
	in.mu.Lock()
	defer in.mu.Unlock()
	if in.isClosed {
		return nil
	}
	if err := os.Remove(path); err != nil {
		return err
	}
	match := fileName.FindStringSubmatch(filepath.Base(path))
	startID, _ := strconv.ParseUint(match[2], 10, 64)
	if in.senders == nil {
		in.senders, in.settled = map[uint64]*sender{}, map[job][]settlement{}
	}
	from := cmp.Or(in.senders[startID], new(sender))
	in.senders[startID] = from
	isLast, err := in.apply(from, text)
	from.hasLoss = from.hasLoss || err != nil
	if isLast && !from.hasLoss {
		from.isComplete = true
		in.Complete(startID)
		in.Log.Info("the requests of the previous process have ended")
	}
	return err
}

func (in *Inbox) apply(from *sender, text []byte) (isLast bool, err error) {
	var b batch[entry]
	if err := json.Unmarshal(text, &b); err != nil {
		return false, err
	}
	if b.Format != format {
		return false, fmt.Errorf("unsupported format %d (this release reads %d)", b.Format, format)
	}
	for i, e := range b.Entries {
		if b.First+i < from.applied {
			continue
		}
		from.applied = b.First + i + 1
		if e.Record != nil {
			err = errors.Join(err, in.record(e))
		} else {
			err = errors.Join(err, in.check(e))
		}
	}
	return b.IsLast, err
}

// check leaves an end that no holder decides to the node, which repeats it.
func (in *Inbox) check(e entry) error {
	checks, err := e.Checks.Restore()
	if err != nil || len(checks) == 0 {
		return err
	}
	r := transport.Request{Checks: checks, Deadline: time.Now().Add(transport.DefaultTimeout), Unrecorded: true}
	in.Node.Check(&r)
	for i, c := range checks {
		if d := r.Decisions[i]; c.Op == bucket.Settle && d.Via != transport.ViaUnavailable {
			id := job{string(c.Key), c.Job}
			in.settled[id] = append(in.settled[id], settlement{c, d})
		}
	}
	return nil
}

// record adds the settlements that this node has decided, because webhooks need the counters after them.
func (in *Inbox) record(e entry) error {
	r, err := e.Record.Restore()
	if err != nil {
		return err
	}
	for _, c := range r.Checks {
		id := job{string(c.Key), c.Job}
		for _, s := range in.settled[id] {
			r.Settlements, r.Settled = append(r.Settlements, s.check), append(r.Settled, s.decision)
		}
		delete(in.settled, id)
	}
	in.Node.Record(r)
	return nil
}
