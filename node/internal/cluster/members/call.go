package members

import (
	"net/netip"
	"sync"
	"time"
)

// maxJoins limits the calls under way. A call without an answer takes Timing.Dial. So 100 missing
// members are called within 14 s, even if none answers.
const maxJoins = 16

// admissionPollInterval is the pause before this node asks again whether the other side has let it in.
const admissionPollInterval = 10 * time.Millisecond

// joinLoop calls the seeds at once, and then the seeds and all missing members at intervals, as
// long as this node runs. Memberlist itself forgets a member that was dead for half a minute, and
// never calls it again.
func (m *Members) joinLoop() {
	for {
		// This comes before the calls: a node that learns of a rival by its first calls may learn a
		// moment later that it was let in.
		if m.resolveNameConflict() {
			return // another member has this node's name, so none will let this node in
		}
		m.joinMissing()
		pause := m.cfg.Timing.FirstRejoin
		if _, rival := m.table.currentRival(time.Now()); m.established() && !rival {
			pause = m.cfg.Timing.Rejoin
		}
		if !m.sleep(pause) {
			return
		}
	}
}

// joinMissing starts a call to each seed and member that is missing. It returns when all seeds are
// looked up. Until another member has let this node in, it also calls the live ones. Otherwise the
// node could wait a minute to learn that it is ignored: memberlist ignores a new node without a
// word if its name belongs to another member, or to the node's own last run at another address.
func (m *Members) joinMissing() {
	callAll := !m.Admitted()
	missing := func(a netip.AddrPort) bool { return m.isOther(a) && (callAll || m.table.memberAt(a) == "") }
	if m.isOther(m.addr) {
		m.wg.Go(m.probeOwnAddr)
	}
	for _, a := range m.table.toRejoin(callAll) {
		if m.isOther(a) {
			m.join(a)
		}
	}
	var lookups sync.WaitGroup
	for _, s := range m.seeds {
		lookups.Go(func() {
			addrs := m.lookUp(m.ctx, s, missing)
			m.checkGuessedAddr(s, addrs)
			for _, a := range addrs {
				if missing(a) {
					m.join(a)
				}
			}
		})
	}
	lookups.Wait()
}

// join calls one address on a new goroutine, unless a call to it is under way.
func (m *Members) join(a netip.AddrPort) {
	trace := &joinTrace{}
	if _, busy := m.joins.LoadOrStore(a, trace); busy {
		return
	}
	m.wg.Go(func() {
		defer m.joins.Delete(a)
		select {
		case m.joinSlots <- struct{}{}:
		case <-m.ctx.Done():
			return
		}
		defer func() { <-m.joinSlots }()
		_, err := m.ml.Join([]string{a.String()})
		// The other side answers before it has read this node's own list. So only its next answer
		// shows whether it has let this node in, or the one after that, if it still knew this
		// node's last run.
		for try := 0; err == nil && try < 3 && !m.Admitted() && m.sleep(admissionPollInterval); try++ {
			_, err = m.ml.Join([]string{a.String()})
		}
		// A missing member may be behind a seed as well, so the seeds learn the outcome whatever
		// the reason for the call was.
		if m.ctx.Err() == nil {
			m.recordJoin(a, m.joinOutcome(a, trace, err))
		}
	})
}
