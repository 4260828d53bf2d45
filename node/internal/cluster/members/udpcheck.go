package members

import (
	"cmp"
	"time"
)

// Gossip is sent by UDP. If a firewall passes only TCP, memberlist keeps the members alive with TCP
// probes, but they learn of each other's changes only from the full state exchange, twice a minute.
// So this node tests each member that has missed a probe:
//
//   - If it responds to a ping, a packet was lost, and the member is no longer suspect.
//   - If it misses several pings but completes a state exchange over TCP, UDP is blocked. The view
//     reports that, and such exchanges continue in place of gossip.

const (
	// udpCheckEvery is the pause between two tests, each of one member.
	udpCheckEvery = 500 * time.Millisecond
	// udpPings is how many pings in a row a member must miss.
	udpPings = 3
)

// udpLoop checks the members that have missed a probe, in turn.
func (m *Members) udpLoop() {
	last := ""
	for m.sleep(udpCheckEvery) {
		if name, r := m.table.nextSuspect(last); name != "" {
			m.checkUDP(name, r)
			last = name
		}
	}
}

func (m *Members) checkUDP(name string, r run) {
	respondsToPing := func(tries int) bool {
		for range tries {
			if m.ping(name, r.addr) {
				if m.table.setResponsive(name, true) {
					signal(m.tableChanged)
				}
				return true
			}
		}
		return m.ctx.Err() != nil
	}
	if respondsToPing(udpPings - 1) {
		return
	}
	_, err := m.ml.Join([]string{r.addr.String()})
	// The last ping comes after the exchange: a member that was stalled until now responds to both.
	if err == nil && respondsToPing(1) {
		return
	}
	if m.table.setNoUDP(name, r, err == nil) {
		signal(m.tableChanged)
	}
}

// nextSuspect returns the suspect member whose name follows after, or else the first one. "": there
// is none.
func (t *table) nextSuspect(after string) (name string, r run) {
	t.mu.Lock()
	defer t.mu.Unlock()
	first, next := "", ""
	for name, p := range t.peers {
		if p.state != Suspect || p.addrDisputed {
			continue
		}
		if first == "" || name < first {
			first = name
		}
		if name > after && (next == "" || name < next) {
			next = name
		}
	}
	name = cmp.Or(next, first)
	if name == "" {
		return "", run{}
	}
	return name, run{t.peers[name].addr, t.peers[name].meta.startID}
}

// setNoUDP records whether a run of a suspect member responds over TCP. It reports whether that is
// a change.
func (t *table) setNoUDP(name string, r run, noUDP bool) (changed bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	p := t.peers[name]
	if p == nil || p.state != Suspect || (run{p.addr, p.meta.startID}) != r || p.noUDP == noUDP {
		return false
	}
	p.noUDP = noUDP
	return true
}
