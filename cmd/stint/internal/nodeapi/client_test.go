package nodeapi

import (
	"io"
	"log"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

func callAt(t *testing.T, s *httptest.Server) {
	t.Cleanup(s.Close)
	SetAddress(s.Listener.Addr().String())
	if err := configureTLS(); err != nil {
		t.Fatal(err)
	}
}

func TestEveryMethodSwitchesToTLSOnLoopback(t *testing.T) {
	s := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		io.Copy(io.Discard, r.Body)
		io.WriteString(w, r.Method)
	}))
	s.Config.ErrorLog = log.New(io.Discard, "", 0)
	s.StartTLS()
	callAt(t, s)
	for _, method := range []string{http.MethodGet, http.MethodPut, http.MethodPost, http.MethodDelete} {
		for _, size := range []int{1, 4 << 20} {
			if _, got, err := Send(LongWait, method, "/v1/policies", strings.Repeat("a", size)); err != nil || string(got) != method {
				t.Errorf("%s with %d bytes = %q, %v; want it to arrive", method, size, got, err)
			}
		}
	}
}

func TestADroppedChangeIsNotSentAgain(t *testing.T) {
	var changes atomic.Int32
	callAt(t, httptest.NewServer(http.HandlerFunc(func(_ http.ResponseWriter, r *http.Request) {
		if r.Method == http.MethodDelete {
			changes.Add(1)
			panic(http.ErrAbortHandler)
		}
	})))
	_, _, err := Send(LongWait, http.MethodDelete, "/v1/blocks", "a")
	if err == nil || !strings.Contains(err.Error(), "http://") || changes.Load() != 1 {
		t.Errorf("the change arrived %d times, with the error %v; want once, and the error of the plaintext request", changes.Load(), err)
	}
}
