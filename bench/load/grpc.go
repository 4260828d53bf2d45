package load

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"iter"
	"net/http"
	"slices"
	"strings"

	core "github.com/envoyproxy/go-control-plane/envoy/config/core/v3"
	ratelimit "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	auth "github.com/envoyproxy/go-control-plane/envoy/service/auth/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/grpc"
	"google.golang.org/grpc/credentials/insecure"
	"google.golang.org/protobuf/encoding/protowire"
	"google.golang.org/protobuf/proto"
)

// dialGRPC dials a gRPC protocol. All callers share one connection per address, as gRPC clients do.
func dialGRPC(p *Protocol, _ int, addr string) (func() checkConn, func() error, error) {
	c, err := grpc.NewClient(addr, grpc.WithTransportCredentials(insecure.NewCredentials()),
		grpc.WithDefaultCallOptions(grpc.ForceCodec(rawCodec{})))
	if err != nil {
		return nil, nil, err
	}
	open := func() checkConn {
		var response []byte
		return &byteConn{Protocol: p, close: func() {}, exchange: func(request []byte) (int, []byte, error) {
			ctx, cancel := context.WithTimeout(context.Background(), p.timeout())
			defer cancel()
			err := c.Invoke(ctx, p.path, request, &response)
			return http.StatusOK, response, err
		}}
	}
	return open, c.Close, nil
}

// rawCodec is a codec for messages that are already encoded.
type rawCodec struct{}

func (rawCodec) Name() string { return "proto" }

// Marshal copies the message, because gRPC may still be writing it after the call has returned.
func (rawCodec) Marshal(m any) ([]byte, error) { return slices.Clone(m.([]byte)), nil }

func (rawCodec) Unmarshal(b []byte, m any) error {
	response := m.(*[]byte)
	*response = append((*response)[:0], b...)
	return nil
}

// Concatenating protobuf messages joins their repeated fields. So a batch is the concatenation of
// single-check requests.

// ExtAuthz and RLS are the protocols of Envoy's ext_authz and ratelimit filters. The limits are in
// [Policy], and for envoyproxy/ratelimit in [RatelimitConfig].
var (
	ExtAuthz = Protocol{
		name: "ext_authz", path: auth.Authorization_Check_FullMethodName, maxBatch: 1, plain: true, dial: dialGRPC, read: readCheck,
		check: func(key string, t Terms) []byte {
			return must(proto.Marshal(&auth.CheckRequest{Attributes: &auth.AttributeContext{
				Source: &auth.AttributeContext_Peer{Address: &core.Address{Address: &core.Address_SocketAddress{SocketAddress: &core.SocketAddress{
					Address: "203.0.113.9", PortSpecifier: &core.SocketAddress_PortValue{PortValue: 80},
				}}}},
				Request: &auth.AttributeContext_Request{Http: &auth.AttributeContext_HttpRequest{
					Method: "GET", Path: t.path(), Host: "api.example.com", Scheme: "http",
					Headers: map[string]string{"user-agent": "bench", "accept": "application/json", "x-api-key": key},
				}},
			}}))
		},
	}
	RLS = Protocol{
		name: "Envoy's rate limit service", path: rls.RateLimitService_ShouldRateLimit_FullMethodName,
		maxBatch: 100, plain: true, spends: true, dial: dialGRPC, read: readStatuses,
		check: func(key string, t Terms) []byte {
			return must(proto.Marshal(&rls.RateLimitRequest{Domain: "bench", HitsAddend: t.Hits,
				Descriptors: []*ratelimit.RateLimitDescriptor{{
					Entries: []*ratelimit.RateLimitDescriptor_Entry{{Key: "method", Value: "GET"},
						{Key: "path", Value: t.path()}, {Key: "api-key", Value: key}},
				}}}))
		},
	}
)

// Ratelimit is RLS for envoyproxy/ratelimit, which does not limit the batch size.
var Ratelimit = func() Protocol {
	p := RLS
	p.maxBatch = Native.maxBatch
	return p
}()

// undecided appears in the metadata of a response if no node could decide.
var undecided = []byte("unavailable")

