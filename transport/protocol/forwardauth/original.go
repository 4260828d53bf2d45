package forwardauth

import (
	"bytes"
	"errors"
	"fmt"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/server/httpcall"
)

// This file reconstructs the client's request from the proxy's headers.

// readOriginal fills in r from the X-Forwarded-* and X-Original-* headers.
func readOriginal(ctx *fasthttp.RequestCtx, r *request.Request) error {
	h := &ctx.Request.Header
	var err error
	r.Method, err = eitherHeader(h, "X-Forwarded-Method", "X-Original-Method")
	if err != nil {
		return err
	}
	url, err := readURL(h)
	if err != nil {
		return err
	}
	r.URI, err = eitherHeader(h, "X-Forwarded-Uri", "X-Original-URI")
	if err != nil {
		return err
	}
	r.URI, err = reconcile(r.URI, url.uri, "X-Forwarded-Uri or X-Original-URI", "X-Original-URL", sameText)
	if err != nil {
		return err
	}
	r.Host, err = eitherHeader(h, "X-Forwarded-Host", "X-Original-Host")
	if err != nil {
		return err
	}
	r.Host, err = reconcile(r.Host, url.host, "X-Forwarded-Host or X-Original-Host", "the host of X-Original-URL", sameHost)
	if err != nil {
		return err
	}
	switch {
	case r.Method == "":
		return errors.New("neither X-Forwarded-Method nor X-Original-Method is set; the proxy must send one of them")
	case r.URI == "":
		return errors.New("none of X-Forwarded-Uri, X-Original-URI and X-Original-URL is set; the proxy must send one of them")
	case r.Host == "" && !url.hasHost:
		r.Host = string(h.Host())
	}
	readCommon(ctx, r)
	return nil
}

// readCommon fills in what all proxies send alike: the headers, the body and the peer address.
func readCommon(ctx *fasthttp.RequestCtx, r *request.Request) {
	h := &ctx.Request.Header
	r.Header = func(name string) []string {
		if name == fasthttp.HeaderContentType {
			if all := contentTypes(h); len(all) > 1 {
				return all
			}
		}
		all := h.PeekAll(name)
		if len(all) == 0 {
			return nil
		}
		values := make([]string, len(all))
		for i, v := range all {
			values[i] = string(v)
		}
		return values
	}
	request.SetHeaderNames(r, headerNames{h})
	if body := ctx.Request.Body(); len(body) > 0 {
		r.Stream = request.WholeBody(body)
	} else if n := h.ContentLength(); n > 0 || n == -1 { // too long, so the server has not read it
		r.Stream = request.CutBody
		r.ContentLength, r.HasContentLength = int64(n), true
	}
	r.Peer = httpcall.Peer(ctx)
}

// headerNames implements request.HeaderNames.
type headerNames struct{ *fasthttp.RequestHeader }

func (h headerNames) AppendNames(list []byte) []byte {
	for line := range bytes.Lines(h.RawHeaders()) {
		name, _, _ := bytes.Cut(line, []byte(":"))
		list = request.AppendName(list, name)
	}
	return list
}

// contentTypes returns every Content-Type of a request. fasthttp keeps only the last, but the
// application may use another.
func contentTypes(h *fasthttp.RequestHeader) (values []string) {
	for line := range bytes.Lines(h.RawHeaders()) {
		name, value, _ := bytes.Cut(line, []byte(":"))
		if bytes.EqualFold(bytes.TrimSpace(name), []byte(fasthttp.HeaderContentType)) {
			values = append(values, string(bytes.TrimSpace(value)))
		}
	}
	return values
}

// eitherHeader returns the value of whichever header is set, or "". If both are, they must agree.
func eitherHeader(h *fasthttp.RequestHeader, forwarded, orig string) (string, error) {
	f, err := singleValue(h, forwarded)
	if err != nil {
		return "", err
	}
	o, err := singleValue(h, orig)
	if err != nil {
		return "", err
	}
	return reconcile(f, o, forwarded, orig, sameText)
}

// reconcile returns whichever value is set. If both are, they must be the same: one may be spoofed
// by the client, and only the operator knows which.
func reconcile(a, b, ofA, ofB string, same func(a, b string) bool) (string, error) {
	switch {
	case a == "":
		return b, nil
	case b == "" || same(a, b):
		return a, nil
	}
	return "", fmt.Errorf("%s and %s differ; the proxy must set one and strip the other", ofA, ofB)
}

func sameText(a, b string) bool { return a == b }

// peekOwn is PeekAll for a header that this package names. Normalizing those names for each request
// would take a tenth of its time.
func peekOwn(h *fasthttp.RequestHeader, name string) [][]byte {
	if wasDisabled := h.DisableNormalizing(); wasDisabled {
		return h.PeekAll(name)
	}
	defer h.EnableNormalizing()
	switch name { // the others are spelled as fasthttp stores them
	case "X-Original-URI":
		name = "X-Original-Uri"
	case "X-Original-URL":
		name = "X-Original-Url"
	}
	return h.PeekAll(name)
}

// singleValue returns the value of a header. If it is repeated, all values must be equal.
func singleValue(h *fasthttp.RequestHeader, name string) (string, error) {
	all := peekOwn(h, name)
	if len(all) == 0 {
		return "", nil
	}
	for _, v := range all[1:] {
		if string(v) != string(all[0]) {
			return "", fmt.Errorf("%s appears twice with different values; the proxy must overwrite it, not append to it", name)
		}
	}
	return string(all[0]), nil
}
