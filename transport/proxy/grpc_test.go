package proxy

import (
	"context"
	"io"
	"net"
	"net/http"
	"strings"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/stint-limiter/stint/transport/testing/sockettest"
)

// A grpcSite is a proxy in front of a gRPC server, and a client of it. The method /t/Echo returns each
// message, /t/Upload responds at the end, /t/First ends after one message, and /t/Flood
// responds for ever.
type grpcSite struct {
	*site
	client   *grpc.ClientConn
	server   *grpc.Server
	received atomic.Int64
	ends     chan error // what has ended the messages of each call at the server
}

func newGRPCSite(t *testing.T, rules string) *grpcSite {
	g := &grpcSite{ends: make(chan error, 100)}
	server, l := grpc.NewServer(grpc.UnknownServiceHandler(g.serve)), sockettest.Listen(t)
	g.server = server
	go server.Serve(l)
	t.Cleanup(server.Stop)
	g.site = newSite(t, "name: api\nclient_ip: { trusted_proxies: [0.0.0.0/0] }\nattributes: { user: { header: User } }\nkey: [user]\nrules: "+rules,
		"http://"+l.Addr().String())
	dial := sockettest.Dialer(t)
	var err error
	g.client, err = grpc.NewClient("passthrough:///"+g.addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithContextDialer(func(ctx context.Context, address string) (net.Conn, error) { return dial(ctx, "tcp", address) }))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { g.client.Close() })
	return g
}

func (g *grpcSite) serve(_ any, stream grpc.ServerStream) error {
	method, _ := grpc.MethodFromServerStream(stream)
	for {
		var m wrapperspb.BytesValue
		if err := stream.RecvMsg(&m); err != nil {
			g.ends <- err
			return nil
		}
		g.received.Add(1)
		if method != "/t/Upload" {
			stream.SendMsg(&m)
		}
		for method == "/t/Flood" && stream.SendMsg(&m) == nil {
		}
		if method == "/t/First" {
			return nil
		}
	}
}

// open starts a call that sends n messages with about this size, and keeps its sending side open.
func (g *grpcSite) open(t *testing.T, method, user string, n, size int) grpc.ClientStream {
	ctx, cancel := context.WithTimeout(metadata.AppendToOutgoingContext(t.Context(), "user", user), sockettest.Patience/2)
	t.Cleanup(cancel)
	stream, err := g.client.NewStream(ctx, &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, method)
	if err != nil {
		t.Fatal(err)
	}
	go func() {
		for i := 0; i < n && stream.SendMsg(wrapperspb.Bytes(make([]byte, size))) == nil; i++ {
		}
	}()
	return stream
}

// receive returns how many messages arrive, up to n, and the error that ends them.
func receive(stream grpc.ClientStream, n int) (got int, err error) {
	for got < n {
		if err := stream.RecvMsg(new(wrapperspb.BytesValue)); err != nil {
			return got, err
		}
		got++
	}
	return got, nil
}

func TestADeniedMessageEndsItsGRPCStream(t *testing.T) {
	for method, responses := range map[string]int{"/t/Echo": 3, "/t/Upload": 0} {
		t.Run(method, func(t *testing.T) {
			sockettest.Simulate(t, func(t *testing.T) {
				g := newGRPCSite(t, "{ chat: { per: message, limits: 3/1m } }")
				stream := g.open(t, method, "ann", 10, 100_000)
				got, err := receive(stream, 10)
				wait := stream.Trailer().Get("grpc-retry-pushback-ms")
				s := status.Convert(err)
				if got != responses || s.Code() != codes.ResourceExhausted || len(s.Details()) != 1 || len(wait) != 1 || wait[0] != "60000" {
					t.Errorf("got %d messages, %v and the trailer %v; want %d, and RESOURCE_EXHAUSTED with a wait of 60 s",
						got, err, stream.Trailer(), responses)
				}
				if end := <-g.ends; g.received.Load() != 3 || status.Code(end) != codes.Canceled {
					t.Errorf("the server got %d messages and %v, want 3 and a canceled call", g.received.Load(), end)
				}
				if _, err := receive(g.open(t, method, "ann", 1, 1), 1); status.Code(err) != codes.ResourceExhausted {
					t.Errorf("the next stream got %v, want RESOURCE_EXHAUSTED", err)
				}
			})
		})
	}
}

