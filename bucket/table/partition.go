package table

import (
	"errors"
	"sync"

	"github.com/stint-limiter/stint/bucket"
)

var (
	// ErrNotHeld: the partition's gate is shut, so this node does not decide for it.
	ErrNotHeld = errors.New("bucket: partition not held by this node")
	// ErrFrozen: the partition is being handed over to another node. Ask again in a moment.
	ErrFrozen = errors.New("bucket: partition frozen for a handoff")
	// ErrBadLimits: the caller should have checked the wants. There are none or more than MaxWants,
	// they are of several keys, or a limit is not valid or not of its line's window. Nothing was
	// spent.
	ErrBadLimits = errors.New("bucket: wants must be 1 to 64 valid limits on counters of one key; validate them first")
)

// A AccessState says whether a partition's lines may be spent on.
type AccessState uint8

const (
	Closed AccessState = iota // another node decides; Take returns ErrNotHeld
	Open                      // this node decides
	Frozen                    // on its way to another node; Take returns ErrFrozen
)

// A Partition holds the lines of its keys. It is the unit that moves between nodes, and the unit of
// locking: gate, epoch and lines are under one mutex, so after SetState has shut the gate nothing
// more is spent.
//
//	        SetState        SetState
//	Shut ───────────▶ Open ◀────────▶ Frozen        and from each back to Shut
//
// Package node/internal/cluster/hold decides which node holds a partition.
//
// The lines are in up to four histories (see history). The size is 256 bytes, so that no two
// partitions share a cache line. The order of the fields matters: a check touches the first two
// cache lines, and the third if it marks a line as changed.
type Partition struct {
	mu     sync.Mutex // protects following fields
	access AccessState
	// exportAllNext: the next ExportChanges must export everything, because changedRanges does not
	// cover all changes.
	exportAllNext bool
	// hasReplica: another member has a copy of these lines, so expired lines stay until their last
	// change was exported.
	hasReplica bool
	generationSet
	epoch uint64 // the hold under which this node decides; receipts carry a part of it
	// nothingToEvictUntil: until this instant no line here can be evicted, because all of them
	// deny. 0: not known. Whoever adds a line or makes one stop denying calls clearEvictHint. See
	// evict.go.
	nothingToEvictUntil bucket.Instant

	changedRanges keyRanges       // ranges of keys that may have lines marked as changed
	table         *Table          // the one that this partition belongs to
	pending       *pendingRefunds // hits that were lent or reserved under this epoch, and may come back; nil: none
	preparedCount int             // Prepareds that are not used yet; while there are any, nothing is evicted here

	// histories that were here and must not be counted again, oldest first; at most maxPast
	retired retiredList
	// lines that left since preparedCount rose above 0; the table still counts them, as the
	// Prepareds may need their room
	freedWhilePrepared int
	evictCursor        int          // the place at which the next search for a line to evict goes on
	evaluationBuf      []evaluation // scratch memory of a check with several wants
	_                  [8]byte      // fills the cache line
}

// SetState opens, freezes or shuts the partition, and sets its epoch. Take uses the same lock, so
// once SetState has returned nothing is spent under the old state.
func (p *Partition) SetState(g AccessState, epoch uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if epoch != p.epoch {
		// What is left of these loans goes back to the node that made them under the old epoch, or
		// to nobody.
		p.pending = nil
	}
	p.access, p.epoch = g, epoch
}

// State returns the partition's epoch and gate.
func (p *Partition) State() (uint64, AccessState) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.epoch, p.access
}

// Len returns how many lines the partition has, in all histories.
func (p *Partition) Len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.entryCount()
}

// Clear drops every line and every history, and forgets past ones, as if the partition had never
// been here. It returns how many lines there were. Gate, epoch and the count of changes stay.
func (p *Partition) Clear() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.clearLocked()
	p.release(n)
	return n
}

// clearLocked returns how many lines there were. The caller must release them.
func (p *Partition) clearLocked() int {
	n := 0
	for gen := range p.generations {
		n += gen.count
		p.freeEntries(gen)
	}
	p.own = generation{seq: p.own.seq}
	p.others = nil
	p.retired = nil
	p.own.seq++
	p.changedRanges = keyRanges{}
	p.exportAllNext = false
	p.hasReplica = false
	p.pending = nil
	p.clearEvictHint()
	return n
}

// freeEntries frees the memory of a history's lines.
func (p *Partition) freeEntries(gen *generation) {
	p.table.bytes.Add(-gen.bytes())
	gen.drop()
}

// lockToDecide locks the partition, if this node may decide these wants. After an error it is not
// locked.
func (p *Partition) lockToDecide(reqs []LimitRequest) error {
	if err := validateRequests(reqs); err != nil {
		return err
	}
	p.mu.Lock()
	access := p.access
	if access == Open {
		return nil
	}
	p.mu.Unlock()
	if access == Frozen {
		return ErrFrozen
	}
	return ErrNotHeld
}
