package policyset

import (
	"context"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/table/tablesync"
)

// How long a change of policies waits for the tables that it takes from URLs.
const (
	// pushTableTimeout leaves the peers time for their own preflights before the command gives up.
	pushTableTimeout = 6 * time.Second
	// reloadTableTimeout is longer, because nobody waits for a response.
	reloadTableTimeout = 30 * time.Second
	// followTableTimeout is for a push that this node has not tried, and cannot refuse any more.
	followTableTimeout = time.Second
)

// SetTables makes a mirror follow the tables of the active policies. Call it once, before Follow.
func (s *Set) SetTables(mirror *tablesync.Mirror) {
	s.mu.Lock()
	defer s.mu.Unlock()
	s.tables = mirror
	mirror.Activate(policy.TablesOf(s.All()...), false)
}

// Local returns the policies of the node's own files.
func (s *Set) Local() []*policy.Policy { return *s.local.Load() }

// LocalTables returns the tables of the node's own policy files.
func (s *Set) LocalTables() []*table.Table { return policy.TablesOf(s.Local()...) }

// prepareTables loads the tables of policies ahead of their activation. The caller holds s.mu.
func (s *Set) prepareTables(ctx context.Context, policies []*policy.Policy, isPushed bool, timeout time.Duration) error {
	if s.tables == nil {
		return nil
	}
	ctx, cancel := context.WithTimeout(ctx, timeout)
	defer cancel()
	return s.tables.Prepare(ctx, policy.TablesOf(policies...), isPushed)
}

// checkShrink returns an error if pushed policies lack many of the rows that the active ones have.
func (s *Set) checkShrink(policies []*policy.Policy, ended []string) error {
	// Another team's policy stays, so its table is no former name of a pushed one.
	remaining := append(namesOf(without(s.All(), named(s.All(), ended...))), namesOf(policies)...)
	if err := tablesync.CheckShrink(policy.TablesOf(s.All()...), policy.TablesOf(policies...), remaining); err != nil {
		return fmt.Errorf("%w; if that is intended, push with --accept-shrink", err)
	}
	return nil
}
