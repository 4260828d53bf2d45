package forwardauth

import (
	"bytes"
	"errors"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport/internal/admission"
	"github.com/stint-limiter/stint/transport/policy"
)

// Envoy's ext_authz, and Istio with it, asks over HTTP with its client's own request: the method,
// the host and the headers are the client's, and the path follows a prefix. With the prefix
// /v1/auth, a client's POST /login?next=/ is POST /v1/auth/login?next=/ here. All that follows the
// prefix is the client's. So what the operator has to say is in the prefix itself, in front of the
// first slash:
//
//	/v1/auth;policy=shop;timeout_ms=200
//
// A client's path begins with a slash, so a client can add nothing there.

// envoyTimeout is how long nodes may take. Envoy waits for 200 ms by default, and a denial may need
// 100 ms after the decision to give back what it took under other keys.
const envoyTimeout = 90 * time.Millisecond

// HandleBelow serves requests below [Path], as sent by Envoy's ext_authz filter over HTTP. The
// client's path follows the prefix, and options precede it: /v1/auth;policy=shop/login.
func (d *Door) HandleBelow(ctx *fasthttp.RequestCtx) {
	d.refuseBad(ctx, d.handleBelow(ctx, false))
}

func (d *Door) handleBelow(ctx *fasthttp.RequestCtx, headOnly bool) error {
	target := ctx.Request.Header.RequestURI()[len(Path):]
	slash := bytes.IndexByte(target, '/')
	if slash < 0 {
		return errors.New("no path follows " + Path + "; this form is for Envoy, which appends the client's path")
	}
	var settings fasthttp.Args
	settings.ParseBytes(bytes.ReplaceAll(bytes.TrimPrefix(target[:slash], []byte(";")), []byte(";"), []byte("&")))
	o, err := readOptions(&settings)
	if err != nil {
		return err
	}
	if o.denial {
		return errors.New("the denial parameter is for nginx, which calls " + Path + " without a path suffix")
	}
	if !settings.Has("timeout_ms") {
		o.timeout = envoyTimeout
	}
	o.not5xx, o.headOnly = true, headOnly
	return d.decide(ctx, &o, func(ctx *fasthttp.RequestCtx, r *policy.Request) error {
		h := &ctx.Request.Header
		for _, name := range []string{"X-Forwarded-Method", "X-Original-Method"} {
			if len(h.Peek(name)) > 0 {
				return errors.New(name + " is set, and a path follows " + Path + "; a proxy that sets this header must call " + Path + " without a path suffix, and Envoy must not forward the header")
			}
		}
		r.Method, r.Host, r.URI = string(h.Method()), string(h.Host()), string(target[slash:])
		readCommon(ctx, r)
		if r.Stream != nil && string(h.Peek(admission.PartialBody)) == "true" {
			r.Stream = policy.CutBody
		}
		return nil
	})
}
