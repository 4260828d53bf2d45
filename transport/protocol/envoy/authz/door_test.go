package authz

import (
	"bytes"
	"context"
	"fmt"
	"net"
	"slices"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	auth "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	"go.uber.org/goleak"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/proto"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/server/grpcserver"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

func TestMain(m *testing.M) { goleak.VerifyTestMain(m) }

const shop = `
name: shop
client_ip: { trusted_proxies: [10.0.0.0/8] }
attributes:
  user: { header: X-User-Id }
  email: { json: email, lower: true }
  tier: { header: X-Tier }
key: [user, ip]
rules:
  all: { match: /items, limits: 2/1m }
  login: { match: POST /login, key: [email], limits: 1/1m }
  gold: { match: /gold, when: { tier: gold }, key: [ip], limits: 1/1m }
  strict: { match: /strict, limits: 1/1m, failure_mode: deny }
headers: { X-RateLimit-Remaining: "${remaining}" }
denied: { status: 429, headers: { Retry-After: "${retry_after}" }, body: "slow down, ${rule}" }
`

// start serves a door on a real connection, and returns Envoy's generated client.
func start(t *testing.T, checker transport.Checker, files ...string) (*Door, auth.AuthorizationClient) {
	t.Helper()
	d := New(Config{Checker: checker, Policies: doortest.Policies(t, files...)})
	s := grpcserver.New(grpcserver.Config{Services: []grpcserver.Service{d}})
	l, err := net.Listen("tcp", "127.0.0.1:0")
	if err != nil {
		t.Fatal(err)
	}
	served := make(chan error, 1)
	go func() { served <- s.Serve(l) }()
	conn, err := grpc.NewClient("passthrough:///"+l.Addr().String(), grpc.WithTransportCredentials(insecure.NewCredentials()))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		conn.Close()
		if err := s.Shutdown(context.Background()); err != nil {
			t.Error(err)
		}
		if err := <-served; err != nil {
			t.Error(err)
		}
	})
	return d, auth.NewAuthorizationClient(conn)
}

// newRequest describes a request as Envoy does: `GET /items from 192.0.2.1`, with headers in lower case.
func newRequest(line string, headers ...string) *auth.CheckRequest {
	var method, path, from string
	fmt.Sscanf(line, "%s %s from %s", &method, &path, &from)
	all := map[string]string{":method": method, ":path": path, ":authority": "shop.example"}
	for _, h := range headers {
		name, value, _ := strings.Cut(h, ": ")
		all[name] = value
	}
	return &auth.CheckRequest{Attributes: &auth.AttributeContext{
		Source: &auth.AttributeContext_Peer{Address: &core.Address{Address: &core.Address_SocketAddress{SocketAddress: &core.SocketAddress{Address: from}}}},
		Request: &auth.AttributeContext_Request{Http: &auth.AttributeContext_HttpRequest{
			Method: method, Path: path, Host: "shop.example", Scheme: "https", Protocol: "HTTP/2", Headers: all,
		}},
	}}
}

// callCheck sends a request, and summarizes the response: `200 X-RateLimit-Remaining=1`.
func callCheck(t *testing.T, client auth.AuthorizationClient, in *auth.CheckRequest) string {
	t.Helper()
	out, err := client.Check(t.Context(), in)
	if err != nil {
		return status.Code(err).String() + ": " + status.Convert(err).Message()
	}
	code := 200
	body := ""
	headers := out.GetOkResponse().GetResponseHeadersToAdd()
	if denied := out.GetDeniedResponse(); denied != nil {
		code = int(denied.Status.Code)
		body = denied.Body
		headers = denied.Headers
	}
	if (code == 200) != (out.Status.Code == int32(codes.OK)) {
		t.Errorf("HTTP status %d with gRPC status %v, want OK exactly for 200", code, out.Status)
	}
	parts := []string{fmt.Sprint(code)}
	for _, h := range headers {
		if h.AppendAction != core.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD {
			t.Errorf("%s is added to the API's own", h.Header.Key)
		}
		parts = append(parts, h.Header.Key+"="+h.Header.Value)
	}
	slices.Sort(parts[1:])
	return strings.TrimSpace(strings.Join(parts, " ") + " " + body)
}

func TestResponses(t *testing.T) {
	d, client := start(t, doortest.New(), shop)
	for i, want := range []string{
		"200 X-RateLimit-Remaining=1",
		"200 X-RateLimit-Remaining=0",
		"429 Cache-Control=no-store Content-Type=text/plain; charset=utf-8 Retry-After=59 X-RateLimit-Remaining=0 slow down, all",
	} {
		if got := callCheck(t, client, newRequest("GET /items?page=2 from 192.0.2.1")); got != want {
			t.Errorf("request %d: %s; want %s", i+1, got, want)
		}
	}
	if got := callCheck(t, client, newRequest("GET /other from 192.0.2.1")); got != "200" {
		t.Errorf("a request without limits = %s, want 200", got)
	}
	out, err := client.Check(t.Context(), newRequest("GET /items from 192.0.2.1"))
	if m := out.GetDynamicMetadata().AsMap(); err != nil || m["rule"] != "all" || m["limit"] != 2.0 || m["remaining"] != 0.0 {
		t.Errorf("the metadata for access logs: %v, %v", m, err)
	}
	if s := d.Stats(); s != (Stats{Allowed: 3, Unmatched: 1, Denied: 2}) {
		t.Errorf("Stats() = %+v, want 3 allowed, 1 unmatched and 2 denied", s)
	}
}

