package client

import (
	"slices"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/sleep"
	"github.com/stint-limiter/stint/transport/wire"
)

// Records go to one node, in the background and in batches. The batches of a session are numbered, so the
// node books each once, however often it is sent. Only that node knows the numbers. So a batch that it may
// have booked never goes to another.
//
// A session also tells the node which requests are running. If the program dies, the session falls silent,
// and the node reports a gap for them.

const (
	// recordPause is the time between two batches.
	recordPause = 10 * time.Millisecond
	// recordRetry is the pause after no node has taken a batch.
	recordRetry = 250 * time.Millisecond
	// confirmFor is how long a batch is repeated to a node that may have booked it.
	confirmFor = time.Minute
	// maxQueuedRecordBytes bounds the records that wait for a node.
	maxQueuedRecordBytes = 16 << 20
	maxRecordBatchBytes  = 256 << 10
)

// A recordSender is the lifetime.Keeper of a client.
type recordSender struct {
	c     *Client
	added chan struct{} // has a value when there may be something to send

	// probe is closed when it is known whether the nodes take records. It is nil before anyone has asked.
	probe       atomic.Pointer[chan struct{}]
	warnRefused sync.Once

	mu        sync.Mutex // protects the following fields
	isStarted bool
	queue     []queuedRecord    // the final records that no node has yet, oldest first
	bytes     int               // of queue
	running   map[uint64][]byte // the records of running requests, by ID
	unsent    []uint64          // the IDs in running that the session's node may not know
	flushed   []chan struct{}   // are closed when the queue is empty
	// announced has the IDs whose record with the scope Running a node has taken, until one takes the final
	// record. announcing has those of the latest batch.
	announced  map[uint64]bool
	announcing []uint64

	session *recordSession // only the sender's goroutine uses it; nil until it needs one
}

type queuedRecord struct {
	id      uint64
	encoded []byte
}

// add queues an encoded record.
func (s *recordSender) add(id uint64, isRunning bool, encoded []byte) {
	s.mu.Lock()
	defer s.mu.Unlock()
	switch delete(s.running, id); {
	case isRunning:
		s.running[id], s.unsent = encoded, append(s.unsent, id)
	case s.bytes+len(encoded) > maxQueuedRecordBytes:
		s.c.stats.lostRecords.Add(1)
		delete(s.announced, id)
	default:
		s.queue, s.bytes = append(s.queue, queuedRecord{id, encoded}), s.bytes+len(encoded)
	}
	if !s.isStarted {
		s.isStarted = s.c.goUntilClose(s.run)
	}
	select {
	case s.added <- struct{}{}:
	default:
	}
}

// flush waits until the final records are sent, for at most Config.Timeout.
func (s *recordSender) flush() {
	s.mu.Lock()
	if len(s.queue) == 0 || !s.isStarted {
		s.mu.Unlock()
		return
	}
	done := make(chan struct{})
	s.flushed = append(s.flushed, done)
	s.mu.Unlock()
	select {
	case <-done:
	case <-s.c.ctx.Done():
	case <-time.After(s.c.cfg.Timeout):
		s.c.cfg.Log.Warn("closing with records that no node has taken", "hint", "usage reports lack these requests")
	}
}

func (s *recordSender) run() {
	defer s.endSession()
	lost := uint64(0)
	for s.awaitWork() {
		pause := recordPause
		if !s.sendBatch() {
			pause = recordRetry
		}
		if now := s.c.stats.lostRecords.Load(); now > lost && pause == recordPause {
			s.c.cfg.Log.Warn("records of requests were lost", "count", now-lost, "hint", "usage reports lack these requests")
			lost = now
		}
		if sleep.For(s.c.ctx, pause) != nil {
			return
		}
	}
}

