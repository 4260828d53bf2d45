//go:build e2e

package integrations

import (
	"bytes"
	"context"
	"fmt"
	"net/http"
	"net/http/httptest"
	"path/filepath"
	"strconv"
	"strings"
	"testing"
	"time"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	descriptor "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	authz "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	ratelimit "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy"
)

// Each integration has the same limit in its own syntax: 3 an hour for the key user=NAME_1.
const (
	everyDoorPolicy = `
name: api
attributes: { user: { header: X-User } }
key: [user]
rules: { all: { limits: 3/1h token_bucket, shared: true } }
`
	everyDoorEnvoy = `
name: edge
rules: { all: { descriptor: [user], limits: 3/1h token_bucket, shared: true } }
`
)

// A userDoor checks a user's request through one integration.
type userDoor struct {
	name string
	ask  func(ctx context.Context, user string) (allowed bool, err error)
}

// A user who has exhausted the limit through one integration is denied by every other, on any node.
func TestEveryDoorCountsTogether(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	file := filepath.Join(dir, "api.yaml")
	kit.WriteFile(t, file, everyDoorPolicy)
	kit.WriteFile(t, filepath.Join(dir, "edge.yaml"), everyDoorEnvoy)
	g := kit.NewGroup(t)
	cluster, err := g.StartCluster(t.Context(), proc.ClusterConfig{Binary: kit.Binary, Nodes: 3, Args: []string{
		"--policy", file, "--policy", filepath.Join(dir, "edge.yaml"), "--grpc", "--resp", "--failure-mode", "deny"}})
	if err != nil {
		t.Fatal(err)
	}
	doors := everyDoor(t, g, cluster, file)
	ctx, cancel := context.WithTimeout(t.Context(), time.Minute)
	defer cancel()
	for i, spent := range doors {
		user := "u" + strconv.Itoa(i) + "_1"
		for n := range 4 {
			if allowed, err := spent.ask(ctx, user); err != nil || allowed != (n < 3) {
				t.Fatalf("%s, request %d: allowed %v, %v; want only the first three allowed", spent.name, n+1, allowed, err)
			}
		}
		for _, d := range doors {
			if allowed, err := d.ask(ctx, user); err != nil || allowed {
				t.Errorf("%s allows a user who has exhausted the limit through %s (%v), want a denial", d.name, spent.name, err)
			}
		}
	}
}

