//go:build e2e

package cluster

import (
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

const batchSize = 200

// A biller sends batches of checks, each with its own ID.
type biller struct {
	t *testing.T
	*proc.Cluster
	rule    string
	batches atomic.Int64
}

func (b *biller) newBatch(hits int) string {
	number := b.batches.Add(1)
	checks := make([]string, batchSize)
	for i := range checks {
		checks[i] = fmt.Sprintf(`{"key":"%s=%d","limits":["100000/1d"],"id":"%d","hits":%d}`, b.rule, i, number, hits)
	}
	return `{"timeout_ms":10000,"checks":[` + strings.Join(checks, ",") + `]}`
}

func (b *biller) post(n *proc.Node, batch string, timeout time.Duration) error {
	client := http.Client{Timeout: timeout}
	response, err := client.Post("http://"+n.Checks()+"/v1/check", "application/json", strings.NewReader(batch))
	if err != nil {
		return err
	}
	defer response.Body.Close()
	body, err := io.ReadAll(response.Body)
	if err == nil && strings.Count(string(body), `"allowed":true`) != batchSize {
		b.t.Errorf("the response is %.300s, want all checks allowed", body)
	}
	return err
}

// send tries the first node, and then the second.
func (b *biller) send(batch string) {
	if b.post(b.Nodes[0], batch, time.Second) == nil {
		return
	}
	if err := b.post(b.Nodes[1], batch, time.Minute); err != nil {
		b.t.Error(err)
	}
}

// freeze stops the first node while some work runs, and for at least a time.
func (b *biller) freeze(length time.Duration, work func()) {
	thaw := time.After(length)
	if err := b.Nodes[0].Pause(); err != nil {
		b.t.Fatal(err)
	}
	work()
	<-thaw
	if err := b.Nodes[0].Resume(); err != nil {
		b.t.Fatal(err)
	}
	kit.BecomesReady(b.t, b.Nodes[0])
}

// billed returns the hits of the biller's keys, and how many checks a freeze has left in doubt.
func (b *biller) billed() (hits, inDoubt int64) {
	kit.Within(b.t, time.Minute, func() error { // until the thawed node responds
		var report struct {
			Periods []struct {
				Entries []struct {
					Key  string
					Hits int64
				}
			}
			Gaps []struct {
				ID   string
				Size struct{ Requests int64 }
			}
		}
		out, _ := kit.Stint(b.t, "usage", "--admin", b.Nodes[0].Admin(), "--json")
		if err := json.NewDecoder(strings.NewReader(out)).Decode(&report); err != nil {
			return err
		}
		hits, inDoubt = 0, 0
		for _, gap := range report.Gaps {
			if !strings.HasPrefix(gap.ID, "frozen-") {
				return fmt.Errorf("the report has the gap %s", gap.ID)
			}
			inDoubt += gap.Size.Requests
		}
		for _, period := range report.Periods {
			for _, row := range period.Entries {
				if strings.HasPrefix(row.Key, b.rule+"=") {
					hits += row.Hits
				}
			}
		}
		return nil
	})
	return hits, inDoubt
}

// freezeBeforeReading repeats checks and refunds that wait in the sockets of a frozen node.
func freezeBeforeReading(t *testing.T, c *proc.Cluster, length time.Duration) (inDoubt int64) {
	b := &biller{t: t, Cluster: c, rule: "unread"}
	b.freeze(length, func() {
		b.send(b.newBatch(3))
		b.send(b.newBatch(-1))
	})
	hits, inDoubt := b.billed()
	if want := int64(3-1) * batchSize; hits != want {
		t.Errorf("%d hits are billed, want %d", hits, want)
	}
	return inDoubt
}

func TestAnIDIsBilledOnceIfItsNodeFreezes(t *testing.T) {
	t.Parallel()
	c := kit.StartWithDisks(t, 3)
	if inDoubt := freezeBeforeReading(t, c, 3*time.Second); inDoubt > 0 {
		t.Errorf("%d checks that the node had not read are in doubt, want no gap", inDoubt)
	}

	b := &biller{t: t, Cluster: c, rule: "running"}
	var callers sync.WaitGroup
	var isFrozen atomic.Bool
	for range 4 {
		callers.Go(func() {
			for !isFrozen.Load() {
				b.send(b.newBatch(1))
			}
		})
	}
	kit.WaitFor(t, "the callers are busy", func() bool { return b.batches.Load() > 40 })
	b.freeze(3*time.Second, func() {
		isFrozen.Store(true)
		callers.Wait()
	})
	kit.Within(t, time.Minute, func() error { // until the node has ended its requests
		hits, inDoubt := b.billed()
		sent := b.batches.Load() * batchSize
		t.Logf("%d checks were sent, %d are billed, and %d are in doubt", sent, hits, inDoubt)
		return kit.Unless(max(hits-sent, sent-hits) <= inDoubt, "the bill is wrong by more than its gaps")
	})
}
