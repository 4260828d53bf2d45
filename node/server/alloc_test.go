//go:build !race

package server_test

import (
	"log/slog"
	"testing"

	"github.com/stint-limiter/stint/node/server"
)

// With the race detector, sync.Pool drops values at random.
func TestAllowAllocatesNothing(t *testing.T) {
	s, err := server.Start(server.Config{NoNetwork: true, Log: slog.New(slog.DiscardHandler)})
	if err != nil {
		t.Fatal(err)
	}
	defer s.Close()
	if err := s.WaitReady(t.Context()); err != nil {
		t.Fatal(err)
	}
	allow := func() {
		if d, err := s.Allow("account:42", "1000000/1h", "1000000000/24h"); err != nil || !d.Allowed {
			t.Fatalf("Allow() = %+v, %v; want it allowed", d, err)
		}
	}
	// The node's timers allocate meanwhile.
	if n := testing.AllocsPerRun(10_000, allow); n > 0 {
		t.Errorf("Allow() makes %v allocations; want 0", n)
	}
}
