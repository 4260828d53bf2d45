package admin

import (
	"bufio"
	"bytes"
	"log/slog"
	"net"
	"net/http"
	"net/http/httptest"
	"testing"
)

// Most clients send the whole body before they read the response.
func TestALongBodyGets413(t *testing.T) {
	c := Config{Log: slog.New(slog.DiscardHandler)}
	page := jsonHandler(func(r *http.Request) (any, error) { return nil, readJSON(r, new(struct{ Key string })) })
	server := httptest.NewServer(withinBudget(&c, http.MaxBytesHandler(page, maxChangeBody)))
	defer server.Close()
	for spaces, want := range map[int]int{maxChangeBody - 2: http.StatusOK, 20 << 20: http.StatusRequestEntityTooLarge} {
		conn, err := net.Dial("tcp", server.Listener.Addr().String())
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { conn.Close() })
		request := httptest.NewRequest(http.MethodPut, "/v1/blocks", bytes.NewReader(append(bytes.Repeat([]byte(" "), spaces), "{}"...)))
		request.Header.Set("Content-Type", "application/json")
		if err := request.Write(conn); err != nil {
			t.Fatalf("send %d bytes: %v", spaces, err)
		}
		response, err := http.ReadResponse(bufio.NewReader(conn), request)
		if err != nil {
			t.Fatal(err)
		}
		response.Body.Close()
		if response.StatusCode != want {
			t.Errorf("%d bytes: status %d, want %d", spaces, response.StatusCode, want)
		}
	}
}
