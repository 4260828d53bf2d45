package server

import (
	"context"
	"encoding/json"
	"fmt"
	"log/slog"
	"math/rand/v2"
	"slices"
	"strings"
	"sync"
	"sync/atomic"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/node/internal/operator/peerjson"
	"github.com/stint-limiter/stint/node/internal/operator/policyset"
	"github.com/stint-limiter/stint/node/internal/sys/saver"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/peer"
)

// What operators say goes to all members at once. Whoever was away hears it by comparing: each node
// compares its table with that of one other member, chosen by chance, once a second.

const (
	// compareEvery is how often a node compares its table with another one's, and how often it is
	// saved at most.
	compareEvery = time.Second
	// calmAfter is how many comparisons in a row may find tables that differ and change nothing.
	// Then each next one waits twice as long, up to calmest.
	calmAfter = 3
	calmest   = time.Minute
	// hearMost is how long a node that starts is unready at most because no other member has told
	// it what operators said.
	hearMost = 3 * time.Second
	// pushAtOnce bounds the members that are told at the same time.
	pushAtOnce = 32
	// saveAgain is when a table that has not changed is saved again. The date in the file must not
	// grow old: see overrides.Table.Load.
	saveAgain = 24 * time.Hour
	// startedTogether is how much earlier than this node another one may have started if all were
	// stopped.
	startedTogether = 5 * time.Minute
)

// steerer keeps a node's table equal to those of others.
type steerer struct {
	table    *overrides.Table
	records  *directory
	policies *policyset.Set
	node     *node.Node
	// query is the node's Ask.
	query peerjson.Asker
	view  func() *members.View
	log   *slog.Logger

	path    string       // "": the table is not saved
	saver   *saver.Saver // nil until start, and without a path
	unsaved atomic.Bool
	// synchronized reports that the node has compared its table with a peer's, or has given up.
	synchronized atomic.Bool
	trials       trialCache

	watchers blockWatchers

	saving sync.Mutex // protects the following fields, and the file
	saved  time.Time  // when the file was written or read; zero: there is none
	// old has the records of a file older than 90 days, until it is known whether the cluster went
	// on without this node.
	old []json.RawMessage
}

func newSteerer(c *Config, startID uint64, log *slog.Logger) (*steerer, error) {
	s := &steerer{log: log}
	s.table = overrides.NewTable(startID, func() {
		s.unsaved.Store(true)
		s.watchers.notify()
	})
	if c.Data == "" {
		return s, nil
	}
	s.path = overrides.Path(c.Data, c.Name)
	now := time.Now()
	n, old, err := s.table.Load(s.path, now)
	s.old = old
	if n > 0 || len(old) > 0 {
		s.saved = now
	}
	if err != nil {
		return nil, fmt.Errorf("--data: %w; move the file away to start without them", err)
	}
	if n > 0 {
		log.Info("loaded overrides and blocks", "records", n, "file", s.path)
	}
	s.unsaved.Store(false)
	return s, nil
}

// start begins to save the table, until stop. The node is there now.
func (s *steerer) start(n *node.Node) {
	s.node, s.query, s.view = n, n.Ask, n.Gossip().View
	if s.path != "" {
		s.saver = saver.Start("overrides and blocks", compareEvery, func(now time.Time, last bool) error {
			return s.save(now, last)
		}, s.log)
	}
}

// run compares the table with those of others, until the node is stopped.
func (s *steerer) run(running context.Context) {
	began := time.Now()
	hearing, cancel := context.WithTimeout(running, hearMost)
	defer cancel()
	heard := wait.Until(hearing, compareEvery/10, s.hear)
	if running.Err() != nil {
		return
	}
	s.begin(began)
	if heard {
		s.renewFile()
	}
	idle, pause := 0, compareEvery
	next, forget := time.NewTimer(pause), time.NewTicker(time.Minute)
	defer next.Stop()
	defer forget.Stop()
	for {
		select {
		case <-running.Done():
			return
		case now := <-forget.C:
			s.table.Forget(now)
			continue
		case <-next.C:
		}
		switch changed, differed, err := s.compare(); {
		case err != nil:
			s.log.Debug("cannot synchronize overrides and blocks", "error", err)
		case differed && !changed:
			idle++
		default:
			idle, pause = 0, compareEvery
		}
		if idle > calmAfter {
			pause = min(2*pause, calmest)
		}
		next.Reset(pause)
	}
}

