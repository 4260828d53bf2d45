package replicatest

import (
	"encoding/json"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/peer"
	"github.com/stint-limiter/stint/node/internal/state/replica"
)

// Sync syncs two stores, as two members do.
func Sync(t *testing.T, now time.Time, a, b *replica.Store) (accepted int, differed bool) {
	t.Helper()
	got, differed, err := a.Sync(now, func(q replica.Request) (replica.Response, error) {
		var there replica.Request
		copyJSON(t, &there, q)
		r, _, err := b.HandleRequest(now, &there)
		var back replica.Response
		copyJSON(t, &back, r)
		return back, err
	})
	if err != nil {
		t.Fatal(err)
	}
	return len(got), differed
}

// copyJSON encodes and decodes a message, as the network does.
func copyJSON(t *testing.T, to, from any) {
	t.Helper()
	b, err := json.Marshal(from)
	if err != nil {
		t.Fatal(err)
	}
	if len(b) > peer.MaxQuery {
		t.Fatalf("a message of %d bytes does not fit a query", len(b))
	}
	if err := json.Unmarshal(b, to); err != nil {
		t.Fatal(err)
	}
}
