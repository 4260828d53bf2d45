package proxy

import (
	"context"
	"fmt"
	"io"
	"log/slog"
	"net/http"
	"strings"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/transport/internal/socket"
)

// A backend is down if it refuses a connection or there is no TLS with it, or if it fails two
// health checks in a row. Then the others get its requests, and the proxy looks every second
// whether it is back. If all are down, each request tries one of them, because a wrong health check
// must not stop the API.

const (
	defaultCheckInterval = time.Second
	// checkTimeout is how long a backend may take for one check.
	checkTimeout = 2 * time.Second
	// failuresToDown is how many checks in a row must fail. One may fail because a backend is just
	// busy.
	failuresToDown = 2
	// failureLogInterval is the shortest time between two lines about failed requests of one backend.
	failureLogInterval = time.Second
	// downLogInterval is the time after which the log says again that a backend is down.
	downLogInterval = time.Minute
)

// What the log says. Answers to clients name these words.
const (
	logDown   = "backend is down"
	logFailed = "backend failed"
)

// longestLogged bounds what the log repeats of a client or a backend: a path, or an error with the
// backend's own words.
const longestLogged = 2000

func forLog(text string) string {
	if len(text) > longestLogged {
		return strings.ToValidUTF8(text[:longestLogged], "") + "…"
	}
	return text
}

type health struct {
	down            atomic.Bool
	why             atomic.Pointer[string] // the last error of a backend that is down
	downLoggedAt    atomic.Int64           // Unix milliseconds of the last line that says so
	failureLoggedAt atomic.Int64           // Unix milliseconds of the last line about a failed request
	suppressed      atomic.Int64           // failures since then
	lastSeen        atomic.Int64           // Unix nanoseconds of the last answer or new connection
}

func (h *health) isDown() bool { return h.down.Load() }

// isAlive reports whether the backend has shown just now that its machine is there.
func (h *health) isAlive() bool {
	return time.Now().UnixNano()-h.lastSeen.Load() < int64(livenessWindow)
}

// markUp notes that a backend has answered a request or a check.
func (h *health) markUp(log *slog.Logger, host string) {
	if h.down.Load() && h.down.Swap(false) {
		log.Info("backend recovered", "backend", host)
	}
}

// markDown notes that a backend cannot be reached. The log repeats it from time to time, because
// the cause may have changed.
func (b *balancer) markDown(x *backend, err error) {
	why := forLog(err.Error())
	x.why.Store(&why)
	if !socket.IsTimeout(err) {
		x.http1.Store(false) // another program may come back
	}
	now, downLoggedAt := time.Now().UnixMilli(), x.downLoggedAt.Load()
	if first := !x.down.Swap(true); (first || now-downLoggedAt >= downLogInterval.Milliseconds()) && x.downLoggedAt.CompareAndSwap(downLoggedAt, now) {
		b.log.Warn(logDown, "backend", x.name, "error", why, "healthy", b.healthy(), "backends", len(b.backends))
	}
}

func (b *balancer) healthy() (n int) {
	for _, x := range b.backends {
		if !x.isDown() {
			n++
		}
	}
	return n
}

// logFailure logs a failed request. A backend that fails all the time gets one line a second.
func (b *balancer) logFailure(x *backend, r *http.Request, err error) {
	now := time.Now().UnixMilli()
	last := x.failureLoggedAt.Load()
	if now-last < failureLogInterval.Milliseconds() || !x.failureLoggedAt.CompareAndSwap(last, now) {
		x.suppressed.Add(1)
		return
	}
	b.log.Warn(logFailed, "backend", x.name, "error", forLog(err.Error()), "method", forLog(r.Method), "path", forLog(r.URL.Path), "more_before", x.suppressed.Swap(0))
}

// repeat does something at every tick until close.
func (b *balancer) repeat(every time.Duration, do func()) {
	b.checks.Go(func() {
		tick := time.NewTicker(every)
		defer tick.Stop()
		for {
			select {
			case <-b.ctx.Done():
				return
			case <-tick.C:
				do()
			}
		}
	})
}

// monitor checks one backend until close. Without a health path only a backend that is down is checked.
func (b *balancer) monitor(x *backend, c *Config) {
	failures := 0
	b.repeat(c.checkEvery, func() {
		x.connPool.closeIdle(maxIdleTime)
		if c.HealthPath == "" && !x.isDown() {
			return
		}
		err := b.check(b.ctx, x, c.HealthPath)
		if b.ctx.Err() != nil {
			return
		}
		if err == nil {
			failures = 0
			x.markUp(b.log, x.name)
		} else if failures++; failures >= failuresToDown {
			b.markDown(x, err)
		}
	})
}

// check asks a backend for its health path, or only connects if there is none.
func (b *balancer) check(ctx context.Context, x *backend, path string) error {
	ctx, cancel := context.WithTimeout(ctx, checkTimeout)
	defer cancel()
	if path == "" {
		conn, err := b.dialer.connectTo(ctx, x, "h2", "http/1.1")
		if err != nil {
			return err
		}
		return conn.Close()
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodGet, x.url.String()+path, nil)
	if err != nil {
		return err
	}
	if x.socket != "" {
		r.Host = "localhost"
	}
	r.Header.Set("User-Agent", "stint-proxy-health")
	resp, err := b.send(x, r)
	if err != nil {
		return err
	}
	defer resp.Body.Close()
	if _, err := io.CopyN(io.Discard, resp.Body, 64<<10); err != nil && err != io.EOF {
		return err
	}
	if resp.StatusCode >= 400 {
		return fmt.Errorf("GET %s: %s", path, resp.Status)
	}
	return nil
}

// probe returns an error if the machine of a backend is gone. Servers log connections that end
// without a handshake, so that follows in the background.
func (b *balancer) probe(ctx context.Context, x *backend) error {
	c, err := b.dialer.connect(ctx, "tcp", x.address)
	if err != nil {
		return err
	}
	b.checks.Go(func() {
		if x.url.Scheme == "https" {
			_, _ = b.dialer.secure(b.ctx, c, x.address, "h2", "http/1.1")
		}
		_ = c.Close()
	})
	return nil
}
