package health

import (
	"time"
)

// Faults of the network and of the members.
var (
	ShortOfCPU = declare(Cause{
		Name:     "cpu",
		Severity: Warning,
		Summary:  "this node is short of CPU",
		Advice:   "Raise its CPU limit, move other work off its machine, or add nodes.",
	})
	RoundTrip = declare(Cause{
		Name:             "round-trip",
		Severity:         Warning,
		Summary:          "round-trip time exceeds the timeouts",
		Advice:           "Raise --patience on all nodes, or run one cluster per region.",
		Alerts:           []string{"StintMembersTooFar"},
		IsClusterWarning: true,
	})
	UDP = declare(Cause{
		Name:             "udp",
		Severity:         Warning,
		Summary:          "gossip over UDP is blocked",
		Advice:           "Open the gossip port for UDP in both directions.",
		Alerts:           []string{"StintUDPBlocked"},
		IsClusterWarning: true,
	})
	NoHolder = declare(Cause{
		Name:             "no-holder",
		Severity:         Critical,
		Summary:          "partitions have no holder",
		Advice:           "Check the nodes' CPU and the firewall for the peer port.",
		Alerts:           []string{"StintNoHolder"},
		IsClusterWarning: true,
	})
	MissingMembers = declare(Cause{
		Name:             "missing-members",
		Severity:         Critical,
		Summary:          "members are dead or behind a network partition",
		Advice:           "Restart or replace the missing nodes, or repair the network.",
		Alerts:           []string{"StintMembersMissing", "StintStartedIncomplete", "StintDown"},
		IsClusterWarning: true,
	})
	Link = declare(Cause{
		Name:             "link",
		Severity:         Warning,
		Summary:          "a link between members has failed",
		Advice:           "Check the firewall and the route between the two.",
		Alerts:           []string{"StintLinkFailed"},
		IsClusterWarning: true,
	})
	OtherCluster = declare(Cause{
		Name:             "other-cluster",
		Severity:         Critical,
		Summary:          "this node is in contact with another cluster",
		Advice:           "If they should be one cluster, give all nodes the same secret and --join. Otherwise remove the other's addresses from --join.",
		Alerts:           []string{"StintOtherCluster"},
		IsClusterWarning: true,
	})
	Provisional = declare(Cause{
		Name:     "provisional",
		Severity: Warning,
		Summary:  "the cluster still waits for a node in --join",
		Advice:   "Start that node, or remove its address from --join.",
		After:    10 * time.Second,
	})
	Alone = declare(Cause{
		Name:     "alone",
		Severity: Warning,
		Summary:  "this node has reached no other node in --join",
		Advice:   "Start the other nodes, repair the network, or correct --join.",
	})
	LostMember = declare(Cause{
		Name:        "lost-member",
		Severity:    Warning,
		Summary:     "a member has crashed, and was removed without a replacement",
		Advice:      "Restart or replace it. If the smaller cluster is intended, run stint forget.",
		ClearsAfter: 24 * time.Hour,
	})
	SlowMember = declare(Cause{
		Name:     "slow-member",
		Severity: Warning,
		Summary:  "a member responds slowly",
		Advice:   "Check its CPU and the network.",
		After:    15 * time.Second, // two measurements in a row
	})
	Patience = declare(Cause{
		Name:     "patience",
		Severity: Warning,
		Summary:  "members disagree about --patience",
		Advice:   "Use the same value on all nodes.",
		Alerts:   []string{"StintNodesDisagree"},
	})
	Protocol = declare(Cause{
		Name:     "protocol",
		Severity: Warning,
		Summary:  "members cannot parse each other's messages",
		Advice:   "Run the same release on all nodes.",
		Alerts:   []string{"StintNodesDisagree"},
	})
	Ring = declare(Cause{
		Name:     "ring",
		Severity: Warning,
		Summary:  "members disagree about membership",
		Advice:   "Check the network between them.",
		After:    time.Minute,
		Alerts:   []string{"StintNodesDisagree"},
	})
	ReplicationLag = declare(Cause{
		Name:     "replication-lag",
		Severity: Warning,
		Summary:  "replication is lagging",
		Advice:   "Check the nodes' CPU and memory, and the network between them.",
		After:    time.Minute,
		Alerts:   []string{"StintCopiesLate"},
	})
	Clock = declare(Cause{
		Name:     "clock",
		Severity: Warning,
		Summary:  "a clock is skewed",
		Advice:   "Correct the clock, then restart its node.",
		After:    time.Minute,
		Alerts:   []string{"StintClockWrong"},
	})
	Undecided = declare(Cause{
		Name:        "undecided",
		Severity:    Critical,
		Summary:     "checks are not decided in time",
		Advice:      "Add nodes, or look for unresponsive ones. If only large batches fail, check the MTU between the nodes.",
		After:       30 * time.Second, // longer than a failover
		ClearsAfter: 15 * time.Second, // so that two failovers do not add up
		Alerts:      []string{"StintUndecided"},
	})
	Takeover = declare(Cause{
		Name:     "takeover",
		Severity: Past,
		Summary:  "this node took over partitions from unresponsive nodes",
		Advice:   "If no node has crashed, look for one that stalls.",
	})
	Pause = declare(Cause{
		Name:     "pause",
		Severity: Past,
		Summary:  "this node has stalled",
		Advice:   "If it happens often, give the node more CPU.",
	})
)
