package hold

import "time"

// The voter's side of a claim. VerdictPromise binds the voter: for Timers.PromiseTime it neither
// claims the partition nor promises it to another claimer. So two claimers cannot both win.

// A promise binds this node to one claimer. The zero promise binds it to nobody.
type promise struct {
	claimer     Peer
	request     *ClaimRequest // nil: this node has nominated the claimer
	epoch       uint64        // that the claimer wants
	floorBefore uint64        // this node's floor before the request, for the reply
	// probe is the ID of the Probe that must end before the reply; 0: the reply was sent.
	probe     uint64
	madeAt    time.Duration // when the request came
	repliedAt time.Duration // later than madeAt if this node probed the target first
	until     time.Duration
}

// A released identifies a round whose Release has overtaken its ClaimRequest. A promise to that
// round would make all other claimers wait.
type released struct{ startID, epoch uint64 }

// onClaimRequest replies to a claimer, at once or after probing the target.
func (m *Machine) onClaimRequest(from Peer, req *ClaimRequest) {
	i := req.Partition()
	p := &m.partitions[i]
	target, floor := req.Target, p.floor
	reply := func(v Verdict, claimer string) { m.replyToClaim(i, from, req, v, floor, claimer) }
	if !m.mayHold {
		reply(VerdictPromise, "") // a starting node neither holds nor claims anything
		return
	}

	// Does this node know the holder?
	ownHold := target.StartID == from.StartID // the claimer was paused, and asks about its own hold
	switch {
	case p.holding() && (p.hold.Compare(target) > 0 || (p.hold == target && !ownHold)):
		reply(VerdictHold, "")
		return
	case target.less(p.hold):
		reply(VerdictKnows, "")
		return
	}

	// Does another member claim the partition, or this node itself?
	if c := p.claim; c != nil {
		if c.target.StartID == from.StartID {
			m.endClaim(i) // the target of this node's round is alive: it sent the request
		} else if m.ruleEnabled(RulePromise) {
			if m.self.Name < from.Name {
				reply(VerdictBusy, m.self.Name)
				return
			}
			m.retryClaim(i, m.timers.ClaimRetry)
		}
	}
	if p.nextClaimAt > m.now {
		m.giveWayTo(p, from.Name)
	}
	if p.promise.until > m.now && p.promise.claimer.StartID != from.StartID && m.ruleEnabled(RulePromise) {
		reply(VerdictBusy, p.promise.claimer.Name)
		return
	}
	if p.released == (released{from.StartID, req.Epoch}) {
		reply(VerdictBusy, "")
		return
	}

	// Promise the partition to the claimer. But first find out whether this node reaches the target.
	p.promise = promise{
		claimer: from, request: req, epoch: req.Epoch, floorBefore: floor,
		madeAt: m.now, repliedAt: m.now, until: m.now + m.timersAt[max(req.Scale, m.patience.scale)].PromiseTime,
	}
	p.floor = max(p.floor, req.Epoch)
	targetIsInvolved := ownHold || target.Holder == from.Name || target.Holder == m.self.Name
	if !target.Known() || targetIsInvolved || m.hasEnded(target) || !m.ruleEnabled(RuleProbeTarget) {
		reply(VerdictPromise, "")
		return
	}
	if m.now >= m.probeDeadline(target.Holder, m.now, max(req.Scale, m.patience.scale)) {
		reply(VerdictPromise, "") // the target has already missed its heartbeats
		return
	}
	m.lastNumber++
	p.promise.probe = m.lastNumber
	m.timersNeeded.add(i)
	m.send(target.Holder, &Probe{PartitionID(i), m.lastNumber, target, req.Epoch})
}

func (m *Machine) replyToClaim(i int, to Peer, req *ClaimRequest, v Verdict, floor uint64, by string) {
	p := &m.partitions[i]
	reply := &ClaimReply{
		PartitionID: PartitionID(i), Round: req.Round, Verdict: v,
		Hold: p.hold, Floor: floor, Claimer: by, Replica: p.replica,
	}
	if !p.holding() {
		reply.Version = p.version
	}
	m.send(to.Name, reply)
}

// reportNewerReplica tells the claimer that has this node's promise about an update that arrived
// after the promise. The holder is alive, but the claimer does not reach it. Without this, the
// claimer could start from an older replica.
func (m *Machine) reportNewerReplica(i int) {
	p := &m.partitions[i]
	if q := &p.promise; q.until > m.now && q.probe == 0 && q.request != nil {
		m.replyToClaim(i, q.claimer, q.request, VerdictPromise, p.floor, "")
	}
}

