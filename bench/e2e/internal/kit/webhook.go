//go:build e2e

package kit

import (
	"encoding/json"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync"
	"testing"
	"time"
)

// A webhookReceiver records webhook events. It can simulate an outage.
type webhookReceiver struct {
	*httptest.Server
	mu   sync.Mutex // protects the following fields
	down bool
	got  map[string]int // accepted events, by subject
	ids  map[string]bool

	taken chan struct{} // has a value if an event was accepted since Expect last polled
}

func NewWebhookReceiver(t *testing.T) *webhookReceiver {
	h := &webhookReceiver{got: map[string]int{}, ids: map[string]bool{}, taken: make(chan struct{}, 1)}
	h.Server = httptest.NewServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		h.mu.Lock()
		defer h.mu.Unlock()
		if h.down {
			w.WriteHeader(http.StatusServiceUnavailable)
			return
		}
		var n struct {
			Type string
			Data struct{ Key, At, Node string }
		}
		if err := json.NewDecoder(r.Body).Decode(&n); err != nil {
			t.Error(err)
		}
		h.got[strings.TrimSpace(n.Type+" "+n.Data.Key+n.Data.Node+" "+n.Data.At)]++
		h.ids[r.Header.Get("webhook-id")] = true
		select {
		case h.taken <- struct{}{}:
		default:
		}
	}))
	t.Cleanup(h.Close)
	return h
}

func (h *webhookReceiver) Fail(down bool) {
	h.mu.Lock()
	defer h.mu.Unlock()
	h.down = down
}

// Expect waits for the given events, and reports duplicates and unexpected ones.
func (h *webhookReceiver) Expect(t *testing.T, want ...string) {
	t.Helper()
	all := func() bool {
		h.mu.Lock()
		defer h.mu.Unlock()
		for _, w := range want {
			if h.got[w] == 0 {
				return false
			}
		}
		return true
	}
	for deadline := time.After(30 * time.Second); !all(); {
		select {
		case <-h.taken:
			continue
		case <-deadline:
		}
		break
	}
	h.mu.Lock()
	defer h.mu.Unlock()
	for _, w := range want {
		if h.got[w] != 1 {
			t.Errorf("%q arrived %d times, want once", w, h.got[w])
		}
	}
	if len(h.got) != len(want) || len(h.ids) != len(want) {
		t.Errorf("arrived: %v, want %q", h.got, want)
	}
}
