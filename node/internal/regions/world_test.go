package regions

import (
	"context"
	"crypto/tls"
	"log/slog"
	"net"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/regions/charges"
	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/ring"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/inspect"
	"github.com/stint-limiter/stint/transport/testing/certs"
)

// These tests run real services, tables of counters and tables of records, over TLS on a simulated network and with
// simulated time. member_test.go stands in for the cluster around each service.

const (
	rate  = "1000/5m" // too short for a comparison of totals
	quota = "1000/1d fixed_window"
)

var regionIPs = map[string]string{"eu": "10.0.0.1", "us": "10.0.0.2"}

// A world has the regions eu and us.
type world struct {
	*testing.T
	eu, us      *region
	network     *simnet.Network
	certificate tls.Certificate
	credentials *Credentials

	mu     sync.Mutex // protects the following fields, and those of regions and members that tests change
	fault  fault
	calls  map[string]int // by the receiving region and the route, such as us/charges
	log    strings.Builder
	starts uint64
}

// A fault takes the place of a region's response. It can call handle.
type fault func(ctx *fasthttp.RequestCtx, handle fasthttp.RequestHandler)

func cut(ctx *fasthttp.RequestCtx, _ fasthttp.RequestHandler) {
	ctx.SetStatusCode(fasthttp.StatusBadGateway)
}

func loseResponse(ctx *fasthttp.RequestCtx, handle fasthttp.RequestHandler) {
	handle(ctx)
	cut(ctx, nil)
}

// on restricts a fault to one route.
func on(route string, f fault) fault {
	return func(ctx *fasthttp.RequestCtx, handle fasthttp.RequestHandler) {
		if string(ctx.Path()) == Path+route {
			f(ctx, handle)
		} else {
			handle(ctx)
		}
	}
}

// A region is a cluster whose counters and records outlast its members.
type region struct {
	w           *world
	name, other string
	counters    *table.Table
	records     *state.State

	members []*member // the first one gets the calls of the other region
	regionState
}

func inWorld(t *testing.T, test func(w *world)) {
	_ = new(fasthttp.ResponseHeader).Header() // the first header starts a goroutine that never ends
	synctest.Test(t, func(t *testing.T) {
		time.Sleep(12 * time.Hour) // simulated time begins at midnight
		authority := must(certs.New(t.TempDir(), "ca"))
		cert, key, err := authority.Sign("node", time.Now().Add(time.Hour), net.ParseIP(regionIPs["eu"]), net.ParseIP(regionIPs["us"]))
		if err != nil {
			t.Fatal(err)
		}
		w := &world{T: t, network: simnet.New(1), calls: map[string]int{}}
		w.certificate = must(tls.LoadX509KeyPair(cert, key))
		w.credentials = &Credentials{token: "token", roots: authority.Pool()}
		t.Cleanup(func() { time.Sleep(time.Minute) }) // the servers' goroutines end
		w.eu = w.newRegion("eu", "us")
		w.us = w.newRegion("us", "eu")
		test(w)
	})
}

// whenJoined runs a test once each region has a member, and both have caught up.
func whenJoined(t *testing.T, test func(w *world, eu, us *member)) {
	inWorld(t, func(w *world) {
		eu, us := w.eu.start("a"), w.us.start("a")
		time.Sleep(20 * time.Second)
		test(w, eu, us)
	})
}

func must[T any](value T, err error) T {
	if err != nil {
		panic(err)
	}
	return value
}

func (w *world) newRegion(name, other string) *region {
	r := &region{w: w, name: name, other: other, records: state.New(replica.Config{Node: uint64(name[0])}, nil)}
	r.counters = table.NewTable(table.Config{Partitions: ring.Partitions, MaxEntries: 1 << 18})
	for p := range ring.Partitions {
		r.counters.Partition(p).SetState(table.Open, 1)
	}
	r.regionState = regionState{since: time.Now().Unix(), freeBytes: 1 << 30, urls: []string{"https://" + regionIPs[other] + ":7070"}}
	listener := must(w.network.Host(regionIPs[name]).Listen(regionIPs[name] + ":7070"))
	w.Cleanup(func() { listener.Close() })
	server := &fasthttp.Server{Handler: r.serve, IdleTimeout: 30 * time.Second}
	config := &tls.Config{Certificates: []tls.Certificate{w.certificate}, CurvePreferences: []tls.CurveID{tls.X25519}}
	go func() {
		for {
			conn, err := listener.Accept()
			if err != nil {
				return
			}
			go func() { _ = server.ServeConn(tls.Server(conn, config)) }()
		}
	}()
	return r
}

