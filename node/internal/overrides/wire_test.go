package overrides

import (
	"fmt"
	"os"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/peer/wiretest"
)

func TestRecordedMessages(t *testing.T) {
	wiretest.JSON[Request](t, "request")
	wiretest.JSON[Response](t, "response")
	wiretest.JSON[Record](t, "record")
	wiretest.JSON[fileRecord](t, "compressed-file")
}

// Nodes of different releases compare record IDs and checksums, so those are recorded too.
func TestRecordedFileAndChecksum(t *testing.T) {
	now := time.UnixMilli(1_700_000_000_000)
	for _, r := range []Record{
		{Kind: Override, Key: "user=7", Policy: "api", Rule: "all", Limits: []string{"5/1m"}, Extent: Extent{KeepOthers: true}},
		{Kind: Block, Key: "ip=203.0.113.0/24", Group: true},
		{Kind: Revocation, Key: "user=7"},
		{Kind: LinkEpoch, Key: "7"},
		{Kind: Policies, Key: PoliciesKey, Files: Files{{Name: "api.yaml", Text: []byte("name: api")}}},
	} {
		table := NewTable(7, func() {})
		if _, err := table.Put(now, r); err != nil {
			t.Fatal(err)
		}
		path := Path(t.TempDir(), "n0")
		if err := table.Save(path, now); err != nil {
			t.Fatal(err)
		}
		file, err := os.ReadFile(path)
		if err != nil {
			t.Fatal(err)
		}
		wiretest.Bytes(t, r.Kind+".jsonl", file)
		wiretest.Bytes(t, r.Kind+".hashes.txt", fmt.Appendln(nil, hash(r.identity()), table.Checksum()))
	}
}