// The policy identifies the caller from anything that Envoy sends. Two requests of one caller share
// a counter, so the second is denied or has fewer hits remaining.
func TestCallers(t *testing.T) {
	body := func(in *auth.CheckRequest, text string, headers ...string) *auth.CheckRequest {
		in.Attributes.Request.Http.Body = text
		return in
	}
	raw := func(in *auth.CheckRequest, headers ...string) *auth.CheckRequest {
		h := in.Attributes.Request.Http
		h.Headers, h.HeaderMap = nil, &core.HeaderMap{}
		for _, line := range headers {
			name, value, _ := strings.Cut(line, ": ")
			h.HeaderMap.Headers = append(h.HeaderMap.Headers, &core.HeaderValue{Key: name, RawValue: []byte(value)})
		}
		return in
	}
	tier := func(in *auth.CheckRequest, tier string) *auth.CheckRequest {
		in.Attributes.ContextExtensions = map[string]string{"tier": tier}
		return in
	}
	login, long := "POST /login from 192.0.2.1", strings.Repeat("x", 900_000)
	for _, c := range []struct {
		what string
		a, b *auth.CheckRequest
		same bool
	}{
		{"one address", newRequest("GET /items from 192.0.2.1"), newRequest("GET /items from 192.0.2.1", "x-forwarded-for: 192.0.2.9"), true},
		{"two addresses", newRequest("GET /items from 192.0.2.1"), newRequest("GET /items from 192.0.2.2"), false},
		{"a balancer before Envoy", newRequest("GET /items from 10.0.0.1", "x-forwarded-for: 192.0.2.1"), newRequest("GET /items from 192.0.2.1"), true},
		{"and Envoy appends its address", newRequest("GET /items from 10.0.0.1", "x-forwarded-for: 192.0.2.1,10.0.0.1"), newRequest("GET /items from 192.0.2.1"), true},
		{"and the client has sent a list", newRequest("GET /items from 10.0.0.1", "x-forwarded-for: 203.0.113.9, 192.0.2.1,10.0.0.1"), newRequest("GET /items from 192.0.2.1"), true},
		{"a header", newRequest("GET /items from 192.0.2.1", "x-user-id: 7"), newRequest("GET /items from 192.0.2.2", "x-user-id: 7"), true},
		{"raw headers", newRequest("GET /items from 192.0.2.1", "x-user-id: 7"), raw(newRequest("GET /items from 192.0.2.2"), "x-user-id: 7"), true},
		{"a header twice, with junk", newRequest("GET /items from 192.0.2.1", "x-user-id: 7,a"), newRequest("GET /items from 192.0.2.1", "x-user-id: 7,b"), true},
		{"the same, raw", raw(newRequest("GET /items from 192.0.2.1"), "x-user-id: 7", "x-user-id: a"), raw(newRequest("GET /items from 192.0.2.1"), "x-user-id: 7", "x-user-id: b"), true},
		{"a body", body(newRequest(login), `{"email":"A@x"}`), body(newRequest(login), `{"email":"a@x"}`), true},
		{"another body", body(newRequest(login), `{"email":"a@x"}`), body(newRequest(login), `{"email":"b@x"}`), false},
		{"a long body", body(newRequest(login), `{"x":"`+long+`","email":"a@x"}`), body(newRequest(login), `{"email":"a@x"}`), true},
		{"two long bodies", body(newRequest(login), `{"x":"`+long+`","email":"a@x"}`), body(newRequest(login), `{"x":"`+long+`","email":"b@x"}`), false},
		{"two bodies of 19 MB", body(newRequest(login), `{"x":"`+strings.Repeat(long, 21)+`","email":"a@x"}`), body(newRequest(login), `{"x":"`+strings.Repeat(long, 21)+`","email":"b@x"}`), false},
		{"the beginnings of two bodies", body(newRequest(login, "x-envoy-auth-partial-body: true"), `{"email":"a@x"`), body(newRequest(login, "x-envoy-auth-partial-body: true"), `{"email":"b@x"`), true},
		{"an attribute of the route", tier(newRequest("GET /gold from 192.0.2.1"), "gold"), tier(newRequest("GET /gold from 192.0.2.1"), "gold"), true},
		{"another value of it", tier(newRequest("GET /gold from 192.0.2.1"), "gold"), tier(newRequest("GET /gold from 192.0.2.1"), "iron"), false},
	} {
		_, client := start(t, doortest.New(), shop)
		first, second := callCheck(t, client, c.a), callCheck(t, client, c.b)
		if !strings.HasPrefix(first, "200 X-") || (first != second && second != "200") != c.same {
			t.Errorf("%s: %s, then %s; want the same caller: %v", c.what, first, second, c.same)
		}
	}
}

