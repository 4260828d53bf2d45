package regions

import (
	"encoding/json"
	"errors"
	"math/rand/v2"
	"net/http"
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/regions/charges"
)

// A link sends this node's charges to one other region.
//
//	down ── the tables of records are equal ──► up
//	  ▲───────────── any call fails ────────────┘
type link struct {
	Region
	service *Service
	queries *http.Transport // for everything but blocks
	address atomic.Uint32   // selects one of the URLs

	queuedBytes atomic.Int64 // queue.Bytes
	hasTried    atomic.Bool  // the first comparison of records has ended
	mayMerge    atomic.Bool  // see checkJoin
	isOlder     atomic.Bool  // the region needs the former names of counters
	traffic     traffic

	mu        sync.Mutex // protects the following fields, and those of the streams
	queue     charges.Queue
	numbering *charges.Numbering
	// queuedSince is since when the queue has had charges that could be sent, or 0.
	queuedSince bucket.Instant
	expireAt    bucket.Instant
	// streams are used in turn, so that heartbeats keep all their connections open.
	streams []*stream
	sentAt  bucket.Instant // when the last block left

	isUp    bool
	upSince bucket.Instant
	// failure is why the last call failed. Only a block that is acknowledged clears it.
	failure    error
	retryPause time.Duration
	heardAt    bucket.Instant // when the last block was acknowledged, or the node started
	delay      time.Duration  // how old the charges of that block were by then

	recordsDiffer, isSyncing bool
	syncAt                   bucket.Instant // the earliest time for the next comparison

	differingRules []string // see watchRules
	logged         logState
}

// streamsPerLink keeps a block leaving every 100 ms at a round trip of 300 ms, with some packet loss.
const streamsPerLink = 6

// A stream sends one block at a time, until it is acknowledged.
type stream struct {
	transport *http.Transport
	// block is the current block. Between two blocks it has no charges, and only a heartbeat is sent.
	block charges.Block
	// since is the time of the block's oldest charge, or of the heartbeat in flight.
	since     bucket.Instant
	isSending bool
	isWarm    bool // it should have a connection
}

func newLink(s *Service, r Region) *link {
	l := &link{Region: r, service: s, queries: s.newTransport(), numbering: charges.NewNumbering(rand.Uint64())}
	l.heardAt = l.now()
	l.address.Store(rand.Uint32N(uint32(len(r.URLs))))
	for range streamsPerLink {
		l.streams = append(l.streams, &stream{transport: s.newTransport(), block: charges.Block{Stream: rand.Uint64()}})
	}
	return l
}

func (l *link) now() bucket.Instant { return l.service.config.Node.Clock().Now() }

func (l *link) add(sums []charges.Sum, maxBytes int) {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	l.queue.Add(now, sums, maxBytes)
	l.queuedBytes.Store(int64(l.queue.Bytes()))
	if len(sums) > 0 && l.queuedSince == 0 {
		l.queuedSince = now
	}
}

func (l *link) tick() {
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	if !l.isUp && now >= l.expireAt {
		l.queue.Expire(now)
		l.expireAt = now.Add(expireInterval)
	}
	l.dispatch(now)
	l.logChanges(now)
}

// dispatch starts the calls that are due. The caller holds l.mu.
func (l *link) dispatch(now bucket.Instant) {
	defer func() { l.queuedBytes.Store(int64(l.queue.Bytes())) }()
	if l.service.running.Err() != nil || !l.service.hasStarted() || l.service.isRestoring.Load() {
		return
	}
	if (!l.isUp || l.recordsDiffer) && !l.isSyncing && now >= l.syncAt {
		l.isSyncing = true
		l.service.working.Go(l.sync)
	}
	if !l.isUp {
		return
	}
	hasMore := true
	for _, s := range slices.Clone(l.streams) {
		if s.isSending {
			continue
		}
		if len(s.block.Charges) == 0 && hasMore {
			hasMore = l.seal(s, now)
		}
		if len(s.block.Charges) > 0 || !s.isWarm || now.Sub(l.sentAt) >= heartbeatInterval {
			l.start(s, now)
		}
	}
}

// seal makes the next block of an idle stream, and reports whether the queue may have more.
func (l *link) seal(s *stream, now bucket.Instant) (hasMore bool) {
	refundsUpTo := now.Add(-charges.RefundDelay)
	switch {
	case l.service.isStopping.Load():
		refundsUpTo = now
	case now.Sub(l.upSince) < catchUpTime:
		refundsUpTo = 0
	}
	s.block.Charges, s.since = l.queue.Take(now, charges.FullBlock, refundsUpTo)
	l.numbering.Assign(&s.block)
	s.block.Sealed = now
	hasMore = len(s.block.Charges) >= charges.FullBlock
	if !hasMore {
		l.queuedSince = 0
	}
	return hasMore
}

// start makes an attempt with a stream's block, and moves the stream to the end of the turn.
func (l *link) start(s *stream, now bucket.Instant) {
	if len(s.block.Charges) == 0 {
		s.since, s.block.Sealed = now, now
	}
	s.isSending, s.isWarm = true, true
	s.block.SetAge(now)
	l.sentAt = now
	l.streams = append(slices.DeleteFunc(l.streams, func(other *stream) bool { return other == s }), s)
	message := s.block.Encode()
	l.service.working.Go(func() {
		var response blockResponse
		text, err := l.call(l.service.running, s.transport, chargesRoute, message, callTimeout)
		if err == nil {
			err = json.Unmarshal(text, &response)
		}
		if err == nil {
			l.isOlder.Store(!response.NamesByHash)
			l.service.followReleases()
		}
		l.finish(s, &response, err)
	})
}