// endProbe replies to the ClaimRequest that waited for the probe. denied is the target, if it has
// replied that it does not decide.
func (m *Machine) endProbe(i int, v Verdict, denied string) {
	p := &m.partitions[i]
	q := &p.promise
	q.probe, q.repliedAt = 0, m.now
	if (v == VerdictPromise || v == VerdictReach) && q.request.Target.less(p.hold) {
		v, denied = VerdictKnows, ""
	}
	m.replyToClaim(i, q.claimer, q.request, v, q.floorBefore, denied)
	if v != VerdictPromise && m.ruleEnabled(RuleReachIsNoPromise) {
		// Otherwise reportNewerReplica would send a promise, and the claimer would win with it if
		// this reply is lost.
		p.promise = promise{}
	}
}

// probeTimedOut replies to the ClaimRequest although the target has not replied to the probe. If the
// target has been in contact since, only a packet was lost, and the claimer must ask again. A target
// that sends but accepts nothing stops deciding after a while (liveness.go).
func (m *Machine) probeTimedOut(i int) {
	q := &m.partitions[i].promise
	target := m.peers.byName[q.request.Target.Holder]
	inContact := target != nil && target.StartID == q.request.Target.StartID &&
		(max(target.packetArrivedAt, target.packetAcceptedAt) > q.madeAt || m.hearsForClaimer(q.request.Target)) &&
		m.now-target.packetAcceptedAt < m.deafHolderStopsAfter()
	// A claimer that has not got the target's request for patience must wait as long as this node would.
	mayBeSlow := q.request.Scale < m.patience.scale && m.now < m.probeDeadline(q.request.Target.Holder, q.madeAt, m.patience.scale)
	if mayBeSlow {
		m.Doubt(q.request.Target.Holder) // its silence counts only while it is watched
	}
	if mayBeSlow || (inContact && m.ruleEnabled(RuleVoterHearsHolder)) {
		m.endProbe(i, VerdictBusy, "")
		return
	}
	m.endProbe(i, VerdictPromise, "")
}

// hearsForClaimer reports whether the target of a claim has not missed a heartbeat here, in a large cluster.
// The claimer may get no heartbeats from it, and so cannot tell a deaf holder from a dead one.
func (m *Machine) hearsForClaimer(target Hold) bool {
	member := m.peers.byName[target.Holder]
	if !m.isLarge() || member == nil || member.StartID != target.StartID {
		return false
	}
	return member.packetArrivedAt != 0 && m.now-member.packetArrivedAt < m.cfg.Timers.RoundTimeout<<m.patience.scale+m.slack(member)
}

// onProbe tells a voter whether this node still decides. If it does not, it also refuses any later
// handoff under an epoch that low.
func (m *Machine) onProbe(from Peer, probe *Probe) {
	i := probe.Partition()
	p := &m.partitions[i]
	decides := m.mayHold && p.holding() && p.hold.StartID == m.self.StartID &&
		probe.Target.StartID == m.self.StartID && p.hold.Compare(probe.Target) >= 0
	if !decides && m.mayHold {
		p.floor = max(p.floor, probe.Epoch)
	}
	m.send(from.Name, &ProbeReply{PartitionID(i), probe.ID, decides, p.claim != nil, p.hold})
}

func (m *Machine) onProbeReply(from Peer, reply *ProbeReply) {
	i := reply.Partition()
	p := &m.partitions[i]
	if p.promise.probe == 0 || p.promise.probe != reply.ID {
		return
	}
	switch target := p.promise.request.Target; {
	case from.StartID != target.StartID:
		m.endProbe(i, VerdictPromise, "") // another run of the member replied, so the target has ended
	case reply.Decides:
		m.endProbe(i, VerdictReach, "")
	case target.less(reply.Hold):
		m.endProbe(i, VerdictKnows, "")
	case reply.Claiming:
		m.endProbe(i, VerdictBusy, "")
	default:
		m.endProbe(i, VerdictPromise, target.Holder)
	}
}

func (m *Machine) onRelease(from Peer, msg *Release) {
	p := &m.partitions[msg.Partition()]
	if p.promise.claimer.StartID == from.StartID && p.promise.epoch == msg.Epoch {
		p.promise = promise{}
	} else {
		p.released = released{from.StartID, msg.Epoch}
	}
}
