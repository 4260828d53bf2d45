//go:build e2e && long

// Package soak runs three real proxies, and a fourth in a joined region, for a long time under a policy
// with all features. Requests overlap and are abandoned, nodes restart, and an operator pushes. Afterward
// the usage report and the counters of both regions must equal the ledger of the backend, and the node
// that ran throughout must not have grown.
package soak

import (
	"context"
	"flag"
	"net/http/httptest"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

var duration = flag.Duration("duration", time.Hour, "how long the load lasts; at least a minute")

func TestMain(m *testing.M) { kit.Main(m) }

func TestSoak(t *testing.T) {
	if *duration < time.Minute {
		t.Fatalf("-duration is %v; it must be at least a minute", *duration)
	}
	book := newLedger()
	backend := httptest.NewServer(book)
	defer backend.Close()
	s := startSite(t, backend.URL)

	ctx, stop := context.WithTimeout(t.Context(), *duration)
	var load sync.WaitGroup
	defer load.Wait()
	defer stop()
	for seed := range uint64(clients) {
		load.Go(func() { newClient(t, s, book, seed).run(ctx) })
	}

	var samples []sample
	start, tick := time.Now(), time.NewTicker(*duration/sampleCount)
	defer tick.Stop()
	for round := 1; ctx.Err() == nil && !t.Failed(); round++ {
		<-tick.C
		samples = append(samples, sampleOf(t, s.veteran()))
		switch round % 10 {
		case 3:
			s.push(t, round)
		case 8:
			s.restart(t, 1+round/10%(nodes-1))
		}
		t.Logf("%v of %v: %d served; %v", time.Since(start).Round(time.Second), *duration, book.served(), samples[len(samples)-1])
	}
	stop()
	load.Wait()
	book.audit(t, s)
	checkFlat(t, samples)
}
