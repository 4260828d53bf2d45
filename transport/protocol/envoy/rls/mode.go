package rls

import (
	"errors"
	"fmt"
	"slices"

	ratelimit "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rlsv3 "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	"google.golang.org/protobuf/encoding/protowire"
)

// A quotaMode says whether a call asks about its hits, spends them, or does both. It is the enum QuotaMode of rls.proto.
type quotaMode int32

const (
	modeDefault         quotaMode = 0
	modeCheckAndConsume quotaMode = 1 // the same as modeDefault
	modeCheck           quotaMode = 2 // asks whether the hits would be allowed
	modeConsume         quotaMode = 3 // spends the hits, even over the limit
)

// The numbers of the two fields named quota_mode. The generated messages of the go-control-plane in go.mod lack them, so
// they travel as unknown fields. With a version that has them, use the generated fields instead.
const (
	requestModeField  protowire.Number = 4
	responseModeField protowire.Number = 8
)

// modeOf returns the mode of a call, or an error if the call cannot be decided in that mode.
func modeOf(in *rlsv3.RateLimitRequest) (quotaMode, error) {
	mode := modeDefault
	for rest := in.ProtoReflect().GetUnknown(); len(rest) > 0; {
		number, kind, length := protowire.ConsumeField(rest)
		if length < 0 {
			return modeDefault, protowire.ParseError(length)
		}
		if number == requestModeField && kind == protowire.VarintType {
			_, _, tagLength := protowire.ConsumeTag(rest)
			value, _ := protowire.ConsumeVarint(rest[tagLength:])
			mode = quotaMode(value)
		}
		rest = rest[length:]
	}
	switch mode {
	case modeDefault, modeCheckAndConsume, modeConsume:
	case modeCheck:
		if slices.ContainsFunc(in.Descriptors, (*ratelimit.RateLimitDescriptor).GetIsNegativeHits) {
			return modeDefault, errors.New("quota_mode CHECK cannot refund hits; send is_negative_hits with CONSUME")
		}
	default:
		return modeDefault, fmt.Errorf("unknown quota_mode %d", mode)
	}
	return mode, nil
}

// confirm repeats the mode in a response. A client takes a response without its mode for an error.
func (m quotaMode) confirm(out *rlsv3.RateLimitResponse) {
	if m != modeDefault {
		tag := protowire.AppendTag(nil, responseModeField, protowire.VarintType)
		out.ProtoReflect().SetUnknown(protowire.AppendVarint(tag, uint64(m)))
	}
}
