package lateends

import (
	"crypto/rand"
	"encoding/json"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"sync"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/enforce"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/admission"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/sys/stripe"
)

// saveEvery is how often new entries are written.
const saveEvery = 100 * time.Millisecond

// minRoom is the free space, in bytes, without which an Outbox should not be diverted. It holds the ends of some hundred
// requests, and the successor deletes each file within a second.
const minRoom = 256 << 10

// TryDisk returns an error if the ends of requests could not be written now. It waits for the disk.
func TryDisk(dir, node string) error {
	path := filepath.Join(dir, node+".room")
	defer func() { _ = os.Remove(path) }() // the next try replaces it
	return datafile.Replace(path, func(w io.Writer) error {
		_, err := io.CopyN(w, rand.Reader, minRoom) // a file system may compress zeros
		return err
	})
}

// An Outbox is the Checker of the integrations whose requests can outlast their node. It passes everything to the node
// until it is diverted. Only the goroutine that stops the node may call the methods that the Checker lacks.
type Outbox struct {
	*enforce.Checker
	run Run

	// One of diverting is held for reading while the node has a check or a record. A change of the two flags needs them all.
	diverting                     stripe.Set[sync.RWMutex]
	divertsRecords, divertsChecks bool

	saver *saver.Saver // nil until there is something to write

	mu      sync.Mutex // protects the following fields
	pending []json.RawMessage
	// owesLast says that usage reports have a gap until the successor has the last batch.
	owesLast bool

	// written counts the entries that are in files, and attempts the writes. Only the saver uses them.
	written, attempts int
}

// NewOutbox returns one that passes everything to the node.
func NewOutbox(node *enforce.Checker, run Run) *Outbox { return &Outbox{Checker: node, run: run} }

// Check implements transport.Checker. Once it is diverted, a check that asks for hits gets its failure mode.
func (o *Outbox) Check(r *transport.Request) {
	lock := o.diverting.Any()
	lock.RLock()
	defer lock.RUnlock()
	if !o.divertsChecks {
		o.Checker.Check(r)
		return
	}
	r.Decisions = r.Decisions[:0]
	var ends []transport.Check
	for _, c := range r.Checks {
		d := transport.Decision{Outcome: bucket.Outcome{Allowed: c.Unavailable.Allows(), By: -1}, Via: transport.ViaUnavailable}
		if !c.Op.Asks() || c.IsRefund() {
			ends = append(ends, c)
			d.Allowed, d.KeepsEnds = true, true
		}
		if c.Op == bucket.Renew { // an undecided one would be repeated every second
			d.Via = transport.ViaHolder
		}
		r.Decisions = append(r.Decisions, d)
	}
	if len(ends) > 0 {
		o.add(entry{Checks: admission.SaveChecks(ends)})
	}
}

// Record implements lifetime.RecordSink.
func (o *Outbox) Record(r *lifetime.Record) {
	lock := o.diverting.Any()
	lock.RLock()
	defer lock.RUnlock()
	if o.divertsRecords {
		o.add(entry{Record: admission.SaveRecord(r)})
	} else {
		o.Checker.Record(r)
	}
}

// DivertRecords returns when the node has all the records that it will get. hasGap says that the node's usage reports
// wait for the rest. It requires a data directory, as do DivertChecks and Leave.
func (o *Outbox) DivertRecords(hasGap bool) {
	o.divert(&o.divertsRecords)
	o.mu.Lock()
	o.owesLast = hasGap
	o.mu.Unlock()
	o.startSaving()
	o.saver.SaveNow()
}

// DivertChecks returns when the node has answered its last check.
func (o *Outbox) DivertChecks() {
	o.divert(&o.divertsChecks)
	o.startSaving()
}

func (o *Outbox) divert(flag *bool) {
	for lock := range o.diverting.All() {
		lock.Lock()
	}
	*flag = true
	for lock := range o.diverting.All() {
		lock.Unlock()
	}
}

// Leave adds settlements that the node could not deliver.
func (o *Outbox) Leave(settlements []transport.Check) {
	for i := range settlements {
		o.add(entry{Checks: admission.SaveChecks(settlements[i : i+1])})
		o.startSaving()
	}
}

// Close writes the last batch. Call it when all requests have ended.
func (o *Outbox) Close() error {
	if o.saver == nil {
		return nil
	}
	return o.saver.Stop(saver.StopTimeout)
}

func (o *Outbox) startSaving() {
	if o.saver == nil {
		o.saver = saver.Start(saver.Config{What: datafile.Ends.Contents, Every: saveEvery, Save: o.save, Log: o.run.Log})
	}
}

func (o *Outbox) add(e entry) {
	text, err := json.Marshal(e)
	if err != nil {
		o.run.Log.Error("cannot pass the end of a request to the next process", "error", err)
		return
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pending = append(o.pending, text)
}

func (o *Outbox) save(_ time.Time, isLast bool) error {
	o.mu.Lock()
	// The successor awaits a last batch from each run that has written any (Inbox.Awaits).
	b := batch[json.RawMessage]{Format: format, First: o.written, Entries: o.pending}
	b.IsLast = isLast && (o.owesLast || o.attempts > 0 || len(o.pending) > 0)
	announcesGap := o.owesLast && o.attempts == 0 // see Inbox.Awaits
	o.mu.Unlock()
	if len(b.Entries) == 0 && !b.IsLast && !announcesGap {
		return nil
	}
	o.attempts++
	path := pathOf(o.run.Data, o.run.Name, o.run.StartID, o.attempts)
	if err := datafile.Replace(path, func(w io.Writer) error { return json.NewEncoder(w).Encode(b) }); err != nil {
		return fmt.Errorf("%d settlements and records: %w", len(b.Entries), err)
	}
	o.mu.Lock()
	defer o.mu.Unlock()
	o.pending = o.pending[len(b.Entries):]
	o.written += len(b.Entries)
	return nil
}
