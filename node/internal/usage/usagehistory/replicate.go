package usagehistory

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"errors"
	"fmt"
	"hash/fnv"
	"slices"
	"sync"
	"sync/atomic"
	"time"
)

// A Member is a node of the cluster, as replication sees it.
type Member struct {
	RunID
	Zone string
	// IsLive is false for a member that is declared dead. It may still serve behind a network
	// partition.
	IsLive, IsLeaving bool
	// IsSilent is set for a member that has stopped responding. Gossip declares it dead only seconds later.
	IsSilent bool
	Source   Source
}

// A Replicator sends a history's blocks to the nodes that should have replicas. It is not safe for
// concurrent use.
type Replicator struct {
	history *History
	// replicas is how many nodes besides its own should have each run.
	replicas  int
	peers     map[RunID]*peerState
	sentBytes atomic.Int64 // of blocks
}

// A peerState is what one member has accepted.
type peerState struct {
	offered                    map[RunID]uint64 // for each run, up to which arrival its blocks were offered
	announcedAt                time.Time        // when this run was last announced to the member; zero: that is due
	failingSince, offeredAllAt time.Time
	// knowsAll is set once all runs were announced to the member.
	knowsAll bool
	// knowsIdle is set if the member was last told that this run is idle.
	knowsIdle bool
}

// announceEvery is how often, at most, this run's progress is announced to a member without a replica.
const announceEvery = time.Minute

const (
	// offerAllEvery is how often all blocks are offered again, in case a member has lost its file.
	offerAllEvery = 15 * time.Minute
	// warnAfter is how long replication to a live member fails before that is logged.
	warnAfter = time.Minute
	// roundTime is after how long a round of sending pauses. The next one begins with the newest
	// usage, which therefore never waits for a large history.
	roundTime = 2 * time.Second
)

// NewReplicator returns a replicator that keeps this many replicas of each run.
func NewReplicator(h *History, replicas int) *Replicator {
	return &Replicator{history: h, replicas: replicas, peers: map[RunID]*peerState{}}
}

// Replicate brings all members up to date. members includes this node, and lacks those that have left.
// What fails is repeated by the next call.
func (r *Replicator) Replicate(ctx context.Context, members []Member, now time.Time) (result Replication) {
	result.IsDone = !r.history.isLoading()
	r.history.observe(members, now)
	for id, peer := range r.peers {
		if !slices.ContainsFunc(members, func(m Member) bool { return m.RunID == id }) {
			delete(r.peers, id)
		} else if now.Sub(peer.offeredAllAt) >= offerAllEvery {
			clear(peer.offered)
			peer.offeredAllAt = now
		}
	}
	r.scheduleAnnouncement(now)
	failed := r.send(ctx, members, r.replicas, now)
	for id, peer := range r.peers {
		err := failed[id]
		result.IsDone = result.IsDone && err == nil
		result.HasMore = result.HasMore || errors.Is(err, errPaused) || errors.Is(err, errBusy)
		switch {
		case err == nil || errors.Is(err, errPaused):
			peer.failingSince = time.Time{}
		case peer.failingSince.IsZero():
			peer.failingSince = now
		case now.Sub(peer.failingSince) >= warnAfter:
			r.history.Log.Warn("cannot replicate usage", "peer", id.Node, "error", err, "hint", "a crash of this node would lose more usage than usual")
			peer.failingSince = now
		}
	}
	return result
}

// scheduleAnnouncement makes an announcement due for the member that has waited longest. One member per round
// is enough in a cluster of any size, because a report merges what all members know.
func (r *Replicator) scheduleAnnouncement(now time.Time) {
	var oldest *peerState
	for _, peer := range r.peers {
		if !peer.announcedAt.IsZero() && (oldest == nil || peer.announcedAt.Before(oldest.announcedAt)) {
			oldest = peer
		}
	}
	if oldest != nil && now.Sub(oldest.announcedAt) >= announceEvery {
		oldest.announcedAt = time.Time{}
	}
}

