//go:build e2e

package kit

import (
	"bytes"
	"encoding/json"
	"fmt"
	"io"
	"net/http"
	"testing"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/stint-limiter/stint/bench/proc"
)

// CheckResponse is the response to a check request, in either format.
type CheckResponse struct {
	Decisions []struct {
		Allowed   bool   `json:"allowed" msgpack:"allowed"`
		Remaining int64  `json:"remaining" msgpack:"remaining"`
		Via       string `json:"via" msgpack:"via"`
	} `json:"decisions" msgpack:"decisions"`
}

// Checker sends checks of one hit to a node, in JSON or MessagePack.
type Checker struct {
	Addr    string
	Msgpack bool
	Client  *http.Client
}

func NewChecker(t *testing.T, addr string, msgpack bool) *Checker {
	client := &http.Client{Transport: &http.Transport{MaxIdleConnsPerHost: 64}, Timeout: 30 * time.Second}
	t.Cleanup(client.CloseIdleConnections)
	return &Checker{addr, msgpack, client}
}

func (a *Checker) Check(keys []string, limit string) (*CheckResponse, error) {
	type check struct {
		Key    string   `json:"key" msgpack:"key"`
		Limits []string `json:"limits" msgpack:"limits"`
	}
	var req struct {
		Checks  []check `json:"checks" msgpack:"checks"`
		Timeout int     `json:"timeout_ms" msgpack:"timeout_ms"`
	}
	req.Timeout = 10_000 // the machine may be busy, and the tests are about counts, not latency
	for _, k := range keys {
		req.Checks = append(req.Checks, check{k, []string{limit}})
	}
	marshal := json.Marshal
	unmarshal := json.Unmarshal
	kind := "application/json"
	if a.Msgpack {
		marshal = msgpack.Marshal
		unmarshal = msgpack.Unmarshal
		kind = "application/msgpack"
	}
	body, err := marshal(req)
	if err != nil {
		return nil, err
	}
	resp, err := a.Client.Post("http://"+a.Addr+"/v1/check", kind, bytes.NewReader(body))
	if err != nil {
		return nil, err
	}
	defer resp.Body.Close()
	b, err := io.ReadAll(resp.Body)
	if err != nil {
		return nil, err
	}
	if resp.StatusCode != http.StatusOK || resp.Header.Get("Content-Type") != kind {
		return nil, fmt.Errorf("%s %s: %.200s", resp.Status, resp.Header.Get("Content-Type"), b)
	}
	var out CheckResponse
	if err := unmarshal(b, &out); err != nil {
		return nil, err
	}
	if len(out.Decisions) != len(keys) {
		return nil, fmt.Errorf("%d decisions for %d checks", len(out.Decisions), len(keys))
	}
	return &out, nil
}

// CheckManyKeys sends one check for each of n keys to a node, and returns how many were allowed.
func CheckManyKeys(t *testing.T, c *proc.Cluster, at *proc.Node, what string, n int, limit string) (allowed int) {
	t.Helper()
	checker := NewChecker(t, at.Checks(), false)
	for from := 0; from < n; from += 1000 {
		keys := make([]string, min(1000, n-from))
		for i := range keys {
			keys[i] = fmt.Sprint(what, "-", from+i)
		}
		got, err := checker.Check(keys, limit)
		if err != nil {
			t.Fatalf("check a batch of keys: %v\n%s", err, c.Tails(10))
		}
		for _, d := range got.Decisions {
			if d.Via == "unavailable" {
				t.Fatalf("a check was undecided, want all decided\n%s", c.Tails(10))
			}
			if d.Allowed {
				allowed++
			}
		}
	}
	return allowed
}
