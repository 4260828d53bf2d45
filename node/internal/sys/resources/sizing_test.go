package resources

import (
	"fmt"
	"log/slog"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/docs/manual"
)

// A node that is sized as the manual says holds its counters, whichever ports it opens.
func TestSizingRuleOfTheManual(t *testing.T) {
	const nodeMiB, counterBytes = 200, 200
	rule := fmt.Sprintf("%d MiB of memory, plus %d bytes for each counter", nodeMiB, counterBytes)
	if !strings.Contains(manual.Page(t, "docs/guides/sizing.md"), rule) {
		t.Fatalf("sizing.md does not say %q", rule)
	}
	for _, c := range []*Config{fewPorts, everyPort, &grpcProxy} {
		for counters := int64(1000); counters < 100_000_000; counters += counters / 10 {
			memory := nodeMiB<<20 + counters*counterBytes
			if fits := onDisk.entriesThatFit(planFor(memory, 0, c).tableBytes); fits < counters {
				t.Errorf("%d MiB hold %d counters, want at least %d", memory>>20, fits, counters)
			}
		}
	}
}

func TestMaxCountersAboveTheDefaultWarnOnlyIfTheyDoNotFit(t *testing.T) {
	for mib, want := range map[int64]bool{1024: true, 2500: false, 3072: false} {
		var log strings.Builder
		c := *everyPort
		c.MaxEntries = 12_000_000
		c.Log = slog.New(slog.NewTextHandler(&log, nil))
		w := &Watch{cfg: &c}
		w.observeLimit(mib << 20)
		if got := strings.Contains(log.String(), "max-counters exceeds the memory limit"); got != want {
			t.Errorf("with %d MiB, warned = %t, want %t: %s", mib, got, want, &log)
		}
	}
}
