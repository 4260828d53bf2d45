package members

import (
	"encoding/binary"
	"fmt"
	"math"
	"strings"
	"testing"

	"github.com/hashicorp/memberlist"
	"pgregory.net/rapid"

	"github.com/stint-limiter/stint/node/internal/cluster/affiliation"
	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
	"github.com/stint-limiter/stint/node/internal/cluster/provenance"
)

func TestEncodeMeta(t *testing.T) {
	rapid.Check(t, func(t *rapid.T) {
		text := func(max int) string {
			s := rapid.StringMatching(`[ -~]{0,160}`).Draw(t, "text")
			return s[:min(len(s), max)]
		}
		m := meta{
			startID: rapid.Uint64().Draw(t, "start"), peerPort: rapid.Uint16().Draw(t, "peer"), dataPort: rapid.Uint16().Draw(t, "data"),
			Local: Local{
				Serving: rapid.Bool().Draw(t, "serving"), Leaving: rapid.Bool().Draw(t, "leaving"), Unreached: rapid.Bool().Draw(t, "unreached"),
				BeganAlone: rapid.Bool().Draw(t, "alone"), RingID: rapid.Uint64().Draw(t, "ring"), Policies: rapid.Uint64().Draw(t, "policies"),
			},
			constants: text(maxConstants), version: text(maxVersion), patience: rapid.Uint32().Draw(t, "patience"),
			wire: rapid.Byte().Draw(t, "wire"), zone: rapid.StringMatching(`([a-z][a-z0-9-]{0,31})?`).Draw(t, "zone"),
		}
		m.InMinority = rapid.Bool().Draw(t, "minority")
		m.IsNamesake = rapid.Bool().Draw(t, "namesake")
		m.IsRejected = rapid.Bool().Draw(t, "rejected")
		m.HasRestored = rapid.Bool().Draw(t, "restored")
		m.State = rapid.Make[affiliation.State]().Draw(t, "affiliation")
		var key hashkey.Key
		copy(key[:], rapid.SliceOfN(rapid.Byte(), len(key), len(key)).Draw(t, "hash key"))
		m.hashKey = hashkey.FromGossip(hashkey.Priority(rapid.Byte().Draw(t, "standing")), rapid.Uint64().Draw(t, "rank"), key, rapid.Uint64().Draw(t, "fingerprint"))
		m.data = rapid.Make[provenance.State]().Draw(t, "data")
		b := m.encode()
		// Later builds may append fields.
		for _, b := range [][]byte{b, append(b, 1, 2, 3)} {
			if got, err := decodeMeta(b); err != nil || got != m {
				t.Fatalf("want %+v, decoded %+v, %v", m, got, err)
			}
		}
		for n := range len(b) - m.pad() - 2 - len(m.zone) - binary.Size(metaTail{}) {
			if _, err := decodeMeta(b[:n]); err == nil {
				t.Fatalf("the first %d of %d bytes were accepted", n, len(b))
			}
		}
	})
}

// memberlist panics on more than 512 bytes. Some bytes stay free for later builds.
func TestMetaIsSmall(t *testing.T) {
	long := strings.Repeat("x", 1000)
	m := meta{startID: math.MaxUint64, constants: long, version: long, zone: long, tzdata: long}
	for m.pad() < maxPad {
		m.startID--
	}
	if n := len(m.encode()); n > memberlist.MetaMaxSize-4 {
		t.Errorf("the largest metadata has %d bytes, want at most %d", n, memberlist.MetaMaxSize-4)
	}
	if _, err := decodeMeta(m.encode()); err != nil {
		t.Error(err)
	}
}

// The metadata of cdada140 ends after the zone, with or without padding. It must be readable, so that
// such a node is refused with the right reason.
func TestMetaWithoutTZData(t *testing.T) {
	m := meta{startID: 1, hashKey: publicHashKey, constants: testConstants, version: "v1", zone: "z"}
	b := m.encode()
	b = b[:len(b)-m.pad()-binary.Size(metaTail{})-1]
	for pad := range maxPad {
		if got, err := decodeMeta(append(b, make([]byte, pad)...)); err != nil || got != m {
			t.Errorf("decodeMeta() with %d zeros of padding = %+v, %v; want %+v", pad, got, err, m)
		}
	}
}

