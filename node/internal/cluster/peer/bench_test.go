package peer

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"runtime"
	"sync"
	"syscall"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/bucket/table"
)

// allowAll allows everything at no cost, so that only the round trip is measured.
type allowAll struct{ stubDecider }

func (allowAll) Now() bucket.Instant { return 0 }

func (allowAll) Decide(_ bucket.Instant, _ *Entry, a *Result) {
	a.Code, a.Outcome.Allowed = Decided, true
	a.Outcome.By, a.Outcome.Limit = 0, 1000
}

// This measures checks over TCP on loopback with 64 callers. A request has one check, or 33: of a
// request of 100 checks, a node forwards 33 to each of two others.
func BenchmarkLoopback(b *testing.B) {
	for _, per := range []int{1, 33} {
		for _, secret := range []string{"", "sealed"} {
			b.Run(fmt.Sprintf("checks=%d/secret=%s", per, cmp.Or(secret, "none")), func(b *testing.B) { loopback(b, 64, per, secret) })
		}
	}
}

// This measures how long one check takes there and back while there are no others.
func BenchmarkOneCaller(b *testing.B) { loopback(b, 1, 1, "") }

func loopback(b *testing.B, callers, per int, secret string) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	s, err := NewServer(ServerConfig{Self: n1, Decider: allowAll{}, Cluster: cluster, Auth: NewAuth([]byte(secret), nil)})
	if err != nil {
		b.Fatal(err)
	}
	go s.Serve(ln)
	p, err := NewClient(ClientConfig{Self: n0, Peer: n1, Addr: ln.Addr().String(), Cluster: cluster, Auth: NewAuth([]byte(secret), nil),
		BatchTimeout: 5 * time.Second})
	if err != nil {
		b.Fatal(err)
	}
	b.ReportAllocs()
	before := cpu()
	b.ResetTimer()
	var wg sync.WaitGroup
	for caller := range callers {
		wg.Go(func() {
			key := uint64(caller) << 32
			for i := caller; i < b.N; i += callers * per {
				c := GetCall(per)
				deadline := time.Now().Add(time.Second)
				for j := range c.Checks {
					a := &c.Checks[j]
					key++
					w := c.NewLimits(1)
					w[0] = table.LimitRequest{ID: table.ID{Key: key, Entry: 60000<<28 | 5}, Limit: bucket.Limit{Count: 100, Window: 60000}}
					a.Limits = w
					a.Partition = uint16(key % partitions)
					a.Hits = 1
					a.Deadline = deadline
					p.Send(a)
				}
				c.Wait()
				for j := range c.Checks {
					if c.Checks[j].Code != Decided {
						b.Errorf("code %d, want Decided", c.Checks[j].Code)
						return
					}
				}
				c.Release()
			}
		})
	}
	wg.Wait()
	b.StopTimer()
	// This is CPU time, because the machine may have other work. It has both ends and the callers
	// in it.
	b.ReportMetric(float64(cpu()-before)/float64(b.N), "cpu-ns/check")
	st := p.Stats()
	b.ReportMetric(float64(st.Checks.Load())/float64(max(st.Batches.Load(), 1)), "checks/batch")
	b.ReportMetric(float64(b.N)/b.Elapsed().Seconds(), "checks/s")
	p.Close()
	ctx, cancel := context.WithTimeout(context.Background(), time.Second)
	defer cancel()
	s.Shutdown(ctx)
}

func cpu() time.Duration {
	var u syscall.Rusage
	if syscall.Getrusage(syscall.RUSAGE_SELF, &u) != nil {
		return 0
	}
	return time.Duration(u.Utime.Nano() + u.Stime.Nano())
}

// This measures what each other member costs a node: memory for a connection in each direction, and
// CPU time for a heartbeat.
func BenchmarkMember(b *testing.B) {
	const members = 300
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	var arrived sync.WaitGroup
	s, err := NewServer(ServerConfig{Self: n1, Decider: allowAll{}, Cluster: cluster, HandlePacket: func(Member, []byte) error { arrived.Done(); return nil }})
	if err != nil {
		b.Fatal(err)
	}
	go s.Serve(ln)
	before := memory()
	var clients [members]*Client
	var outboxes [members]outbox
	for i := range clients {
		clients[i], err = NewClient(ClientConfig{Self: Member{fmt.Sprint("m", i), 1}, Peer: n1, Addr: ln.Addr().String(), Cluster: cluster, NextPacket: outboxes[i].next,
			ControlTimeout: time.Minute})
		if err != nil {
			b.Fatal(err)
		}
	}
	say := func() {
		arrived.Add(members)
		for i := range clients {
			outboxes[i].put(clients[i], ControlUrgent, "a sign of life")
		}
		arrived.Wait()
	}
	say()
	perMember := float64(memory()-before) / members
	began, packets := cpu(), 0
	for b.Loop() {
		say()
		packets += members
	}
	b.ReportMetric(float64((cpu()-began).Nanoseconds())/float64(packets), "cpu-ns/packet")
	b.ReportMetric(perMember, "bytes/member")
	for _, p := range clients {
		p.Close()
	}
	if err := s.Shutdown(context.Background()); err != nil {
		b.Error(err)
	}
}

// memory returns what the heap and all stacks take.
func memory() uint64 {
	runtime.GC()
	var m runtime.MemStats
	runtime.ReadMemStats(&m)
	return m.HeapAlloc + m.StackInuse
}

// This is BenchmarkOneCaller's round trip with fasthttp's client and server. It only carries the bytes, so it flatters them.
func BenchmarkOneCallerOfFasthttp(b *testing.B) {
	ln, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		b.Fatal(err)
	}
	payload := make([]byte, 100)
	s := &fasthttp.Server{
		Handler: func(c *fasthttp.RequestCtx) { c.Response.SetBodyRaw(payload) }, ReadTimeout: readTimeout, WriteTimeout: writeTimeout,
		NoDefaultServerHeader: true, NoDefaultDate: true, NoDefaultContentType: true,
	}
	go s.Serve(ln)
	defer s.Shutdown()
	client := &fasthttp.HostClient{Addr: ln.Addr().String(), NoDefaultUserAgentHeader: true}
	var request fasthttp.Request
	var response fasthttp.Response
	request.Header.SetMethod(fasthttp.MethodPost)
	request.SetRequestURI("http://stint" + BatchPath)
	request.SetBodyRaw(payload)
	before := cpu()
	for b.Loop() {
		if err := client.DoTimeout(&request, &response, time.Second); err != nil {
			b.Fatal(err)
		}
	}
	b.ReportMetric(float64(cpu()-before)/float64(b.N), "cpu-ns/check")
}
