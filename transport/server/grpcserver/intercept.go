package grpcserver

import (
	"context"
	"net/http"
	"path"
	"runtime/debug"
	"strings"

	"google.golang.org/grpc"
	"google.golang.org/grpc/codes"
	"google.golang.org/grpc/metadata"
	"google.golang.org/grpc/status"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/server/grpccall"
)

// interceptUnary adds authorization and panic recovery to unary calls.
func (s *Server) interceptUnary(
	ctx context.Context, request any, info *grpc.UnaryServerInfo, handler grpc.UnaryHandler,
) (response any, err error) {
	token := ""
	if service, ok := info.Server.(TokenService); ok {
		token = service.TokenOf(request)
	}
	if err := s.guard(ctx, info.FullMethod, token); err != nil {
		return nil, err
	}
	s.calls.Add(1)
	defer s.calls.Add(-1)
	defer s.recover(info.FullMethod, &err)
	return handler(ctx, request)
}

// interceptStream adds authorization, budgets and panic recovery to streaming calls: the health
// service's Watch, reflection, and those of a StreamService.
func (s *Server) interceptStream(srv any, stream grpc.ServerStream, info *grpc.StreamServerInfo, handler grpc.StreamHandler) (err error) {
	err = s.start(stream.Context(), info.FullMethod)
	s.intake.noteIfGivenUp(stream.Context()) // later, a cancellation is how a stream ends
	if err != nil {
		return err
	}
	if err := s.guard(stream.Context(), info.FullMethod, ""); err != nil {
		return err
	}
	defer s.recover(info.FullMethod, &err)
	if service, ok := srv.(StreamService); ok {
		return s.serveStream(service, stream)
	}
	if err := s.checkBudget(s.Requests.Take(1)); err != nil {
		return err
	}
	defer s.Requests.Give(1)
	if info.IsClientStream {
		defer s.clientStreams.Add(-1)
		if s.clientStreams.Add(1) > maxClientStreams {
			return status.Error(codes.ResourceExhausted, "too many concurrent reflection streams; retry shortly")
		}
	}
	return handler(srv, budgetedStream{stream, s})
}

// tokenHeader is the name under which Guard looks for a token.
const tokenHeader = "Stint-Token"

// guard returns an error if the call is not authorized. token is that of its message, or "".
func (s *Server) guard(ctx context.Context, method, token string) error {
	no := s.refusal(ctx, method, token)
	if no == nil {
		return nil
	}
	if s.Unauthorized != nil {
		s.Unauthorized(method, grpccall.Peer(ctx), no)
	}
	code := codes.PermissionDenied
	if no.Status == http.StatusUnauthorized {
		code = codes.Unauthenticated
	}
	return status.Error(code, no.Detail)
}

func (s *Server) refusal(ctx context.Context, method, token string) *transport.Problem {
	if s.Outsiders != nil && s.Outsiders.IsOutsider(grpccall.Peer(ctx)) {
		return s.Outsiders.RefuseOutsider(path.Dir(method))
	}
	if s.Guard == nil {
		return nil
	}
	return s.Guard(method, func(name string) string {
		if values := metadata.ValueFromIncomingContext(ctx, strings.ToLower(name)); len(values) > 0 {
			return values[0]
		}
		if name == tokenHeader {
			return token
		}
		return ""
	})
}

// recover turns a panic into an INTERNAL error. It must be deferred.
func (s *Server) recover(method string, err *error) {
	if p := recover(); p != nil {
		s.panics.Add(1)
		s.Log.Error("panic while serving a gRPC call; please report this bug",
			"method", method, "panic", p, "stack", string(debug.Stack()))
		*err = status.Error(codes.Internal, "internal error; the node's log has the details")
	}
}