// everyDoor connects to all integrations. Adjacent entries call different nodes.
func everyDoor(t *testing.T, g *proc.Group, cluster *proc.Cluster, file string) []userDoor {
	n := cluster.Nodes
	connect := func(node *proc.Node) *grpc.ClientConn {
		c, err := grpc.NewClient("127.0.0.1:"+strconv.Itoa(node.Port+4), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		t.Cleanup(func() { c.Close() })
		return c
	}
	authorizer, limiter := authz.NewAuthorizationClient(connect(n[2])), ratelimit.NewRateLimitServiceClient(connect(n[1]))
	cell := redis.NewClient(&redis.Options{Addr: "127.0.0.1:" + strconv.Itoa(n[0].Port+5)})
	t.Cleanup(func() { cell.Close() })
	return []userDoor{
		{"POST /v1/check with a key", byBody(n[0].Checks()+"/v1/check", `{"checks":[{"key":"user=%s","limits":["3/1h token_bucket"]}]}`, `"allowed":true`)},
		{"POST /v1/check with attributes", byBody(n[1].Checks()+"/v1/check", `{"checks":[{"policy":"api","attributes":{"method":"GET","path":"/","user":"%s"}}]}`, `"allowed":true`)},
		{"/v1/auth, as nginx asks it", byStatus(n[2].Checks() + "/v1/auth?policy=api")},
		{"Redis' CL.THROTTLE", func(ctx context.Context, user string) (bool, error) {
			answer, err := cell.Do(ctx, "CL.THROTTLE", "user="+user, 2, 3, 3600).Int64Slice()
			return err == nil && answer[0] == 0, err
		}},
		{"Envoy's rate limit service", func(ctx context.Context, user string) (bool, error) {
			answer, err := limiter.ShouldRateLimit(ctx, &ratelimit.RateLimitRequest{Domain: "edge", Descriptors: []*descriptor.RateLimitDescriptor{
				{Entries: []*descriptor.RateLimitDescriptor_Entry{{Key: "user", Value: user}}},
			}})
			return answer.GetOverallCode() == ratelimit.RateLimitResponse_OK, err
		}},
		{"Envoy's ext_authz", func(ctx context.Context, user string) (bool, error) {
			answer, err := authorizer.Check(ctx, &authz.CheckRequest{Attributes: &authz.AttributeContext{
				ContextExtensions: map[string]string{"policy": "api"},
				Request:           &authz.AttributeContext_Request{Http: &authz.AttributeContext_HttpRequest{Method: "GET", Path: "/", Headers: map[string]string{"x-user": user}}},
				Source:            &authz.AttributeContext_Peer{Address: &core.Address{Address: &core.Address_SocketAddress{SocketAddress: &core.SocketAddress{Address: "192.0.2.1"}}}},
			}})
			return codes.Code(answer.GetStatus().GetCode()) == codes.OK, err
		}},
		{"gubernator's API", byGubernator(n[0].Checks())},
		{"stint proxy", byStatus(joinProxy(t, g, n[1], file))},
		{"the Go middleware", byStatus(startMiddleware(t, n[2], file))},
	}
}

// byStatus requests a URL as a user, and treats 429 as a denial.
func byStatus(url string) func(context.Context, string) (bool, error) {
	return func(ctx context.Context, user string) (bool, error) {
		r, err := http.NewRequestWithContext(ctx, "GET", "http://"+url, nil)
		if err != nil {
			return false, err
		}
		r.Header.Set("X-User", user)
		r.Header.Set("X-Forwarded-Method", "GET")
		r.Header.Set("X-Forwarded-Uri", "/")
		status, _, err := kit.ResponseTo(r)
		if err == nil && status != 200 && status != 429 {
			err = fmt.Errorf("status %d", status)
		}
		return status == 200, err
	}
}

// byBody sends a body that names the user. The request is allowed if the response contains yes.
func byBody(url, body, yes string) func(context.Context, string) (bool, error) {
	return func(ctx context.Context, user string) (bool, error) {
		r, err := http.NewRequestWithContext(ctx, "POST", "http://"+url, strings.NewReader(fmt.Sprintf(body, user)))
		if err != nil {
			return false, err
		}
		status, answer, err := kit.ResponseTo(r)
		if err == nil && status != 200 {
			err = fmt.Errorf("status %d: %s", status, answer)
		}
		return bytes.Contains(answer, []byte(yes)), err
	}
}

// byGubernator checks a leaky bucket, which Stint implements as a token bucket. gubernator joins
// the two parts of a key with _.
func byGubernator(node string) func(context.Context, string) (bool, error) {
	return func(ctx context.Context, user string) (bool, error) {
		name, _ := strings.CutSuffix(user, "_1")
		ask := byBody(node+"/v1/GetRateLimits", `{"requests":[{"name":"user=%s","unique_key":"1","hits":1,"limit":3,"duration":3600000,"algorithm":"LEAKY_BUCKET"}]}`, `"UNDER_LIMIT"`)
		return ask(ctx, name)
	}
}

// joinProxy starts `stint proxy` before a small API, as one more node of the cluster, and returns
// its address.
func joinProxy(t *testing.T, g *proc.Group, seed *proc.Node, file string) string {
	api := httptest.NewServer(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	t.Cleanup(api.Close)
	ports, err := proc.FreePorts(1)
	if err != nil {
		t.Fatal(err)
	}
	clients, err := proc.FreePort()
	if err != nil {
		t.Fatal(err)
	}
	site := "127.0.0.1:" + strconv.Itoa(clients)
	p, err := g.Start(proc.Spec{Name: "proxy", Path: kit.Binary, Args: []string{"proxy", api.URL, "--listen", site,
		"--name", "proxy", "--port", strconv.Itoa(ports[0]), "--join", seed.Gossip(), "--policy", file, "--failure-mode", "deny"}})
	if err != nil {
		t.Fatal(err)
	}
	if err := p.Listening(t.Context(), site); err != nil {
		t.Fatal(err, p.Tail(20))
	}
	return site
}

// startMiddleware starts a Go server whose requests a node limits, and returns its address.
func startMiddleware(t *testing.T, node *proc.Node, file string) string {
	nodes, err := client.New(client.Config{Addrs: []string{node.Checks()}})
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { nodes.Close() })
	p, problems := policy.Load(time.Now(), file)
	if p == nil {
		t.Fatal(problems)
	}
	server := httptest.NewServer(middleware.New(nodes, p...)(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {})))
	t.Cleanup(server.Close)
	return strings.TrimPrefix(server.URL, "http://")
}
