package command

import (
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/command/manage"
	"github.com/stint-limiter/stint/node/internal/enforce"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// A world has real policies, records and the code that enforces them, but no node. It is the Writer of its commands.
type world struct {
	t                *testing.T
	policies         *policyset.Set
	records          *manage.Manager
	checker          *enforce.Checker
	usage            adminapi.Usage
	areHoldersSilent bool
	writes           []string // of the current step
}

var quiet = slog.New(slog.DiscardHandler)

func newWorld(t *testing.T, source string) *world {
	directory := new(enforce.Directory)
	w := &world{t: t, checker: &enforce.Checker{Directory: directory}}
	var err error
	w.policies, err = policyset.New(nil, nil, w.checker.Override, directory, true, quiet, yamlfile.File{Name: "api.yaml", Src: []byte(source)})
	if err != nil {
		t.Fatal(err)
	}
	w.records, err = manage.New(manage.Config{StartID: 1, Directory: directory, Policies: w.policies, Changed: func() {}, Log: quiet})
	if err != nil {
		t.Fatal(err)
	}
	directory.Table = w.records.State().Overrides
	directory.Policies = w.policies.All
	return w
}

func (w *world) executor() *Executor {
	policies := w.policies.All()
	notPaused := func(keys []string) []transport.Decision { return make([]transport.Decision, len(keys)) }
	st := &State{
		Now:      time.Now,
		Policies: policies,
		Store:    w.records,
		Callers: func(text string) []policy.Named {
			return policy.Callers(policies, text, bucket.Instant(time.Now().UnixMicro()))
		},
		Override:      w.checker.Override,
		Hash:          w.checker.Hash,
		Usage:         w.usageOf,
		QuickUsage:    w.usageOf,
		Live:          func([]overrides.Record) (none adminapi.Live) { return none },
		SearchHistory: func(*usagehistory.Export) (none adminapi.History, _ error) { return none, nil },
		HasUsage:      func(usagehistory.Query) bool { return false },
		Peek:          w.peek,
		Pauses:        notPaused,
	}
	return &Executor{State: st, Writer: w, EndPauses: notPaused, Log: quiet}
}

func (w *world) usageOf(records []overrides.Record) adminapi.Usage {
	u := w.usage
	if len(records) > 0 {
		applies := overrides.Applies(records)
		u.Entries = slices.DeleteFunc(slices.Clone(u.Entries), func(e usage.Entry) bool { return !applies(e.Key) })
	}
	return u
}

// peek takes the allowed requests in the traffic for what is spent.
func (w *world) peek(checks []transport.Check) []transport.Decision {
	decisions := make([]transport.Decision, len(checks))
	for i, c := range checks {
		for _, e := range w.usage.Entries {
			if e.Key == withoutRule(c.Key) && e.Rule.Rule == c.Limits[0].Rule {
				decisions[i].Current = uint64(e.Allowed)
			}
		}
	}
	return decisions
}

func (w *world) Put(r overrides.Record) (state.Receipt, error) {
	what := "a removal"
	if !r.Removed {
		var layers []string
		for _, layer := range r.Layers() {
			layers = append(layers, describeInFull(layer))
		}
		what = strings.Join(layers, " on top of ")
	}
	w.writes = append(w.writes, fmt.Sprintf("stores for %s%s: %s", r.Key, adminapi.OfRule(r.Policy, r.Rule), what))
	_, err := w.records.State().Overrides.Put(time.Now(), r)
	return state.Receipt{}, err
}

func (w *world) Write(v replica.Value) (state.Receipt, error) {
	_, err := w.records.State().Put(time.Now(), v)
	return state.Receipt{}, err
}

func (w *world) Reset(peeks []transport.Check) []transport.Check { return w.change("resets", peeks) }

func (w *world) EndLockouts(peeks []transport.Check) []transport.Check {
	return w.change("unlocks", peeks)
}

func (w *world) change(verb string, peeks []transport.Check) (missed []transport.Check) {
	if w.areHoldersSilent {
		return peeks
	}
	for _, c := range peeks {
		l := &c.Limits[0]
		w.writes = append(w.writes, fmt.Sprintf("%s %s under %s/%s %s", verb, withoutRule(c.Key), l.Policy, l.Rule, l.Text))
	}
	return nil
}
