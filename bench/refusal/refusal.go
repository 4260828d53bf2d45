// Package refusal sends compressed, huge and unfinished bodies from callers that a node refuses.
// It records what other callers get meanwhile, and measures what a refusal costs.
package refusal

import (
	"bytes"
	"compress/gzip"
	"context"
	"fmt"
	"io"
	"net/http"
	"net/netip"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
)

// Policy is the policy that the node must have. Callers are named in X-Forwarded-For.
const Policy = `name: login
client_ip: { trusted_proxies: [private] }
attributes:
  email: [{ json: email, lower: true, secret: true }, { form: email, lower: true, secret: true }]
rules:
  address: { match: POST /login, key: [ip], limits: 20/1h }
  account: { match: POST /login, key: [email], limits: [5/15m, 20/1d] }
`

// The callers that [Prepare] blocks and puts over their limit, and one that is within its limits.
const (
	Blocked   = "192.0.2.1"
	OverLimit = "192.0.2.2"
	newcomer  = "192.0.2.3"
)

// A Body is the body of a login.
type Body struct {
	Name       string
	text       []byte
	compressed bool
	unfinished bool // the end of its last field is never sent
}

// Bodies returns a plain login, 19 KB of gzip that inflate to 19 MiB, and a login of 19 MiB.
var Bodies = sync.OnceValue(func() []Body {
	huge := login(19<<20, "someone")
	var zipped bytes.Buffer
	w := gzip.NewWriter(&zipped)
	_, _ = w.Write(huge) // a bytes.Buffer does not fail
	_ = w.Close()
	return []Body{
		{Name: "plain", text: login(0, "someone")},
		{Name: "compressed", text: zipped.Bytes(), compressed: true},
		{Name: "huge", text: huge},
	}
})

// login returns a body whose field comes last, so that all of it has to be read.
func login(padding int, account string) []byte {
	return fmt.Appendf(nil, `{"x":"%s","email":"%s@example.com"}`, strings.Repeat("x", padding), account)
}

var callers atomic.Uint32

// newCaller returns an address that has not been used, and a login for an account of its own.
func newCaller(padding int) (string, Body) {
	n := callers.Add(1)
	address := netip.AddrFrom4([4]byte{240, byte(n >> 16), byte(n >> 8), byte(n)}).String()
	return address, Body{text: login(padding, address)}
}

// Prepare blocks one caller and uses up the limit of another.
func Prepare(ctx context.Context, n *proc.Node, through Integration) error {
	if err := proc.Call(ctx, http.MethodPut, n.AdminURL()+"/v1/blocks", map[string]any{"key": "ip=" + Blocked}, nil); err != nil {
		return err
	}
	for range 20 {
		_, body := newCaller(0)
		if got := through.send(ctx, OverLimit, body); got != allowed {
			return fmt.Errorf("use up a limit through %s: %s", through.Name, got)
		}
	}
	return nil
}

// A Result counts the responses of a flood by their outcome.
type Result struct{ Hostile, Others map[string]int }

// Err returns an error unless all other callers were allowed by a decision, and no hostile one was.
func (r Result) Err() error {
	if len(r.Others) != 1 || r.Others[allowed] == 0 {
		return fmt.Errorf("other callers got %v; want only %q", r.Others, allowed)
	}
	if r.Hostile[allowed]+r.Hostile[undecided] > 0 || r.Hostile[denied] == 0 {
		return fmt.Errorf("hostile callers got %v; want denials, and none to pass", r.Hostile)
	}
	return nil
}

// Flood sends hostile bodies for so long, while other callers log in.
func Flood(ctx context.Context, through Integration, duration time.Duration) Result {
	ctx, cancel := context.WithTimeout(ctx, duration)
	defer cancel()
	result := Result{Hostile: map[string]int{}, Others: map[string]int{}}
	var mu sync.Mutex
	var all sync.WaitGroup
	repeat := func(counts map[string]int, pause time.Duration, next func() (string, Body)) {
		all.Go(func() {
			for {
				caller, body := next()
				got := through.send(ctx, caller, body)
				if ctx.Err() != nil {
					return
				}
				mu.Lock()
				counts[got]++
				mu.Unlock()
				time.Sleep(pause)
			}
		})
	}
	hostile := func(connections int, caller string, body Body) {
		for range connections {
			repeat(result.Hostile, 250*time.Millisecond, func() (string, Body) { return caller, body })
		}
	}
	compressed, huge := Bodies()[1], Bodies()[2]
	for _, caller := range []string{Blocked, OverLimit} {
		hostile(8, caller, compressed)
		hostile(1, caller, huge)
		hostile(2, caller, Body{text: huge.text, unfinished: true})
		hostile(8, caller, Body{text: login(1<<20-100, "someone"), unfinished: true})
		hostile(100, caller, Body{text: login(0, "someone"), unfinished: true})
	}
	paddings := []int{0, 10 << 10}
	if through.seesClients {
		hostile(2, newcomer, Body{text: huge.text, unfinished: true})
	}
	if through.deniesUnread {
		paddings = append(paddings, 100<<10)
	}
	for _, padding := range paddings {
		repeat(result.Others, 20*time.Millisecond, func() (string, Body) { return newCaller(padding) })
	}
	all.Wait()
	return result
}

// Cost returns the CPU time that a node takes for one request. The caller "" is a new one each time.
func Cost(ctx context.Context, n *proc.Node, through Integration, caller string, body Body, duration time.Duration) (time.Duration, error) {
	before, err := n.CPU()
	if err != nil {
		return 0, err
	}
	requests := 0
	for began := time.Now(); time.Since(began) < duration; requests++ {
		from, want := caller, denied
		if caller == "" {
			from, body = newCaller(0)
			want = allowed
		}
		if got := through.send(ctx, from, body); got != want {
			return 0, fmt.Errorf("a login of %d bytes from %s through %s: got %s, want %s",
				len(body.text), from, through.Name, got, want)
		}
	}
	after, err := n.CPU()
	return (after - before) / time.Duration(requests), err
}

// A stall is a reader that blocks until it is closed or its request ends.
type stall struct {
	ctx context.Context
	io.Reader
	close context.CancelFunc
}

func newStall(ctx context.Context, first io.Reader) *stall {
	ctx, cancel := context.WithCancel(ctx)
	return &stall{ctx: ctx, Reader: first, close: cancel}
}

func (s *stall) Read(p []byte) (int, error) {
	if n, _ := s.Reader.Read(p); n > 0 {
		return n, nil
	}
	<-s.ctx.Done()
	return 0, s.ctx.Err()
}

func (s *stall) Close() error {
	s.close()
	return nil
}
