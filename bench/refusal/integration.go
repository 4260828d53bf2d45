package refusal

import (
	"bytes"
	"context"
	"encoding/binary"
	"io"
	"net/http"
	"strconv"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	auth "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	"google.golang.org/protobuf/proto"

	"github.com/stint-limiter/stint/bench/proc"
)

// The outcomes of a login, besides statuses and errors.
const (
	allowed   = "allowed"
	denied    = "denied"
	undecided = "undecided"
)

// An Integration is a way to send a login to a node.
type Integration struct {
	Name string

	url          string
	client       *http.Client
	grpc         bool
	seesClients  bool // its budgets know the client's address, not only that of a gateway
	deniesUnread bool // it can deny a request before the body takes memory
}

// Integrations returns those of a `stint proxy` with --grpc whose clients connect to api.
func Integrations(n *proc.Node, api string) []Integration {
	return []Integration{
		{Name: "proxy", url: "http://" + api + "/login", client: newClient(false), seesClients: true, deniesUnread: true},
		{Name: "proxy, HTTP/2", url: "http://" + api + "/login", client: newClient(true), seesClients: true, deniesUnread: true},
		{Name: "/v1/auth", url: "http://" + n.Checks() + "/v1/auth;timeout_ms=1000/login", client: newClient(false),
			deniesUnread: true},
		{Name: "ext_authz", url: "http://" + n.GRPC() + auth.Authorization_Check_FullMethodName, client: newClient(true), grpc: true},
	}
}

// Close closes idle connections.
func (i Integration) Close() { i.client.CloseIdleConnections() }

func newClient(http2 bool) *http.Client {
	t := &http.Transport{MaxIdleConnsPerHost: 64}
	if http2 {
		t.Protocols = new(http.Protocols)
		t.Protocols.SetUnencryptedHTTP2(true)
	}
	return &http.Client{Transport: t}
}

// send sends a login and returns its outcome.
func (i Integration) send(ctx context.Context, caller string, body Body) string {
	ctx, cancel := context.WithCancel(ctx)
	defer cancel()
	headers := map[string]string{"content-type": "application/json", "x-forwarded-for": caller}
	if body.compressed {
		headers["content-encoding"] = "gzip"
	}
	text := body.text
	if i.grpc {
		text = checkMessage(headers, text)
		headers = map[string]string{"content-type": "application/grpc", "grpc-timeout": "30S"}
	}
	var from io.Reader = bytes.NewReader(text)
	if body.unfinished {
		from = newStall(ctx, bytes.NewReader(text[:len(text)-len(`@example.com"}`)]))
	}
	r, err := http.NewRequestWithContext(ctx, http.MethodPost, i.url, from)
	if err != nil {
		return err.Error()
	}
	r.ContentLength = int64(len(text))
	for name, value := range headers {
		r.Header.Set(name, value)
	}
	response, err := i.client.Do(r)
	if err != nil {
		return "no response"
	}
	defer response.Body.Close()
	text, err = io.ReadAll(response.Body)
	switch {
	case i.grpc:
		return checkOutcome(response, text)
	case response.StatusCode == http.StatusTooManyRequests:
		return denied
	case response.StatusCode != http.StatusOK || err != nil:
		return "status " + strconv.Itoa(response.StatusCode)
	case response.Header.Get("X-RateLimit-Remaining") == "":
		return undecided
	}
	return allowed
}

// grpcHead is the length of what precedes a gRPC message: a flag and the message's length.
const grpcHead = 5

// checkMessage returns the call that Envoy makes for a login.
func checkMessage(headers map[string]string, body []byte) []byte {
	source := &core.Address{Address: &core.Address_SocketAddress{SocketAddress: &core.SocketAddress{Address: "127.0.0.1"}}}
	message, _ := proto.MarshalOptions{}.MarshalAppend(make([]byte, grpcHead), &auth.CheckRequest{Attributes: &auth.AttributeContext{
		Source: &auth.AttributeContext_Peer{Address: source},
		Request: &auth.AttributeContext_Request{Http: &auth.AttributeContext_HttpRequest{Method: http.MethodPost,
			Path: "/login", Headers: headers, RawBody: body}},
	}})
	binary.BigEndian.PutUint32(message[1:], uint32(len(message)-grpcHead))
	return message
}

func checkOutcome(response *http.Response, message []byte) string {
	var out auth.CheckResponse
	switch {
	case len(message) < grpcHead || proto.Unmarshal(message[grpcHead:], &out) != nil:
		return "gRPC status " + response.Header.Get("Grpc-Status") + response.Trailer.Get("Grpc-Status")
	case out.GetDynamicMetadata().GetFields()["via"] != nil:
		return undecided
	case out.GetDeniedResponse() != nil:
		return denied
	}
	return allowed
}