// A dirty codec sends two bytes that are not UTF-8 in place of each ~~, as a client may have it in
// its path and headers. Envoy passes them on.
type dirty struct{}

func (dirty) Marshal(v any) ([]byte, error) {
	b, err := proto.Marshal(v.(proto.Message))
	return bytes.ReplaceAll(b, []byte("~~"), []byte{0xff, 0xfe}), err
}
func (dirty) Unmarshal(data []byte, v any) error { return proto.Unmarshal(data, v.(proto.Message)) }
func (dirty) Name() string                       { return "proto" }

// Invalid UTF-8 does not exempt a request from its limits, although Envoy fails open if the call fails.
func TestNotUTF8(t *testing.T) {
	_, client := start(t, doortest.New(), shop)
	for i, code := range []int{200, 200, 429} {
		in := newRequest(fmt.Sprintf("GET /items?q=~~%d from 192.0.2.1", i), "x-other: ~~")
		out, err := client.Check(t.Context(), in, grpc.ForceCodec(dirty{}))
		if err != nil {
			t.Fatal(err)
		}
		if denied := out.GetDeniedResponse(); (denied != nil) != (code == 429) {
			t.Errorf("request %d: response = %v, want status %d", i+1, out, code)
		}
	}
}

// An invalid call gets a gRPC error and spends nothing, and the next call succeeds.
func TestBadCalls(t *testing.T) {
	c := doortest.New()
	d, client := start(t, c, shop, strings.Replace(shop, "name: shop", "name: api", 1))
	named := func(in *auth.CheckRequest, name string) *auth.CheckRequest {
		in.Attributes.ContextExtensions = map[string]string{"policy": name}
		return in
	}
	for says, in := range map[string]*auth.CheckRequest{
		"http is missing":                                   {},
		"method is missing":                                 {Attributes: &auth.AttributeContext{Request: &auth.AttributeContext_Request{Http: &auth.AttributeContext_HttpRequest{Path: "/"}}}},
		`path is "items"`:                                   newRequest("GET items from 192.0.2.1"),
		"several policies are loaded":                       newRequest("GET /items from 192.0.2.1"),
		`unknown policy "shopp"`:                            named(newRequest("GET /items from 192.0.2.1"), "shopp"),
		`unknown policy "` + strings.Repeat("x", 64) + `"…`: named(newRequest("GET /items from 192.0.2.1"), strings.Repeat("x", 1000)),
	} {
		if got := callCheck(t, client, in); !strings.HasPrefix(got, "InvalidArgument: ") || !strings.Contains(got, says) {
			t.Errorf("%s; want %s", got, says)
		}
	}
	if len(c.Batches) > 0 || d.Stats().Bad != 6 {
		t.Errorf("bad calls were decided: %v; %+v", c.Batches, d.Stats())
	}
	if got := callCheck(t, client, named(newRequest("GET /items from 192.0.2.1"), "api")); got != "200 X-RateLimit-Remaining=1" {
		t.Errorf("a valid call afterwards = %s, want 200 with 1 remaining", got)
	}
	d.Missing = func(name string) bool { return name == "next" }
	if got := callCheck(t, client, named(newRequest("GET /items from 192.0.2.1"), "next")); got != "200" {
		t.Errorf("a policy that only other nodes have: %s", got)
	}
}

// If no node can decide, the rule's failure_mode applies rather than Envoy's.
func TestNoNodeCanDecide(t *testing.T) {
	c := doortest.New()
	c.Answer = func(k *transport.Check, d *transport.Decision) {
		doortest.Unavailable(k.Unavailable != transport.Deny)(k, d)
	}
	d, client := start(t, c, shop)
	for path, want := range map[string]string{"/items": "200", "/strict": "503 Cache-Control=no-store Content-Type=text/plain; charset=utf-8 Retry-After=1 slow down, strict"} {
		if got := callCheck(t, client, newRequest("GET "+path+" from 192.0.2.1")); got != want {
			t.Errorf("%s: %s, want %s", path, got, want)
		}
	}
	if n := d.Stats().Unavailable; n != 2 {
		t.Errorf("Unavailable = %d, want 2", n)
	}
}

// Nodes get Envoy's remaining timeout, less the time that a denial needs for its refunds.
func TestDecisionTimeout(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		for timeout, want := range map[time.Duration]time.Duration{
			0:                      90 * time.Millisecond,
			defaultEnvoyTimeout:    90 * time.Millisecond,
			60 * time.Millisecond:  20 * time.Millisecond,
			-time.Second:           transport.MinTimeout,
			500 * time.Millisecond: 390 * time.Millisecond,
			time.Hour:              transport.DefaultTimeout,
		} {
			ctx, cancel := context.Background(), context.CancelFunc(func() {})
			if timeout != 0 {
				ctx, cancel = context.WithTimeout(ctx, timeout)
			}
			if got := decisionTimeout(ctx); got != want {
				t.Errorf("of %v nodes have %v, want %v", timeout, got, want)
			}
			cancel()
		}
	})
}
