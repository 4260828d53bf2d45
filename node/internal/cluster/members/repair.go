package members

import (
	"encoding/binary"
	"hash/fnv"
	"net/netip"
	"sync"
	"time"
)

// Repair of missed gossip. In a small cluster a broadcast is over in about half a second, so a
// member that is unreachable for that long misses it. memberlist repairs that only in its full state
// exchange, every 30 s. Until then the member may give a new node no partitions, or use another
// ring than the others.
//
// So each probe reply ends with a checksum of the metadata of all live members. A node whose
// checksum keeps differing from the replies exchanges the full state with the member that replied
// last.

// repairAfter is how many gossip intervals the checksums must differ. During a broadcast they differ
// for a few.
const repairAfter = 10

// A metaChecksum covers the names and metadata of the live members, including this node. It hashes
// the metadata as gossiped, so releases that read different fields of it still agree. The zero
// value is ready to use.
type metaChecksum struct {
	mu     sync.Mutex
	byName map[string]uint64
	sum    uint64
}

func (c *metaChecksum) set(name string, meta []byte) {
	h := fnv.New64a()
	h.Write([]byte(name))
	h.Write(meta)
	c.mu.Lock()
	defer c.mu.Unlock()
	if c.byName == nil {
		c.byName = map[string]uint64{}
	}
	c.sum += h.Sum64() - c.byName[name]
	c.byName[name] = h.Sum64()
}

func (c *metaChecksum) remove(name string) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.sum -= c.byName[name]
	delete(c.byName, name)
}

func (c *metaChecksum) value() uint64 {
	c.mu.Lock()
	defer c.mu.Unlock()
	return c.sum
}

// appendTo appends the checksum to an encoded probeReply.
func (c *metaChecksum) appendTo(reply []byte) []byte {
	return binary.BigEndian.AppendUint64(reply, c.value())
}

// A comparison is the result of comparing this node's checksum with that in a probe reply.
type comparison struct {
	addr    netip.AddrPort // of the member that replied
	own     uint64
	differs bool
}

// compareChecksum passes the result for one probe reply to repairLoop. It never blocks.
func (m *Members) compareChecksum(addr netip.AddrPort, payload []byte) {
	var theirs uint64
	if _, err := binary.Decode(payload[binary.Size(probeReply{}):], binary.BigEndian, &theirs); err != nil {
		return
	}
	own := m.checksum.value()
	select {
	case m.compared <- comparison{addr, own, own != theirs}:
	default:
	}
}

// repairLoop exchanges the full state when all replies have differed for repairAfter, and no gossip
// has arrived in that time. It also does so for requestList.
func (m *Members) repairLoop() {
	var last comparison
	var since time.Time
	for {
		select {
		case c := <-m.compared:
			if c.own != last.own || c.differs != last.differs {
				since = time.Now()
			}
			last = c
		case addr := <-m.listWanted:
			_, _ = m.ml.Join([]string{addr.String()}) // after an error, the checksums lead to another attempt
			continue
		case <-m.ctx.Done():
			return
		}
		if last.differs && time.Since(since) >= repairAfter*m.cfg.Timing.GossipInterval {
			m.cfg.Log.Debug("membership differs from a peer's, exchanging the full state", "addr", last.addr)
			// After an error the checksums still differ, which leads to another attempt.
			_, _ = m.ml.Join([]string{last.addr.String()})
			since = time.Now()
		}
	}
}