// A Replication is the result of a round.
type Replication struct {
	// IsDone says that the members have all blocks that they should have from this node.
	IsDone bool
	// HasMore says that the next round should follow at once.
	HasMore bool
}

// busyPause is how long a member gets to write the blocks that it has received.
const busyPause = 50 * time.Millisecond

var (
	errBusy   = errors.New("the node has not saved the previous blocks yet")
	errPaused = errors.New("more blocks remain to be sent")
	errEnded  = errors.New("the node is stopping too")
	// errRolledUp means that an offered block has become a part of a coarser one, which the next round sends.
	errRolledUp = fmt.Errorf("a block was rolled up: %w", errPaused)
)

// send updates the live members in parallel, and returns the errors of those that fail.
func (r *Replicator) send(ctx context.Context, members []Member, replicas int, now time.Time) map[RunID]error {
	var live []Member
	for _, m := range members {
		if r.peers[m.RunID] == nil {
			r.peers[m.RunID] = &peerState{offered: map[RunID]uint64{}}
		}
		if m.IsLive {
			live = append(live, m)
		}
	}
	due, isIdle := r.assign(live, replicas), r.history.isIdle()
	failed := map[RunID]error{}
	var mu sync.Mutex // protects failed
	var all sync.WaitGroup
	for _, m := range live {
		peer := r.peers[m.RunID]
		isDue := len(due[m.RunID]) > 0 || peer.announcedAt.IsZero() || (peer.knowsIdle && !isIdle)
		if isDue && m.RunID != r.history.Self {
			all.Go(func() {
				if err := r.update(ctx, m, peer, due[m.RunID], now); err != nil {
					mu.Lock()
					defer mu.Unlock()
					failed[m.RunID] = err
				}
			})
		}
	}
	all.Wait()
	return failed
}

// assign returns for each member the runs that this node sends to it. A live run sends its own blocks.
func (r *Replicator) assign(live []Member, replicas int) map[RunID][]RunID {
	self := r.history.Self
	candidates := slices.DeleteFunc(slices.Clone(live), func(m Member) bool {
		return m.IsLeaving && m.RunID != self
	})
	isLeaving := !slices.ContainsFunc(live, func(m Member) bool { return m.RunID == self })
	due := map[RunID][]RunID{}
	byNode := map[string][]Member{}
	for _, id := range r.history.heldRuns() {
		sendsItself := id != self && slices.ContainsFunc(candidates, func(m Member) bool { return m.RunID == id })
		if sendsItself && !isLeaving {
			continue
		}
		if byNode[id.Node] == nil {
			byNode[id.Node] = replicaNodes(id.Node, candidates, 1+replicas)
		}
		for _, m := range byNode[id.Node] {
			if m.RunID != id {
				due[m.RunID] = append(due[m.RunID], id)
			}
		}
	}
	return due
}

// replicaNodes returns the n members that should store the runs of a node: the node itself, then
// members of other zones, in the order of rendezvous hashing.
func replicaNodes(node string, candidates []Member, n int) []Member {
	zone := ""
	if i := slices.IndexFunc(candidates, func(m Member) bool { return m.Node == node }); i >= 0 {
		zone = candidates[i].Zone
	}
	rank := func(m Member) int {
		switch {
		case m.Node == node:
			return 0
		case zone != "" && m.Zone == zone:
			return 2
		}
		return 1
	}
	weight := func(m Member) uint64 {
		hash := fnv.New64a()
		_, _ = hash.Write([]byte(m.Node + "\x00" + node))
		return hash.Sum64()
	}
	sorted := slices.SortedFunc(slices.Values(candidates), func(a, b Member) int {
		return cmp.Or(cmp.Compare(rank(a), rank(b)), cmp.Compare(weight(a), weight(b)))
	})
	return sorted[:min(n, len(sorted))]
}

const (
	// maxOffer and maxRuns bound the block names and the runs in one message.
	maxOffer, maxRuns = 2000, 100
	// maxSentIncidents bounds the incidents of those runs.
	maxSentIncidents = 1000
	// maxChunk bounds the bytes of blocks in one message.
	maxChunk = 512 << 10
)

