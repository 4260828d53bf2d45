package snapshot

import (
	"encoding/hex"
	"os"
	"reflect"
	"testing"

	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
)

// Snapshots outlive releases, so the bytes of both format versions must not change.
func TestRecordedSnapshots(t *testing.T) {
	withKey := ours
	withKey.Key = hashkey.Key{1, 2, 3}
	partitions := three[:2]
	for _, c := range []struct {
		name     string
		cluster  Cluster
		recorded string
	}{
		{"version 1", ours, recordedVersion1},
		{"version 2", withKey, recordedVersion2},
	} {
		t.Run(c.name, func(t *testing.T) {
			path, header := Path(t.TempDir(), "n0"), Header{c.cluster, "n0", noon, false}
			if err := Create(path, header, partitions...); err != nil {
				t.Fatal(err)
			}
			file, err := os.ReadFile(path)
			if got := hex.EncodeToString(file); err != nil || got != c.recorded {
				t.Fatalf("Create() wrote %s, %v; want %s", got, err, c.recorded)
			}
			info, got, _, err := all(path, c.cluster, noon)
			if err != nil || info.Header != header || !reflect.DeepEqual(got, partitions) {
				t.Errorf("Read() = %+v, %+v, %v; want %+v, %+v", info.Header, got, err, header, partitions)
			}
		})
	}
}

const recordedVersion1 = "" +
	"5354494e54534e50010046000200000000d07837dc6006000700000000000000fd0f0000021a6e3070617274" + // header
	"6974696f6e733d3430393320666163746f723d3130305289b806" +
	"504152540000000003000000000000000b00000000000000050000000000000000000000000000000b000000" + // partition 0
	"6669727374206c696e657376754e44" +
	"504152540700000000000000000000100c000000000000000000000000000400e09304000000000000000000" + // partition 7
	"5486d7e5" +
	"5441494c0200000048c5d5e5" // trailer

const recordedVersion2 = "" +
	"5354494e54534e50020056000200000000d07837dc6006000700000000000000fd0f0000021a6e3070617274" + // header
	"6974696f6e733d3430393320666163746f723d3130300102030000000000000000000000000079cdcea3" +
	"504152540000000003000000000000000b00000000000000050000000000000000000000000000000b000000" + // partition 0
	"6669727374206c696e657376754e44" +
	"504152540700000000000000000000100c000000000000000000000000000400e09304000000000000000000" + // partition 7
	"5486d7e5" +
	"5441494c0200000048c5d5e5" // trailer
