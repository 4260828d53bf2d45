package native

import (
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/protocol/wire"
	"github.com/stint-limiter/stint/transport/testing/fake"
)

type withWildcard struct{ fake.Func }

func (withWildcard) NeedsPlainKey(*transport.Check) bool { return true }

func TestOnlyACheckThatWithholdsItsPlainKeyIsAskedForIt(t *testing.T) {
	var decided string
	d := New(Config{Checker: withWildcard{func(r *transport.Request) {
		r.Decisions = make([]transport.Decision, len(r.Checks))
		for _, check := range r.Checks {
			decided += string(check.Key)
		}
	}}})
	var ctx fasthttp.RequestCtx
	ctx.Request.Header.SetMethod(fasthttp.MethodPost)
	ctx.Request.Header.Set(wire.PlainKeysHeader, "011")
	ctx.Request.SetBodyString(`{"checks":[{"key":"a","limits":["1/1s"]},{"key":"b","limits":["1/1s"]},
		{"key":"c","limits":["1/1s"],"plain_key":"key=ann"},{"key":"d","limits":["1/1s"]}]}`)
	d.Handle(&ctx)
	if decided != "acd" || d.Stats().Checks != 3 {
		t.Errorf("the node has decided %q and counted %d checks, want acd and 3: %s", decided, d.Stats().Checks, ctx.Response.Body())
	}
}
