package server

import (
	"errors"
	"io"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/snapshot"
	"github.com/stint-limiter/stint/node/internal/lifecycle"
	"github.com/stint-limiter/stint/node/internal/state/knownrules"
	"github.com/stint-limiter/stint/node/internal/sys/datafile"
	"github.com/stint-limiter/stint/node/internal/usage/gaps"
)

// partsOf returns the parts of a node. They start from the top down. They hand over from the bottom up, and then stop
// from the bottom up: see package lifecycle.
//
// A part's component exists only once the part has started, so each function looks it up when it is called.
func partsOf(s *Server) []lifecycle.Part {
	c := &s.c
	hasData := c.Data != ""
	// The parts that hand over before the counters get small shares of this time, because the counters matter most.
	handoffTime := c.handoffTime()
	var missingTables *gaps.MissingTables

	return []lifecycle.Part{
		{
			Name:  "data directory",
			IsOff: !hasData,
			Start: func() (err error) {
				s.dataDir, err = c.openData(s.parts.Stores())
				return err
			},
			Stop: stops(func(*lifecycle.Shutdown) {
				if s.node == nil { // otherwise the lock has passed to the node, and from there perhaps to its successor
					snapshot.Release(c.Data, c.Name)
				}
			}),
		},
		{
			Name: "telemetry",
			Start: func() (err error) {
				s.telemetry, err = c.newTelemetry()
				return err
			},
			Stop: func(*lifecycle.Shutdown) error { return s.telemetry.close() },
		},
		{
			Name: "background tasks",
			Stop: stops(func(stop *lifecycle.Shutdown) { awaitTasks(stop, s.tasks, s.log) }),
		},
		{
			// These may outlast the node.
			Name: "last responses",
			Stop: func(stop *lifecycle.Shutdown) error { return s.overtime.awaitResponses(stop) },
		},
		{
			Name:  "budgets",
			Start: starts(s.planBudgets),
		},
		{
			Name:  "listeners",
			IsOff: c.NoNetwork,
			Start: func() (err error) {
				if s.listeners, err = c.listenAfterPredecessor(); err == nil {
					s.access.warn(c.Log)
				}
				return err
			},
			Stop: stops(func(*lifecycle.Shutdown) { s.listeners.close() }),
		},
		{
			Name:   "tables from URLs",
			Start:  starts(s.openTables),
			Stop:   stops(func(stop *lifecycle.Shutdown) { s.tables.Shutdown(stop.Context()) }),
			Stores: []lifecycle.Store{{File: datafile.Tables, Failure: func() error { return s.tables.SaveFailure() }}},
		},
		{
			Name:  "fetching of JWT keys",
			Start: starts(s.startTokens),
			Stop:  stops(func(*lifecycle.Shutdown) { s.tokens.Close() }),
		},
		{
			// It opens with the other ports, but responds to health checks until the node has left.
			Name:  "admin port",
			IsOff: c.NoNetwork,
			Stop: func(stop *lifecycle.Shutdown) error {
				if s.admin == nil {
					return nil
				}
				return s.admin.Shutdown(stop.Context())
			},
		},
		{
			Name: "stored state",
			Start: func() error {
				s.startID = newStartID(c.Name, time.Now())
				if err := s.loadOperatorState(s.startID); err != nil {
					return err
				}
				s.inspectData()
				return nil
			},
		},
		{
			// Once it has stopped, the next process may read the files. So all parts that write one stand below it.
			Name:  "counters",
			Start: s.startNode,
			HandOver: func(stop *lifecycle.Shutdown) error {
				return errors.Join(s.overtime.awaitSettlements(stop), s.node.Leave(stop.Context()), s.node.LeaveLoss())
			},
			Stop:       func(*lifecycle.Shutdown) error { return s.overtime.closeNode() },
			Checkpoint: s.saveCounters,
			Stores: []lifecycle.Store{
				{
					File:      datafile.Snapshot,
					Failure:   func() error { return s.node.SnapshotSaveFailure() },
					Unsaved:   func() error { return errors.Join(s.node.LeaveLoss(), s.node.FinalSnapshotError()) },
					Flush:     func() error { return s.node.SaveSnapshot() },
					HasData:   c.hasCountersOf,
					MergeOnce: func(name string) { s.node.MergeSnapshot(name) },
				},
				{File: datafile.Roster, Failure: func() error { return s.node.RosterSaveFailure() }},
			},
		},
		{
			Name:  "record of the files",
			IsOff: !hasData,
			Stop: stops(func(stop *lifecycle.Shutdown) {
				s.rememberFiles(stop.Context())
				s.markUnsavedFiles(stop)
			}),
			Stores: []lifecycle.Store{{File: datafile.Record}},
		},
		{
			Name:   "JWT keys",
			Start:  starts(func() { s.keys.Start(s.node.Query, s.manager.LivePeers) }),
			Stop:   stops(func(*lifecycle.Shutdown) { s.keys.Stop() }),
			Stores: []lifecycle.Store{{File: datafile.Keys, Failure: func() error { return s.keys.SaveFailure() }}},
		},
		{
			// Peers can change the table until their port has stopped.
			Name: "overrides",
			Start: starts(func() {
				s.manager.Start(s.node)
				if !c.NoNetwork {
					s.node.SetObstacle(node.CauseOverrides, "this node has not yet synchronized overrides and blocks with its peers")
				}
			}),
			Stop: stops(func(*lifecycle.Shutdown) { s.manager.Stop() }),
			Stores: []lifecycle.Store{{
				File:    datafile.Overrides,
				Failure: func() error { return s.manager.SaveFailure() },
				Unsaved: func() error { return s.manager.SaveFailure() },
				Flush:   func() error { return s.manager.Flush() },
				HasData: c.hasOverridesOf,
				Merge:   func(name string) error { return s.manager.MergeFile(datafile.Overrides.Path(c.Data, name)) },
				Apply: func(dir, name string) error {
					if err := s.manager.ApplyFile(s.tasks.Running, datafile.Overrides.Path(dir, name)); err != nil {
						return err
					}
					return s.manager.SaveNow()
				},
			}},
		},
		{
			Name:  "peer port",
			IsOff: c.NoNetwork,
			Stop:  func(stop *lifecycle.Shutdown) error { return s.peers.Shutdown(stop.Context()) },
		},
		{
			Name: "checker",
			Start: starts(func() {
				s.policies.Subscribe(s.followPolicies)
				s.joinRegions()
				s.startChecker()
			}),
		},
		{
			Name:     "webhook events",
			Start:    starts(func() { s.notifier.Start(s.node, s.node.Gossip().View) }),
			HandOver: stops(func(stop *lifecycle.Shutdown) { s.notifier.HandOver(stop.Context()) }),
			Stores: []lifecycle.Store{
				{File: datafile.Events, Failure: func() error { return s.notifier.SaveFailure() }},
				{File: datafile.Undelivered},
			},
		},
		{
			Name:  "usage history",
			Start: starts(s.startHistory),
			HandOver: stops(func(stop *lifecycle.Shutdown) {
				due := time.Now().Add(handoffTime / 2)
				s.history.HandOver(time.Until(due))
				// A large history must not use up the time in which the counters are handed off.
				deadline := stop.Deadline().Add(max(time.Since(due), 0))
				stop.SetDeadline(deadline)
				stop.Go(func() error { return s.history.Stop(time.Until(deadline)) })
			}),
			StartCheckpoint: func() { s.history.Checkpoint() },
			Stores: []lifecycle.Store{{
				File:    datafile.Usage,
				Failure: func() error { return s.history.SaveFailure() },
				Unsaved: func() error { return s.history.Unsaved() },
				Flush:   func() error { return s.history.Flush() },
				Copy:    func(begin func(size int64) (io.Writer, error)) error { return s.history.CopyFile(begin) },
				HasData: c.hasUsageOf,
				Merge:   func(name string) error { return s.history.Import(c.Data, name) },
				Apply:   func(dir, name string) error { return s.history.Import(dir, name) },
			}, {
				File: datafile.UsageJournal, // the functions of datafile.Usage cover it
			}},
		},
		{
			Name:  "recent denials",
			Start: starts(s.startDenials),
			HandOver: stops(func(stop *lifecycle.Shutdown) {
				stop.Go(func() error {
					s.denials.Stop()
					return nil
				})
				s.denials.HandOver(stop.Within(handoffTime / 8))
			}),
			Stores: []lifecycle.Store{{
				File:    datafile.Denials,
				Failure: func() error { return s.denials.SaveFailure() },
				Copy:    func(begin func(size int64) (io.Writer, error)) error { return s.denials.CopyFile(begin) },
			}},
		},
		{
			Name:     "ends of earlier requests",
			Start:    starts(s.openLateEnds),
			HandOver: stops(func(stop *lifecycle.Shutdown) { s.inbox.Close(stop.Within(handoffTime / 8)) }),
			Stores:   []lifecycle.Store{{File: datafile.Ends, Unsaved: func() error { return s.overtime.unsaved }}},
		},
		{
			Name:   "doors",
			Start:  starts(s.openDoors),
			Stores: []lifecycle.Store{{File: datafile.Requests, MergeOnce: func(string) { s.requests.resume() }}},
		},
		{
			Name:     "requests that gateways give up",
			Start:    starts(func() { s.givenUp.Watch(s.tasks) }),
			HandOver: stops(func(*lifecycle.Shutdown) { s.givenUp.Record() }),
		},
		{
			Name: "requests that lack a table",
			Start: starts(func() {
				missingTables = &gaps.MissingTables{History: s.history, Policies: s.policies.All, HasRefusedTable: s.policies.HasRefusedTable}
				missingTables.Watch(s.tasks)
			}),
			HandOver: stops(func(*lifecycle.Shutdown) { missingTables.Record() }),
		},
		{
			Name:     "review of rejected tokens",
			Start:    starts(func() { s.tasks.Go(func() { s.keys.Run(s.tasks.Running) }) }),
			HandOver: stops(func(stop *lifecycle.Shutdown) { s.keys.ReviewLast(stop.Context(), handoffTime/4) }),
		},
		{
			Name:     "links to other regions",
			IsOff:    len(c.otherRegions) == 0,
			Start:    starts(func() { s.regions.Start(s.history) }),
			HandOver: stops(func(*lifecycle.Shutdown) { s.regions.HandOver(handoffTime / 4) }),
			Stores:   []lifecycle.Store{{File: datafile.Regions}},
		},
		{
			// These read the stores, so all parts that have one stand above.
			Name:  "watchers",
			Start: starts(s.startWatchers),
		},
		{
			Name:  "forwarded requests",
			IsOff: c.NoNetwork,
			Start: starts(func() {
				s.saveRandomHashKey()
				s.openPortal()
				s.openProxy()
			}),
			HandOver: func(stop *lifecycle.Shutdown) error { return s.overtime.awaitRecords(stop) },
		},
		{
			Name:     "rules of programs",
			Start:    starts(func() { s.tasks.Every(knownrules.RecordEvery, s.sentRules.recordIfSynchronized) }),
			HandOver: stops(func(stop *lifecycle.Shutdown) { s.sentRules.handOver(stop.Context(), handoffTime/8) }),
		},
		{
			Name:  "start without a network",
			IsOff: !c.NoNetwork,
			Start: starts(s.awaitLoneStart),
		},
		{
			Name:  "health",
			Start: starts(s.watchHealth),
		},
		{
			Name:     "ports",
			IsOff:    c.NoNetwork,
			Start:    starts(s.open),
			HandOver: func(stop *lifecycle.Shutdown) error { return s.clients.finish(stop) },
		},
		{
			Name: "readiness",
			HandOver: stops(func(*lifecycle.Shutdown) {
				s.node.Drain()
				s.overtime.announceStop()
			}),
		},
	}
}

// starts returns a Part.Start that cannot fail.
func starts(start func()) func() error {
	return func() error {
		start()
		return nil
	}
}

// stops returns a Part.HandOver or a Part.Stop that has nothing to report.
func stops(step func(*lifecycle.Shutdown)) func(*lifecycle.Shutdown) error {
	return func(stop *lifecycle.Shutdown) error {
		step(stop)
		return nil
	}
}
