package metrics

import (
	"runtime"
	"time"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/internal/cluster/control"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/sys/socket"
)

// These metrics describe the node's health and activity: checks, counters, partitions, messages,
// leases and files.

func (from *Sources) collectHealth(to scrape) {
	to.withLabels(from.Version, runtime.Version(), from.Node.Name()).metric("info",
		"Always 1. The labels give the Stint version, the Go version and the node name.", true, "version", "go", "node")
	obstacles, causes := from.Node.Obstacles(), map[node.Cause]bool{}
	for _, cause := range node.Causes {
		causes[cause] = false
	}
	for _, o := range obstacles {
		causes[o.Cause] = true
	}
	to.metric("ready",
		"1 if the node is ready for traffic, as /readyz reports.",
		len(obstacles) == 0)
	to.metric("not_ready",
		"1 for each cause that keeps this node from being ready: starting (it is not serving yet, or waits for its partitions), "+
			"seeds (it has not joined the cluster through --join), unreachable (it and the other members cannot reach each other), "+
			"policies (it lacks a policy that other members have), steering (it has not received the overrides and blocks yet) or "+
			"leaving (it is shutting down).",
		causes, "cause")
	to.metric("loop_stall_seconds",
		"Time since the node's event loop, which handles failover and replication, last ran. A few milliseconds are normal.",
		from.Node.Stall())
	to.metric("clock_off_seconds",
		"Clock skew: the largest difference between this node's system clock, the clock that it uses for rate limit windows, and "+
			"the other members' clocks. It can be negative.",
		from.Node.ClockSkew())
	if from.LogDropped != nil {
		to.metric("log_lines_dropped_total", "Log lines dropped because the log consumer was too slow.", from.LogDropped())
	}
}

