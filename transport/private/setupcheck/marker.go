package setupcheck

import (
	"crypto/rand"
	"encoding/hex"
	"strings"
)

// A marker is a trace ID: a fixed prefix and 96 random bits. Gateways pass a trace ID on, even if they start a span of
// their own. The query is a second carrier, for those that forward no unknown header.
const (
	// markerPrefix spares middleware a call to a node for the trace ID of every ordinary request.
	markerPrefix = "5717e51f"
	markerLength = 32

	// TraceHeader and QueryParameter carry a marker.
	TraceHeader    = "Traceparent"
	QueryParameter = "stint-verify"
)

// NewMarker returns a marker that nobody can guess.
func NewMarker() string {
	var random [(markerLength - len(markerPrefix)) / 2]byte
	_, _ = rand.Read(random[:]) // it never fails
	return markerPrefix + hex.EncodeToString(random[:])
}

// Traceparent returns the value of [TraceHeader] that carries a marker. The trace is not sampled.
func Traceparent(marker string) string { return "00-" + marker + "-" + marker[:16] + "-00" }

// MarkerIn returns the first part of a text that has the form of a marker, or "".
func MarkerIn(text string) string {
	start := strings.Index(text, markerPrefix)
	if start < 0 || len(text) < start+markerLength {
		return ""
	}
	return text[start : start+markerLength]
}

// An Order says what an integration does with a marked request.
type Order string

const (
	// Ignore is for a marker that is unknown, expired or used up. The request is an ordinary one.
	Ignore Order = ""
	// Peek gives the request the decision that it would get, and spends nothing.
	Peek Order = "peek"
	// Deny denies the request as its limits would, and spends nothing. A request without limits passes.
	Deny Order = "deny"
)

// A Witness is what an integration has of the node, or of the client, that decides its checks.
type Witness interface {
	// IsWatching reports whether any marker may exist. It is all that an ordinary request calls.
	IsWatching() bool
	// OrderFor returns what to do with the request that carries a marker.
	OrderFor(marker string) Order
	// Report takes what was seen of that request.
	Report(marker string, s *Sighting)
}

// A Field gives the Checker that embeds it a Witness. Embedded under an unexported alias, it adds no name to a public type.
type Field struct{ witness Witness }

// FieldWith returns the Field of a witness.
func FieldWith(w Witness) Field { return Field{w} }

func (f *Field) ownWitness() Witness { return f.witness }

// WitnessOf returns the witness of a Checker, or nil.
func WitnessOf(checker any) Witness {
	if has, ok := checker.(interface{ ownWitness() Witness }); ok {
		return has.ownWitness()
	}
	return nil
}

// SightingsPath is where middleware that applies a policy itself posts a [Message]. The response is a [Reply].
const SightingsPath = "/v1/sightings"

// A Message is [Witness.Report], or without a sighting [Witness.OrderFor].
type Message struct {
	Marker   string    `json:"marker"`
	Sighting *Sighting `json:"sighting,omitempty"`
}

// A Reply answers a [Message].
type Reply struct {
	Order Order `json:"order,omitempty"`
}
