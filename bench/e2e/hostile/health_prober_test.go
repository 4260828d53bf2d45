//go:build e2e

package hostile

import (
	"fmt"
	"io"
	"net/http"
	"net/http/httptest"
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

// check fails the test if a page takes longer than a second.
func (j *healthProber) check(what, page string) {
	j.t.Helper()
	control := make(chan time.Duration, 1)
	go func() {
		took, _ := probe(j.control)
		control <- took
	}()
	took, err := probe(page)
	j.probes++
	switch alone := <-control; {
	case alone > time.Second, err != nil && alone > sendsWithin:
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
	client := http.Client{Timeout: 5 * time.Second, Transport: &http.Transport{DisableKeepAlives: true}}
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
