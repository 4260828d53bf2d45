package sweep

import (
	"context"
	"net/http"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	descriptors "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	auth "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	extproc "github.com/envoyproxy/go-control-plane/envoy/service/ext_proc/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"github.com/redis/go-redis/v9"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"

	"github.com/stint-limiter/stint/bench/try"
)

// This file sends requests as each gateway and protocol does.

const clientAddress = "203.0.113.9"

func integrations() []Work {
	return []Work{
		overHTTP("a request through stint proxy", func(ctx context.Context, w *world, r request) { sendToAPI(ctx, "http://"+w.proxy, r) }),
		overHTTP("a policy check at /v1/check", func(ctx context.Context, w *world, r request) { w.check(ctx, r) }),
		overHTTP("a direct check at /v1/check", directCheck),
		overHTTP("a request at /v1/begin", begin),
		overHTTP("a request at /v1/auth", forwardAuth),
		overHTTP("a check in gubernator's protocol", gubernatorCheck),
		overGRPC("a request at Envoy's ext_authz", extAuthz),
		overGRPC("a request at Envoy's ext_proc", extProc),
		overGRPC("a request at Envoy's rate limit service", rateLimitService),
		perRequest("a check with CL.THROTTLE", throttle),
	}
}

func overHTTP(name string, send func(context.Context, *world, request)) Work {
	return perRequest(name, func(ctx context.Context, w *world) path {
		return path{send: func(r request) { send(ctx, w, r) }}
	})
}

func overGRPC(name string, send func(context.Context, *grpc.ClientConn, request)) Work {
	return perRequest(name, func(ctx context.Context, w *world) path {
		conn := try.Get(grpc.NewClient(w.node.GRPC(), grpc.WithTransportCredentials(insecure.NewCredentials())))
		return path{send: func(r request) { send(ctx, conn, r) }, free: func() { conn.Close() }}
	})
}

type object = map[string]any

func (w *world) check(ctx context.Context, requests ...request) {
	var checks []object
	for _, r := range requests {
		checks = append(checks, object{"attributes": object{"method": r.method, "path": r.path, "ip": clientAddress, "user": r.user, "api_key": r.apiKey}})
	}
	w.sendChecks(ctx, checks)
}

func directCheck(ctx context.Context, w *world, r request) {
	w.sendChecks(ctx, []object{{"key": "account:" + r.user, "limits": []string{"1000000/1h"}}})
}

func (w *world) sendChecks(ctx context.Context, checks []object) {
	var answer struct{ Decisions []struct{ Allowed bool } }
	postJSON(ctx, "http://"+w.node.Checks()+"/v1/check", object{"checks": checks}, &answer)
	require(len(answer.Decisions) == len(checks) && answer.Decisions[0].Allowed, "/v1/check decided %+v", answer)
}

func begin(ctx context.Context, w *world, r request) {
	var answer struct{ Verdicts []struct{ Allowed bool } }
	sent := object{"method": r.method, "path": r.path, "peer": clientAddress, "headers": r.headers(), "body": r.body}
	postJSON(ctx, "http://"+w.node.Checks()+"/v1/begin", object{"requests": []object{sent}}, &answer)
	require(len(answer.Verdicts) == 1 && answer.Verdicts[0].Allowed, "/v1/begin decided %+v", answer)
}

func forwardAuth(ctx context.Context, w *world, r request) {
	headers := r.headers()
	headers["X-Original-Method"], headers["X-Original-URI"], headers["X-Forwarded-For"] = r.method, r.path, clientAddress
	send(ctx, http.MethodGet, "http://"+w.node.Checks()+"/v1/auth", headers, "")
}

func gubernatorCheck(ctx context.Context, w *world, r request) {
	var answer struct {
		Responses []struct{ Status, Error string }
	}
	sent := object{"name": "api", "unique_key": r.user, "hits": 1, "limit": 1_000_000, "duration": 3_600_000}
	postJSON(ctx, "http://"+w.node.Checks()+"/v1/GetRateLimits", object{"requests": []object{sent}}, &answer)
	require(len(answer.Responses) == 1 && answer.Responses[0].Status == "UNDER_LIMIT" && answer.Responses[0].Error == "", "GetRateLimits decided %+v", answer)
}

func extAuthz(ctx context.Context, conn *grpc.ClientConn, r request) {
	source := &core.Address{Address: &core.Address_SocketAddress{SocketAddress: &core.SocketAddress{Address: clientAddress}}}
	answer := try.Get(auth.NewAuthorizationClient(conn).Check(ctx, &auth.CheckRequest{Attributes: &auth.AttributeContext{
		Source: &auth.AttributeContext_Peer{Address: source},
		Request: &auth.AttributeContext_Request{Http: &auth.AttributeContext_HttpRequest{
			Method: r.method, Path: r.path, Host: "api.example.com", Headers: r.headers(), Body: r.body, Size: int64(len(r.body)),
		}},
	}}))
	require(answer.GetStatus().GetCode() == 0, "ext_authz decided %v", answer)
}

func extProc(ctx context.Context, conn *grpc.ClientConn, r request) {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	stream := try.Get(extproc.NewExternalProcessorClient(conn).Process(ctx))
	exchange := func(message *extproc.ProcessingRequest) {
		try.To(stream.Send(message))
		answer := try.Get(stream.Recv())
		require(answer.GetImmediateResponse() == nil, "ext_proc decided %v", answer)
	}
	headers := r.headers()
	headers[":method"], headers[":path"], headers[":authority"], headers["x-forwarded-for"] = r.method, r.path, "api.example.com", clientAddress
	exchange(&extproc.ProcessingRequest{Request: &extproc.ProcessingRequest_RequestHeaders{RequestHeaders: envoyHeaders(headers)}})
	exchange(&extproc.ProcessingRequest{Request: &extproc.ProcessingRequest_ResponseHeaders{
		ResponseHeaders: envoyHeaders(map[string]string{":status": "200"}),
	}})
}

// envoyHeaders returns the head of a message without a body.
func envoyHeaders(headers map[string]string) *extproc.HttpHeaders {
	all := new(core.HeaderMap)
	for name, value := range headers {
		all.Headers = append(all.Headers, &core.HeaderValue{Key: name, RawValue: []byte(value)})
	}
	return &extproc.HttpHeaders{Headers: all, EndOfStream: true}
}

func rateLimitService(ctx context.Context, conn *grpc.ClientConn, r request) {
	entries := []*descriptors.RateLimitDescriptor_Entry{
		{Key: "method", Value: r.method}, {Key: "path", Value: r.path}, {Key: "remote_address", Value: clientAddress},
		{Key: "user", Value: r.user}, {Key: "api_key", Value: r.apiKey},
	}
	sent := &rls.RateLimitRequest{Domain: "api", Descriptors: []*descriptors.RateLimitDescriptor{{Entries: entries}}}
	answer := try.Get(rls.NewRateLimitServiceClient(conn).ShouldRateLimit(ctx, sent))
	require(answer.GetOverallCode() == rls.RateLimitResponse_OK && answer.GetStatuses()[0].GetCurrentLimit() != nil, "ShouldRateLimit decided %v", answer)
}

func throttle(ctx context.Context, w *world) path {
	client := redis.NewClient(&redis.Options{Addr: w.node.RESP(), Protocol: 2})
	send := func(r request) {
		answer := try.Get(client.Do(ctx, "CL.THROTTLE", r.user, 999_999, 1_000_000, 3600).Int64Slice())
		require(answer[0] == 0, "CL.THROTTLE decided %v", answer)
	}
	return path{send: send, free: func() { client.Close() }}
}