// A release may append a field, so the metadata of the one before it ends earlier, and may have no padding.
func TestMetaWithAShorterTail(t *testing.T) {
	m := meta{startID: 1, hashKey: publicHashKey, State: affiliation.State{Cluster: 7, Absorbed: 8, Standing: affiliation.Established}}
	b := m.encode()
	afterAffiliation := binary.Size(metaTail{}) - binary.Size(m.State)
	if got, err := decodeMeta(b[:len(b)-m.pad()-afterAffiliation]); err != nil || got != m {
		t.Errorf("decodeMeta() = %+v, %v; want %+v", got, err, m)
	}
}

// Nodes of two releases must read the same bytes.
func TestMetaStays(t *testing.T) {
	m := meta{
		startID: 1, peerPort: 2, dataPort: 3, Local: Local{Serving: true, Unreached: true, RingID: 4, Policies: 5}, constants: "c=1", version: "v2",
		hashKey: hashkey.Proposal{Priority: hashkey.Stored, Rank: 6, Key: hashkey.Key{7, 15: 8}, Fingerprint: 9}, patience: 10, wire: 11, zone: "z", tzdata: "t",
		State: affiliation.State{Cluster: 12, Node: 13, Requested: 14, SeedsHash: 15, Absorbed: 16, Standing: affiliation.Answered},
		data:  provenance.State{Origin: 17, Content: provenance.Unchecked, Tenure: provenance.Long, HasEdits: true, WasMeantToJoin: true},
	}
	const want = "01" + "0000000000000001" + "0002" + "0003" + "05" + "0000000000000004" + "0000000000000009" + "03633d31" + "027632" +
		"0000000a" + "0b" + "0000000000000005" + "03" + "0000000000000006" + "07000000000000000000000000000008" + "017a" +
		"0174" + // the tzdata release
		"000000000000000c" + "000000000000000d" + "000000000000000e" + "000000000000000f" + "0000000000000010" + "02" + // the affiliation
		"00" + // unused
		"0000000000000011" + "03" + "02" + "0000" + "01" + "01" // the provenance
	if got := fmt.Sprintf("%x", m.encode()); got != want+strings.Repeat("00", m.pad()) {
		t.Errorf("encode() =\n%s, want\n%s and padding", got, want)
	}
}

// The metadata of most members must differ in length: see maxPad.
func TestMetaLengths(t *testing.T) {
	lengths := map[int]int{}
	for id := range uint64(1280) {
		for _, start := range []uint64{id + 1, id << 32} {
			lengths[len(meta{startID: start, constants: testConstants}.encode())]++
		}
	}
	for n, count := range lengths {
		if len(lengths) < 100 || count > 60 {
			t.Fatalf("%d of 2560 start IDs give %d bytes; there are %d lengths", count, n, len(lengths))
		}
	}
}

func FuzzMeta(f *testing.F) {
	good := meta{startID: 1, peerPort: 7071, dataPort: 7070, Local: Local{Serving: true}, constants: testConstants, version: "v1", patience: 3000}.encode()
	f.Add(good)
	f.Add(good[:len(good)-1])
	f.Add(good[:30])
	f.Add([]byte{})
	f.Add([]byte{metaVersion})
	f.Add([]byte(strings.Repeat("\xff", 512)))
	f.Fuzz(func(t *testing.T, b []byte) {
		m, err := decodeMeta(b)
		if err != nil {
			return
		}
		if len(m.constants) > maxConstants || len(m.version) > maxVersion || !printable(m.constants+m.version) {
			t.Errorf("decodeMeta() = %+v, want short printable strings", m)
		}
		if again, err := decodeMeta(m.encode()); err != nil || again != m {
			t.Errorf("want %+v, decoded %+v, %v", m, again, err)
		}
	})
}