func (from *Sources) collectNode(to scrape) {
	s := from.Node.Stats()
	decisions := map[string]map[string]uint64{}
	for via, n := range s.Decisions {
		decisions[transport.Via(via).String()] = map[string]uint64{"false": n[0], "true": n[1]}
	}
	to.metric("checks_total",
		"Checks that clients sent to this node. allowed is true or false. via says what decided: holder (the node that has the "+
			"key's counters, the normal case), lease (hits borrowed from the holder), denied-cache (a cached denial, or a block), "+
			"claimed (a holder that took over in a failover less than one window ago), full (--on-full, because there was no room for "+
			"a counter) or unavailable (failure_mode, because no node could decide in time).",
		decisions, "via", "allowed")
	to.metric("forward_retries_total", "Forwarded checks that were retried.", s.Retried)
	to.metric("forward_moved_total",
		"Checks that this node forwarded to a member that no longer held the key's partition. This is normal while nodes join or "+
			"leave.",
		s.Moved)
	to.metric("relays_total",
		"Checks that went to their holder through a third member because the direct link had failed. direction is out (another "+
			"member relayed for this node) or in (this node relayed for another).",
		map[string]uint64{"out": s.Relayed, "in": s.RelayedForOthers}, "direction")
	to.metric("jobs_total",
		"Checks for jobs that clients sent to this node. op is once (a check with an ID, so that a retry does not count again), "+
			"charge (spends hits even beyond the limit), reserve (starts a job), settle (ends it) or renew (extends its concurrency "+
			"slot). result is allowed, denied, repeated (the ID was already counted) or unavailable (no node could decide).",
		s.Jobs, "op", "result")
	to.metric("job_hits_total",
		"Hits of the allowed checks in stint_jobs_total, by the same op. Compare reserve (estimated costs) with settle (actual "+
			"costs) to see how good the estimates are.",
		s.JobHits, "op")
	to.metric("key_pauses_total",
		"Requests to pause a key (checks with pause_ms), which clients send after a 429 from an API that they call. result is "+
			"applied, unavailable (no node could apply it) or unsupported (always 0).",
		s.KeyPauses, "result")
	to.metric("settlements_waiting",
		"Settlements of jobs, and refunds for denied requests, that this node is retrying because the key's holder did not "+
			"respond in time or disappeared.",
		s.EndsWaiting)
	to.metric("settlements_retried_total",
		"Settlements and refunds that have left stint_settlements_waiting. result is delivered (a retry succeeded) or dropped "+
			"(the node gave up, so concurrency slots stay taken until they expire).",
		map[string]uint64{"delivered": s.EndsDelivered, "dropped": s.EndsDropped}, "result")
	to.metric("ids_forgotten_total",
		"Check IDs (idempotency keys) and reservations that were evicted early because a partition had too many. A retried check "+
			"may then count twice, and an evicted reservation stays spent.",
		s.Table.JobsEvicted)

	to.metric("lines", "Counters in memory. A counter is the state of one key under one limit.", s.Table.Entries)
	to.metric("lines_max",
		"Capacity of the counter table: --max-counters, or as many counters as fit in the memory that connections and requests do "+
			"not need.",
		s.Table.Max)
	to.metric("lines_bytes", "Memory allocated for counters, whether in use or not.", s.Table.Bytes)
	to.metric("lines_fill_after_leave",
		"Projected utilization of this node's counter table if a member left now and handed off its counters. "+
			"1 means full. 0 if there are no other members.", s.FillAfterLeave)
	to.metric("lines_expired_total", "Counters removed because all of their hits had expired.", s.Table.Expired)
	to.metric("lines_evicted_total", "Counters evicted early because the table was full. Their hits are lost.", s.Table.Evicted)
	to.metric("lines_left_out_total",
		"Counters received from other nodes, mostly replicas, that were dropped because the table was full.", s.Table.Skipped)
	to.metric("checks_full_total",
		"Checks that --on-full decided, because the counter table was full and no counter could be evicted.",
		s.Table.Full)

	collectPartitions(&s, to)
	collectPeerTraffic(&s, to)

	l := &s.Leases
	to.metric("loans_asked_total",
		"Forwarded checks with which this node also asked the holder for a lease.",
		l.Requested)
	to.metric("loans_total",
		"Leases that this node received (in), or granted as a holder (out).",
		map[string]uint64{"in": l.Leases, "out": s.LeasesGranted}, "direction")
	to.metric("loan_hits_total",
		"Leased hits. As a borrower, this node received them (granted), used them (spent), "+
			"returned them (returned) or failed to return them (lost; they stay spent). As a holder, "+
			"it leased them out (lent) or got them back (took_back).",
		map[string]uint64{
			"granted":   l.Granted,
			"spent":     l.Spent,
			"returned":  l.Returned,
			"lost":      l.Lost,
			"lent":      s.HitsLeased,
			"took_back": s.HitsReturned,
		}, "what")
	to.metric("denials_remembered_total",
		"Denials that this node got from a key's holder and cached. The checks that it then denied from the cache are in "+
			"stint_checks_total, where via is denied-cache.",
		l.Denials)
	to.metric("purse_entries",
		"Entries in this node's lease cache: leases, cached denials, and the request counts by which it detects hot keys.",
		l.Entries)
	to.metric("purse_loans", "Leases that this node currently has.", l.Live)
	to.metric("purse_evicted_total",
		"Leases and cached denials evicted early because the lease cache was full. Evicted leases are returned to the holder.",
		l.Evicted)

	if f := s.Snapshot; f != nil {
		if !f.Saved.IsZero() {
			to.metric("snapshot_age_seconds",
				"Time since the snapshot on disk was last up to date. Absent until there is a snapshot.",
				max(time.Since(f.Saved), 0))
		}
		to.metric("snapshot_bytes", "Size of the last whole snapshot.", f.Bytes)
		to.metric("snapshot_seconds", "Time taken by the last save of the counters.", f.Took)
		to.metric("snapshot_saves_total", "Saves of the counters, as a whole snapshot or to its journal.", f.Saves)
		to.metric("snapshot_failures_total", "Failed attempts to save the counters.", f.Failures)
		to.metric("snapshot_restored_partitions", "Partitions restored from the snapshot at startup.", f.Restored)
		to.metric("snapshot_lost_partitions", "Partitions in the snapshot that could not be restored at startup.", f.Lost)
	}
	if from.HistoryOverflow != nil {
		to.metric("usage_overflows_total",
			"Times that the usage history had more customers than --usage-keys allows. Usage reports are then not exact for every "+
				"customer.",
			from.HistoryOverflow().Count)
	}
	if h := from.HistoryStats(); h != nil {
		if !h.Saved.IsZero() {
			to.metric("usage_saved_age_seconds",
				"Time since the usage history on disk was last up to date. Absent until it has been saved.",
				max(time.Since(h.Saved), 0))
		}
		to.metric("usage_file_bytes", "Size of the usage history file.", h.Bytes)
		to.metric("usage_saves_total", "Writes of the usage history to disk.", h.Saves)
		to.metric("usage_save_failures_total", "Failed attempts to write the usage history.", h.Failures)
	}
}

