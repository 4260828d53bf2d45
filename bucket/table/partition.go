package table

import (
	"errors"
	"sync"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table/internal/counter"
	"github.com/stint-limiter/stint/bucket/table/internal/fair"
)

var (
	// ErrNotHeld means that the partition is closed, because this node is not its holder.
	ErrNotHeld = errors.New("bucket: partition not held by this node")
	// ErrFrozen means that the partition is being handed off to another node. Retry shortly.
	ErrFrozen = errors.New("bucket: partition frozen for a handoff")
	// ErrBadLimits means that a check has no limits or more than bucket.MaxCheckLimits, that they belong
	// to several keys, or that one is invalid or does not match the window of its ID. Nothing was
	// spent. Callers should validate checks first.
	ErrBadLimits = errors.New("bucket: a check must have 1 to 64 valid limits on counters of one key; validate them first")
)

// An AccessState says whether a partition decides checks.
type AccessState uint8

const (
	Closed AccessState = iota // another node decides; Take returns ErrNotHeld
	Open                      // this node decides
	Frozen                    // a handoff is in progress; Take returns ErrFrozen
)

// A Partition stores the entries of its keys. It is the unit of transfer between nodes, and of
// locking: one mutex protects the access state, the epoch and the entries, so nothing is spent
// after SetState has closed it.
//
//	          SetState        SetState
//	Closed ───────────▶ Open ◀────────▶ Frozen        and from each back to Closed
//
// Package node/internal/cluster/hold decides which node holds a partition.
//
// Its size is 384 bytes, so that no two partitions share a cache line. The order of the fields
// matters: a check touches the first two cache lines, the third if it marks an entry as
// changed, and one of the last two if it spends.
type Partition struct {
	mu     sync.Mutex // protects following fields
	access AccessState
	// isListed is the partition's bit in Table.changed, in a cache line that a check loads anyway.
	isListed bool
	// hasReplica keeps expired entries until their last change is exported.
	hasReplica bool
	// mayHaveQueues is set while memory has a queue, and may stay set a little longer. It spares other checks the
	// cache miss on memory.
	mayHaveQueues bool
	// mayHaveRaces is the same for races. It is set only while memory is not nil.
	mayHaveRaces bool
	// keepsTimelines is Table.ExpectsMerges, in a cache line that a check loads anyway.
	keepsTimelines bool
	// mayHavePauses is set once the partition has had a pause. It spares the checks of others a lookup.
	mayHavePauses bool
	// mustRecoverHistories is set from an import until the next job or refund (token_history_recover.go).
	mustRecoverHistories bool
	generationSet
	epoch uint64 // of this node's hold; receipts carry its low bits
	// nothingToEvictUntil is the instant until which all entries are denying, or 0 if unknown. Code
	// that adds an entry or clears a denying bit must call clearEvictHint. See evict.go.
	nothingToEvictUntil bucket.Instant

	changedRanges keyRanges     // ranges of keys that may have entries marked as changed
	table         *Table        // the one that this partition belongs to
	memory        *holderMemory // of this epoch; nil if nothing has needed it
	preparedCount int32         // outstanding Prepareds; while there are any, nothing is evicted
	index         uint16        // in the table
	// exportAllNext forces the next ExportChanges to be full, because changedRanges does not cover
	// all changes.
	exportAllNext bool

	// retired lists the removed generations, which must not be counted again.
	retired retiredList
	// freedWhilePrepared counts the entries removed since preparedCount rose above 0. The table
	// still counts them, because the Prepareds may rely on their capacity.
	freedWhilePrepared int
	evictCursor        int          // the index at which the next eviction resumes
	evaluationBuf      []evaluation // scratch memory for checks
	fair               fair.Set     // the tenants of the fair limits in this epoch

	unsaved sectionSet // the sections for the next patch
}

// SetState opens, freezes or closes the partition, and sets its epoch. Take uses the same lock, so
// nothing is spent under the old state after SetState returns.
func (p *Partition) SetState(g AccessState, epoch uint64) {
	p.mu.Lock()
	defer p.mu.Unlock()
	if p.access == Open && g == Frozen {
		p.saveValueChecks()
	}
	if g != Open || epoch != p.epoch {
		p.saveTimelines()
	}
	if epoch != p.epoch {
		// Unused hits of these leases are returned under the old epoch, or not at all.
		p.expireWaiters(counter.MaxExpiry)
		p.expireRaces(counter.MaxExpiry)
		p.memory = p.memory.forNextEpoch()
		p.fair.Expire(&p.table.fairPool, counter.MaxExpiry)
	}
	p.access, p.epoch = g, epoch
}

// State returns the partition's epoch and access state.
func (p *Partition) State() (uint64, AccessState) {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.epoch, p.access
}

// Len returns how many entries the partition has, in all generations.
func (p *Partition) Len() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	return p.entryCount()
}

// Clear drops all entries and generations, including the retired ones, and returns the number of
// entries. It keeps the access state and the epoch, and the sequence number never decreases.
func (p *Partition) Clear() int {
	p.mu.Lock()
	defer p.mu.Unlock()
	n := p.clearLocked()
	p.release(n)
	return n
}

// clearLocked returns how many entries there were. The caller must release them.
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
	p.unsaved = allSections
	p.exportAllNext = false
	p.hasReplica = false
	p.mayHavePauses = false
	p.expireWaiters(counter.MaxExpiry)
	p.expireRaces(counter.MaxExpiry)
	p.dropTimelines(true)
	p.forgetHistories()
	p.memory = nil
	p.clearEvictHint()
	p.fair.Expire(&p.table.fairPool, counter.MaxExpiry)
	return n
}

// freeEntries frees the memory of a generation's entries.
func (p *Partition) freeEntries(gen *generation) {
	p.table.bytes.Add(-gen.bytes())
	gen.drop()
}

// lockToDecide validates reqs and locks the partition if it is open. After an error it is not locked.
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
