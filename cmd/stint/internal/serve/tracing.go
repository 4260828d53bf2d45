package serve

import (
	"cmp"
	"os"
	"time"

	"github.com/stint-limiter/stint/transport/tracing"
)

// spanFlushTimeout is how long shutdown waits for the collector.
const spanFlushTimeout = 2 * time.Second

// startTracing enables tracing if the OTEL_* variables ask for it, and returns the function that
// ends it. Invalid variables do not prevent the start, because a platform may set them for every
// process.
func (f *serveFlags) startTracing() (stop func()) {
	host, _ := os.Hostname() // without it, spans only lack the instance
	exporter, err := tracing.FromEnvironment(f.Version, cmp.Or(f.Name, host), f.Log)
	if err != nil {
		f.Log.Warn("tracing is disabled", "error", err)
	}
	if exporter == nil {
		return func() {}
	}
	f.Tracing = exporter
	return func() {
		if err := exporter.Close(spanFlushTimeout); err != nil {
			f.Log.Warn("tracing failed", "error", err)
		}
	}
}
