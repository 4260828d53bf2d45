package fault

import (
	"fmt"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/transport/wire"
)

type Key struct {
	Name  string
	Count uint32
	Limit string // as it is sent
	// At is its place among all keys of a load; see Load.NewKeys.
	At int

	memory   *memory // nil: its limit has a COUNT
	byPolicy bool    // its limit is in the policy of policyFor, and does not go with each request
}

const (
	few = 10 // a COUNT that keeps the time of each hit; it is reached in the first seconds
	// Two that are never reached under load alone; the lines of the one count in bytes, of the
	// other in more.
	many, most = 5_000, 70_000
	// lent is the least COUNT of a limit whose hits are lent.
	lent = 1_000
)

// algorithms are what follows COUNT. The windows outlast any scenario: those aligned to the epoch
// end every 360 days, and a token bucket of the largest COUNT gets a hit back in seven minutes.
var algorithms = [...]string{"/1h", "/360d fixed_window", "/366d token_bucket"}

const kinds = 12

// newKeys returns n keys whose names begin with prefix. A quarter of them reach their limit at
// once, a quarter at about the hits that the caller names, and half not before Finish.
func newKeys(prefix string, n int, mid uint32, at int) []*Key {
	counts := [...]uint32{few, max(mid, few+1), many, most}
	var keys []*Key
	for i := range n {
		k := &Key{Name: prefix + strconv.Itoa(i), Count: counts[i%len(counts)], At: at + i}
		k.Limit = strconv.FormatUint(uint64(k.Count), 10) + algorithms[i%len(algorithms)]
		keys = append(keys, k)
	}
	return keys
}

// policyFor returns a policy that has a path for each limit of newKeys.
func policyFor(mid uint32) string {
	var b strings.Builder
	b.WriteString("name: faults\nattributes: { caller: { header: X-Caller } }\nkey: [caller]\nrules:\n")
	for i, k := range newKeys("", kinds, mid, 0) {
		fmt.Fprintf(&b, "  r%d: { match: %s, limits: %s }\n", i, k.path(), k.Limit)
	}
	return b.String()
}

// path is where the policy limits a caller as this key is limited.
func (k *Key) path() string { return fmt.Sprintf("/%d", k.At%kinds) }

// counted is the key as nodes write it: a policy puts the attribute before the caller.
func (k *Key) counted() string {
	if k.byPolicy {
		return fmt.Sprintf("caller=%q", k.Name)
	}
	return k.Name
}

// check is what a caller asks for to spend so many hits.
func (k *Key) check(hits uint32) wire.Check {
	c := wire.Check{Key: k.Name, Limits: []string{k.Limit}, Hits: new(int64(hits))}
	if k.byPolicy {
		c.Key, c.Limits, c.Attributes = "", nil, map[string]string{"method": "GET", "path": k.path(), "caller": k.Name}
	}
	return c
}
