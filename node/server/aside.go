package server

import (
	"cmp"
	"fmt"
	"log/slog"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node/health"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/command/manage"
	"github.com/stint-limiter/stint/node/internal/datadir"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/sys/textlist"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
)

// A sideMerger acts when two sides merge that have served apart. It sets aside the rules that lose, and tells the operator.
type sideMerger struct {
	manager  *manage.Manager
	policies *policyset.Set
	dataDir  datadir.Dir
	started  time.Time // when the node did
	tasks    *wait.Tasks
	log      *slog.Logger

	overruled struct {
		sync.Mutex
		saved int // how many records setOverruledAside has saved
	}
	takenOver atomic.Pointer[takenOver] // nil until this node takes over another side's rules
}

// planAside returns what the node must give up for a verdict.
func (s *sideMerger) planAside(verdict *members.SetAsideError) datadir.Aside {
	a := datadir.Aside{
		KeepsCounters: !verdict.HasOtherHashKey && !(verdict.IsForeign && s.dataDir.HasLeftEstablishedCluster()),
		KeepsPast:     !verdict.IsForeign,
		Origin:        verdict.Cluster,
	}
	var parts []string
	if rules := s.manager.State().Rules(time.Now()); len(rules) > 0 {
		parts = append(parts, describeRules(rules))
	}
	if verdict.IsForeign && s.manager.HasChanges() {
		parts = append(parts, "any blocks")
	}
	if verdict.IsForeign {
		parts = append(parts, "its usage")
	}
	if !a.KeepsCounters {
		parts = append(parts, "its counters")
	}
	a.Contents = cmp.Or(strings.Join(parts, "; "), "any blocks")
	return a
}

// keepYieldedBlocks waits for the cluster's blocks, so that it shortens none.
func (s *sideMerger) keepYieldedBlocks() {
	for _, yielded := range s.dataDir.Yielded() {
		rules, err := s.manager.KeepUnopposed(yielded.Overrides())
		if err == nil {
			err = yielded.Finish(!s.hasAllRules(rules))
		}
		if err != nil {
			s.log.Error("cannot keep the blocks among the files that were set aside", "error", err)
		}
	}
}

// hasAllRules reports whether these very records apply. A node may have yielded rules that it had from a member.
func (s *sideMerger) hasAllRules(rules []replica.Rule) bool {
	type version struct {
		key   string
		node  uint64
		stamp int64
	}
	applies := map[version]bool{}
	versionOf := func(r replica.Rule) version { return version{r.Meta().Key, r.Meta().Node, r.Meta().Stamp} }
	for _, r := range s.manager.State().Rules(time.Now()) {
		applies[versionOf(r)] = true
	}
	return !slices.ContainsFunc(rules, func(r replica.Rule) bool { return !applies[versionOf(r)] })
}

const maxRulesNamed = 5

// describeRules names no caller, because health needs no token.
func describeRules(rules []replica.Rule) string {
	var parts []string
	for _, r := range rules {
		text := r.Describe()
		if r.Meta().Kind == overrides.Override {
			text = "an override to " + text
		}
		if !pushes.IsPush(r) || !slices.Contains(parts, text) { // each policy of a push has a head
			parts = append(parts, text)
		}
	}
	return textlist.Join(parts, maxRulesNamed, ", ")
}

// prevail implements members.Config.Prevail.
func (s *sideMerger) prevail() { s.manager.State().Prevail(time.Now()) }

// yield implements members.Config.Yield.
func (s *sideMerger) yield() {
	s.manager.State().Yield(time.Now())
	s.takenOver.Store(nil) // the rules that arrive from now on are those of the cluster, whoever has joined before
	s.tasks.Go(func() { s.policies.Follow(s.manager.Pushes) })
}

// setOverruledAside saves the rules that have lost in a merge without a restart. It requires Config.Data.
func (s *sideMerger) setOverruledAside() error {
	s.overruled.Lock()
	defer s.overruled.Unlock()
	store := s.manager.State()
	rules := store.Overruled()
	if len(rules) == s.overruled.saved {
		return nil
	}
	// They arrive in any order.
	slices.SortFunc(rules, replica.OlderFirst)
	save := func(path string) error { return store.SaveOverruled(path, time.Now()) }
	err := s.dataDir.SetAsideOverruled(s.started, "what was set on one of the sides: "+describeRules(rules), save)
	if err == nil {
		s.overruled.saved = len(rules)
	}
	return err
}

// overruledFaults reports the pushes that a merge has moved into the history.
func (s *sideMerger) overruledFaults(now time.Time) (findings []health.Finding) {
	for _, p := range s.manager.Pushes().Overruled(now) {
		text := fmt.Sprintf("Push %d was made on nodes that have since merged with others, whose policies apply. "+
			"To apply it, run: stint policy rollback %[1]d. Otherwise this warning ends after a day.", p.Push)
		findings = append(findings, health.SetAside.Holds(text).Of(fmt.Sprint("push ", p.Push)))
	}
	return findings
}
