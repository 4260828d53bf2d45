// Package codelimit builds the checks for limits that are written in an application's code.
//
// Nodes take them as the rules of a program's policy named "code" (see caller.AppendOfRule), so the operator's
// commands apply to them. The clients for Python and JavaScript send the same keys.
package codelimit

import (
	"fmt"
	"net/netip"
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
)

const (
	maxName   = 64
	valueName = "key="
	// MaxValue is the longest value, with its quotes, that a key contains unhashed.
	MaxValue   = 128
	ipv6Prefix = 64
)

// bare matches more values than a policy leaves unquoted, so that key=user:42 needs no quotes in a shell.
var bare = regexp.MustCompile(`^[\w.@~:+/-]+$`)

// A Rule is a name with its limits.
type Rule struct {
	name   string
	limits []transport.Limit
	cache  *transport.LimitCache
}

// NewRule returns an error unless the name is valid and all limits are rates.
func NewRule(name string, texts []string) (*Rule, error) {
	isForbidden := func(c rune) bool { return c < ' ' || c > '~' || c == '"' || c == '\\' }
	if name == "" || len(name) > maxName || strings.ContainsFunc(name, isForbidden) {
		return nil, fmt.Errorf("the name must have 1 to %d ASCII characters, without quotes or backslashes", maxName)
	}
	if _, err := bucket.Parse(name); err == nil {
		return nil, fmt.Errorf("put a name before the limits, such as %q", "login")
	}
	return (&Rule{name: name, cache: transport.NewLimitCache()}).With(texts)
}

// With returns the rule with other limits, such as those of a plan.
func (r *Rule) With(texts []string) (*Rule, error) {
	if len(texts) == 0 || len(texts) > transport.MaxLimits {
		return nil, fmt.Errorf("give 1 to %d rates, such as 5/1m", transport.MaxLimits)
	}
	limits, err := r.cache.LimitsOf(texts)
	if err != nil {
		return nil, err
	}
	for _, l := range limits {
		if l.Unit == bucket.Slots || l.Unit == bucket.Values {
			return nil, fmt.Errorf("%s is not a rate such as 5/1m; it needs a policy", l.Text)
		}
	}
	return &Rule{name: r.name, limits: r.cache.OfRule([]byte(transport.CodePolicy), []byte(r.name), limits), cache: r.cache}, nil
}

// Check returns the check of one request by a caller.
func (r *Rule) Check(callerKey []byte) transport.Check {
	key := caller.AppendOfRule(nil, transport.CodePolicy, r.name, callerKey)
	return transport.Check{Key: key, Caller: uint16(len(key) - len(callerKey)), Limits: r.limits, Hits: 1}
}

// Reset returns the check that clears a caller's hits and lockouts.
func (r *Rule) Reset(callerKey []byte) transport.Check {
	check := r.Check(callerKey)
	check.Hits = -transport.MaxHits
	return check
}

// SharesCounter reports whether two rules of one name have a counter in common.
func (r *Rule) SharesCounter(other *Rule) bool {
	return slices.ContainsFunc(r.limits, func(a transport.Limit) bool {
		return slices.ContainsFunc(other.limits, func(b transport.Limit) bool { return transport.SameCounter(&a, &b) })
	})
}

// Conflicts reports whether two rules have different limits on one counter, such as 5/1h and 20/1h.
func (r *Rule) Conflicts(other *Rule) bool {
	return slices.ContainsFunc(r.limits, func(a transport.Limit) bool {
		return slices.ContainsFunc(other.limits, func(b transport.Limit) bool {
			return transport.SameCounter(&a, &b) && a.Limit != b.Limit
		})
	})
}

// AddressKey returns a key such as ip=203.0.113.9. An IPv6 client has a whole network.
func AddressKey(ip netip.Addr) []byte {
	ip = caller.PlainAddr(ip)
	if ip.Is4() {
		return ip.AppendTo([]byte("ip="))
	}
	return netip.PrefixFrom(ip, ipv6Prefix).Masked().AppendTo([]byte("ip="))
}

// ValueKey returns a key such as key=42 for the result of a key function.
func ValueKey(value string) []byte {
	if ip, ok := addressIn(value); ok {
		return AddressKey(ip)
	}
	key := caller.AppendValue([]byte(valueName), []byte(value), bare.MatchString(value))
	if len(key) > len(valueName)+MaxValue {
		return SecretKey(value)
	}
	return key
}

// SecretKey is ValueKey for a credential. A program does not have the cluster's hash key.
//
// An address is never hashed. A client could otherwise send its own as a credential, and get a second counter.
func SecretKey(value string) []byte {
	if ip, ok := addressIn(value); ok {
		return AddressKey(ip)
	}
	return caller.AppendPlainHash([]byte(valueName), []byte(value))
}

// addressIn parses a value that is an address. An address followed by anything else is none.
func addressIn(value string) (ip netip.Addr, ok bool) {
	ip, err := netip.ParseAddr(value)
	return ip, err == nil && ip.Zone() == ""
}