func collectPartitions(s *node.Stats, to scrape) {
	c := &s.Counts
	to.metric("partitions_held", "Partitions that this node holds and therefore decides checks for.", s.Held)
	to.metric("partitions",
		"Partitions on this node. state is held (this node is the holder), copy (it has a replica), frozen (a handoff is in "+
			"progress), returning (another member took over, and this node is still sending it the hits that it counted) or unsure "+
			"(after a stall, this node is asking the others whether it is still the holder).",
		map[string]int{
			"held":      c.Held,
			"copy":      c.Replicas,
			"frozen":    c.Frozen,
			"returning": c.Returning,
			"unsure":    c.Unsure,
		}, "state")
	to.metric("partitions_away",
		"Partitions that belong on this node (their home), but that another member has not handed off to it yet.",
		c.HomeNotHeld)
	to.metric("partitions_unheld",
		"Partitions that have no holder, as far as this node knows. "+
			"failure_mode decides their checks until a member takes them over.", s.Unheld)
	to.metric("partitions_opened_total",
		"Partitions that this node started to hold, by reason: began (new), handed (handoff), "+
			"copied (failover to a replica), reset (failover without a replica) or resumed (kept after a stall).",
		s.HeldBecause, "why")
	to.metric("partition_resets_total",
		"Partitions whose counters were lost. "+
			"cause is crash (the previous holder was unreachable and there was no replica), "+
			"hash-key (this node adopted the hash key of other nodes) or unknown (always 0).", s.Resets, "cause")
	to.metric("partitions_shut_total",
		"Partitions that this node stopped holding, "+
			"because it handed them off (handed) or another member took them over (claimed).",
		map[string]uint64{"handed": s.HandedOver, "claimed": s.Released - s.HandedOver}, "how")
	to.metric("handoff_seconds_total", "Total time that partitions were frozen during handoffs.", s.FreezeTime)
	to.metric("longest_freeze_seconds",
		"Longest time that a partition was frozen, during a handoff or after a stall.", s.LongestFreeze)
	to.metric("returns_merged_total",
		"Batches of hits that this node received from a partition's former holder and added to its counters, as happens when a "+
			"network partition heals.",
		s.Merges)
	to.metric("fair_memory_refused_total",
		"Checks under a fair limit for which there was no memory to track one more tenant. The limit stays exact, but is divided "+
			"less fairly.",
		s.Table.TenantsRefused)
	to.metric("job_memory_refused_total",
		"Times that there was no memory to track the reservations of a token bucket. Jobs that overlap and cost less than they "+
			"reserved may then be refunded too little.",
		s.Table.HistoriesRefused)
	to.metric("waiters",
		"Requests that are queued until a limit has room, for the keys that this node holds. A request that waits for two limits "+
			"counts twice.",
		s.Table.Waiters)
	to.metric("waiters_woken_total",
		"Queued requests whose turn came early, because a concurrency slot was released, hits were refunded or another request "+
			"left the queue.",
		s.Table.Wakes)
	to.metric("waiters_refused_total",
		"Requests that could not be queued, because too many were already waiting at the port or at the key's holder.",
		s.Table.WaitersRefused)
	to.metric("region_race_denials_total",
		"Checks that were told to retry shortly although their limit had a little room left, because other regions were spending "+
			"the same limit and might have used that room already.",
		s.Table.RaceDenials)
	to.metric("histories_folded_total",
		"Times that this node merged two old sets of a partition's counters. Each failover starts a new set, and a partition "+
			"keeps four. It rises after repeated failovers.",
		s.Table.Compacted)
	to.metric("backup_pending",
		"Partitions with fewer complete replicas than --replicas requires. Their counters may be lost if this node crashes now. "+
			"It is 0 on a node without a live peer.",
		c.UnderReplicated)
	to.metric("backup_lag_seconds",
		"Replication lag: the age of the oldest change that no other member has acknowledged.", s.ReplicationLag)
	to.metric("lines_sent_total",
		"Counters sent to other members for replication, in handoffs, or to a new holder after a failover.", s.EntriesSent)
	to.metric("wakes_total",
		"Times that this node stalled for so long that other members could have taken over its partitions. After each stall, it "+
			"asks them before it decides checks again.",
		s.Pauses)
	to.metric("checks_extended_total",
		"Checks that got extra time because this node stalled while they waited. Otherwise they would have timed out, and failed "+
			"open or closed.",
		s.Extended)
	to.metric("timeout_factor",
		"What the timeouts between nodes are multiplied by, on top of --patience: 1, or up to 8 while a member is short of CPU.",
		s.TimeoutFactor)
	to.metric("abandoned_total",
		"Requests and connections that were not served, because their callers had given up before this node read them. "+
			"They spend nothing, but their charges, refunds and pauses apply. It includes the gRPC calls that were refused unread in a flood.",
		socket.Abandoned.Load())
	to.metric("stopped_seconds_total", "Total time that this node was stalled.", s.PausedFor)
	to.metric("split_members",
		"Members in the cluster's roster (whole), and members that this node can reach (visible). "+
			"The two are equal unless a member is missing.", map[string]int{"whole": s.Whole, "visible": s.Visible}, "which")
}

