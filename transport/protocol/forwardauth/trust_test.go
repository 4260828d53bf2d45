package forwardauth

import (
	"fmt"
	"net"
	"net/http"
	"testing"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport/local"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

// Only gateways call this route, and one on another host may well have a public address.
func TestAGatewayNamesUsersFromAnyAddress(t *testing.T) {
	const policy = `name: api
client_ip: { trusted_proxies: [203.0.113.1] }
attributes: { user: { header: X-User-Id } }
rules: { all: { key: [user, ip], limits: 3/1h } }
`
	for _, peer := range []string{"203.0.113.9", "203.0.113.1", "10.0.0.1"} {
		d := New(Config{Checker: local.New(1e15, 1, 1<<8), Policies: doortest.Policies(t, policy)})
		allowed := 0
		for user := range 10 {
			var ctx fasthttp.RequestCtx
			ctx.Init(&fasthttp.Request{}, &net.TCPAddr{IP: net.ParseIP(peer), Port: 5}, nil)
			ctx.Request.SetRequestURI("/v1/auth")
			ctx.Request.Header.Set("X-Forwarded-Method", "GET")
			ctx.Request.Header.Set("X-Forwarded-Uri", "/")
			ctx.Request.Header.Set("X-User-Id", fmt.Sprint(user))
			d.Handle(&ctx)
			if ctx.Response.StatusCode() == http.StatusOK {
				allowed++
			}
		}
		if allowed != 10 {
			t.Errorf("%s names ten users: %d requests pass, want all", peer, allowed)
		}
	}
}
