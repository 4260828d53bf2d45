package peer

import (
	"context"
	"errors"
	"time"

	"github.com/stint-limiter/stint/transport/internal/msgpack"
)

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

// QueryPolicies asks the member for its policies.
func (c *Client) QueryPolicies(ctx context.Context) (Policies, error) {
	response, err := c.Query(ctx, QueryPolicies, []byte(policiesQuery))
	if err != nil {
		return Policies{}, err
	}
	return readPolicies(response)
}

// servePolicies answers QueryPolicies.
func (s *Server) servePolicies(_ Member, body []byte) ([]byte, error) {
	if string(body) != policiesQuery {
		return nil, errBadQuery
	}
	return appendPolicies(nil, s.cfg.Decider.Policies()), nil
}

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
	p.InForce = time.Duration(min(seconds, uint64(MaxDuration/time.Second))) * time.Second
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
