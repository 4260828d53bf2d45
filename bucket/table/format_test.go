package table

import (
	"encoding/hex"
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bucket"
)

// spendOfEveryKind writes one entry of every layout, and every kind of auxiliary entry.
func spendOfEveryKind(t *testing.T, p *Partition, now bucket.Instant, job bucket.JobID) {
	t.Helper()
	for _, text := range []string{
		"5/1m", "200/1m", "5000/1m", "100000/1m", "9/1m requests", "9/1h fixed_window", "9/month fixed_window",
		"9/day fixed_window time_zone=Asia/Shanghai", "9/1h first_hit_window", "9/1h token_bucket burst=20",
		"3 concurrent max=5m", "3/1h distinct", "2/1h lockout=2m/1h",
	} {
		w := scoped(mustParse(t, text), text)
		w.Calendar = w.Limit.CalendarAt(now)
		w.Value = 7
		do(t, p, now, Job{Op: bucket.Reserve, ID: job}, 2, w)
		if w.Limit.LocksOut() {
			do(t, p, now, Job{Op: bucket.Settle, ID: job}, 2, w)
			denied(t, p, now, 1, w)
		}
		job++
	}
}

// Exports are stored in snapshots and sent between releases, so their bytes must never change.
// That includes the IDs of entries, which are hashes. Only words that every release ignores may come
// into use (see Record).
func TestEncodedBytesAreStable(t *testing.T) {
	var got strings.Builder
	p := openPartition(1000)
	p.SetGeneration(GenerationName{Epoch: 1, StartID: 2})
	p.ExportAll(noon, true)
	spendOfEveryKind(t, p, noon+second, 100)

	var batch Packed
	batch.Reset(noon + 2*second)
	batch.AddChanges(p)
	fmt.Fprintf(&got, "changes of one generation\n%s", hex.Dump(batch.Bytes(0)))

	for epoch := range uint64(4) {
		p.SetGeneration(GenerationName{Epoch: epoch + 2, StartID: 3})
		allowed(t, p, noon+3*second, 1, scoped(mustParse(t, "200/1m"), "200/1m"))
	}
	batch.Add(p.ExportAll(noon+4*second, true))
	fmt.Fprintf(&got, "full export after a compaction\n%s", hex.Dump(batch.Bytes(1)))

	want, err := os.ReadFile("testdata/encoded.txt")
	if err != nil {
		t.Fatal(err)
	}
	if got.String() != string(want) {
		t.Errorf("the encoded bytes differ from testdata/encoded.txt; got:\n%s", got.String())
	}
}

// Queries between nodes carry IDs as JSON.
func TestIDFieldNamesAreStable(t *testing.T) {
	const want = `{"Key":1,"Line":2}`
	if got, err := json.Marshal(ID{Key: 1, Entry: 2}); err != nil || string(got) != want {
		t.Errorf("Marshal(ID{1, 2}) = %s, %v; want %s", got, err, want)
	}
}