func (r *region) serve(ctx *fasthttp.RequestCtx) {
	var f fault
	r.w.change(func() {
		f = r.w.fault
		r.w.calls[r.name+strings.TrimPrefix(string(ctx.Path()), Path)]++
	})
	switch live := r.live(); {
	case len(live) == 0:
		cut(ctx, nil)
	case f != nil:
		f(ctx, live[0].service.Handle)
	default:
		live[0].service.Handle(ctx)
	}
}

func (w *world) change(f func()) {
	w.mu.Lock()
	defer w.mu.Unlock()
	f()
}

// run lets some time pass under a fault, which may be nil.
func (w *world) run(f fault, d time.Duration) {
	w.change(func() { w.fault = f })
	time.Sleep(d)
}

// countCalls returns the calls that arrive within some time.
func (w *world) countCalls(d time.Duration) (calls map[string]int) {
	w.change(func() { clear(w.calls) })
	time.Sleep(d)
	w.change(func() { calls, w.calls = w.calls, map[string]int{} })
	return calls
}

// Write receives the log of eu.
func (w *world) Write(line []byte) (int, error) {
	w.change(func() { w.log.Write(line) })
	return len(line), nil
}

func (w *world) wantLogged(times int, text string) {
	w.Helper()
	var log string
	w.change(func() { log = w.log.String() })
	if got := strings.Count(log, text); got != times {
		w.Errorf("the log has %q %d times, want %d:\n%s", text, got, times, log)
	}
}

func (r *region) state() (s regionState) {
	r.w.change(func() { s = r.regionState })
	return s
}

func (r *region) live() (live []*member) {
	r.w.change(func() { live = slices.Clone(r.members) })
	return live
}

// start adds a member. Members must start in the order of their names.
func (r *region) start(name string) *member {
	w := r.w
	m := &member{region: r, name: name, clock: transport.NewClock()}
	log := slog.New(slog.DiscardHandler)
	if r == w.eu {
		log = slog.New(slog.NewTextHandler(w, nil))
	}
	m.service = New(Config{
		Region: r.name, Others: []Region{{r.other, r.state().urls}}, Credentials: w.credentials,
		Dial: func(ctx context.Context, address string) (net.Conn, error) {
			w.change(func() { w.calls[r.other+" connections"]++ })
			return w.network.Host(regionIPs[r.name]).Dial(ctx, address)
		},
		Node: m, Manager: m, Data: r.state().data, Log: log,
		IsLocal:     func(_, _ string) bool { return false },
		SharedRules: func() map[string]string { return r.state().rules },
		Parts:       func(bool) map[string]inspect.Part { return nil },
		Unshared:    func() []charges.Class { return r.state().unshared },
		Uncompared:  func() []string { return nil },
		FreeBytes:   func() int64 { return r.state().freeBytes },
	})
	w.change(func() {
		w.starts++
		m.startID = w.starts
		r.members = append(r.members, m)
	})
	m.service.Start(m)
	w.Cleanup(m.crash)
	return m
}

// crash ends a member with whatever it has queued.
func (m *member) crash() {
	m.service.end()
	m.service.working.Wait()
	m.service.links[0].closeIdleConnections()
	m.w.change(func() { m.members = slices.DeleteFunc(m.members, func(other *member) bool { return other == m }) })
}

func (m *member) stop() {
	m.service.HandOver(2 * time.Second)
	m.crash()
}

func (*member) SeeRegion(string, int64) {}
