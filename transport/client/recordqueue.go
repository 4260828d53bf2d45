package client

import (
	"slices"
	"sync"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
)

const (
	// maxQueuedRecordBytes bounds the records that wait for a node.
	maxQueuedRecordBytes = 16 << 20
	maxRecordBatchBytes  = 256 << 10
)

// A recordQueue has the records that no node has yet. It is not safe for concurrent use.
type recordQueue struct {
	batches []*recordBatch // oldest first
	bytes   int            // of all batches
	// running has the announcement of each request whose final record is yet to be added, by its ID.
	running map[uint64][]byte
}

// A recordBatch is the records of one HTTP request.
type recordBatch struct {
	records [][]byte
	bytes   int
	finals  tally // the records that are no announcements
	// isSealed means that the sender has read the records, so none may be added.
	isSealed bool
	// isRepeat means that it only announces running requests again.
	isRepeat bool
	waiters  *recordWaiters // nil if no request waits for it
}

// add queues an encoded record, and returns its batch. That is nil if the queue is full.
func (q *recordQueue) add(id uint64, isAnnouncement bool, record []byte, decidedAt int64) *recordBatch {
	if q.running[id] != nil {
		record = asAnnounced(record)
		delete(q.running, id)
	}
	room := maxQueuedRecordBytes - q.bytes
	if isAnnouncement { // in a long outage, final records are worth more
		room = maxQueuedRecordBytes/16 - q.bytes
	}
	if len(record) > room {
		return nil
	}
	b := q.append(record, false)
	if isAnnouncement {
		q.running[id] = record
	} else {
		b.finals.add(oneRequestAt(decidedAt))
	}
	return b
}

// announceAgain queues all running requests for a node that may not know them.
func (q *recordQueue) announceAgain() {
	for _, b := range slices.Clone(q.batches) {
		if b.isRepeat { // otherwise each failed attempt would add one
			q.remove(b)
		}
	}
	for _, announcement := range q.running {
		q.append(asAnnounced(announcement), true)
	}
}

func (q *recordQueue) append(record []byte, isRepeat bool) *recordBatch {
	b := q.last()
	if b == nil || !b.hasRoom() || b.isRepeat != isRepeat {
		b = &recordBatch{isRepeat: isRepeat}
		q.batches = append(q.batches, b)
	}
	b.records = append(b.records, record)
	b.bytes += len(record)
	q.bytes += len(record)
	return b
}

func (b *recordBatch) hasRoom() bool {
	return !b.isSealed && len(b.records) < transport.MaxChecks && b.bytes < maxRecordBatchBytes
}

// last returns the newest batch, or nil.
func (q *recordQueue) last() *recordBatch {
	if len(q.batches) == 0 {
		return nil
	}
	return q.batches[len(q.batches)-1]
}

// seal returns the batch to send next. If the queue has none, it is empty, and serves as a heartbeat.
func (q *recordQueue) seal() *recordBatch {
	if len(q.batches) == 0 {
		return new(recordBatch)
	}
	q.batches[0].isSealed = true
	return q.batches[0]
}

func (q *recordQueue) remove(b *recordBatch) {
	q.batches = slices.DeleteFunc(q.batches, func(other *recordBatch) bool { return other == b })
	q.bytes -= b.bytes
	b.releaseWaiters()
}

// recordWaiters are the requests that wait for one batch.
type recordWaiters struct {
	lifetime.Delivery
	// These close its channels. Any goroutine may call them, more than once.
	markSent, markBooked func()
	timeout              *time.Timer
}

// delivery returns what a request waits for. The wait ends after the timeout at the latest.
func (b *recordBatch) delivery(timeout time.Duration) *lifetime.Delivery {
	if b.waiters == nil {
		sent := make(chan struct{})
		booked := make(chan struct{})
		b.waiters = &recordWaiters{
			Delivery:   lifetime.Delivery{Sent: sent, Booked: booked},
			markSent:   sync.OnceFunc(func() { close(sent) }),
			markBooked: sync.OnceFunc(func() { close(booked) }),
		}
		b.waiters.timeout = time.AfterFunc(timeout, b.waiters.release)
	}
	return &b.waiters.Delivery
}

func (w *recordWaiters) release() {
	w.markSent()
	w.markBooked()
}

func (b *recordBatch) releaseWaiters() {
	if b.waiters != nil {
		b.waiters.timeout.Stop()
		b.waiters.release()
		b.waiters = nil
	}
}