func replyOf(response []byte, allowed bool) Reply {
	switch {
	case bytes.Contains(response, undecided):
		return Failed
	case allowed:
		return Admitted
	}
	return Denied
}

func readCheck(_ int, response []byte, replies []Reply, _ *ViaCounts) error {
	var r auth.CheckResponse
	err := proto.Unmarshal(response, &r)
	replies[0] = replyOf(response, r.GetStatus().GetCode() == 0)
	return err
}

func readStatuses(_ int, response []byte, replies []Reply, _ *ViaCounts) error {
	var r rls.RateLimitResponse
	if err := proto.Unmarshal(response, &r); err != nil || len(r.Statuses) != len(replies) {
		return errors.Join(fmt.Errorf("%d decisions for %d checks", len(r.Statuses), len(replies)), err)
	}
	for i, s := range r.Statuses {
		replies[i] = replyOf(response, s.Code == rls.RateLimitResponse_OK)
	}
	return nil
}

// RatelimitConfig returns the envoyproxy/ratelimit configuration for all workloads that it
// supports. Its limits are per day, because an hourly window may end during a run.
func RatelimitConfig() []byte {
	var b strings.Builder
	b.WriteString("domain: bench\ndescriptors:\n  - key: method\n    descriptors:\n")
	for _, w := range workloads {
		if w.Plain() {
			fmt.Fprintf(&b, "      - key: path\n        value: %s\n        descriptors:\n          - key: "+
				"api-key\n            rate_limit: {unit: day, requests_per_unit: %d}\n",
				w.Terms[0].path(), w.Terms[0].Count())
		}
	}
	return []byte(b.String())
}

// Gubernator is gubernator's protocol, which Stint also serves. Its window resets an hour after a
// key's first check, so nothing refills during a run.
var Gubernator = Protocol{
	name: "gubernator", path: "/pb.gubernator.V1/GetRateLimits", maxBatch: 1000, plain: true, spends: true, dial: dialGRPC,
	read: readResponses,
	check: func(key string, t Terms) []byte {
		var b []byte
		for i, text := range []string{"bench", key} { // name 1, unique_key 2
			b = protowire.AppendString(protowire.AppendTag(b, protowire.Number(1+i), protowire.BytesType), text)
		}
		for i, number := range []uint32{t.Hits, t.Count(), 3_600_000} { // hits 3, limit 4, duration 5
			b = protowire.AppendVarint(protowire.AppendTag(b, protowire.Number(3+i), protowire.VarintType), uint64(number))
		}
		return protowire.AppendBytes(protowire.AppendTag(nil, 1, protowire.BytesType), b)
	},
}

// readResponses reads `responses` (field 1), and in each the `status` (1), where 1 means over the
// limit. An undecided item has an `error` (5), or `metadata` (6) with the key `via`.
func readResponses(_ int, response []byte, replies []Reply, _ *ViaCounts) error {
	n := 0
	for _, one := range fields(response) {
		n++
		if n > len(replies) {
			break
		}
		reply := Admitted
		for number, value := range fields(one) {
			switch {
			case number == 5, number == 6 && bytes.HasPrefix(value, []byte("\n\x03via")):
				reply = Failed
			case number == 1 && value[0] == 1 && reply == Admitted:
				reply = Denied
			}
		}
		replies[n-1] = reply
	}
	if n != len(replies) {
		return fmt.Errorf("%d decisions for %d checks", n, len(replies))
	}
	return nil
}

// fields iterates over the fields of a protobuf message, yielding each number and raw value. It
// stops at malformed input.
func fields(b []byte) iter.Seq2[protowire.Number, []byte] {
	return func(yield func(protowire.Number, []byte) bool) {
		for len(b) > 0 {
			number, kind, tag := protowire.ConsumeTag(b)
			if tag < 0 {
				return
			}
			size := protowire.ConsumeFieldValue(number, kind, b[tag:])
			if size < 0 {
				return
			}
			value := b[tag : tag+size]
			if kind == protowire.BytesType {
				value, _ = protowire.ConsumeBytes(value)
			}
			if !yield(number, value) {
				return
			}
			b = b[tag+size:]
		}
	}
}
