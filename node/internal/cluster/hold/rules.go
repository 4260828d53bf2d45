package hold

// Rules is a set of rules of the protocol. Config.Disabled turns some of them off, so that a test
// can show what breaks without them.
type Rules uint32

const (
	RuleStartID       Rules = 1 << iota // a known name with a new start ID means a crash and a join
	RuleAskFirst                        // poll all members before a claim
	RuleProbeTarget                     // a voter probes the target of the claim
	RulePromise                         // a voter neither claims nor helps another claimer for a while
	RuleAskAfterPause                   // a paused node confirms its holds before it decides again
	RuleStepDown                        // a holder that learns of a higher hold stops deciding
	RuleFreeze                          // no member decides between a Handoff and its reply
	// after a Handoff without a reply, the sender claims instead of resuming
	RuleClaimBack
	RuleKeepStaleReplica     // the old replica stays until the new one is complete
	RuleNewestReplicaClaims  // the member with the newest replica becomes the holder
	RuleResendUnacknowledged // changes without an acknowledgement are sent again
	RuleFullSyncFirst        // a new replica starts with a full sync
	RuleAnnounceReplica      // the holder announces its replica, and every round polls it
	// a hold that was only offered in a Handoff is not known to be installed
	RuleInFlightIsNoFact
	RuleEpochFloor       // a refused epoch stays refused
	RuleHomeAgrees       // only a member whose own ring makes it the home takes a handoff
	RuleTrustFoundHolder // no new round right after one that found the holder
	// returned entries stay as a replica, and the next holder gets them again
	RuleKeepReturnedEntries
	RuleAwaitLeases      // a handoff waits until leases are returned
	RulePresence         // a silent member is not assumed to be gone: see liveness.go
	RuleFirstEpoch       // only a node that started alone claims epoch 1
	RuleMeasureRoundTrip // the timers follow the measured round-trip time: see latency.go
	// with two replicas, a claimer that has found no current replica waits for all voters
	RuleAwaitSecondReplica
	RuleReachIsNoPromise // a voter that reaches the holder promises nothing in that round
	RuleVoterHearsHolder // a probe without a reply is no reason to promise while the holder is in contact
	RulePatience         // timeouts adapt to a shortage of CPU: see patience.go
	RuleAwaitGrants      // a node tolerates longer stalls only when the members have agreed
	// a node that has just started or resumed waits for members that may be tolerant without its grant
	RulePatientAfterAbsence
)

// ruleEnabled reports whether a rule is on. Only tests turn rules off.
func (m *Machine) ruleEnabled(r Rules) bool { return m.cfg.Disabled&r == 0 }
