package peer

import (
	"errors"
	"time"

	"github.com/stint-limiter/stint/transport/internal/msgpack"
	"github.com/stint-limiter/stint/transport/peer/internal/frame"
)

// A query is a small question from one node to another, with one answer. It is for what operators
// ask and for what happens at most about once a second, not for checks. A pipe sends one query at a
// time, each over a new connection.
//
// The body of a request is a MessagePack array [version, kind, sender's name, sender's start ID,
// receiver's start ID], and then the question. The body of the response is an array [version,
// verdict, text], and then the answer if the verdict is good.
//
// To add a query: give it a kind, raise the version of the wire (version.go), write its question
// and its answer, and register what answers it with Server.HandleQuery.

// A QueryKind says what a query asks for.
type QueryKind uint8

// The kinds of queries. A number is never used again for another kind. Kind 1 was a handshake that
// no release sent.
const (
	QueryPolicies QueryKind = 2
	QuerySteering QueryKind = 3 // JSON; see node/internal/operator/overrides
	QueryUsage    QueryKind = 4 // JSON; see node/internal/operator/usage
	QueryTrial    QueryKind = 5 // whether a member can run policies that an operator wants to push
	QueryHistory  QueryKind = 6 // usage by minute, hour and day
	QueryNotices  QueryKind = 7 // notices that the member is to deliver
	QueryReserved QueryKind = 8 // how many hits of some lines are reserved; JSON, see node/reserved.go
)

const (
	queryVersion = 1

	verdictOK        = 0
	verdictRefused   = 1 // the text says why
	verdictRestarted = 2 // the question was for an earlier start of the receiver

	maxText = 1024 // bytes of the text of a refusal
	// maxLargeQueries bounds the queries above smallBody that are answered at the same time. In
	// memory one may take twenty times as much as on the wire.
	maxLargeQueries = 4

	// queryTimeout bounds each query, also where the context has a later deadline.
	queryTimeout = 2 * time.Second
)

// ErrRefused is wrapped by the errors of queries and mail that the other member received and
// refused. The message has its reason.
var ErrRefused = errors.New("member refused")

// Policies are the policies that a member has. Members compare digests of their policies in gossip.
// Where the digests differ, a member asks the other one for its Policies, and can tell the operator
// which policy differs.
type Policies struct {
	// InForce is how long the member has had them, in whole seconds.
	InForce time.Duration
	// List has at most MaxPolicies, sorted by name.
	List []PolicyDigest
}

// A PolicyDigest is the name of a policy and a digest of its meaning (policy.Policy.Digest).
type PolicyDigest struct {
	Name   string
	Digest uint64
}

const (
	// MaxPolicies bounds the policies in one answer. Each policy is a file that a person wrote, so
	// no node has that many.
	MaxPolicies = 4096
	// maxPolicyName is twice what a policy file allows.
	maxPolicyName = 64
)

// policiesQuery is an empty array.
const policiesQuery = "\x90"

// appendPolicies appends an array [seconds in force, [name, digest, name, digest, …]].
func appendPolicies(b []byte, p Policies) []byte {
	list := p.List[:min(len(p.List), MaxPolicies)]
	b = msgpack.AppendArray(b, 2)
	b = msgpack.AppendUint(b, uint64(p.InForce/time.Second))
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
	p.InForce = time.Duration(min(seconds, uint64(frame.MaxDuration/time.Second))) * time.Second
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
