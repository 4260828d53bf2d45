//go:build !race

package ledger

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/node/server"
)

// This file stops nodes that have requests in flight, with no timeout set.

const stopsPolicy = `name: api
client_ip: { trusted_proxies: [192.0.2.0/24, 198.51.100.0/24] }
attributes: { user: { header: X-User } }
key: [user]
rules:
  tokens:
    limits: [9000/month fixed_window, 1 concurrent max=30s]
    cost: { default: 1000, answer: { expr: response.tokens.total } }
`

const (
	quota, reserved, wholeStream = 9000, 1000, 300
	// deliveredStream is the prompt, and an estimate for the text of the first event.
	deliveredStream = 70 + 3
	// supervisorsKill is when Docker kills a process that has not exited.
	supervisorsKill = 10 * time.Second
)

// slowModel streams for as long as the request says, or is silent for that long.
func slowModel(w http.ResponseWriter, r *http.Request) {
	length, _ := time.ParseDuration(r.URL.Query().Get("for"))
	if r.URL.Query().Get("silent") == "true" {
		time.Sleep(length)
		length = 0
	}
	w.Header().Set("Content-Type", "text/event-stream")
	fmt.Fprint(w, `data: {"message":{"usage":{"input_tokens":70,"output_tokens":1}}}`+"\n\n"+`data: {"delta":{"text":"twelve bytes"}}`+"\n\n")
	_ = http.NewResponseController(w).Flush()
	select {
	case <-time.After(length):
		fmt.Fprint(w, `data: {"usage":{"output_tokens":230}}`+"\n\n"+`data: {"type":"message_stop"}`+"\n\n")
	case <-r.Context().Done():
	}
}

type stopping struct {
	*quarter
	data    string
	streams sync.WaitGroup
}

func runStopping(t *testing.T, nodes int, f func(*stopping)) {
	s := &stopping{data: t.TempDir()}
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, network: simnet.New(1), nodes: make([]*node, nodes)}
		c.dataOf = func(name string) string { return filepath.Join(s.data, name) }
		s.quarter = &quarter{cluster: c}
		c.serve(backendAddress, http.HandlerFunc(slowModel))
		s.startAll()
		defer time.Sleep(time.Minute) // until the servers' timers have ended
		defer s.stop()
		c.push(stopsPolicy)
		time.Sleep(5 * time.Second)
		f(s)
	})
}

func (s *stopping) proxyOf(index int) string { return s.nodes[index].address(ports[proxyDoor]) }

func (s *stopping) request(method, url, user string) (response *http.Response, body string) {
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return s.network.Host(operatorIP).Dial(ctx, address)
	}
	r, _ := http.NewRequest(method, url, nil)
	r.Header.Set("X-User", user)
	response, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(r)
	if err != nil {
		return new(http.Response), err.Error()
	}
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	return response, string(text)
}

// stream starts a request, and expects it to be complete or cut.
func (s *stopping) stream(address, user string, length time.Duration, wantsEnd bool) {
	s.streams.Go(func() {
		response, body := s.request(http.MethodPost, fmt.Sprintf("http://%s/?for=%v", address, length), user)
		if response.StatusCode != http.StatusOK || strings.Contains(body, "message_stop") != wantsEnd {
			s.t.Errorf("%s got %d %q, want 200, and the last event: %v", user, response.StatusCode, body, wantsEnd)
		}
	})
	time.Sleep(100 * time.Millisecond)
}

// terminate does what SIGTERM does, and returns how long that took.
func (s *stopping) terminate(index int) time.Duration {
	n, began := s.nodes[index], time.Now()
	_ = n.Stop(5 * time.Second)
	n.close = func() error { return nil }
	return time.Since(began)
}

func (s *stopping) report(index int) server.HistoryResult {
	query := server.HistoryQuery{From: time.Now().Add(-time.Hour), To: time.Now().Add(time.Hour), Each: true, Unit: server.HistoryDay}
	return s.nodes[index].History(context.Background(), &query)
}

func (s *stopping) billed(index int, user string) (hits int, isComplete bool) {
	report := s.report(index)
	for _, period := range report.Periods {
		for _, row := range period.Entries {
			if row.Key == "user="+user {
				hits += int(row.Hits)
			}
		}
	}
	return hits, report.Complete
}

