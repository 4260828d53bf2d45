package sweep

import (
	"context"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/bench/try"
)

// This file measures the CPU time of requests.

// senders is how many requests are sent at once.
const senders = 8

// A path is the way that requests take.
type path struct {
	// send fails unless the request was allowed.
	send func(r request)
	// otherCPU returns the CPU time of a process that works beside the node. It may be nil.
	otherCPU func() time.Duration
	// free may be nil.
	free func()
}

// perRequest is a work that is measured in the CPU time of the node and the application.
func perRequest(name string, open func(ctx context.Context, w *world) path) Work {
	return Work{Name: name, prepare: func(ctx context.Context, w *world) (func() time.Duration, func()) {
		p := open(ctx, w)
		free := func() {
			if p.free != nil {
				p.free()
			}
		}
		w.sendFor(w.Turn, p) // connections, caches and compilers warm up
		return func() time.Duration {
			before := w.cpuOf(p)
			sent := w.sendFor(w.Turn, p)
			return (w.cpuOf(p) - before) / time.Duration(sent)
		}, free
	}}
}

func (w *world) cpuOf(p path) time.Duration {
	cpu := try.Get(w.node.CPU())
	if p.otherCPU != nil {
		cpu += p.otherCPU()
	}
	return cpu
}

func (w *world) sendFor(turn time.Duration, p path) (requests int64) {
	var sent atomic.Int64
	var all sync.WaitGroup
	failures := make([]error, senders)
	end := time.Now().Add(turn)
	for i := range senders {
		all.Go(func() {
			failures[i] = try.Catch(func() {
				for isFirst := true; isFirst || time.Now().Before(end); isFirst = false {
					p.send(w.size.nextRequest())
					sent.Add(1)
				}
			})
		})
	}
	all.Wait()
	for _, err := range failures {
		try.To(err)
	}
	return sent.Load()
}

var httpClient = &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: senders}}

// send fails unless the status is 200.
func send(ctx context.Context, method, url string, headers map[string]string, body string) (http.Header, []byte) {
	r := try.Get(http.NewRequestWithContext(ctx, method, url, strings.NewReader(body)))
	for name, value := range headers {
		r.Header.Set(name, value)
	}
	response := try.Get(httpClient.Do(r))
	defer response.Body.Close()
	answer := try.Get(io.ReadAll(response.Body))
	require(response.StatusCode == http.StatusOK, "%s %s: %s: %.200s", method, url, response.Status, answer)
	return response.Header, answer
}

// sendToAPI fails unless a node has decided the request.
func sendToAPI(ctx context.Context, url string, r request) {
	header, _ := send(ctx, r.method, url+r.path, r.headers(), r.body)
	require(header.Get("X-RateLimit-Remaining") != "", "%s %s has no rate limit headers", r.method, r.path)
}

func postJSON(ctx context.Context, url string, in, out any) {
	_, answer := send(ctx, http.MethodPost, url, map[string]string{"Content-Type": "application/json"}, string(try.Get(json.Marshal(in))))
	try.To(json.Unmarshal(answer, out))
}

func require(holds bool, format string, args ...any) {
	if !holds {
		try.To(fmt.Errorf(format, args...))
	}
}
