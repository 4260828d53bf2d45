package enforce

import (
	"slices"
	"sync"
	"time"
	"weak"

	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/billing"
)

// This file updates the columns in a client's record from the node's tables. An application often loads its
// own only once, and its policy may leave out the columns that only bills need.

const (
	// columnCacheTTL is how long a refresh of a table from a URL can go unnoticed. Other changes make a new policy.
	columnCacheTTL      = time.Second
	maxColumnCacheBytes = 1 << 20
	columnEntryOverhead = 100
)

func (s *Checker) updateClientColumns(r *lifetime.Record) {
	for i := range r.Checks {
		if c := &r.Checks[i]; len(c.Columns) > 0 && len(c.Limits) > 0 {
			c.Columns = s.updatedColumns(c.Limits[0].Policy, s.shownKey(c), c.Columns)
		}
	}
	for i := range r.Unlimited {
		if u := &r.Unlimited[i]; len(u.Columns) > 0 {
			u.Columns = s.updatedColumns(u.Policy, u.Key, u.Columns)
		}
	}
}

func (s *Checker) updatedColumns(policyName string, key, sent []byte) []byte {
	policies := s.Directory.Policies()
	i := slices.IndexFunc(policies, func(p *policy.Policy) bool { return p.Name == policyName })
	if i < 0 {
		return sent
	}
	query := columnQuery{weak.Make(policies[i]), string(key), string(sent)}
	columns, ok := s.columns.get(query)
	if !ok {
		columns = billing.UpdateColumns(policies[i], query.key, query.sent)
		s.columns.put(query, columns)
	}
	return columns
}

// A columnCache has the recent results, because a lookup reads all rows of its customer.
type columnCache struct {
	mu      sync.Mutex
	results map[columnQuery][]byte
	bytes   int
	expires time.Time
}

type columnQuery struct {
	policy    weak.Pointer[policy.Policy] // an idle cache must not keep replaced tables in memory
	key, sent string
}

func (c *columnCache) get(query columnQuery) (columns []byte, ok bool) {
	c.mu.Lock()
	defer c.mu.Unlock()
	if now := time.Now(); !now.Before(c.expires) || c.bytes > maxColumnCacheBytes {
		c.results, c.bytes, c.expires = map[columnQuery][]byte{}, 0, now.Add(columnCacheTTL)
	}
	columns, ok = c.results[query]
	return columns, ok
}

// put follows a call of get.
func (c *columnCache) put(query columnQuery, columns []byte) {
	c.mu.Lock()
	defer c.mu.Unlock()
	c.results[query] = columns
	c.bytes += columnEntryOverhead + len(query.key) + len(query.sent) + len(columns)
}