// expectCounter sends the user's next request, for which the slot must be free.
func (s *stopping) expectCounter(index int, user string, want int) {
	s.t.Helper()
	response, _ := s.request(http.MethodPost, "http://"+s.proxyOf(index), user)
	left, wantLeft := response.Header.Get("X-RateLimit-Remaining"), fmt.Sprint(quota-want-reserved)
	if response.StatusCode != http.StatusOK || left != wantLeft {
		s.t.Errorf("the next request of %s got %d with %q left, want 200 with %s", user, response.StatusCode, left, wantLeft)
	}
}

func (s *stopping) expectSettled(index int, user string, want int) {
	s.t.Helper()
	if hits, isComplete := s.billed(index, user); hits != want || !isComplete {
		s.t.Errorf("%s is billed %d hits, complete: %v; want %d in a complete report", user, hits, isComplete, want)
	}
	s.expectCounter(index, user, want)
}

func TestAStopFinishesItsStreams(t *testing.T) {
	t.Parallel()
	const envoy, users = "192.0.2.3:9000", 6
	runStopping(t, 3, func(s *stopping) {
		s.serve(envoy, s.processed(s.nodes[2], http.HandlerFunc(slowModel)))
		for i := range users { // their counters are on all nodes
			s.stream(s.proxyOf(2), fmt.Sprint("proxy", i), 45*time.Second, true)
			s.stream(envoy, fmt.Sprint("envoy", i), 50*time.Second, true)
		}
		s.streams.Go(func() {
			time.Sleep(supervisorsKill)
			_, metrics := s.request(http.MethodGet, "http://"+s.nodes[2].address(server.DefaultPort+server.AdminOffset)+"/metrics", "")
			if !strings.Contains(metrics, "\nstint_partitions_held 0\n") {
				t.Errorf("after %v the stopping node holds partitions, want none", supervisorsKill)
			}
		})
		if took := s.terminate(2); took > time.Minute {
			t.Errorf("the stop took %v, want it to end with its last request", took)
		}
		s.streams.Wait()
		for i := range users {
			s.expectSettled(0, fmt.Sprint("proxy", i), wholeStream)
			s.expectSettled(0, fmt.Sprint("envoy", i), wholeStream)
		}
	})
}

func TestALoneNodeFinishesItsStreamsForAWhile(t *testing.T) {
	t.Parallel()
	runStopping(t, 1, func(s *stopping) {
		s.stream(s.proxyOf(0), "before", time.Second, true)
		s.stream(s.proxyOf(0), "early", 8*time.Second, true)
		s.stream(s.proxyOf(0), "late", 25*time.Second, true)
		s.stream(s.proxyOf(0), "endless", time.Hour, false)
		atKill := s.data + "/at-kill"
		s.streams.Go(func() {
			time.Sleep(supervisorsKill)
			if err := os.CopyFS(atKill, os.DirFS(s.dataOf("n0"))); err != nil {
				t.Error(err)
			}
		})
		if took := s.terminate(0); took > 35*time.Second {
			t.Errorf("the stop took %v, want 30 s", took)
		}
		s.streams.Wait()
		s.startAll()
		for user, want := range map[string]int{"before": wholeStream, "early": wholeStream, "late": wholeStream, "endless": deliveredStream} {
			s.expectSettled(0, user, want)
		}

		s.terminate(0)
		s.dataOf = func(string) string { return atKill }
		s.startAll()
		for _, user := range []string{"before", "early"} {
			if hits, isComplete := s.billed(0, user); hits != wholeStream || isComplete {
				t.Errorf("after a kill, %s is billed %d hits, complete: %v; want %d, and a gap for the others", user, hits, isComplete, wholeStream)
			}
			s.expectCounter(0, user, wholeStream)
		}
	})
}

func TestNodesThatStopTogetherFinishTheirStreams(t *testing.T) {
	t.Parallel()
	runStopping(t, 3, func(s *stopping) {
		const users = 6
		for i := range users {
			s.stream(s.proxyOf(i%2), fmt.Sprint("user", i), time.Duration(12+i%2*8)*time.Second, true)
		}
		s.stream(s.proxyOf(1), "endless", time.Hour, false)
		for i := range s.nodes {
			s.streams.Go(func() {
				if took := s.terminate(i); took > 45*time.Second {
					t.Errorf("n%d took %v to stop, want no long wait while no node serves", i, took)
				}
			})
		}
		s.streams.Wait()
		s.startAll()
		time.Sleep(30 * time.Second)
		for i := range users {
			s.expectSettled(0, fmt.Sprint("user", i), wholeStream)
		}
	})
}
