package gate_test

import (
	"context"
	"net/http"
	"net/http/httptest"
	"testing"

	ratelimit "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	auth "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/protocol/envoy/authz"
	"github.com/stint-limiter/stint/transport/protocol/envoy/rls"
	"github.com/stint-limiter/stint/transport/protocol/forwardauth"
	"github.com/stint-limiter/stint/transport/protocol/gubernator"
	"github.com/stint-limiter/stint/transport/protocol/native"
	"github.com/stint-limiter/stint/transport/testing/fake"
)

// BenchmarkDoors measures what a request under two keys costs at each door, without a port and
// without a node.
func BenchmarkDoors(b *testing.B) {
	p, problems := policy.Parse("api.yaml", []byte(`
name: api
attributes: { user: { header: X-User } }
headers: { X-RateLimit-Remaining: "${remaining}" }
rules:
  users: { key: [user], limits: 100/1m }
  addresses: { key: [ip], limits: 1000/1m }
`))
	if problems.Err() {
		b.Fatal(problems)
	}
	denying := fake.Allowing(100)
	denying.After = func(r *transport.Request) { r.Decisions[0].Allowed = false }
	for verdict, s := range map[string]*fake.Checker{"allowed": fake.Allowing(100), "denied": denying} {
		c := door.Config{Checker: s, Policies: func() []*policy.Policy { return []*policy.Policy{p} }}
		for name, send := range doors(b, c) {
			b.Run(name+"/"+verdict, func(b *testing.B) {
				b.ReportAllocs()
				for b.Loop() {
					send()
				}
			})
		}
	}
}

// doors returns for each door a function that asks it once.
func doors(b *testing.B, c door.Config) map[string]func() {
	posted := func(handle fasthttp.RequestHandler, body string, headers ...string) func() {
		var ctx fasthttp.RequestCtx
		ctx.Init(&fasthttp.Request{}, nil, nil)
		ctx.Request.Header.SetMethod("POST")
		for i := 0; i < len(headers); i += 2 {
			ctx.Request.Header.Set(headers[i], headers[i+1])
		}
		return func() {
			ctx.Request.SetBodyString(body)
			ctx.Response.Reset()
			handle(&ctx)
		}
	}
	request := httptest.NewRequest("GET", "/items", nil)
	request.RemoteAddr = "10.0.0.1:1234" // a gateway, whose header is believed
	request.Header.Set("X-User", "42")
	limited := middleware.With(c)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	checkRequest := &auth.CheckRequest{Attributes: &auth.AttributeContext{Request: &auth.AttributeContext_Request{
		Http: &auth.AttributeContext_HttpRequest{Method: "GET", Path: "/items", Headers: map[string]string{"x-user": "42"}}}}}
	described := &rlsv3.RateLimitRequest{Domain: "api", Descriptors: []*ratelimit.RateLimitDescriptor{
		{Entries: []*ratelimit.RateLimitDescriptor_Entry{{Key: "user", Value: "42"}, {Key: "remote_address", Value: "192.0.2.1"}}}}}
	authz, limits := authz.New(c), rls.New(c)
	return map[string]func(){
		"native":     posted(native.New(c).Handle, `{"checks":[{"attributes":{"method":"GET","path":"/items","user":"42","ip":"192.0.2.1"}}]}`),
		"auth":       posted(forwardauth.New(c).Handle, "", "X-Forwarded-Method", "GET", "X-Forwarded-Uri", "/items", "X-User", "42"),
		"gubernator": posted(gubernator.New(c).Routes()[gubernator.PathLimits], `{"requests":[{"name":"a","unique_key":"b","hits":1,"limit":9,"duration":60000}]}`),
		"middleware": func() { limited.ServeHTTP(httptest.NewRecorder(), request) },
		"envoy":      func() { must(b)(authz.Check(context.Background(), checkRequest)) },
		"envoy-rls":  func() { must(b)(limits.ShouldRateLimit(context.Background(), described)) },
	}
}

func must(b *testing.B) func(response any, err error) {
	return func(_ any, err error) {
		if err != nil {
			b.Fatal(err)
		}
	}
}
