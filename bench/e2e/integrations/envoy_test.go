//go:build e2e

package integrations

import (
	"context"
	"fmt"
	"net/http"
	"path/filepath"
	"testing"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	extauth "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/node/server"
)

// Envoy's calls over gRPC and HTTP and those of other proxies share counters on three nodes.
func TestEnvoyCountsWithOthers(t *testing.T) {
	t.Parallel()
	file := filepath.Join(t.TempDir(), "api.yaml")
	kit.WriteFile(t, file, "name: api\nclient_ip: { trusted_proxies: [private] }\nkey: [ip]\nrules: { all: { limits: 6/1h } }\n")
	c := kit.StartCluster(t, 3, "--grpc", "--policy", file)
	overGRPC := func(i int) (status int, left string) {
		t.Helper()
		conn, err := grpc.NewClient(kit.Loopback(c.Nodes[i].Port+server.GRPCOffset), grpc.WithTransportCredentials(insecure.NewCredentials()))
		if err != nil {
			t.Fatal(err)
		}
		defer conn.Close()
		r, err := extauth.NewAuthorizationClient(conn).Check(context.Background(), &extauth.CheckRequest{Attributes: &extauth.AttributeContext{
			Source:  &extauth.AttributeContext_Peer{Address: &core.Address{Address: &core.Address_SocketAddress{SocketAddress: &core.SocketAddress{Address: "192.0.2.1"}}}},
			Request: &extauth.AttributeContext_Request{Http: &extauth.AttributeContext_HttpRequest{Method: "GET", Path: "/items?page=2", Host: "api.example.com"}},
		}})
		if err != nil {
			t.Fatal(err)
		}
		status, headers := http.StatusOK, r.GetOkResponse().GetResponseHeadersToAdd()
		if d := r.GetDeniedResponse(); d != nil {
			status, headers = int(d.Status.Code), d.Headers
		}
		for _, h := range headers {
			if h.Header.Key == "X-RateLimit-Remaining" {
				left = h.Header.Value
			}
		}
		return status, left
	}
	overHTTP := func(i int, path string, headers ...string) (status int, left string) {
		t.Helper()
		r, err := http.NewRequestWithContext(t.Context(), http.MethodGet, "http://"+c.Nodes[i].Checks()+path, nil)
		if err != nil {
			t.Fatal(err)
		}
		r.Header.Set("X-Forwarded-For", "192.0.2.1")
		for j := 0; j < len(headers); j += 2 {
			r.Header.Set(headers[j], headers[j+1])
		}
		answer, err := http.DefaultClient.Do(r)
		if err != nil {
			t.Fatal(err)
		}
		answer.Body.Close()
		return answer.StatusCode, answer.Header.Get("X-RateLimit-Remaining")
	}
	for hit := range 9 {
		var status int
		var left string
		switch hit % 3 {
		case 0:
			status, left = overGRPC(hit / 3)
		case 1:
			status, left = overHTTP((hit+1)%3, "/v1/auth/items?page=2")
		default:
			status, left = overHTTP((hit+1)%3, "/v1/auth", "X-Forwarded-Method", "GET", "X-Forwarded-Uri", "/items?page=2")
		}
		want, wantLeft := http.StatusOK, fmt.Sprint(5-hit)
		if hit >= 6 {
			want, wantLeft = http.StatusTooManyRequests, "0"
		}
		if status != want || left != wantLeft {
			t.Errorf("hit %d: %d with %q left; want %d with %q", hit+1, status, left, want, wantLeft)
		}
	}
}
