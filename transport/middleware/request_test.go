package middleware

import (
	"bytes"
	"context"
	"fmt"
	"io"
	"mime/multipart"
	"net"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"testing"
)

// Other middleware may set RemoteAddr without a port, or copy it from a header, and a server may
// listen on a Unix socket. All such requests are still limited.
func TestPeers(t *testing.T) {
	h := New(newNode(), parsed(t, "{ all: { limits: 1/1m } }"))(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for i, peer := range []string{"192.0.2.7", "192.0.2.7:80", "2001:db8::1", "[2001:db8::2]:80", "unknown", "@"} {
		w, r := httptest.NewRecorder(), httptest.NewRequest("GET", "/", nil)
		r.RemoteAddr = peer
		h.ServeHTTP(w, r)
		if want := []int{200, 429}[i%2]; w.Code != want {
			t.Errorf("%q: %d, want %d", peer, w.Code, want)
		}
	}
	r := httptest.NewRequest("GET", "/", nil)
	r.RemoteAddr = "@"
	r = r.WithContext(context.WithValue(r.Context(), http.LocalAddrContextKey, &net.UnixAddr{Name: "/run/api.sock", Net: "unix"}))
	if peer := requestOf(r).Peer; !peer.IsLoopback() {
		t.Errorf("Peer = %v for a Unix socket, want loopback", peer)
	}
}

// The server removes a form's temporary files even if the request holds a permit.
func TestUploadedFiles(t *testing.T) {
	dir := t.TempDir()
	t.Setenv("TMPDIR", dir)
	s := serve(t, newNode(), "{ all: { limits: 2 concurrent max=5m } }", func(w http.ResponseWriter, r *http.Request) {
		if err := r.ParseMultipartForm(1); err != nil {
			t.Error(err)
		}
		files, _ := filepath.Glob(filepath.Join(dir, "*"))
		fmt.Fprint(w, len(files))
	})
	var form bytes.Buffer
	parts := multipart.NewWriter(&form)
	file, _ := parts.CreateFormFile("a", "a")
	io.CopyN(file, zeros{}, 11<<20) // 10 MB stay in memory
	parts.Close()
	resp, err := s.Client().Post(s.URL, parts.FormDataContentType(), &form)
	if err != nil {
		t.Fatal(err)
	}
	defer resp.Body.Close()
	if during, _ := io.ReadAll(resp.Body); string(during) != "1" {
		t.Errorf("%s files while the handler runs, want 1", during)
	}
	s.Close() // waits for the end of the request
	if files, _ := filepath.Glob(filepath.Join(dir, "*")); len(files) > 0 {
		t.Errorf("temporary files = %s, want none", files)
	}
}

type zeros struct{}

func (zeros) Read(b []byte) (int, error) { clear(b); return len(b), nil }
