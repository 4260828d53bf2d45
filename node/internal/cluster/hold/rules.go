package hold

// Rules is a set of rules of the protocol. Config.Disabled turns some of them off, so that a test
// can show what breaks without them.
type Rules uint32

const (
	RuleStartID       Rules = 1 << iota // a known name with a new start ID means a crash and a join
	RuleAskFirst                        // ask all members before a claim
	RuleProbeTarget                     // a voter probes the target of the claim
	RulePromise                         // a voter neither claims nor helps another claimer for a while
	RuleAskAfterPause                   // a paused node asks before it decides again
	RuleStepDown                        // a holder that learns of a higher hold stops deciding
	RuleFreeze                          // nobody decides between a Handoff and its answer
	// after a Handoff without an answer the sender claims; it does not just go on
	RuleClaimBack
	RuleKeepStaleReplica     // the old copy stays until the new one is complete
	RuleNewestReplicaClaims  // the member with the newest copy becomes the holder
	RuleResendUnacknowledged // changes without an acknowledgement are sent again
	RuleFullSyncFirst        // a new replica gets everything first
	RuleAnnounceReplica      // the holder announces its replica, and every round asks it
	// a hold that was only offered in a Handoff is not known to be installed
	RuleInFlightIsNoFact
	RuleEpochFloor       // a refused epoch stays refused
	RuleHomeAgrees       // only a member whose own ring makes it the home takes a handoff
	RuleTrustFoundHolder // no new round right after one that found the holder
	// returned lines stay as a copy, and the next holder gets them again
	RuleKeepReturnedEntries
	RuleAwaitLeases      // a handoff waits until lent hits are back
	RulePresence         // silence is not absence: see reach.go
	RuleFirstEpoch       // only a node that began alone claims epoch 1
	RuleMeasureRoundTrip // the timers follow the measured round-trip time: see distance.go
	// with two replicas, a claimer that has found no current copy waits for all voters
	RuleAwaitSecondReplica
	RuleReachIsNoPromise // a voter that reaches the holder promises nothing in that round
)

// ruleEnabled reports whether the machine keeps a rule.
func (m *Machine) ruleEnabled(r Rules) bool { return m.cfg.Disabled&r == 0 }
