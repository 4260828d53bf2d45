package members

import (
	"encoding/hex"
	"slices"
	"testing"
)

// A rolling upgrade needs all releases to write the same bytes. meta_test.go covers the metadata.
func TestMessagesMatchRecordedBytes(t *testing.T) {
	m := &Members{cfg: Config{Name: "n1"}}
	runs := []endedRun{{"n1", 0x0102, false}, {"n22", 0x0304, true}}
	reply := probeReply{probeReplyVersion, 0x0102, 0x0304, -2}
	m.checksum.set("n1", []byte("metadata"))
	tests := []struct {
		name string
		got  []byte
		want string
	}{
		{"ended runs", encodeEndedRuns(runs), "02" + "0000000000000102" + "026e31" + "0000000000000304" + "836e3232"},
		{"greeting", m.greetingMessage(greetHello, 0x0102), "0301" + "0000000000000102" + "6e31"},
		{"UDP is blocked", m.greetingMessage(greetNoUDP, 0x0102), "0302" + "0000000000000102" + "6e31"},
		{"TCP is blocked", m.greetingMessage(greetNoTCP, 0x0102), "0303" + "0000000000000102" + "6e31"},
		{"probe reply", reply.encode(), "01" + "0000000000000102" + "0000000000000304" + "fffffffffffffffe"},
		{"checksum of metadata", m.checksum.appendTo(nil), "5e7047608bd4c465"},
		{"encryption key", gossipKey([]byte("a secret")), "a75a62a61c70f17e503c6de4494015c1cce8c1760f647400aee9ce5986f29f32"},
		{"label", []byte(m.memberlistConfig(nil).Label), "7374696e74"},
	}
	for _, test := range tests {
		t.Run(test.name, func(t *testing.T) {
			if got := hex.EncodeToString(test.got); got != test.want {
				t.Errorf("encoded as %s, want %s", got, test.want)
			}
		})
	}
	if got, err := decodeEndedRuns(encodeEndedRuns(runs)); err != nil || !slices.Equal(got, runs) {
		t.Errorf("decodeEndedRuns() = %+v, %v; want %+v", got, err, runs)
	}
	if got, ok := decodeProbeReply(reply.encode()); !ok || got != reply {
		t.Errorf("decodeProbeReply() = %+v, %v; want %+v", got, ok, reply)
	}
}