func TestGRPCBodiesOfKnownLength(t *testing.T) {
	const empty = "\x00\x00\x00\x00\x00"
	for name, c := range map[string]struct {
		body, status string
		received     int64
	}{
		"within the limit":    {strings.Repeat(empty, 3), "0", 3},
		"over the limit":      {strings.Repeat(empty, 9), "8", 3},
		"cut inside a header": {empty + "\x00\x00", "13", 1},
	} {
		t.Run(name, func(t *testing.T) {
			sockettest.Simulate(t, func(t *testing.T) {
				g := newGRPCSite(t, "{ chat: { per: message, limits: 3/1m } }")
				r, _ := http.NewRequestWithContext(t.Context(), http.MethodPost, "http://"+g.addr+"/t/Echo", strings.NewReader(c.body))
				r.Header = http.Header{"Content-Type": {"application/grpc"}, "User": {"ann"}}
				a, err := overHTTP2(t).Do(r)
				if err != nil {
					t.Fatal(err)
				}
				defer a.Body.Close()
				io.Copy(io.Discard, a.Body)
				if got := a.Trailer.Get("Grpc-Status"); got != c.status || g.received.Load() != c.received {
					t.Errorf("the status is %q, and the server got %d messages; want %s and %d", got, g.received.Load(), c.status, c.received)
				}
			})
		})
	}
}

func TestAGRPCStreamFailsClosedAsUnavailable(t *testing.T) {
	sockettest.Simulate(t, func(t *testing.T) {
		g := newGRPCSite(t, "{ chat: { per: message, limits: 3/1m, failure_mode: deny } }")
		g.node.SetDown(true)
		if _, err := receive(g.open(t, "/t/Echo", "ann", 1, 1), 1); status.Code(err) != codes.Unavailable {
			t.Errorf("got %v, want UNAVAILABLE", err)
		}
	})
}

// A gateway sends the streams of all its users over one connection.
func TestADelayedGRPCStreamDoesNotStallItsConnection(t *testing.T) {
	sockettest.Simulate(t, func(t *testing.T) {
		g := newGRPCSite(t, "{ chat: { per: message, limits: 5/5s, delay: 20s } }") // ann falls 14 s behind
		loud := g.open(t, "/t/Echo", "ann", 20, 100_000)
		time.Sleep(time.Second)
		began := time.Now()
		if got, err := receive(g.open(t, "/t/Echo", "bob", 5, 100_000), 5); err != nil || time.Since(began) > 0 {
			t.Errorf("another user got %d messages and %v after %v, want 5 at once", got, err, time.Since(began))
		}
		if got, err := receive(loud, 20); err != nil || time.Since(began).Round(time.Second) != 14*time.Second {
			t.Errorf("the delayed user got %d messages and %v after %v, want 20 after 14s", got, err, time.Since(began))
		}
	})
}

func TestTheServerEndsAGRPCStreamWhoseClientIsStillSending(t *testing.T) {
	for name, c := range map[string]struct {
		rule     string
		messages int
	}{
		"without a rule":        {"limits: 9/1m", 1},
		"with a rule":           {"per: message, limits: 9/1m", 1},
		"while a message waits": {"per: message, limits: 1/10s, delay: 20s", 2},
	} {
		t.Run(name, func(t *testing.T) {
			sockettest.Simulate(t, func(t *testing.T) {
				g, began := newGRPCSite(t, "{ chat: { "+c.rule+" } }"), time.Now()
				if got, err := receive(g.open(t, "/t/First", "ann", c.messages, 1), 2); got != 1 || err != io.EOF || time.Since(began) > 0 {
					t.Errorf("got %d messages and %v after %v, want one and the status OK at once", got, err, time.Since(began))
				}
			})
		})
	}
}

func TestAGRPCStreamEndsAtItsLimitOnBytes(t *testing.T) {
	const rules = "{ up: { limits: 10000/1d, cost: { expr: request.size } } }"
	t.Run("before the response", func(t *testing.T) {
		sockettest.Simulate(t, func(t *testing.T) {
			g := newGRPCSite(t, rules)
			_, err := receive(g.open(t, "/t/Upload", "ann", 50, 1000), 1)
			if got := g.received.Load(); status.Code(err) != codes.ResourceExhausted || got > 9 {
				t.Errorf("the server gets %d of 50 messages of 1 kB, and the client %v, want at most 9 and RESOURCE_EXHAUSTED", got, err)
			}
		})
	})
	t.Run("during the response", func(t *testing.T) {
		sockettest.Simulate(t, func(t *testing.T) {
			stream := newGRPCSite(t, rules).open(t, "/t/Echo", "ann", 0, 0)
			var err error
			echoes := -1
			for ; echoes < 50 && err == nil; echoes++ {
				stream.SendMsg(wrapperspb.Bytes(make([]byte, 1000)))
				_, err = receive(stream, 1)
			}
			if echoes != 9 || status.Code(err) != codes.ResourceExhausted {
				t.Errorf("%d messages of 1 kB return before %v, want 9 and RESOURCE_EXHAUSTED", echoes, err)
			}
		})
	})
}