// followReleases tells the node whether another region needs the former names of counters.
func (s *Service) followReleases() {
	s.config.Node.SetOlderRegion(slices.ContainsFunc(s.links, func(l *link) bool { return l.isOlder.Load() }))
}

var errUndecided = errors.New("its nodes could not decide all charges")

// finish ends an attempt.
func (l *link) finish(s *stream, response *blockResponse, err error) {
	differs := response.Records != l.service.config.Manager.State().Checksum()
	l.mu.Lock()
	defer l.mu.Unlock()
	now, sent := l.now(), len(s.block.Charges)
	s.isSending = false
	if err != nil {
		if l.isUp { // otherwise another stream has had the same failure
			l.fail(now, err)
		}
		return
	}
	l.recordsDiffer = differs
	if sent > 0 && !s.block.Acknowledge(&response.Result) {
		l.failure = errUndecided // the link works, so the next tick retries
		return
	}
	l.numbering.Release(&s.block)
	s.block.Charges = nil
	if len(l.streams) > streamsPerLink { // see link.resume
		l.streams = slices.DeleteFunc(l.streams, func(other *stream) bool { return other == s })
		s.transport.CloseIdleConnections()
	}
	l.traffic.sent.Add(uint64(sent))
	l.failure, l.retryPause = nil, 0
	l.heardAt, l.delay = now, now.Sub(s.since)
	if sent >= charges.FullBlock {
		l.dispatch(now) // a backlog does not wait for the tick
	}
}

// fail takes the link down. The caller holds l.mu.
func (l *link) fail(now bucket.Instant, err error) {
	l.failure = err
	l.isUp = false
	l.syncAt = now.Add(l.retryPause)
	l.retryPause = min(2*l.retryPause+sendInterval, maxRetryPause)
	l.address.Add(1)
	for _, s := range l.streams {
		s.isWarm = false
	}
	l.closeIdleConnections() // they may lead to the same dead node
}

// sync makes the tables of records equal, which brings the link up.
func (l *link) sync() {
	var isStuck bool
	var err error
	if !l.isConnected() { // the region may have been rebuilt meanwhile
		err = l.checkJoin()
	}
	if err == nil {
		isStuck, err = l.service.config.Manager.SyncWithRegion(l.Name, l.callRecords)
	}
	defer l.hasTried.Store(true)
	l.mu.Lock()
	defer l.mu.Unlock()
	now := l.now()
	l.isSyncing = false
	if err != nil {
		l.fail(now, err)
		return
	}
	l.syncAt = now.Add(syncPause)
	if isStuck {
		l.syncAt = now.Add(idleSyncPause)
	}
	l.recordsDiffer = false
	if !l.isUp {
		l.isUp, l.upSince = true, now
		l.service.mayHaveLost.Store(true)
		l.dispatch(now)
	}
}

// forget drops what is yet to be sent for counters that an operator has reset.
func (l *link) forget(resets []charges.Charge) {
	l.mu.Lock()
	defer l.mu.Unlock()
	isReset := map[charges.Counter]bool{}
	for i := range resets {
		l.queue.Remove(&resets[i])
		isReset[resets[i].Counter] = true
	}
	for _, s := range l.streams {
		s.block.Cancel(isReset)
	}
}

// forgetCompared drops what is yet to be sent under the limits whose totals regions compare.
func (l *link) forgetCompared() {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.queue.RemoveCompared()
	for _, s := range l.streams {
		s.block.CancelCompared()
	}
}

// resume goes on with the block of a node that has stopped. It gets a stream of its own, because the region may
// have applied it.
func (l *link) resume(b *charges.Block) {
	l.mu.Lock()
	defer l.mu.Unlock()
	l.streams = append(l.streams, &stream{transport: l.service.newTransport(), block: *b, since: b.Sealed})
}

// hasUnsent reports whether a stopping node should wait for the link.
func (l *link) hasUnsent() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	hasBlock := slices.ContainsFunc(l.streams, func(s *stream) bool { return len(s.block.Charges) > 0 })
	return (hasBlock || l.queue.Len() > 0) && l.lag(l.now()) < maxLag
}

func (l *link) isConnected() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return l.isUp
}

// isCut reports whether the region has stopped responding, so that nobody should wait for it.
func (l *link) isCut() bool {
	l.mu.Lock()
	defer l.mu.Unlock()
	return !l.isUp && l.now().Sub(l.heardAt) >= maxLag
}

// lag returns how far the region is behind this node. The caller holds l.mu.
func (l *link) lag(now bucket.Instant) time.Duration {
	oldest := now
	if !l.isUp {
		oldest = l.heardAt
	}
	if l.queuedSince != 0 {
		oldest = min(oldest, l.queuedSince)
	}
	for _, s := range l.streams {
		if s.isSending || len(s.block.Charges) > 0 {
			oldest = min(oldest, s.since)
		}
	}
	return max(now.Sub(oldest), l.delay)
}

func (l *link) closeIdleConnections() {
	l.queries.CloseIdleConnections()
	for _, s := range l.streams {
		s.transport.CloseIdleConnections()
	}
}
