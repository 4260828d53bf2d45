package members

import (
	"encoding/binary"
	"errors"
	"fmt"
	"net/netip"
	"time"
)

// Graceful leaves. memberlist knows whether a member left or crashed, but reports both as
// NotifyLeave. So a leaving node first sends every member a leave message, each on its own
// connection, and only then lets memberlist leave. Some members may miss that message, so every
// full state exchange also lists the runs that have ended.
//
// A flag in the metadata would not be enough. memberlist's leave broadcast replaces all queued
// broadcasts about that member, so a member that did not have the flag by then would never get it.

// An endedRun is a run of a node that left gracefully, or that is dead and was removed (Forgotten).
type endedRun struct {
	name      string
	startID   uint64
	forgotten bool
}

const (
	endedRunsVersion = 2
	// forgottenBit is set in the byte with the length of the name, which is at most 64.
	forgottenBit = 0x80
	// maxEndedRuns limits the runs in one message. If a table has more, each message has a
	// different sample.
	maxEndedRuns = maxGone
)

// encodeEndedRuns writes the version, and then for each run the start ID, the length of the name
// with forgottenBit, and the name. That is at most 7,301 bytes.
func encodeEndedRuns(list []endedRun) []byte {
	b := []byte{endedRunsVersion}
	for _, run := range list[:min(len(list), maxEndedRuns)] {
		b = binary.BigEndian.AppendUint64(b, run.startID)
		flags := byte(0)
		if run.forgotten {
			flags = forgottenBit
		}
		b = append(b, byte(len(run.name))|flags)
		b = append(b, run.name...)
	}
	return b
}

var errEndedRuns = errors.New("malformed list of departed members")

// decodeEndedRuns reads what encodeEndedRuns wrote. It never allocates more than maxEndedRuns need.
func decodeEndedRuns(b []byte) ([]endedRun, error) {
	if len(b) == 0 || b[0] != endedRunsVersion {
		return nil, errEndedRuns
	}
	var list []endedRun
	for b = b[1:]; len(b) > 0; {
		if len(list) == maxEndedRuns || len(b) < 9 || len(b) < 9+int(b[8]&^forgottenBit) {
			return nil, errEndedRuns
		}
		run := endedRun{string(b[9 : 9+int(b[8]&^forgottenBit)]), binary.BigEndian.Uint64(b), b[8]&forgottenBit != 0}
		if !validName(run.name) {
			return nil, errEndedRuns
		}
		list = append(list, run)
		b = b[9+len(run.name):]
	}
	return list, nil
}

// handleEndedRuns records the runs in a message. The message comes from the
// network, so it may contain anything.
func (m *Members) handleEndedRuns(b []byte) {
	list, err := decodeEndedRuns(b)
	if err != nil {
		return
	}
	for _, run := range list {
		if run.name == m.cfg.Name {
			m.checkOwnRun(run.startID)
		}
		if m.table.setEnded(run) {
			signal(m.tableChanged)
		}
	}
}

// announceLeave sends the leave message to the other members, and then lets memberlist leave.
//
// memberlist may fail to send its own broadcast, because of a race. It creates the broadcast with
// incarnation 5. Before it queues it, a report arrives that this node is dead, and memberlist
// refutes that with incarnation 6. Now 5 is stale, nothing is sent, and Leave waits until its
// timeout. So the wait is no longer than sending takes. If all members got the leave message, the
// failure does not matter: they know that this node left, and will notice that its probes fail.
func (m *Members) announceLeave(timeout time.Duration) error {
	start := time.Now()
	missed := m.sendToAll(encodeEndedRuns([]endedRun{{name: m.cfg.Name, startID: m.cfg.StartID}}), timeout/2)
	wait := min(timeout-time.Since(start), leaveIntervals*m.cfg.Timing.GossipInterval)
	err := m.ml.Leave(max(wait, time.Millisecond))
	if missed == 0 {
		return nil
	}
	missedErr := fmt.Errorf("left the cluster, but %d members were not notified and may treat it as a crash at first", missed)
	return errors.Join(missedErr, err)
}

// leaveIntervals is how many gossip intervals memberlist gets to send its broadcast to some
// members. It needs two to four.
const leaveIntervals = 10

// sendToAll sends a message to every live member. It returns how many did not get it within the
// timeout.
func (m *Members) sendToAll(msg []byte, timeout time.Duration) (missed int) {
	members := m.table.liveAddrs()
	slots, got := make(chan struct{}, maxJoins), make(chan bool, len(members))
	for name, addr := range members {
		m.wg.Go(func() {
			slots <- struct{}{}
			got <- m.ml.SendReliable(asNode(name, addr), msg) == nil
			<-slots
		})
	}
	missed = len(members)
	late := time.After(timeout)
	for range members {
		select {
		case ok := <-got:
			if ok {
				missed--
			}
		case <-late:
			return missed
		}
	}
	return missed
}

// setEnded records that a run has left or was removed. It reports whether that changes the state of
// a member.
//
// A leave message may arrive before this node has learned of the run. For example, n2 starts, and
// only n1 learns of it. n2 leaves, and notifies n0 directly. Then n1's gossip tells n0 that n2 is
// alive, and later that it is gone, so n0 would consider it dead. The leave of an unknown run is
// therefore kept in earlyLeaves. If an earlier run of the same node is gone, the unknown run
// replaces it at once.
func (t *table) setEnded(run endedRun) bool {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[run.name]
	known := p != nil && p.meta.startID >= run.startID
	switch {
	case run.name == t.self:
		return false
	case run.forgotten: // only a dead run can be removed
		if p == nil || p.state != Dead || p.meta.startID != run.startID {
			return false
		}
		t.departures++ // keep it as long as a run that leaves now, so that the others learn of it
		p.state, p.departure = Forgotten, t.departures
		return true
	case !known && p != nil && p.gone:
		p.meta.startID = run.startID
	case !known:
		if len(t.earlyLeaves) < maxGone || t.earlyLeaves[run.name] != 0 {
			t.earlyLeaves[run.name] = max(t.earlyLeaves[run.name], run.startID)
		}
		return false
	case p.meta.startID != run.startID || p.state == Left:
		return false
	}
	p.state = Left
	return true
}

// endedRuns returns all runs that have left or were removed.
func (t *table) endedRuns() []endedRun {
	t.mu.Lock()
	defer t.mu.Unlock()
	var list []endedRun
	for name, p := range t.peers {
		if p.state == Left || p.state == Forgotten {
			list = append(list, endedRun{name, p.meta.startID, p.state == Forgotten})
		}
	}
	return list
}

// liveAddrs returns the addresses of the live members, by name.
func (t *table) liveAddrs() map[string]netip.AddrPort {
	t.mu.Lock()
	defer t.mu.Unlock()
	all := map[string]netip.AddrPort{}
	for name, p := range t.peers {
		if p.state.live() {
			all[name] = p.addr
		}
	}
	return all
}

// Removing a member. The members keep trying to rejoin a member that died without leaving, because
// it may be on the other side of a network partition. An operator who knows that it will not come
// back tells one node, and the members tell each other as they do for leaves.
//
// The operator may be wrong. So a node removes only a member that it considers dead. And a removed
// member may come back, even with the same start ID: after a network partition, the other side
// still tries to rejoin this one.

// Forget records that a dead member will not come back, which stops the attempts to rejoin it. It
// returns false if nothing changed: the member is live, has left, was already removed, or is
// unknown.
func (m *Members) Forget(name string) bool {
	known, _ := m.View().Get(name)
	if !m.table.setEnded(endedRun{name, known.StartID, true}) {
		return false
	}
	signal(m.tableChanged)
	return true
}
