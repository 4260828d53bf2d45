package members

import (
	"encoding/binary"
	"net/netip"
	"time"
)

// memberlist tells a new node only of live members. But the dead ones may be behind a network
// partition, and when that heals they send checks to the partitions that the new node holds. It must
// then be able to reach them. So a few members send each other member their list of dead members,
// whenever that has grown.

const (
	deadListVersion = 4 // the first byte; differs from endedRunsVersion and greetVersion
	// maxDeadList limits the members in one message.
	maxDeadList = maxGone
)

// A deadRun is a dead member, as it last described itself.
type deadRun struct {
	name string
	addr netip.AddrPort
	meta meta
}

// encodeDeadList writes the version, and then for each run its name, its address, the length of its
// metadata and the metadata.
func encodeDeadList(list []deadRun) []byte {
	b := []byte{deadListVersion}
	for _, run := range list[:min(len(list), maxDeadList)] {
		b = appendText(appendText(b, run.name, maxDeadText), run.addr.String(), maxDeadText)
		encoded := run.meta.encode()
		b = append(binary.BigEndian.AppendUint16(b, uint16(len(encoded))), encoded...)
	}
	return b
}

// maxDeadText limits a name or an address in a list.
const maxDeadText = 64

// decodeDeadList reads what encodeDeadList wrote, up to the first run that is malformed.
func decodeDeadList(b []byte) (list []deadRun) {
	for b = b[1:]; len(list) < maxDeadList; {
		name, rest, hasName := cutText(b, maxDeadText)
		address, rest, hasAddress := cutText(rest, maxDeadText)
		if !hasName || !hasAddress || len(rest) < 2 || len(rest) < 2+int(binary.BigEndian.Uint16(rest)) {
			break
		}
		end := 2 + int(binary.BigEndian.Uint16(rest))
		addr, addrErr := netip.ParseAddrPort(address)
		m, metaErr := decodeMeta(rest[2:end])
		if addrErr != nil || metaErr != nil || !validName(name) || m.startID == 0 {
			break
		}
		list, b = append(list, deadRun{name, addr, m}), rest[end:]
	}
	return list
}

// sendDeadList sends the list to the members that may lack it.
func (m *Members) sendDeadList() {
	list, receivers := m.table.takeDeadList()
	if len(receivers) == 0 {
		return
	}
	message := encodeDeadList(list)
	for name, addr := range receivers {
		m.wg.Go(func() { _ = m.ml.SendReliable(asNode(name, addr), message) }) // other members send it too
	}
}

// handleDeadList reports whether a message is a list of dead members, and records those that this node
// does not know. The message comes from the network, so it may contain anything.
func (m *Members) handleDeadList(b []byte) bool {
	if len(b) == 0 || b[0] != deadListVersion {
		return false
	}
	if m.table.addDead(decodeDeadList(b)) {
		signal(m.tableChanged)
	}
	return true
}

// takeDeadList returns the dead members, and the live ones that this node has yet to tell of them. Only
// the live members with the lowest names tell the others.
func (t *table) takeDeadList() (list []deadRun, receivers map[string]netip.AddrPort) {
	t.mu.Lock()
	defer t.mu.Unlock()
	lower, lastDeath := 0, uint64(0)
	for name, p := range t.peers {
		if p.state == Dead && !p.addrDisputed {
			list, lastDeath = append(list, deadRun{name, p.addr, p.meta}), max(lastDeath, p.departure)
		} else if p.state.live() && name < t.self {
			lower++
		}
	}
	if len(list) == 0 || lower >= greetersPerMember {
		return nil, nil
	}
	receivers = map[string]netip.AddrPort{}
	for name, p := range t.peers {
		if p.state.live() && !p.addrDisputed && p.toldDeath < lastDeath {
			p.toldDeath, receivers[name] = lastDeath, p.addr
		}
	}
	return list, receivers
}

// addDead records the runs of members that are not in the table. It reports whether there were any.
func (t *table) addDead(list []deadRun) (added bool) {
	t.mu.Lock()
	defer t.mu.Unlock()
	for _, run := range list {
		if run.name == t.self || t.peers[run.name] != nil || t.earlyLeaves[run.name] >= run.meta.startID {
			continue
		}
		t.departures++
		t.peers[run.name] = &peer{addr: run.addr, meta: run.meta, state: Dead, gone: true, departure: t.departures, wentAt: time.Now()}
		added = true
	}
	t.keepLastLocked(maxDead, Dead)
	return added
}
