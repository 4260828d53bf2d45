//go:build e2e

package hostile

import (
	"context"
	"fmt"
	"io"
	"net"
	"net/http"
	"net/http/httptest"
	"sync/atomic"
	"testing"
	"time"
)

// A healthProber probes the health of nodes. It probes a plain HTTP server at the same time, and
// does not blame a node while that server is slow too.
type healthProber struct {
	t              *testing.T
	control        string
	slowest        time.Duration // of the nodes' responses
	probes, stalls int           // all probes, and those during which the machine stalled
	lenient        bool          // slow responses are only logged
}

func newHealthProber(t *testing.T) *healthProber {
	control := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(control.Close)
	return &healthProber{t: t, control: control.Listener.Addr().String()}
}

// sendsWithin is how long a new connection to a full port may take to send its request. If the
// machine stalls for longer, a probe finds it closed.
const sendsWithin = 250 * time.Millisecond

// A sendTimer is the connection of one probe. It measures how long the probe takes to send its request.
type sendTimer struct {
	net.Conn
	dialed time.Time
	silent atomic.Int64 // from dialed until the request was sent or the connection closed; 0 until then
}

func (c *sendTimer) dial(ctx context.Context, network, addr string) (_ net.Conn, err error) {
	c.dialed = time.Now()
	if c.Conn, err = new(net.Dialer).DialContext(ctx, network, addr); err != nil {
		return nil, err
	}
	return c, nil
}

func (c *sendTimer) Write(b []byte) (int, error) {
	defer c.stop()
	return c.Conn.Write(b)
}

func (c *sendTimer) Close() error {
	c.stop()
	return c.Conn.Close()
}

func (c *sendTimer) stop() { c.silent.CompareAndSwap(0, int64(time.Since(c.dialed))) }

func (c *sendTimer) wasLate() bool { return time.Duration(c.silent.Load()) > sendsWithin }

// check fails the test if a page takes longer than a second.
func (j *healthProber) check(what, page string) {
	j.t.Helper()
	control := make(chan time.Duration, 1)
	go func() {
		took, _ := probe(j.control)
		control <- took
	}()
	timer := new(sendTimer)
	took, err := probeWith(timer.dial, page)
	j.probes++
	switch alone := <-control; {
	case alone > time.Second, err != nil && timer.wasLate():
		j.stalls++
	case err != nil || took > time.Second+alone:
		report := j.t.Errorf
		if j.lenient {
			report = j.t.Logf
		}
		report("%s: %s after %v, and a server without Stint after %v: %v", what, page, took, alone, err)
	default:
		j.slowest = max(j.slowest, took)
	}
}

func (j *healthProber) String() string {
	text := fmt.Sprintf("health took %v at most", j.slowest.Round(time.Millisecond))
	if j.stalls > 0 {
		text += fmt.Sprintf(" (excluding %d of %d probes, during which the machine stalled)", j.stalls, j.probes)
	}
	return text
}

// probe gets a page over a new connection, as a health check does.
func probe(page string) (took time.Duration, err error) {
	return probeWith(new(net.Dialer).DialContext, page)
}

func probeWith(dial func(context.Context, string, string) (net.Conn, error), page string) (took time.Duration, err error) {
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true, DialContext: dial}}
	began := time.Now()
	resp, err := client.Get("http://" + page)
	if err != nil {
		return time.Since(began), err
	}
	defer resp.Body.Close()
	body, err := io.ReadAll(resp.Body)
	if err == nil && resp.StatusCode != http.StatusOK {
		err = fmt.Errorf("%s: %.200s", resp.Status, body)
	}
	return time.Since(began), err
}