// hear reports whether this node knows what operators have said: it has compared its table with
// that of another member, or is alone.
func (s *steerer) hear() bool {
	if len(s.others()) == 0 {
		return s.node.Phase() != node.Starting
	}
	changed, differed, err := s.compare()
	return err == nil && (changed || !differed)
}

// begin is called when this node knows what the others know, is alone, or has waited for long
// enough. What an old file has counts if the whole cluster was stopped: nobody can have removed
// anything since. Else the others have what is still in force.
func (s *steerer) begin(began time.Time) {
	s.saving.Lock()
	old := s.old
	s.old = nil
	s.saving.Unlock()
	if len(old) > 0 && s.wentOn(began) {
		s.log.Warn("stored overrides and blocks are older than 90 days", "file", s.path,
			"hint", "those of the other nodes are used instead")
	} else if len(old) > 0 {
		news, err := s.table.Merge(time.Now(), old)
		if err != nil {
			s.log.Error("cannot read some overrides and blocks", "file", s.path, "error", err)
		}
		s.tell(news, s.path)
	}
	s.synchronized.Store(true)
	s.node.SetObstacle(node.CauseSteering, "")
}

// wentOn reports whether another member has run for much longer than this node.
func (s *steerer) wentOn(began time.Time) bool {
	v := s.view()
	return slices.ContainsFunc(v.Members, func(m members.Member) bool {
		return m.Name != v.Self && m.Live() && m.StartID < uint64(began.Add(-startedTogether).UnixNano())
	})
}

// others returns the other members that are there.
func (s *steerer) others() []string { return s.membersThat(members.Member.Live) }

func (s *steerer) membersThat(is func(members.Member) bool) (names []string) {
	v := s.view()
	for _, m := range v.Members {
		if m.Name != v.Self && is(m) {
			names = append(names, m.Name)
		}
	}
	return names
}

// compare makes the table equal to that of one other member, unless all say that theirs are equal
// already. One comparison moves what fits some messages, so there are more until nothing moves.
func (s *steerer) compare() (changed, differed bool, err error) {
	others := slices.DeleteFunc(s.others(), s.node.SaysTheSame)
	if len(others) == 0 {
		return false, false, nil
	}
	with := others[rand.IntN(len(others))]
	for {
		taken := 0 // by the other member
		news, differs, err := s.table.Compare(time.Now(), func(q overrides.Question) (overrides.Reply, error) {
			r, err := s.ask(with, q)
			taken += r.News
			return r, err
		})
		s.tell(news, with)
		moved := len(news) > 0 || taken > 0
		changed, differed = changed || moved, differed || differs
		if err != nil || !moved {
			return changed, differed, err
		}
	}
}

func (s *steerer) ask(member string, q overrides.Question) (r overrides.Reply, err error) {
	return r, s.query.Ask(context.Background(), member, peer.QuerySteering, q, &r, peerjson.MaxValues)
}

// answer answers another member.
func (s *steerer) answer(from peer.Member, q *overrides.Question) (overrides.Reply, error) {
	r, news, err := s.table.Answer(time.Now(), q)
	s.tell(news, from.Name)
	return r, err
}

// tell logs what was news, and applies pushed policies.
func (s *steerer) tell(news []overrides.Record, from string) {
	if len(news) > 0 {
		defer s.policies.Follow(s.table.Policies)
	}
	for i := range news[:min(len(news), 100)] {
		s.logRecord(&news[i], "from", from)
	}
	if len(news) > 100 {
		s.log.Info("operator: more overrides and blocks", "records", len(news)-100, "from", from)
	}
}

func (s *steerer) logRecord(r *overrides.Record, more ...any) {
	what, args := r.Kind, []any{"key", r.Key}
	if r.Kind == overrides.Policies {
		args = []any{"push", r.Push, "files", len(r.Files)}
	}
	if r.Removed {
		what += " removed"
	}
	for _, a := range [][2]string{{"policy", r.Policy}, {"rule", r.Rule}, {"limits", strings.Join(r.Limits, ", ")}, {"author", r.Author}, {"reason", r.Reason}} {
		if a[1] != "" {
			args = append(args, a[0], a[1])
		}
	}
	if r.KeepOthers {
		args = append(args, "keep_others", true)
	}
	if r.Expires > 0 {
		args = append(args, "until", time.UnixMilli(r.Expires).UTC().Format(time.RFC3339))
	}
	s.log.Info("operator: "+what, append(args, more...)...)
}