// awaitWork returns when there is something to send, or when the node must hear that requests still run.
// It returns false if the client is closed.
func (s *recordSender) awaitWork() bool {
	for {
		s.mu.Lock()
		s.unsent = slices.DeleteFunc(s.unsent, func(id uint64) bool { return s.running[id] == nil })
		hasWork, isRunning := len(s.queue) > 0 || len(s.unsent) > 0, len(s.running) > 0
		s.mu.Unlock()
		if hasWork {
			return true
		}
		var heartbeat <-chan time.Time
		if isRunning {
			heartbeat = time.After(wire.RecordsHeartbeat)
		}
		select {
		case <-s.added:
		case <-heartbeat:
			return true
		case <-s.c.ctx.Done():
			return false
		}
	}
}

// sendBatch sends the oldest records to the session's node, or else to another. It returns false if they remain.
func (s *recordSender) sendBatch() bool {
	refusals := 0
	for _, n := range s.candidates() {
		if s.session != nil && s.session.node != n {
			s.endSession()
		}
		if s.session == nil {
			s.session = &recordSession{id: s.c.newID(), node: n}
		}
		isNew, err := s.session.connect()
		if err != nil {
			continue
		}
		if isNew { // the node may have restarted
			s.announceRunning()
		}
		records, finals, running := s.nextBatch()
		s.session.sequence++
		request := s.session.request(records, false)
		switch s.session.send(request) {
		case batchBooked:
			s.remove(finals, running)
			return true
		case batchInDoubt:
			old := s.session
			s.session = nil
			s.remove(finals, running)
			s.c.goUntilClose(func() { old.confirm(request, finals) })
			return true
		case batchRefused:
			refusals++
		case batchNotSent:
		}
	}
	if refusals < len(s.c.nodes) {
		return false
	}
	s.doWithout()
	_, finals, running := s.nextBatch()
	s.remove(finals, running)
	s.c.stats.lostRecords.Add(uint64(finals))
	return true
}

// candidates returns the nodes that are not down, starting with that of the session or of the last check.
func (s *recordSender) candidates() []*node {
	first := s.c.streams[0].lastNode.Load()
	if s.session != nil {
		first = s.session.node
	}
	at := max(slices.Index(s.c.nodes, first), 0)
	nodes := slices.Concat(s.c.nodes[at:], s.c.nodes[:at])
	return slices.DeleteFunc(nodes, func(n *node) bool { return n.state.Load() == down && (s.session == nil || n != first) })
}

// announceRunning queues all running requests again.
func (s *recordSender) announceRunning() {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.unsent = s.unsent[:0]
	for id := range s.running {
		s.unsent = append(s.unsent, id)
	}
}

func (s *recordSender) endSession() {
	if s.session != nil {
		s.session.conn.close()
		s.session = nil
	}
}

// nextBatch returns the records to send, and how many entries of queue and of unsent they cover.
func (s *recordSender) nextBatch() (records [][]byte, finals, running int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	size := 0
	s.announcing = s.announcing[:0]
	add := func(id uint64, record []byte) {
		if s.announced[id] {
			record = asAnnounced(record)
		}
		records, size = append(records, record), size+len(record)
	}
	hasRoom := func() bool { return len(records) < transport.MaxChecks && size < maxRecordBatchBytes }
	for ; finals < len(s.queue) && hasRoom(); finals++ {
		add(s.queue[finals].id, s.queue[finals].encoded)
	}
	for ; running < len(s.unsent) && hasRoom(); running++ {
		if id := s.unsent[running]; s.running[id] != nil {
			add(id, s.running[id])
			s.announcing = append(s.announcing, id)
		}
	}
	return records, finals, running
}

// remove removes what nextBatch has returned.
func (s *recordSender) remove(finals, running int) {
	s.mu.Lock()
	defer s.mu.Unlock()
	for _, record := range s.queue[:finals] {
		s.bytes -= len(record.encoded)
		delete(s.announced, record.id)
	}
	if s.announced == nil {
		s.announced = map[uint64]bool{}
	}
	for _, id := range s.announcing {
		s.announced[id] = true
	}
	s.queue, s.unsent = slices.Delete(s.queue, 0, finals), slices.Delete(s.unsent, 0, running)
	if len(s.queue) == 0 {
		for _, done := range s.flushed {
			close(done)
		}
		s.flushed = nil
	}
}