// collectPeerTraffic reports the control messages between members, and the batches of checks.
func collectPeerTraffic(s *node.Stats, to scrape) {
	kinds := map[string]map[string]uint64{}
	lost := map[string]uint64{"full": 0, "inbox": s.Control.InboxFull.Load(), "bad": s.Control.Bad.Load(), "undelivered": 0}
	for _, k := range control.Kinds() {
		kinds[k.String()] = map[string]uint64{"out": s.Control.Out[k].Load(), "in": s.Control.In[k].Load()}
		lost["full"] += s.Control.Full[k].Load()
	}
	for name, p := range s.Peers {
		lost["undelivered"] += p.Undelivered.Load()
		to := to.withLabels(name)
		to.metric("peer_batches_total", "Batches of checks sent to a peer.", p.Batches.Load(), "peer")
		to.metric("peer_asks_total", "Checks forwarded to a peer.", p.Checks.Load(), "peer")
		to.metric("peer_asks_folded_total",
			"Always 0, and kept for compatibility.", 0, "peer")
		to.metric("peer_asks_failed_total",
			"Forwarded checks that got no response. cause is expired (the deadline passed), "+
				"shed (the queue was too long) or failed (the peer or the connection failed).", map[string]uint64{
				"expired": p.Expired.Load(),
				"shed":    p.Shed.Load(),
				"failed":  p.Failed.Load(),
			}, "peer", "cause")
		to.metric("peer_batch_retries_total", "Batches retried because their connection failed.", p.Retries.Load(), "peer")
		to.metric("peer_resends_total",
			"Batches and control messages sent again over another connection because the response was late, "+
				"usually after packet loss.", p.Resends.Load(), "peer")
		to.metric("peer_round_trip_seconds",
			"Network round-trip time to a peer: the shortest one measured in the last few seconds.",
			p.RoundTrip, "peer")
		upTo, all, seconds := p.Latency.Sums()
		to.metric("peer_answer_seconds", "Round-trip time of a batch of checks forwarded to a peer.",
			histogram{upTo, all, seconds}, "peer")
		to.metric("peer_healthy", "1 if the connection to the peer is healthy.", p.Healthy, "peer")
	}
	to.metric("mail_total",
		"Control messages that this node received (direction is in) or sent (out). kind is the message type in the protocol "+
			"between nodes, such as alive for a heartbeat or flip for a handoff.",
		kinds, "kind", "direction")
	relayed := s.RelayedControl
	to.metric("control_relayed_total",
		"Control messages that went through a third member because the direct link had failed. action is sent or received (this "+
			"node was one end), passed (it was the third member) or dropped (it could not relay the message).",
		map[string]uint64{"sent": relayed.Sent, "received": relayed.Received, "passed": relayed.Passed, "dropped": relayed.Dropped},
		"action")
	to.metric("mail_lost_total",
		"Control messages dropped. cause is full (the send queue was full), inbox (the receive queue was full), bad (malformed) "+
			"or undelivered (sending failed; this counts packets, which can have several messages).",
		lost, "cause")
}
