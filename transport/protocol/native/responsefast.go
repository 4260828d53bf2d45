package native

import (
	"strconv"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/protocol/msgpack"
)

// Fast path for encoding. The decision for a check with a key and limits nearly always has the same
// fields, so this file writes them directly. The output is identical to that of viewPlain and
// appendDecision (TestAppendDecisionFast). For 100 checks in BenchmarkCheck, it saves 5 of 18 µs in
// JSON and 4 of 10 µs in MessagePack.

// Pre-encoded MessagePack fragments of a decision.
const (
	packedAllowed = "\x87\xa7allowed\xc3\xa5limit"
	packedDenied  = "\x87\xa7allowed\xc2\xa5limit"
)

var packedVia = func() (out [transport.Vias]string) {
	for v := range out {
		out[v] = string(msgpack.AppendString([]byte("\xa3via"), transport.Via(v).String()))
	}
	return out
}()

// appendDecisionFast appends the decision d of the limit by, for a check that requested no receipt.
// If the decision needs other fields, it appends nothing and returns false.
func appendDecisionFast(b []byte, d *transport.Decision, by *transport.Limit, json bool) ([]byte, bool) {
	if d.Never || d.Paused || by == nil || int(d.Via) >= len(packedVia) {
		return b, false
	}
	if json {
		return appendJSONFast(b, d, by), true
	}
	if d.Allowed {
		b = append(b, packedAllowed...)
	} else {
		b = append(b, packedDenied...)
	}
	b = msgpack.AppendUint(b, uint64(d.Limit))
	b = append(b, "\xa9remaining"...)
	b = msgpack.AppendUint(b, uint64(d.Remaining))
	b = append(b, "\xa8reset_ms"...)
	b = msgpack.AppendUint(b, uint64(milliseconds(d.Reset)))
	b = append(b, "\xa8retry_ms"...)
	b = msgpack.AppendUint(b, uint64(milliseconds(d.Retry)))
	b = append(b, "\xa2by"...)
	b = msgpack.AppendString(b, by.Text)
	return append(b, packedVia[d.Via]...), true
}

func appendJSONFast(b []byte, d *transport.Decision, by *transport.Limit) []byte {
	b = append(b, `{"allowed":`...)
	b = strconv.AppendBool(b, d.Allowed)
	b = append(b, `,"limit":`...)
	b = strconv.AppendUint(b, uint64(d.Limit), 10)
	b = append(b, `,"remaining":`...)
	b = strconv.AppendUint(b, uint64(d.Remaining), 10)
	b = append(b, `,"reset_ms":`...)
	b = strconv.AppendInt(b, milliseconds(d.Reset), 10)
	b = append(b, `,"retry_ms":`...)
	b = strconv.AppendInt(b, milliseconds(d.Retry), 10)
	b = append(b, `,"by":`...)
	b = transport.AppendJSONString(b, by.Text)
	b = append(b, `,"via":"`...)
	b = append(b, d.Via.String()...)
	return append(b, `"}`...)
}
