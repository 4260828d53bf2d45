//go:build e2e

package messages

import (
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strconv"
	"strings"
	"sync"
	"sync/atomic"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/wrapperspb"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/internal/prereq"
)

// A chat is a backend as a test sees it.
type chat struct {
	address  string
	open     func(user string) int // streams
	received func(user string) int
	stop     func() // makes it respond to further messages with "stop"
}

// A lastingClient keeps a stream open for each URL of its job, and reconnects until it is told to stop.
type lastingClient struct {
	name string
	run  func(*testing.T, job) []result
	code int // with which a restart ends its streams
	// losesNothing says that all it has sent must arrive. Chromium and grpc-go accept messages for a
	// stream that has already ended.
	losesNothing bool
}

func pythonChat(t *testing.T) chat {
	address := startServer(t)
	ask := func(path string) int {
		_, body := kit.Fetch(t, http.DefaultClient, "http://"+address+path)
		n, _ := strconv.Atoi(body)
		return n
	}
	return chat{
		address:  address,
		open:     func(user string) int { return ask("/open/" + user) },
		received: func(user string) int { return ask("/count/" + user) },
		stop:     func() { ask("/stop") },
	}
}

func TestRollingRestartUnderWebSockets(t *testing.T) {
	t.Parallel()
	prereq.Program(t, "node")
	prereq.Program(t, "chromium")
	restartUnder(t, pythonChat(t),
		lastingClient{"python", inPython("testdata/reconnect.py"), 1012, true},
		lastingClient{"node", inNode("testdata/reconnect.js"), 1012, true},
		lastingClient{"chromium", inChromium("testdata/reconnect.js"), 1012, false})
}

func TestRollingRestartUnderGRPC(t *testing.T) {
	t.Parallel()
	var open, received atomic.Int32
	var isStopped atomic.Bool
	server := grpc.NewServer(grpc.UnknownServiceHandler(func(_ any, stream grpc.ServerStream) error {
		open.Add(1)
		defer open.Add(-1)
		for stream.RecvMsg(new(wrapperspb.StringValue)) == nil {
			received.Add(1)
			stream.SendMsg(wrapperspb.String(map[bool]string{false: "ok", true: "stop"}[isStopped.Load()]))
		}
		return nil
	}))
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	go server.Serve(l)
	defer server.Stop()
	restartUnder(t, chat{
		address:  l.Addr().String(),
		open:     func(string) int { return int(open.Load()) },
		received: func(string) int { return int(received.Load()) },
		stop:     func() { isStopped.Store(true) },
	}, lastingClient{"grpc", stayOnGRPC, int(codes.Unavailable), false})
}

// restartUnder restarts three proxies, one after another, while each client has three streams.
func restartUnder(t *testing.T, backend chat, clients ...lastingClient) {
	policy := "name: chat\nkey: [everyone]\nrules:\n"
	for _, c := range clients {
		policy += fmt.Sprintf("  %s: { match: /%[1]s/, per: message, limits: 1000000/1h }\n", c.name)
	}
	s := startSite(t, backend.address, policy, "--leave-timeout", "5s", "--drain", "0s")
	var running sync.WaitGroup
	finish := func() {
		backend.stop()
		running.Wait()
	}
	defer finish()
	for _, c := range clients {
		running.Go(func() { t.Run(c.name, func(t *testing.T) { s.stayThroughRestarts(t, c, backend) }) })
	}
	awaitStreams := func() {
		kit.Within(t, clientTimeout, func() error {
			isMissing := slices.ContainsFunc(clients, func(c lastingClient) bool { return backend.open(c.name) != len(s.addresses) })
			return kit.Unless(!isMissing, "not all clients have their streams")
		})
	}
	awaitStreams()
	for i, n := range s.Nodes {
		if err := n.Stop(time.Minute); err != nil {
			t.Fatal(err, n.Tail(20))
		}
		if err := s.Restart(n); err != nil {
			t.Fatal(err)
		}
		if err := errors.Join(s.Agree(t.Context()), n.Listening(t.Context(), s.addresses[i])); err != nil {
			t.Fatal(err, n.Tail(20))
		}
		awaitStreams()
	}
	finish()
	kit.Within(t, 30*time.Second, func() error {
		out, _ := kit.Stint(t, "usage", "--admin", s.Nodes[0].Admin())
		for _, c := range clients {
			want := backend.received(c.name)
			if !regexp.MustCompile(fmt.Sprintf(`%s +%d +0 +%[2]d\b`, c.name, want)).MatchString(strings.ReplaceAll(out, ",", "")) {
				return fmt.Errorf("the backend got %d messages of %s, and the usage is:\n%s", want, c.name, out)
			}
		}
		return nil
	})
}

func (s *site) stayThroughRestarts(t *testing.T, c lastingClient, backend chat) {
	var j job
	for _, address := range s.addresses {
		j.URLs = append(j.URLs, fmt.Sprintf("ws://%s/%s/Talk?user=%[2]s", address, c.name))
	}
	sent, closes := 0, 0
	for _, r := range c.run(t, j) {
		sent, closes = sent+r.Sent, closes+len(r.Closes)
		if len(r.Closes) == 0 || slices.ContainsFunc(r.Closes, func(code int) bool { return code != c.code }) {
			t.Errorf("a stream was ended with %v, want only clean closes with %d", r.Closes, c.code)
		}
	}
	received := backend.received(c.name)
	t.Logf("%d closes with %d; the backend got %d of %d messages", closes, c.code, received, sent)
	if c.losesNothing && received != sent {
		t.Errorf("the backend got %d messages, want all %d", received, sent)
	}
}

func stayOnGRPC(t *testing.T, j job) []result {
	results := make([]result, len(j.URLs))
	var all sync.WaitGroup
	for first := range j.URLs {
		all.Go(func() {
			r := &results[first]
			for turn := first; t.Context().Err() == nil; turn++ {
				u, _ := url.Parse(j.URLs[turn%len(j.URLs)])
				wasOpen, err := talkOverGRPC(t, u, r)
				if errors.Is(err, io.EOF) {
					return
				}
				code := int(status.Code(err))
				if !strings.Contains(err.Error(), "shutting down") { // a broken connection has the same code
					code = -code
				}
				if wasOpen {
					r.Closes = append(r.Closes, code)
				}
				time.Sleep(20 * time.Millisecond)
			}
		})
	}
	all.Wait()
	return results
}

// talkOverGRPC sends on one stream until that ends.
func talkOverGRPC(t *testing.T, u *url.URL, r *result) (wasOpen bool, err error) {
	conn, err := grpc.NewClient(u.Host, grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		return false, err
	}
	defer conn.Close()
	stream, err := conn.NewStream(t.Context(), &grpc.StreamDesc{ClientStreams: true, ServerStreams: true}, u.Path)
	if err != nil {
		return false, err
	}
	var isStopped atomic.Bool
	var sending sync.WaitGroup
	defer sending.Wait()
	sending.Go(func() {
		for !isStopped.Load() && stream.SendMsg(wrapperspb.String("hello")) == nil {
			r.Sent++
			time.Sleep(20 * time.Millisecond)
		}
		stream.CloseSend()
	})
	for m := new(wrapperspb.StringValue); ; wasOpen = true {
		if err := stream.RecvMsg(m); err != nil {
			return wasOpen, err
		}
		isStopped.Store(m.Value == "stop")
	}
}
