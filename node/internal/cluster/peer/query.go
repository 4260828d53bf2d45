package peer

import (
	"errors"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/peer/internal/frame"
	"github.com/stint-limiter/stint/transport/protocol/msgpack"
)

// A query is a request from one node to another, with one response. Queries serve operators and
// work that happens at most about once a second, not checks. A client sends one query at a time,
// each over a new connection. The sender of QueryTickets, which can be frequent, paces itself.
//
// A request is a MessagePack array [version, kind, sender's name, sender's start ID, receiver's
// start ID], followed by the query's body. A response is an array [version, verdict, text],
// followed by the result if the verdict is verdictOK.
//
// To add a query, give it a kind, raise the protocol version (version.go), define its encoding, and
// register its handler with Server.HandleQuery.

// A QueryKind identifies the type of a query.
type QueryKind uint8

// The kinds of queries. A number is never reused. Kind 1 is reserved.
const (
	QueryPolicies  QueryKind = 2
	QueryOverrides QueryKind = 3  // JSON; see node/internal/overrides
	QueryUsage     QueryKind = 4  // JSON; see node/internal/usage
	QueryPreflight QueryKind = 5  // whether a member can run policies that an operator wants to push
	QueryHistory   QueryKind = 6  // usage by minute, hour and day
	QueryEvents    QueryKind = 7  // webhook events for the member to deliver
	QueryReserved  QueryKind = 8  // how many hits of some counters are reserved; JSON
	QueryLive      QueryKind = 9  // current request rates and their senders; JSON
	QueryShares    QueryKind = 10 // the tenants that fair limits have cut back; JSON
	QueryKeys      QueryKind = 11 // the public keys of token issuers; JSON
	QueryTickets   QueryKind = 12 // reports on requests that the member owns; JSON, see transport/protocol/ticket
	QueryTables    QueryKind = 13 // the tables that policies take from URLs; JSON, see transport/policy/table/tablesync
	QueryRegions   QueryKind = 16 // totals and queued charges for other regions; JSON, see node/internal/regions
	QueryMarkers   QueryKind = 17 // the markers of stint verify, from version 15; JSON, see node/internal/health/markers
	QueryRules     QueryKind = 18 // what the rules of policies have done, from version 16; JSON, see node/internal/health/status
	QueryDenials   QueryKind = 19 // the recent denials of callers, from version 18; JSON, see node/internal/usage/denialservice
	QueryShrink    QueryKind = 20 // accepts a table file that has lost many rows; JSON, see node/server
	QueryUnsettled QueryKind = 21 // how many requests a leaving member has yet to settle, from version 19; JSON, see node/server
)

const (
	queryVersion = 1

	verdictOK        = 0
	verdictRefused   = 1 // the text says why
	verdictRestarted = 2 // the query was addressed to an earlier start of the receiver

	maxText = 1024 // bounds the reason of a refusal, in bytes
	// maxLargeQueries bounds how many queries larger than smallBody are handled concurrently. A
	// decoded query can take twenty times its encoded size.
	maxLargeQueries = 4

	// queryTimeout bounds each query, even if the context has a later deadline.
	queryTimeout = 2 * time.Second
)

// ErrRefused means that the member received a query or a control packet and rejected it. The
// wrapping error has the reason.
var ErrRefused = errors.New("member refused")

// Policies describes a member's policies. Members compare a digest of their policies through
// gossip. If the digests differ, a member queries the other's Policies, to tell the operator which
// policy differs.
type Policies struct {
	// ActiveFor is how long the policies have been active, in whole seconds.
	ActiveFor time.Duration
	// List has at most MaxPolicies, sorted by name.
	List []PolicyDigest
}

// A PolicyDigest is the name of a policy and a digest of its meaning (policy.Policy.Digest).
type PolicyDigest struct {
	Name   string
	Digest uint64
}

const (
	// MaxPolicies bounds the policies in one response. Each policy is a file that a person wrote,
	// so no node has that many.
	MaxPolicies = 4096
	// maxPolicyName is twice what a policy file allows.
	maxPolicyName = 64
)

// policiesQuery is an empty array.
const policiesQuery = "\x90"

// appendPolicies appends an array [seconds active, [name, digest, name, digest, …]].
func appendPolicies(b []byte, p Policies) []byte {
	list := p.List[:min(len(p.List), MaxPolicies)]
	b = msgpack.AppendArray(b, 2)
	b = msgpack.AppendUint(b, uint64(p.ActiveFor/time.Second))
	b = msgpack.AppendArray(b, 2*len(list))
	for _, one := range list {
		b = msgpack.AppendString(b, one.Name)
		b = msgpack.AppendUint(b, one.Digest)
	}
	return b
}

var errPolicies = errors.New("malformed policies")

func readPolicies(b []byte) (p Policies, err error) {
	r := msgpack.Reader{B: b}
	fields := r.Array()
	seconds := r.Uint()
	n := r.Array()
	p.ActiveFor = time.Duration(min(seconds, uint64(frame.MaxDuration/time.Second))) * time.Second
	if fields != 2 || n%2 != 0 || n > 2*MaxPolicies {
		return Policies{}, errors.Join(errPolicies, r.Err)
	}
	for range n / 2 {
		one := PolicyDigest{string(r.Text()), r.Uint()}
		if r.Err != nil || len(one.Name) > maxPolicyName {
			break
		}
		p.List = append(p.List, one)
	}
	if r.Err != nil || len(p.List) != n/2 || len(r.B) > 0 {
		return Policies{}, errors.Join(errPolicies, r.Err)
	}
	return p, nil
}
