package manual

// AlertFaults lists the alerts that fire for each fault. The manual shows it as a table. TestAlerts
// injects the faults, and fails if any other alert fires.
var AlertFaults = []struct{ Fault, Alerts string }{ // the alerts with spaces between them
	{"nodes join, leave and restart", ""},
	{"a node is killed", "StintDown"},
	{"a node is paused", "StintDown"},
	{"two nodes are killed at once", "StintCountsLost StintDown"},
	{"a network partition", "StintCountsLost StintMembersMissing"},
	{"a network partition with `on_split: deny`", "StintCountsLost StintMembersMissing StintUndecided"},
	{"a firewall blocks the peer port", "StintCopiesLate StintMembersMissing StintNotReady"},
	{"a firewall blocks gossip over UDP", "StintUDPBlocked"},
	{"nodes are too far apart for `--patience`", "StintMembersTooFar"},
	{"partitions have no holder", "StintNoHolder"},
	{"a node has the wrong cluster secret", "StintNotReady"},
	{"a caller floods the API", "StintMostDenied"},
	{"more keys than fit in memory", "StintMemoryForgets"},
	{"more denied keys than fit in memory", "StintMemoryFull"},
	{"memory is 75% full", "StintNoRoomForADeploy"},
	{"the disk is full", "StintSnapshotOld StintUsageNotSaved"},
	{"nodes have different `--patience` values", "StintNodesDisagree"},
	{"nodes have different policy files", "StintPoliciesDiffer"},
	{"a policy file is invalid", "StintPolicyNotReloaded"},
	{"a token file is invalid", "StintTokensNotReloaded"},
	{"a certificate expires soon", "StintCertificateEnds"},
	{"an older release rejects pushed policies", "StintPushRefused"},
	{"checks are slow", "StintChecksSlow"},
	{"the reader of the access log stalls", "StintAccessLogDrops"},
	{"a node's clock is skewed", "StintClockWrong"},
	{"a node's event loop stalls", "StintLoopStalls"},
}
