package gaps

import (
	"log/slog"
	"strings"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/node/internal/usage/historyservice"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/sys/socket"
)

// A gateway that fails open serves the requests that it gives up, and they are in no bill. So usage reports get a gap
// for them. A gateway also gives a request up when its own client leaves. Only the wait tells the two apart.

const (
	// shortestTimeout is a little less than that of any gateway. Envoy waits for 200 ms.
	shortestTimeout = 150 * time.Millisecond
	// givenUpInterval is how often such requests are added to the usage history.
	givenUpInterval = time.Second
	// givenUpLogInterval is how often the requests that any caller has given up are logged.
	givenUpLogInterval = 5 * time.Second
	// envoyMemory is how long after its last call Envoy is taken to call still.
	envoyMemory = time.Minute
)

// GivenUp records the requests on which gateways have timed out.
type GivenUp struct {
	History *historyservice.Service
	// RecentStall returns how long the node has just stalled.
	RecentStall func() time.Duration
	// AuthStats returns the counters of the door for forward auth, and EnvoyStats those of the doors that Envoy calls over gRPC.
	AuthStats  func() door.Stats
	EnvoyStats func() []door.Stats
	Log        *slog.Logger

	mu       sync.Mutex // protects the following fields, which have the requests since the last call of Record
	requests int64
	from, to time.Time
}

// An envoyWatch knows whether Envoy calls this node over gRPC.
type envoyWatch struct {
	calls    uint64
	calledAt time.Time
}

// hasRecentCalls is told the number of all calls so far.
func (w *envoyWatch) hasRecentCalls(calls uint64, before time.Duration) bool {
	if calls != w.calls {
		w.calls, w.calledAt = calls, time.Now()
	}
	return time.Since(w.calledAt) <= before+envoyMemory
}

// Note is the function GaveUp of the gateways' doors.
func (g *GivenUp) Note(waited time.Duration) {
	waited = max(waited, g.RecentStall()) // gRPC does not tell when a call has arrived
	if waited < shortestTimeout {
		return
	}
	now := time.Now()
	g.mu.Lock()
	defer g.mu.Unlock()
	if from := now.Add(-waited); g.requests == 0 || from.Before(g.from) {
		g.from = from
	}
	g.to = now
	g.requests++
}

// NoteShed is told of a gRPC call that was refused in a flood. Envoy treats it like a timeout.
func (g *GivenUp) NoteShed(method string) {
	if strings.HasPrefix(method, "/envoy.") {
		g.Note(shortestTimeout)
	}
}

// Record adds the requests since its last call to the history.
func (g *GivenUp) Record() {
	if decisionsOf(g.AuthStats())+decisionsOf(g.EnvoyStats()...) > 0 {
		g.History.NoteGateway()
	}
	g.mu.Lock()
	requests, from, to := g.requests, g.from, g.to
	g.requests = 0
	g.mu.Unlock()
	if requests > 0 {
		g.History.RecordGivenUp(from, to, requests)
	}
}

func decisionsOf(doors ...door.Stats) (n uint64) {
	for _, d := range doors {
		n += d.Allowed + d.Denied
	}
	return n
}

// Watch calls Record until the tasks end. It also logs the requests that any caller has given up.
func (g *GivenUp) Watch(tasks *wait.Tasks) {
	var envoy envoyWatch
	tasks.Every(givenUpInterval, func() {
		// Envoy resets the connection to a node that fails its health check, so the node may never read the calls in it.
		stall := g.RecentStall()
		if envoy.hasRecentCalls(decisionsOf(g.EnvoyStats()...), stall) && stall > usagehistory.MaxHiccup {
			g.Note(stall)
		}
		g.Record()
	})
	last := socket.Abandoned.Load()
	tasks.Every(givenUpLogInterval, func() {
		total := socket.Abandoned.Load()
		if total > last {
			g.Log.Warn("callers gave up requests before this node read them", "requests", total-last,
				"hint", "their charges, refunds and pauses apply, but their checks spend nothing; in a flood, gRPC calls are refused unread; "+
					"stint usage has a gap if a gateway may have served them uncounted")
		}
		last = total
	})
}
