package server

import (
	"context"
	"fmt"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"testing"

	descriptors "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	authz "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
)

// A guardedNode requires tokens, and has a policy that counts by an attribute named like the token.
type guardedNode struct {
	*Server
	tokens map[string]string
	conn   *grpc.ClientConn
}

func startGuarded(t *testing.T) guardedNode {
	dir := t.TempDir()
	tokens := tokenFile(t, filepath.Join(dir, "tokens"), "check", "read")
	const policy = "name: api\nattributes: { stint-token: { application: true } }\nrules: { all: { key: [stint-token], limits: blocked } }\n"
	if err := os.WriteFile(filepath.Join(dir, "api.yaml"), []byte(policy), 0o600); err != nil {
		t.Fatal(err)
	}
	s := start(t, Config{
		Name: "a", Port: freeBasePort(t), GRPC: true, RESP: true, TokenFile: filepath.Join(dir, "tokens"), Policies: []string{filepath.Join(dir, "api.yaml")},
	})
	t.Cleanup(func() { http.DefaultClient.CloseIdleConnections(); s.Close() })
	return guardedNode{s, tokens, dialGRPC(t, s, nil)}
}

func (n guardedNode) extAuthz(method string, extensions map[string]string) (*authz.CheckResponse, error) {
	request := &authz.AttributeContext_HttpRequest{Method: method, Path: "/", Headers: map[string]string{"stint-token": n.tokens["check"]}}
	return authz.NewAuthorizationClient(n.conn).Check(context.Background(), &authz.CheckRequest{Attributes: &authz.AttributeContext{
		Request: &authz.AttributeContext_Request{Http: request}, ContextExtensions: extensions,
	}})
}

// The token counts in a context extension, but not among the headers of Envoy's client.
func TestTokenInContextExtension(t *testing.T) {
	n := startGuarded(t)
	for token, want := range map[string]codes.Code{
		"": codes.Unauthenticated, "stint_WRONG": codes.Unauthenticated, n.tokens["read"]: codes.PermissionDenied,
		n.tokens["check"]: codes.OK, n.tokens["check"] + "\n": codes.OK,
	} {
		response, err := n.extAuthz("GET", map[string]string{"stint-token": token})
		if status.Code(err) != want || response.GetDeniedResponse() != nil {
			t.Errorf("with the token %q: got %v, %v; want %v, and the token to be no attribute", token, response, err, want)
		}
	}
}

// Each kind of refused check shows in health, on the dashboard and in a metric, and the node stays ready.
func TestRefusedChecksAreReported(t *testing.T) {
	n := startGuarded(t)
	token := n.tokens["check"]
	post := func(route, token, body string) func() { return func() { use(t, n.Server, route, token, body) } }
	check := func(method string, extensions map[string]string) func() {
		return func() { n.extAuthz(method, extensions) }
	}
	limit := func(token, domain string, entries int) func() {
		descriptor := &descriptors.RateLimitDescriptor{Entries: []*descriptors.RateLimitDescriptor_Entry{{Key: "a", Value: "b"}}}
		request := &rls.RateLimitRequest{Domain: domain, Descriptors: []*descriptors.RateLimitDescriptor{descriptor}[:entries]}
		ctx := metadata.AppendToOutgoingContext(t.Context(), "stint-token", token)
		return func() { rls.NewRateLimitServiceClient(n.conn).ShouldRateLimit(ctx, request) }
	}
	throttle := func() {
		conn, err := net.Dial("tcp", hostPort(DefaultBind, n.c.Port+RESPOffset))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		fmt.Fprint(conn, "*5\r\n$11\r\nCL.THROTTLE\r\n$1\r\nk\r\n$1\r\n1\r\n$1\r\n1\r\n$1\r\n1\r\n")
		conn.Read(make([]byte, 1))
	}
	cases := []struct {
		door, cause string
		send        func()
		text        string
	}{
		{"auth", "token", post("/v1/auth", "", ""), "127.0.0.1: a token is required"},
		{"auth", "policy", post("/v1/auth;policy=shop/", token, ""), `unknown policy "shop"; loaded: api`},
		{"auth", "request", post("/v1/auth?nonsense=1", token, ""), "its guide"},
		{"check", "token", post("/v1/check", n.tokens["read"], ""), "the role check is required"},
		{"check", "policy", post("/v1/check", token, `{"checks":[{"policy":"shop","attributes":{"a":"b"}}]}`), "the check's policy"},
		{"check", "request", post("/v1/check", token, `{}`), "checks is empty"},
		{"begin", "token", post("/v1/begin", "stint_WRONG", ""), "unknown token"},
		{"begin", "policy", post("/v1/begin", token, `{"requests":[{"method":"GET","path":"/","policy":"shop"}]}`), "policy option"},
		{"begin", "request", post("/v1/begin", token, `{"requests":[{}]}`), "method is missing"},
		{"gubernator", "token", post("/v1/GetRateLimits", "", ""), "gubernator's API"},
		{"gubernator", "request", post("/v1/GetRateLimits", token, `{"requests":[{}]}`), "gubernator's API"},
		{"ext-authz", "token", check("GET", nil), "stint-token in the context extensions"},
		{"ext-authz", "policy", check("GET", map[string]string{"stint-token": token, "policy": "shop"}), "context extension policy"},
		{"ext-authz", "request", check("", map[string]string{"stint-token": token}), "127.0.0.1: attributes.request.http.method"},
		{"envoy-rls", "token", limit("", "api", 1), "initial_metadata"},
		{"envoy-rls", "policy", limit(token, "edge", 1), `no policy has the domain "edge"`},
		{"envoy-rls", "request", limit(token, "api", 0), "Envoy's rate limit service"},
		{"resp", "token", throttle, "the password of AUTH"},
	}
	for range 20 { // a scanner, and an operator without a token
		use(t, n.Server, "/wp-login.php", "", "")
		use(t, n.Server, "GET /metrics", "", "")
	}
	for i, c := range cases {
		for range 10 {
			c.send()
		}
		code, health := use(t, n.Server, "GET /readyz?verbose", "", "")
		if code != http.StatusOK || strings.Count(health, "are refused (10 so far)") != i+1 || !strings.Contains(health, c.text) {
			t.Fatalf("%s, %s: /readyz = %d %s, want 200 and %d warnings, one with %q", c.door, c.cause, code, health, i+1, c.text)
		}
		series := fmt.Sprintf(`stint_checks_refused_total{authenticated="%v",cause="%s",door="%s"} 10`, c.cause != "token", c.cause, c.door)
		if _, metrics := use(t, n.Server, "GET /metrics", n.tokens["read"], ""); !strings.Contains(metrics, series) {
			t.Errorf("the metrics lack %s", series)
		}
	}
	if _, top := use(t, n.Server, "GET /v1/top", n.tokens["read"], ""); strings.Count(top, `"refused"`) != len(cases) {
		t.Errorf("the dashboard gets %s, want %d faults with the cause refused", top, len(cases))
	} else if !strings.Contains(top, `"kind":"ext-authz/policy"`) {
		t.Errorf("the dashboard gets %s, want the kind of each refusal", top)
	}
}