// Put takes in what an operator says, and tells all members. It returns once those that answer have
// it. The others hear of it by comparing.
func (s *steerer) Put(r overrides.Record) (told overrides.Told, err error) {
	raw, err := s.table.Put(time.Now(), r)
	if err != nil {
		return told, err
	}
	var stored struct {
		Push int64 `json:"push"`
	}
	if err := json.Unmarshal(raw, &stored); err != nil {
		return told, err
	}
	r.Push = stored.Push // pushed policies have their number now
	told.Push = r.Push
	s.logRecord(&r, "from", "this node")
	before := s.policies.Names()
	s.policies.Follow(s.table.Policies)
	told.Refused = refusedChecks(before, s.policies.Names())
	// A member that gossip takes for dead may only have stood still, and still answer its callers.
	others := s.membersThat(func(m members.Member) bool { return m.Live() || m.State == members.Dead })
	replies, errs := make([]overrides.Reply, len(others)), make([]error, len(others))
	wait.All(len(others), pushAtOnce, func(i int) { replies[i], errs[i] = s.ask(others[i], overrides.Push(raw)) })
	for i, err := range errs {
		if err != nil {
			told.Missed = append(told.Missed, others[i])
			s.log.Warn("cannot send operator change to peer", "member", others[i], "error", err,
				"hint", "the peer synchronizes within seconds once it responds again")
			continue
		}
		if !replies[i].Groups {
			told.NoGroups = append(told.NoGroups, others[i])
		}
		if replies[i].Revision < overrides.Revision {
			told.Outdated = append(told.Outdated, others[i])
		}
		news, err := s.table.Merge(time.Now(), replies[i].Records)
		if err != nil {
			s.log.Warn("peer sent an unreadable record", "member", others[i], "error", err)
		}
		s.tell(news, others[i])
	}
	told.Newer = s.table.Newer(raw)
	return told, nil
}

// Page returns a page of the active overrides and blocks.
func (s *steerer) Page(after string, limit int) (overrides.Page, error) {
	return s.table.Page(time.Now(), after, limit)
}

// OfKey returns the active overrides and blocks that have exactly this key.
func (s *steerer) OfKey(key string) []overrides.Record { return s.table.OfKey(time.Now(), key) }

// Find returns what is said of a key and of its groups, the most exact first. blocked is the block
// that denies it, or nil.
func (s *steerer) Find(key string) (list []overrides.Record, blocked *overrides.Record) {
	now := time.Now()
	all := s.records.ofProgram([]byte(key))
	for said := all; said != nil; said = said.Wider {
		if said.Block != nil && said.Block.InForce(now) {
			list = append(list, *said.Block)
		}
		for _, o := range said.Overrides {
			if o.InForce(now) {
				list = append(list, *o.Record)
			}
		}
	}
	return list, all.BlockAt(now)
}

// save writes the table to disk if it has changed, or if the file grows old.
func (s *steerer) save(now time.Time, last bool) error {
	s.saving.Lock()
	defer s.saving.Unlock()
	if len(s.old) > 0 {
		return nil // the file may still be needed
	}
	changed := s.unsaved.Swap(false)
	isOld := !s.saved.IsZero() && now.Sub(s.saved) >= saveAgain
	var err error
	rewritten := true
	switch {
	case isOld, last && (changed || s.table.HasAppended()):
		err = s.table.Save(s.path, now)
	case changed:
		rewritten, err = s.table.SaveChanges(s.path, now)
	default:
		return nil
	}
	if err != nil {
		s.unsaved.Store(true)
		return err
	}
	if rewritten {
		s.saved = now
	}
	return nil
}

// renewFile gives the file today's date, now that the table is known to be the cluster's.
func (s *steerer) renewFile() {
	s.saving.Lock()
	defer s.saving.Unlock()
	if !s.saved.IsZero() {
		s.unsaved.Store(true)
	}
}
