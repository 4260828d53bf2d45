package proxy

import (
	"io"
	"net/http"
	"net/http/httputil"
)

// A relay passes one response from the backend to the client, and holds no buffer while the backend
// is silent.
//
// httputil.ReverseProxy keeps its buffer for the whole response, alternating between the body's Read
// and the writer's Write. So it gets a buffer of one byte, which stands for a chunk: Read leaves the
// chunk in the relay, and Write sends it. Headers, flushes, trailers and errors stay with ReverseProxy.
type relay struct {
	http.ResponseWriter
	reverse httputil.ReverseProxy
	proxy   *Proxy
	head    responseHead

	body    io.ReadCloser
	chunk   []byte // read but not yet written; a prefix of a borrowed buffer, or nil
	token   [1]byte
	yielder yielder

	isStream bool
	// expectsEvent says that a small buffer will do. Thousands of streams may get an event at once.
	expectsEvent bool
}

// relay forwards a request and its response.
func (p *Proxy) relay(w http.ResponseWriter, r *http.Request) {
	x := &relay{ResponseWriter: w, reverse: p.reverse, proxy: p, head: responseHead{share: p.shares.Messages}}
	defer x.head.end(unwrapWriter(w), r)
	x.reverse.Transport, x.reverse.BufferPool, x.reverse.ModifyResponse = x, x, x.takeBody
	x.reverse.ErrorHandler = func(_ http.ResponseWriter, r *http.Request, err error) { p.fail(w, r, err) }
	x.reverse.ServeHTTP(x, r)
}

// RoundTrip implements http.RoundTripper.
func (x *relay) RoundTrip(r *http.Request) (*http.Response, error) {
	return x.proxy.roundTrip(r, &x.head)
}

func (x *relay) takeBody(r *http.Response) error {
	if err := modifyResponse(r); err != nil {
		return err
	}
	if r.StatusCode != http.StatusSwitchingProtocols {
		x.body, r.Body = r.Body, x
		x.isStream = isStream(r.Header)
		x.expectsEvent = x.isStream
	} else if backend, ok := r.Body.(io.ReadWriteCloser); ok {
		r.Body = &tunnelEnd{backend, &x.proxy.buffers}
	}
	return nil
}

// Get implements httputil.BufferPool.
func (x *relay) Get() []byte { return x.token[:] }

// Put implements httputil.BufferPool.
func (x *relay) Put([]byte) {}

// Read reads the next chunk of the body, and returns 1 if there is one.
func (x *relay) Read([]byte) (int, error) {
	// An empty read waits for data in a chunked body, in an HTTP/2 body and in a pooledBody without a
	// length. Otherwise the next read waits, with a buffer that counts against its budget.
	if _, err := x.body.Read(nil); err != nil {
		return 0, err
	}
	var buffer []byte
	if x.expectsEvent {
		buffer = x.proxy.buffers.getSmall()
	} else {
		buffer = x.proxy.buffers.get()
	}
	n, err := x.body.Read(buffer)
	x.expectsEvent = x.isStream && n < smallBufferSize
	if n == 0 {
		x.proxy.buffers.put(buffer)
		return 0, err
	}
	x.chunk = buffer[:n]
	x.yielder.copied(n)
	return 1, err
}

// Write sends the chunk that was just read.
func (x *relay) Write([]byte) (int, error) {
	chunk := x.chunk
	x.chunk = nil
	defer x.proxy.buffers.put(chunk)
	if _, err := x.ResponseWriter.Write(chunk); err != nil {
		return 0, err
	}
	return 1, nil
}

func (x *relay) Close() error { return x.body.Close() }

// Unwrap gives http.ResponseController access to the underlying writer.
func (x *relay) Unwrap() http.ResponseWriter { return x.ResponseWriter }
