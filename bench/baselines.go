package main

import (
	"context"
	"encoding/binary"
	"errors"
	"flag"
	"fmt"
	"net"
	"net/http"
	"net/http/httputil"
	"net/url"
	"os"
	"time"

	"github.com/valyala/fasthttp"
	"github.com/vmihailenco/msgpack/v5"

	"github.com/stint-limiter/stint/bench/try"
)

// The echo is a server that allows every check. It shows the minimum cost of a check for any
// program that uses fasthttp and msgpack in the usual way, so it decodes an echoRequest by
// reflection.
//
// The decoder trusts the lengths in a request and allocates as much. So the echo must only listen
// on loopback.
type echoRequest struct {
	Checks []struct {
		Key    string   `msgpack:"key"`
		Limits []string `msgpack:"limits"`
		Hits   int64    `msgpack:"hits"`
	} `msgpack:"checks"`
	TimeoutMS int64 `msgpack:"timeout_ms"`
}

// echoDecision is as long as a decision of Stint, so that the load generator and the kernel have
// the same work.
var echoDecision = try.Get(msgpack.Marshal(&struct {
	Allowed   bool   `msgpack:"allowed"`
	Limit     uint32 `msgpack:"limit"`
	Remaining uint32 `msgpack:"remaining"`
	ResetMS   uint32 `msgpack:"reset_ms"`
	RetryMS   uint8  `msgpack:"retry_ms"`
	By        string `msgpack:"by"`
	Via       string `msgpack:"via"`
}{true, 100_000, 99_999, 3_599_000, 0, "100000/1h", "holder"}))

// echo returns the same decision for every check of a request.
func echo(ctx *fasthttp.RequestCtx) {
	var r echoRequest
	if err := msgpack.Unmarshal(ctx.PostBody(), &r); err != nil || len(r.Checks) == 0 {
		ctx.Error("not a request for checks", fasthttp.StatusBadRequest)
		return
	}
	ctx.SetContentType("application/msgpack")
	b := ctx.Response.Body()[:0]
	b = append(b, 0x81, 0xa9)
	b = append(b, "decisions"...)
	b = append(b, 0xdc)
	b = binary.BigEndian.AppendUint16(b, uint16(len(r.Checks)))
	for range r.Checks {
		b = append(b, echoDecision...)
	}
	ctx.Response.SetBodyRaw(b)
}

func echoCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	addr := f.String("addr", "127.0.0.1:7060", "listen at this loopback address")
	parse(f, args, 0)
	host, _, err := net.SplitHostPort(*addr)
	usageErrorIf(err != nil || !net.ParseIP(host).IsLoopback(),
		"listen at %s: the echo trusts its input, so it needs a loopback address such as 127.0.0.1:7060", *addr)
	fmt.Fprintln(os.Stderr, "echo listens at", *addr)
	serveUntil(ctx, *addr, echo)
}

// backendCommand runs a small API as the backend of the measured proxies.
func backendCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	addr := f.String("addr", "127.0.0.1:7061", "listen at this `address`")
	parse(f, args, 0)
	response := []byte(`{"items":[{"id":1,"name":"one"},{"id":2,"name":"two"},{"id":3,"name":"three"}],"next":null}` + "\n")
	serveUntil(ctx, *addr, func(ctx *fasthttp.RequestCtx) {
		ctx.SetContentType("application/json")
		ctx.Response.SetBodyRaw(response)
	})
}

func serveUntil(ctx context.Context, addr string, handle fasthttp.RequestHandler) {
	s := &fasthttp.Server{Handler: handle, MaxRequestBodySize: 1 << 20, NoDefaultServerHeader: true, IdleTimeout: time.Minute}
	l := try.Get(net.Listen("tcp", addr))
	defer context.AfterFunc(ctx, func() {
		ctx, cancel := context.WithTimeout(context.Background(), time.Second)
		defer cancel()
		_ = s.ShutdownWithContext(ctx)
	})()
	if err := s.Serve(l); !errors.Is(err, net.ErrClosed) {
		try.To(err)
	}
}

func reverseProxyCommand(ctx context.Context, f *flag.FlagSet, args []string) {
	addr := f.String("addr", "127.0.0.1:7062", "listen at this `address`")
	to := f.String("backend", "http://127.0.0.1:7061", "pass requests on to this `URL`")
	parse(f, args, 0)
	u, err := url.Parse(*to)
	usageErrorIf(err != nil, "--backend %s: %v", *to, err)
	transport := http.DefaultTransport.(*http.Transport).Clone()
	// The default of two idle connections would cause constant reconnects.
	transport.MaxIdleConns, transport.MaxIdleConnsPerHost = 0, 1024
	s := &http.Server{Addr: *addr, Handler: &httputil.ReverseProxy{Transport: transport, Rewrite: func(r *httputil.ProxyRequest) {
		r.SetURL(u)
		r.SetXForwarded()
	}}}
	defer context.AfterFunc(ctx, func() { s.Close() })()
	if err := s.ListenAndServe(); !errors.Is(err, http.ErrServerClosed) {
		try.To(err)
	}
}
