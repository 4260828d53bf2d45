package extproc

import (
	"net/http"
	"strconv"
	"strings"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	modes "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_proc/v3"
	proc "github.com/envoyproxy/go-control-plane/envoy/service/ext_proc/v3"
	types "github.com/envoyproxy/go-control-plane/envoy/type/v3"
	"google.golang.org/protobuf/types/known/structpb"

	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/sys/grpcstatus"
)

// A part is a message about the request. Each has its own kind of answer.
type part uint8

const (
	headersOfRequest part = iota
	bodyOfRequest
	trailersOfRequest
)

// answer lets the request go on, with changes to its headers. They may be nil.
func (p part) answer(changes *proc.HeaderMutation) *proc.ProcessingResponse {
	var common *proc.CommonResponse
	if changes != nil {
		common = &proc.CommonResponse{HeaderMutation: changes}
	}
	out := new(proc.ProcessingResponse)
	switch p {
	case headersOfRequest:
		out.Response = &proc.ProcessingResponse_RequestHeaders{RequestHeaders: &proc.HeadersResponse{Response: common}}
	case bodyOfRequest:
		out.Response = &proc.ProcessingResponse_RequestBody{RequestBody: &proc.BodyResponse{Response: common}}
	case trailersOfRequest:
		out.Response = &proc.ProcessingResponse_RequestTrailers{RequestTrailers: &proc.TrailersResponse{}}
	}
	return out
}

// modeOf asks for the response's headers, and for bodies. Trailers may have the status or the cost. Asking for
// them also keeps Envoy from closing the stream before the response has ended.
func modeOf(requestBody, responseBody modes.ProcessingMode_BodySendMode) *modes.ProcessingMode {
	m := &modes.ProcessingMode{
		RequestBodyMode: requestBody, ResponseBodyMode: responseBody,
		ResponseHeaderMode: modes.ProcessingMode_SEND, ResponseTrailerMode: modes.ProcessingMode_SEND,
	}
	if requestBody != modes.ProcessingMode_NONE {
		m.RequestTrailerMode = modes.ProcessingMode_SEND // an empty body with trailers has no other message
	}
	return m
}

// responseHeadersAnswer sets the policy's headers, in place of the API's own.
func (x *exchange) responseHeadersAnswer(in *proc.ProcessingRequest, headers []response.Header) *proc.ProcessingResponse {
	sent := headerList(in.GetResponseHeaders().GetHeaders().GetHeaders())
	if len(headers) > 0 && response.IsShared(sent.values, x.request.Header("Authorization") != nil) {
		headers = nil
	}
	common := &proc.CommonResponse{HeaderMutation: &proc.HeaderMutation{SetHeaders: optionsOf(headers)}}
	return &proc.ProcessingResponse{Response: &proc.ProcessingResponse_ResponseHeaders{ResponseHeaders: &proc.HeadersResponse{Response: common}}}
}

func immediateResponse(status int, headers []response.Header, body []byte) *proc.ProcessingResponse {
	out := &proc.ImmediateResponse{
		Status:  &types.HttpStatus{Code: types.StatusCode(status)},
		Headers: &proc.HeaderMutation{SetHeaders: optionsOf(headers)},
		Body:    body,
		Details: "stint",
	}
	for _, h := range headers {
		if code, err := strconv.ParseUint(h.Value, 10, 32); err == nil && http.CanonicalHeaderKey(h.Name) == grpcstatus.Header {
			out.GrpcStatus = &proc.GrpcStatus{Status: uint32(code)} // Envoy would derive another from the status
		}
	}
	return &proc.ProcessingResponse{Response: &proc.ProcessingResponse_ImmediateResponse{ImmediateResponse: out}}
}

func optionsOf(headers []response.Header) []*core.HeaderValueOption {
	all := make([]*core.HeaderValueOption, len(headers))
	for i, h := range headers {
		all[i] = &core.HeaderValueOption{
			Header:       &core.HeaderValue{Key: h.Name, RawValue: []byte(h.Value)},
			AppendAction: core.HeaderValueOption_OVERWRITE_IF_EXISTS_OR_ADD,
		}
	}
	return all
}

// metadataNamespace has the response's headers in Envoy's dynamic metadata.
const metadataNamespace = "stint"

func metadataOf(headers []response.Header) *structpb.Struct {
	byName := make(map[string]*structpb.Value, len(headers))
	for _, h := range headers {
		byName[strings.ToLower(h.Name)] = structpb.NewStringValue(h.Value)
	}
	return &structpb.Struct{Fields: map[string]*structpb.Value{metadataNamespace: structpb.NewStructValue(&structpb.Struct{Fields: byName})}}
}
