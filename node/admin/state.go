package admin

import (
	"context"
	"fmt"
	"net/http"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/command"
	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file connects package command to the running node.

// A RecordStore holds the overrides, blocks and pushed policies of the whole cluster.
type RecordStore interface {
	command.Reader
	command.Writer

	// Now returns the time by which records expire.
	Now() time.Time
	// Draft begins a change of policies.
	Draft(ctx context.Context) *pushes.Draft
	// PreparePush returns an pushes.RefusedError if a member cannot use the files of a draft. It calls
	// review with the policies that would be active, and hashes their secrets, except for the columns in inClear.
	PreparePush(ctx context.Context, d *pushes.Draft, review func([]*policy.Policy)) (inClear []string, err error)
	// Push applies the draft on all members.
	Push(d *pushes.Draft) (state.Receipt, error)
	// OwnPolicies returns those of this node's own files. CheckOwnFiles returns an error if a node has other files
	// for a policy than the wanted ones.
	OwnPolicies() []*policy.Policy
	CheckOwnFiles(ctx context.Context, name string, want pushes.FileSums) error
	// DefaultPolicies names this node's policies for traffic that names none, and for its proxy.
	// PushOf returns the push of an active policy, or 0.
	DefaultPolicies() (defaults, ofProxy []string)
	PushOf(name string) int64
	// Running says which policies this node applies.
	Running() pushes.Running
	// RunningAt queries other members for theirs. It omits those that do not respond promptly.
	RunningAt(ctx context.Context, members []string) map[string]pushes.Running
}

const (
	// quickTimeout is how long a query waits if its result is optional, so that a member that is down delays nobody.
	quickTimeout = 250 * time.Millisecond
	// searchTimeout is how long a search of the usage history may take.
	searchTimeout = 7 * time.Second
)

// state returns the cluster as the command of one request sees it.
func (a *api) state(ctx context.Context) *command.State {
	return &command.State{
		Now:           a.Store.Now,
		Policies:      a.Policies(),
		Regions:       a.Regions(),
		Store:         a.Store,
		Callers:       a.Callers,
		Override:      a.Override,
		Hash:          a.Hash,
		Usage:         func(of []overrides.Record) adminapi.Usage { return a.Usage(ctx, of) },
		QuickUsage:    func(of []overrides.Record) adminapi.Usage { return a.quickUsage(ctx, of) },
		Live:          func(of []overrides.Record) adminapi.Live { return a.Live(ctx, of) },
		SearchHistory: a.searchHistory,
		HasUsage:      func(q usagehistory.Query) bool { return a.hasUsage(ctx, q) },
		Denials:       func(of []overrides.Record) *denials.Report { return a.Denials(ctx, of) },
		Peek:          a.peek,
		ExplainPeeks:  a.Node.Explain,
		Pauses:        func(keys []string) []transport.Decision { return a.sendPauses(keys, 0, transport.DefaultTimeout) },
	}
}

func (a *api) executor(r *http.Request) *command.Executor {
	return &command.Executor{State: a.state(r.Context()), Writer: a.Store, EndPauses: a.endPauses, Log: a.Log}
}

func (a *api) quickUsage(ctx context.Context, of []overrides.Record) adminapi.Usage {
	ctx, cancel := context.WithTimeout(ctx, quickTimeout)
	defer cancel()
	return a.Usage(ctx, of)
}

func (a *api) hasUsage(ctx context.Context, q usagehistory.Query) bool {
	hasRows := func(p usagehistory.ResultPeriod) bool { return len(p.Entries) > 0 }
	return slices.ContainsFunc(a.History(ctx, &q).Periods, hasRows)
}

func (a *api) peek(checks []transport.Check) []transport.Decision {
	return transport.Peek(a.Node, checks, time.Now().Add(transport.DefaultTimeout))
}

func (a *api) endPauses(keys []string) []transport.Decision {
	return a.sendPauses(keys, transport.EndPause, transport.DefaultTimeout)
}

// sendPauses decides transport.NewPause for each key.
func (a *api) sendPauses(keys []string, d, timeout time.Duration) (decisions []transport.Decision) {
	for batch := range slices.Chunk(keys, transport.MaxChecks) {
		r := transport.Request{Deadline: time.Now().Add(timeout)}
		for _, key := range batch {
			r.Checks = append(r.Checks, transport.NewPause([]byte(key), d))
		}
		a.Node.Check(&r)
		decisions = append(decisions, r.Decisions...)
	}
	return decisions
}

// searchHistory runs one search at a time, which bounds their memory.
func (a *api) searchHistory(e *usagehistory.Export) (adminapi.History, error) {
	ctx, cancel := context.WithTimeout(context.Background(), searchTimeout)
	defer cancel()
	select {
	case a.historySem <- struct{}{}:
		defer func() { <-a.historySem }()
	case <-ctx.Done():
		return adminapi.History{}, errSlowSearch
	}
	result, err := a.ExportHistory(ctx, e)
	if ctx.Err() != nil {
		return result, errSlowSearch
	}
	return result, err
}

var errSlowSearch = fmt.Errorf("it took more than %v", searchTimeout)
