package native

import (
	"encoding/json"
	"slices"
	"strings"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/protocol/wire"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

func TestHoldersAreNamedOnlyOnRequest(t *testing.T) {
	counter := doortest.New()
	counter.Answer = func(c *transport.Check, d *transport.Decision) {
		*d = transport.Decision{Holder: "b"}
		if string(c.Key) == "leased" {
			d.Via = transport.ViaLease
		}
	}
	d := New(Config{Checker: counter})
	d.Node = "a"
	const body = `{"checks":[{"key":"k","limits":["5/1m"]},{"key":"leased","limits":["5/1m"]}]}`
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetMethod(fasthttp.MethodPost)
	ctx.Request.Header.Set(wire.HoldersHeader, "true")
	ctx.Request.SetBodyString(body)
	d.Handle(&ctx)
	var got wire.Answer
	if err := json.Unmarshal(ctx.Response.Body(), &got); err != nil || got.Node != "a" || !slices.Equal(got.Holders, []string{"b", ""}) {
		t.Errorf(`with the header: %s (%v), want the node "a" and the holders "b" and ""`, ctx.Response.Body(), err)
	}
	if got := string(post(t, d, body).Body()); strings.Contains(got, `"node"`) || strings.Contains(got, `"holders"`) {
		t.Errorf("without the header: %s, want only decisions", got)
	}
}