// update sends a member the blocks that it lacks of some runs, and then the runs' records. In that
// order, a crash in between leaves no record that promises more than has arrived. A new member gets
// the records first, so that it can name what it lacks if the transfer never ends.
func (r *Replicator) update(ctx context.Context, m Member, peer *peerState, due []RunID, now time.Time) error {
	h := r.history
	h.mu.Lock()
	var unsent []*block
	for _, b := range h.blocks {
		if b.arrival > peer.offered[b.Run] && slices.Contains(due, b.Run) {
			unsent = append(unsent, b)
		}
	}
	runs := []run{h.runs[h.Self].clone()}
	for id, known := range h.runs {
		hasUnsent := slices.ContainsFunc(unsent, func(b *block) bool { return b.Run == id })
		if id != h.Self && (!peer.knowsAll || hasUnsent) {
			runs = append(runs, known.clone())
		}
	}
	h.sortByValue(unsent)
	h.mu.Unlock()

	pauseAt := time.Now().Add(roundTime)
	call := func(request *syncRequest) (syncResponse, error) {
		reply, err := callSync(ctx, m.Source, request)
		for errors.Is(err, errBusy) && time.Now().Before(pauseAt) && ctx.Err() == nil {
			time.Sleep(busyPause)
			reply, err = callSync(ctx, m.Source, request)
		}
		return reply, err
	}
	if !peer.knowsAll {
		if err := announce(runs, call); err != nil {
			return err
		}
	}
	for offer := range slices.Chunk(unsent, maxOffer) {
		if err := r.offer(offer, call, pauseAt); err != nil {
			peer.knowsAll = peer.knowsAll && errors.Is(err, errRolledUp)
			return err // the next round offers all again, and the member wants only the rest
		}
		h.mu.Lock()
		for _, b := range offer {
			b.isReplicated = true
		}
		h.mu.Unlock()
	}
	for _, b := range unsent {
		peer.offered[b.Run] = max(peer.offered[b.Run], b.arrival)
	}
	if peer.knowsAll {
		if err := announce(runs, call); err != nil {
			peer.knowsAll = false
			return err
		}
	}
	peer.announcedAt, peer.knowsAll, peer.knowsIdle = now, true, runs[0].isIdle()
	return nil
}

// A syncCall sends a replication message to one member.
type syncCall func(*syncRequest) (syncResponse, error)

func announce(runs []run, call syncCall) error {
	perMessage := maxRuns
	for i := range runs {
		perMessage = min(perMessage, maxSentIncidents/max(len(runs[i].Incidents), 1))
	}
	for some := range slices.Chunk(runs, max(perMessage, 1)) {
		if _, err := call(&syncRequest{Runs: some}); err != nil {
			return err
		}
	}
	return nil
}

// offer sends a member the IDs of blocks, and then the blocks that it wants.
// Once it has sent something, it pauses between two blocks at pauseAt.
func (r *Replicator) offer(blocks []*block, call syncCall, pauseAt time.Time) error {
	var request syncRequest
	for _, b := range blocks {
		request.Offer = append(request.Offer, b.blockID)
	}
	reply, err := call(&request)
	if err != nil {
		return err
	}
	var batch syncRequest
	var paused error
	size := 0
	for i, id := range reply.Want {
		if i > 0 && time.Now().After(pauseAt) {
			paused = errPaused
			break
		}
		data := r.history.blockData(id)
		if data == nil && r.history.isRolledUp(id) {
			paused = errRolledUp
		}
		for offset := 0; offset < len(data); {
			end := min(offset+maxChunk-size, len(data))
			batch.Chunks = append(batch.Chunks, chunk{ID: id, Offset: offset, IsLast: end == len(data), Data: data[offset:end]})
			size += end - offset
			offset = end
			if size < maxChunk {
				continue
			}
			if _, err := call(&batch); err != nil {
				return err
			}
			r.sentBytes.Add(int64(size))
			batch, size = syncRequest{}, 0
		}
	}
	if size > 0 {
		if _, err := call(&batch); err != nil {
			return err
		}
		r.sentBytes.Add(int64(size))
	}
	return paused
}

