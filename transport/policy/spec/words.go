package spec

import "github.com/stint-limiter/stint/transport/policy/expr"

// This file has the settings of a rule whose value is one of a few words.

// A Subject is what a rule counts.
type Subject uint8

const (
	PerRequest Subject = iota
	PerMessage         // each message that a client sends on a WebSocket or a gRPC stream
	Subjects           // the number of subjects
)

func (s Subject) String() string { return [...]string{"request", "message"}[s] }

// CostKind returns what a cost expression may read.
func (s Subject) CostKind() expr.Kind {
	if s == PerMessage {
		return expr.MessageHits
	}
	return expr.Hits
}

// UnreadPayloads says why a rule with `per: message` cannot use the body.
const UnreadPayloads = "Stint does not read the payload of a message"

// A Reach is the value of a rule's `regions`.
type Reach uint8

const (
	// UnstatedRegions acts as AllRegions. Most policies are for one cluster, and need no warnings about regions.
	UnstatedRegions Reach = iota
	AllRegions
	LocalRegion
)

func (r Reach) String() string {
	if r == LocalRegion {
		return "local"
	}
	return "all"
}

// OnDisconnect says what becomes of a request with a concurrency slot whose client leaves before the response.
type OnDisconnect uint8

const (
	CancelOnDisconnect OnDisconnect = iota
	WaitOnDisconnect                // the request and its slot stay until the backend responds
)

func (o OnDisconnect) String() string { return [...]string{"cancel", "wait"}[o] }

// DisconnectText describes WaitOnDisconnect.
const DisconnectText = "keeps its slot until the backend responds"
