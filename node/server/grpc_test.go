package server

import (
	"context"
	"crypto/tls"
	"path"
	"path/filepath"
	"testing"
	"time"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/credentials"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/grpc/health/grpc_health_v1"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"
	"google.golang.org/protobuf/types/known/emptypb"

	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/transport/testing/certs"
)

// dialGRPC returns a connection to a node's gRPC port. c is nil for one without TLS.
func dialGRPC(t *testing.T, s *Server, c *tls.Config) *grpc.ClientConn {
	t.Helper()
	with := insecure.NewCredentials()
	if c != nil {
		with = credentials.NewTLS(c)
	}
	client, err := grpc.NewClient(hostPort(DefaultBind, s.c.Port+GRPCOffset), grpc.WithTransportCredentials(with))
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() { client.Close() })
	return client
}

// grpcHealth calls the gRPC health check.
func grpcHealth(client *grpc.ClientConn) (grpc_health_v1.HealthCheckResponse_ServingStatus, error) {
	r, err := grpc_health_v1.NewHealthClient(client).Check(context.Background(), &grpc_health_v1.HealthCheckRequest{})
	return r.GetStatus(), err
}

// With a token file, every gRPC method requires a token of its role. The test enumerates the
// methods, so it also covers new ones.
func TestEveryMethodRequiresAToken(t *testing.T) {
	file := filepath.Join(t.TempDir(), "tokens")
	tokens := tokenFile(t, file, "check", "steer")
	s := start(t, Config{Name: "a", Port: freeBasePort(t), GRPC: true, TokenFile: file})
	defer s.Close()
	client := dialGRPC(t, s, nil)
	for _, method := range s.clients.grpc.Methods() {
		route, listed := access.Routes[path.Dir(method)]
		if !listed {
			t.Errorf("%s is not in access.Routes", path.Dir(method))
		}
		for header, want := range map[[2]string]codes.Code{
			{"x", "x"}:                                     codes.Unauthenticated,
			{"stint-token", "stint_WRONG"}:                 codes.Unauthenticated,
			{"stint-token", tokens["steer"]}:               codes.PermissionDenied,
			{"stint-token", tokens["check"]}:               codes.OK,
			{"authorization", "Bearer " + tokens["check"]}: codes.OK,
		} {
			got := status.Code(firstResponse(metadata.AppendToOutgoingContext(t.Context(), header[0], header[1]), client, method))
			if refused := got == codes.Unauthenticated || got == codes.PermissionDenied; refused != (want != codes.OK && !route.Open) || (refused && got != want) {
				t.Errorf("%s with %s: %v, want %v", method, header, got, want)
			}
		}
	}
}

// firstResponse sends an empty request to a unary or streaming method, and returns the error of the
// first response.
func firstResponse(ctx context.Context, client *grpc.ClientConn, method string) error {
	ctx, cancel := context.WithCancel(ctx) // ends the stream
	defer cancel()
	stream, err := client.NewStream(ctx, &grpc.StreamDesc{ServerStreams: true, ClientStreams: true}, method)
	if err != nil {
		return err
	}
	stream.SendMsg(&emptypb.Empty{}) // its error is that of the answer
	stream.CloseSend()
	return stream.RecvMsg(&emptypb.Empty{})
}

// The gRPC port uses the same TLS and mTLS settings as the other ports. A draining node reports
// NOT_SERVING.
func TestGRPCOverTLS(t *testing.T) {
	authority, err := certs.New(t.TempDir(), "ca")
	if err != nil {
		t.Fatal(err)
	}
	cert, key, err := authority.Sign("node", time.Now().Add(time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	s := start(t, Config{Name: "a", Port: freeBasePort(t), GRPC: true, TLSCert: cert, TLSKey: key, TLSClientCA: authority.CA(), LeaveTimeout: time.Minute})
	own, err := tls.LoadX509KeyPair(cert, key)
	if err != nil {
		t.Fatal(err)
	}
	roots := authority.Pool()
	client := dialGRPC(t, s, &tls.Config{RootCAs: roots, Certificates: []tls.Certificate{own}})
	if got, err := grpcHealth(client); got != grpc_health_v1.HealthCheckResponse_SERVING {
		t.Errorf("grpcHealth() = %v, %v; want SERVING", got, err)
	}
	for what, c := range map[string]*tls.Config{"no TLS": nil, "no certificate": {RootCAs: roots}} {
		if _, err := grpcHealth(dialGRPC(t, s, c)); status.Code(err) != codes.Unavailable {
			t.Errorf("%s: %v; want Unavailable", what, err)
		}
	}
	s.node.Drain()
	if got, err := grpcHealth(client); got != grpc_health_v1.HealthCheckResponse_NOT_SERVING {
		t.Errorf("grpcHealth() while draining = %v, %v; want NOT_SERVING", got, err)
	}
	if err := s.Close(); err != nil {
		t.Error(err)
	}
	if _, err := grpcHealth(client); status.Code(err) != codes.Unavailable {
		t.Errorf("grpcHealth() after Stop = %v; want Unavailable", err)
	}
}

// Gubernator's clients call each member on its gRPC port.
func TestGRPCAddress(t *testing.T) {
	for checks, want := range map[string]string{"10.0.0.1:7070": "10.0.0.1:7074", "[2001:db8::1]:80": "[2001:db8::1]:84", "": "", "10.0.0.1": ""} {
		if got := grpcAddress(checks); got != want {
			t.Errorf("%s: %s, want %s", checks, got, want)
		}
	}
}