// sortByValue puts first the blocks that no other covers, such as days, and then ever finer ones.
// Each kind begins with its newest, so that a part looks like a history whose oldest have expired.
func (h *History) sortByValue(blocks []*block) {
	ranks := make(map[*block]int, len(blocks))
	for _, b := range blocks {
		ranks[b] = h.value(b.blockID)
	}
	slices.SortFunc(blocks, func(a, b *block) int { return cmp.Or(cmp.Compare(ranks[b], ranks[a]), cmp.Compare(b.Start, a.Start)) })
}

func (h *History) isIdle() bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return h.runs[h.Self].isIdle()
}

func callSync(ctx context.Context, source Source, request *syncRequest) (reply syncResponse, err error) {
	encoded, err := json.Marshal(request)
	if err != nil {
		return reply, err
	}
	response, err := source(ctx, Request{Sync: encoded})
	if err != nil {
		return reply, err
	}
	if err := json.Unmarshal(response.Sync, &reply); err != nil {
		return reply, err
	}
	switch {
	case reply.IsBusy:
		return reply, errBusy
	case reply.HasEnded:
		return reply, errEnded
	}
	return reply, nil
}

// heldRuns returns this run, and the others of which the history has blocks.
func (h *History) heldRuns() []RunID {
	h.mu.Lock()
	defer h.mu.Unlock()
	held := map[RunID]bool{h.Self: true}
	list := []RunID{h.Self}
	for id := range h.blocks {
		if !held[id.Run] {
			held[id.Run] = true
			list = append(list, id.Run)
		}
	}
	return list
}

// blockData returns the data of a block, or nil if it is gone or cannot be read.
func (h *History) blockData(id blockID) (data []byte) {
	h.reading.RLock()
	defer h.reading.RUnlock()
	h.mu.Lock()
	var blocks []block
	if b := h.blocks[id]; b != nil {
		blocks = append(blocks, *b)
	}
	h.mu.Unlock()
	if len(blocks) > 0 {
		_ = h.read(blocks, func(found [][]byte) { data = bytes.Clone(found[0]) })
	}
	return data
}

// isRolledUp reports whether a coarser block has replaced this one.
func (h *History) isRolledUp(id blockID) bool {
	h.mu.Lock()
	defer h.mu.Unlock()
	return id.isValid() && h.blocks[id] == nil && h.isCovered(id, Day)
}

// observe adds the runs of members that have not announced themselves, and marks the runs that are
// no longer members.
func (h *History) observe(members []Member, now time.Time) {
	h.mu.Lock()
	defer h.mu.Unlock()
	isMember := map[RunID]bool{h.Self: true}
	for _, m := range members {
		isMember[m.RunID] = true
		if m.IsLive {
			h.seenLive[m.RunID] = true
		}
		began := min(int64(m.Start/uint64(time.Second)), now.Unix()) // start IDs are times
		if m.IsLive && h.runs.learn(&run{RunID: m.RunID, Began: began, Through: now.Unix(), Silent: true}) {
			h.saving.dirty = true
		}
	}
	for id, r := range h.runs {
		if isMember[id] {
			continue
		}
		switch {
		case r.Ended:
		case h.seenLive[id]:
			r.GoneAt, r.SeenToGoAt, h.saving.dirty = earlier(r.GoneAt, now.Unix()), now.Unix(), true
			r.MayBeCutOff = true
		case r.GoneAt == 0:
			r.GoneAt, r.WasFoundGone, h.saving.dirty = now.Unix(), true, true
		}
		if r.MayBeCutOff && !r.HasExited && h.SawExit != nil && h.SawExit(id.Start) {
			r.HasExited, h.saving.dirty = true, true
		}
		delete(h.seenLive, id)
	}
}
