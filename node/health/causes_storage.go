package health

import (
	"time"
)

// Faults of memory and disk.
var (
	LostCounters = declare(Cause{
		Name:             "lost-counters",
		Severity:         Warning,
		Summary:          "counters were lost",
		Advice:           "To see what their callers had spent, run stint usage.",
		ClearsAfter:      time.Hour,
		Alerts:           []string{"StintCountsLost"},
		IsClusterWarning: true,
	})
	UnreadFiles = declare(Cause{
		Name:             "unread-files",
		Severity:         Warning,
		Summary:          "files of another node name or project are unread",
		Advice:           "Restart the node with that --name or --data, start the node that they belong to, or delete them.",
		Alerts:           []string{"StintFilesUnread"},
		IsClusterWarning: true,
	})
	SetAside = declare(Cause{
		Name:     "set-aside",
		Severity: Warning,
		Summary:  "nodes have merged, and the data of one side was set aside",
		Advice:   "Apply or discard it, as the warning says.",
	})
	TakenOver = declare(Cause{
		Name:     "taken-over",
		Severity: Warning,
		Summary:  "a joining node has brought its own push or overrides",
		Advice: "That is intended if you have grown a single node into a cluster. " +
			"If they are left from a test, undo them with stint policy rollback and stint override remove. The warning ends after an hour.",
	})
	PublicHashKey = declare(Cause{
		Name:        "public-hash-key",
		Severity:    Warning,
		Summary:     "the cluster now uses the public hash key instead of its secret one",
		Advice:      "If callers choose their own keys, stop all nodes and start them with --hash-key-file. That restarts all counters at zero.",
		ClearsAfter: 24 * time.Hour,
	})
	Overlap = declare(Cause{
		Name:     "overlap",
		Severity: Warning,
		Summary:  "two standalone nodes use the same --data",
		Advice:   "Stop one of them. If they are meant to be separate, give each a --name.",
		After:    time.Minute,
	})
	Disk = declare(Cause{
		Name:     "disk",
		Severity: Warning,
		Summary:  "files under --data are not being saved",
		Advice:   "Free space under --data, or repair the disk.",
		Alerts:   []string{warningAlert, "StintSnapshotOld", "StintUsageNotSaved"},
	})
	Full = declare(Cause{
		Name:        "full",
		Severity:    Critical,
		Summary:     "there is no memory for new keys",
		Advice:      "Add a node, or give this one more memory. If it has memory to spare, raise --max-counters.",
		ClearsAfter: 5 * time.Minute,
		Alerts:      []string{"StintMemoryFull"},
	})
	Evicted = declare(Cause{
		Name:        "forgotten",
		Severity:    Warning,
		Summary:     "counters are being evicted",
		Advice:      "Add a node, or give this one more memory. If it has memory to spare, raise --max-counters.",
		ClearsAfter: 5 * time.Minute,
		Alerts:      []string{"StintMemoryForgets"},
	})
	Headroom = declare(Cause{
		Name:     "headroom",
		Severity: Warning,
		Summary:  "there is too little memory for a rolling restart",
		Advice:   "Before the next deploy, add a node or give this one more memory. If it has memory to spare, raise --max-counters.",
		After:    5 * time.Minute,
		Alerts:   []string{"StintNoRoomForADeploy"},
	})
	Budget = declare(Cause{
		Name:        "budget",
		Severity:    Warning,
		Summary:     "a port has refused clients for lack of resources, or there is little room for changes",
		Advice:      "Raise the limit that the warning names.",
		ClearsAfter: 5 * time.Minute, // a burst must still show when the operator comes to look
	})
	UsageKeys = declare(Cause{
		Name:        "usage-keys",
		Severity:    Warning,
		Summary:     "usage reports lack the least active customers, or soon will",
		Advice:      "Raise --usage-keys on all nodes.",
		ClearsAfter: 24 * time.Hour, // a day's usage is checked every minute, so the warning lasts while the cause does
		Alerts:      []string{"StintUsageOverflow"},
	})
	Reset = declare(Cause{
		Name:     "reset",
		Severity: Past,
		Summary:  "partitions restarted empty because no node had a replica",
		Advice:   "Wait until the cluster is settled before you kill a node, or raise --replicas.",
	})
	HashKey = declare(Cause{
		Name:     "hash-key",
		Severity: Past,
		Summary:  "partitions restarted empty because this node adopted the cluster's hash key",
		Advice:   "Start a node only when it can reach its cluster.",
	})
	Restore = declare(Cause{
		Name:     "restore",
		Severity: Past,
		Summary:  "a part of the snapshot could not be restored",
		Advice:   "See the node's log for the cause.",
	})
	Snapshot = declare(Cause{
		Name:     "snapshot",
		Severity: Past,
		Summary:  "a snapshot could not be saved",
		Advice:   "Check the disk under --data.",
	})
	History = declare(Cause{
		Name:     "history",
		Severity: Past,
		Summary:  "the usage history could not be saved",
		Advice:   "Check the disk under --data.",
	})
)
