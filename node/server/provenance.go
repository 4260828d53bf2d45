package server

import (
	"cmp"
	"context"
	"errors"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"
	"sync"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/cluster/provenance"
	"github.com/stint-limiter/stint/node/internal/cluster/roster"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/command/manage"
	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/node/internal/usage/historyservice"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

// This file tells package provenance what data the node has, and acts on its verdict.

const (
	// firstUsePoll is how often a node checks whether it has data, and at first what that is.
	firstUsePoll = 100 * time.Millisecond
	// servicePoll is how often it does the latter later on.
	servicePoll = time.Second
	// recallTime is how long a cluster may take to call a member that has restarted without --join and without its files.
	recallTime = 30 * time.Second
)

// joinEntries returns datadir.Node.Join. Unlike the seeds, it includes this node, so all members have the same.
func (c *Config) joinEntries() (entries []string) {
	if seeds, _ := c.seeds(); len(seeds) == 0 { // Start has reported the error
		return nil
	}
	for _, entry := range c.Join {
		if entry == "" {
			continue
		}
		host, port, err := net.SplitHostPort(entry)
		if err != nil {
			host, port = strings.Trim(entry, "[]"), strconv.Itoa(c.Port+GossipOffset)
		}
		entries = append(entries, net.JoinHostPort(members.QualifyHost(host), port))
	}
	slices.Sort(entries)
	return slices.Compact(entries)
}

// storedRoster returns what applies of the roster under Config.Data.
func (s *Server) storedRoster() roster.Stored {
	stored := roster.Peek(s.c.Data, s.c.Name)
	if s.dataDir.Past().IsNewcomer {
		return stored.Moved()
	}
	return stored
}

// storedData describes the files under Config.Data. The operator's state must be loaded.
func (s *Server) storedData() provenance.State {
	c := &s.c
	last, _ := s.dataDir.LastUsage()
	usageOf := cmp.Or(last.Node, c.Name)
	if c.Data == "" || !(s.manager.HasChanges() || c.hasCountersOf(c.Name) || c.hasUsageOf(usageOf)) {
		return provenance.State{Content: provenance.Empty}
	}
	past := s.dataDir.Past()
	// Without a cluster ID, a key that does not follow from the secret is the only sign of another past.
	h, hasKey := c.storedHashKey(c.Name)
	hasOtherKey := hasKey && len(c.Secret) > 0 && h.Key != hashkey.Derive(c.Secret) && s.storedRoster().Cluster == 0
	hasEdits := s.manager.State().HasEdits()
	wasMeantToJoin := past.WasMeantToJoin && (hasEdits || hasOtherKey)
	if !past.IsNewcomer && !hasOtherKey && !wasMeantToJoin {
		return provenance.State{Origin: past.Origin, Content: provenance.Used}
	}
	traffic := usagehistory.FileTraffic(c.Data, usageOf, time.Now().Add(-provenance.Recent))
	data := provenance.State{
		Origin:   cmp.Or(past.Origin, traffic.FirstRun, s.startID),
		Content:  provenance.Unchecked,
		Tenure:   provenance.TenureOf(traffic.Requests, traffic.Busy),
		HasEdits: hasEdits,

		WasMeantToJoin: wasMeantToJoin,
	}
	if !past.IsNewcomer && hasOtherKey {
		data.Origin = h.HashKey
	}
	return data
}

func (c *Config) hasCountersOf(name string) bool {
	return snapshot.HasEntries(snapshot.Path(c.Data, name), time.Now())
}

func (c *Config) hasUsageOf(name string) bool { return usagehistory.FileHasUsage(c.Data, name) }

func (c *Config) hasOverridesOf(name string) bool {
	stored := state.New(replica.Config{}, nil)
	_, stale, err := stored.Load(replica.Path(c.Data, name), time.Now())
	return err != nil || len(stale) > 0 || stored.HasChanges(time.Now())
}

func (s *Server) isDataUnchecked() bool {
	return s.members != nil && s.members.Provenance().Content == provenance.Unchecked
}

func (s *Server) isMergingWith(peer string) bool {
	return s.members != nil && s.members.IsMergingWith(peer)
}

// dataGossip tells the members once this node has data, and then how much it has served.
type dataGossip struct {
	c       *Config
	members *members.Members
	node    *node.Node
	manager *manage.Manager
	history *historyservice.Service
}

func (s *dataGossip) run(running context.Context, isStandalone bool) {
	began := time.Now()
	hasData := func() bool {
		// The checks that a node has got while it was waiting to join are in its usage, but it has not served them.
		hasDecidedUsage := s.history.HasUsage() && s.node.Decided() > 0
		return s.members.Provenance().Content != provenance.Empty || s.node.HasCounters() || s.manager.HasChanges() || hasDecidedUsage
	}
	var edits editsWatch
	var noting sync.Mutex // so that an earlier reading never replaces a later one
	noteData := func() (hasEdits bool) {
		noting.Lock()
		defer noting.Unlock()
		hasEdits = edits.hasAny(s.manager.State())
		s.members.NoteData(s.tenure(), hasEdits)
		return hasEdits
	}
	s.members.NoteDataInJoins(func() {
		if hasData() {
			noteData()
		}
	})
	if !wait.Until(running, firstUsePoll, hasData) {
		return
	}
	for firstUse := time.Now(); ; {
		self := s.members.Provenance()
		hasEdits := noteData()
		isMeantToBeAlone := isStandalone && time.Since(began) > recallTime
		if s.c.Data != "" && self.IsServing && (hasEdits || isMeantToBeAlone) {
			s.members.BecomeOrigin()
		}
		if self.Tenure == provenance.Long && self.IsEstablished {
			return // nothing can change a verdict any more
		}
		pause := firstUsePoll
		if time.Since(firstUse) > recallTime {
			pause = servicePoll
		}
		select {
		case <-wait.Next(pause):
		case <-running.Done():
			return
		}
	}
}

func (s *dataGossip) tenure() provenance.Tenure {
	traffic, isKnown := s.history.Traffic(time.Now().Add(-provenance.Recent))
	if !isKnown {
		return provenance.Unknown
	}
	return provenance.TenureOf(traffic.Requests, traffic.Busy)
}

// An editsWatch reads the state only when it has changed.
type editsWatch struct {
	checksum uint64
	hasEdits bool
}

func (w *editsWatch) hasAny(t *state.State) bool {
	if checksum := t.Checksum(); checksum != w.checksum {
		w.checksum, w.hasEdits = checksum, t.HasEdits()
	}
	return w.hasEdits
}

// recordPlace stores to which cluster the files belong by now.
func (s *Server) recordPlace() {
	if s.members == nil {
		return
	}
	self := s.members.Provenance()
	if self.WasMeantToJoin { // the next start knows that from the record's --join
		self.Origin = 0
	}
	s.dataDir.Settle(s.members.View().Cluster, self.Origin)
}

// prepareRestart returns a fatal error of gossip as ErrStartAgain, if it can make the next start succeed.
func (s *Server) prepareRestart(fatal error) error {
	verdict, is := errors.AsType[*members.SetAsideError](fatal)
	if !is {
		return recordLaterStart(s.c.Name, fatal)
	}
	if err := s.dataDir.SetAsideAtNextStart(s.sides.planAside(verdict)); err != nil {
		return fmt.Errorf("%w; start with an empty --data, because they cannot be set aside: %w", fatal, err)
	}
	return taggedError{fatal, ErrStartAgain}
}
