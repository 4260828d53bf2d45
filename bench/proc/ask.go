package proc

import (
	"bytes"
	"context"
	"crypto/tls"
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"net"
	"net/http"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bench/try"
	"github.com/stint-limiter/stint/transport/wire"
)

// StartTimeout is how long a process has to become ready, a cluster to agree.
const StartTimeout = 20 * time.Second

// client keeps no connection: a node that is stopped must not wait for one, nor a leak test see
// one. It takes any certificate, because it only asks nodes that this process has started.
var client = &http.Client{Transport: &http.Transport{DisableKeepAlives: true, TLSClientConfig: &tls.Config{InsecureSkipVerify: true}}}

// Get fetches a page of the admin port; a status other than 200 is an error that quotes the answer.
func Get(ctx context.Context, url string) ([]byte, error) {
	status, b, err := Page(ctx, url)
	if err == nil && status != http.StatusOK {
		return nil, fmt.Errorf("get %s: %d %s: %.200s", url, status, http.StatusText(status), b)
	}
	return b, err
}

// Page fetches a page of the admin port with its status, whatever that is, in 2 s.
func Page(ctx context.Context, url string) (status int, body []byte, err error) {
	ctx, cancel := context.WithTimeout(ctx, 2*time.Second)
	defer cancel()
	return exchange(ctx, http.MethodGet, url, nil)
}

// Call sends JSON to a node, and reads the JSON of its answer. Nil: there is none, or nobody reads
// it. Any status but 200 is an error.
func Call(ctx context.Context, method, url string, in, out any) error {
	ctx, cancel := context.WithTimeout(ctx, StartTimeout)
	defer cancel()
	question, err := json.Marshal(in)
	if err != nil {
		return err
	}
	status, b, err := exchange(ctx, method, url, question)
	if err == nil && status != http.StatusOK {
		err = errors.New(http.StatusText(status))
	}
	if err == nil && out != nil {
		err = json.Unmarshal(b, out)
	}
	if err != nil {
		return fmt.Errorf("%s %s: %w: %.200s", method, url, err, b)
	}
	return nil
}

// Check asks the node at an address to decide checks.
func Check(ctx context.Context, node string, checks ...wire.Check) ([]wire.Decision, error) {
	var answer wire.Answer
	err := Call(ctx, http.MethodPost, "http://"+node+wire.Path, wire.Request{Checks: checks, Timeout: 9000}, &answer)
	if err == nil && len(answer.Decisions) != len(checks) {
		err = fmt.Errorf("%s: %d decisions for %d checks", node, len(answer.Decisions), len(checks))
	}
	return answer.Decisions, err
}

func exchange(ctx context.Context, method, url string, body []byte) (status int, answer []byte, err error) {
	defer try.Return(&err)
	req := try.Get(http.NewRequestWithContext(ctx, method, url, bytes.NewReader(body)))
	req.Header.Set("Content-Type", "application/json")
	resp := try.Get(client.Do(req))
	defer resp.Body.Close()
	const most = 16 << 20 // the usage of a thousand keys for a day
	answer, err = io.ReadAll(io.LimitReader(resp.Body, most))
	return resp.StatusCode, answer, err
}

// Metrics returns the values on a node's page of metrics, by their names with the labels.
func (n *Node) Metrics(ctx context.Context) (map[string]float64, error) {
	page, err := Get(ctx, n.AdminURL()+"/metrics")
	values := map[string]float64{}
	for line := range strings.Lines(string(page)) {
		line = strings.TrimSpace(line)
		if i := strings.LastIndexByte(line, ' '); i > 0 && line[0] != '#' {
			values[line[:i]], _ = strconv.ParseFloat(line[i+1:], 64)
		}
	}
	return values, err
}

// Sum adds up the metrics of all running nodes. It leaves out nodes that do not answer: they may be
// paused, or about to end.
func (cl *Cluster) Sum(ctx context.Context) map[string]float64 {
	sum := map[string]float64{}
	for _, n := range cl.Running() {
		values, _ := n.Metrics(ctx)
		for name, v := range values {
			sum[name] += v
		}
	}
	return sum
}

type View struct {
	Ring    string
	Members []struct{ Name, State string }
}

func (n *Node) View(ctx context.Context) (v View, err error) {
	err = Call(ctx, http.MethodGet, n.AdminURL()+"/v1/members", nil, &v)
	return v, err
}

// Ready asks the node once whether it is ready; nil is yes.
func (n *Node) Ready(ctx context.Context) error {
	if n.Process != nil && !n.Running() {
		return fatal{fmt.Errorf("%s has ended (%v)", n.Name, n.Err())}
	}
	_, err := Get(ctx, n.AdminURL()+"/readyz")
	return err
}

// Agree waits, at most StartTimeout, until every node that runs is ready, and all show the same
// ring and exactly themselves alive. A node that ends meanwhile is an error at once.
func (cl *Cluster) Agree(ctx context.Context) error {
	ctx, cancel := context.WithTimeout(ctx, StartTimeout)
	defer cancel()
	nodes := cl.Running()
	return Until(ctx, func() error {
		ring := ""
		for _, n := range nodes {
			if err := n.Ready(ctx); err != nil {
				return fmt.Errorf("%s is not ready: %w", n.Name, err)
			}
			v, err := n.View(ctx)
			if err != nil {
				return err
			}
			alive := 0
			for _, m := range v.Members {
				if m.State == "alive" {
					alive++
				}
			}
			if alive != len(nodes) {
				return fmt.Errorf("%s sees %d members alive, not %d: %v", n.Name, alive, len(nodes), v.Members)
			}
			if ring != "" && v.Ring != ring {
				return fmt.Errorf("rings differ: %s has %s, %s has %s", nodes[0].Name, ring, n.Name, v.Ring)
			}
			ring = v.Ring
		}
		return nil
	})
}

func (g *Group) Serve(ctx context.Context, s Spec, addr string) (*Process, error) {
	p, err := g.Start(s)
	if err != nil {
		return nil, err
	}
	return p, p.Listening(ctx, addr)
}

// Listening waits, at most StartTimeout, until something accepts connections at addr and the
// process still runs.
func (p *Process) Listening(ctx context.Context, addr string) error {
	ctx, cancel := context.WithTimeout(ctx, StartTimeout)
	defer cancel()
	again := false // another program that looks for free ports (FreePorts) may listen there for a moment
	err := Until(ctx, func() error {
		if !p.Running() {
			return fatal{fmt.Errorf("it has ended (%v)", p.Err())}
		}
		var d net.Dialer
		c, err := d.DialContext(ctx, "tcp", addr)
		if err != nil {
			return err
		}
		c.Close()
		if !again {
			again = true
			return errors.New("it has listened once")
		}
		return nil
	})
	if err != nil {
		return fmt.Errorf("wait for %s at %s: %w; its log ends\n%s", p.Name, addr, err, p.Tail(10))
	}
	return nil
}

// fatal is an error that waiting does not mend.
type fatal struct{ error }

// Until calls f every 20 ms until it succeeds, fails for good, or ctx ends; then it returns the
// last thing f said. There is no signal to wait for: it is about other programs.
func Until(ctx context.Context, f func() error) error {
	t := time.NewTicker(20 * time.Millisecond)
	defer t.Stop()
	var last error
	for {
		err := f()
		var final fatal
		if err == nil || errors.As(err, &final) {
			return final.error
		}
		if last == nil || ctx.Err() == nil {
			last = err // not the one that ctx itself has caused
		}
		select {
		case <-ctx.Done():
			return fmt.Errorf("%w (waited for it: %w)", last, ctx.Err())
		case <-t.C:
		}
	}
}
