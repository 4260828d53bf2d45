package datafile

import (
	"path/filepath"
	"slices"
)

// The files of a node under --data. Each belongs to one part of the node: see package lifecycle.
//
// Health names them in this order. Snapshot must stay before Overrides, because stored checksums cover the files with
// the role State in this order.
var (
	Snapshot     = declare(".snapshot", State, "the snapshot of the counters")
	Roster       = declare(".roster", Cache, "the roster of members")
	Usage        = declare(".usage", History, "the usage history")
	UsageJournal = declare(".usage-journal", History, "the latest changes of the usage history")
	Overrides    = declare(".steering", State, "overrides, blocks and pushed policies")
	Events       = declare(".notices", Queue, "pending webhook events")
	Regions      = declare(".regions", Queue, "charges for other regions")
	Undelivered  = declare(".undelivered.jsonl", Queue, "undelivered webhook events")
	Keys         = declare(".jwks", Cache, "JWT keys")
	Tables       = declare(".tables", Cache, "tables from URLs") // a directory
	Denials      = declare(".denials", Cache, "recent denials")
	Requests     = declare(".requests", Leftover, "running requests")
	Ends         = declare(".ends", Leftover, "the ends of running requests")
	Record       = declare(".node", Label, "the record of whose files these are")
)

// A Kind is one of a node's files.
type Kind struct {
	// Suffix follows the node's name in that of the file.
	Suffix string
	Role   Role
	// Contents says for an operator what is in the file.
	Contents string
}

// A Role says what becomes of a file under a new host name, and in a backup.
type Role int

const (
	// State is what a node cannot fetch again. It is copied to a new name.
	State Role = iota
	// A Queue must be sent only once. So it moves to a new name, and is in no backup.
	Queue
	// A Cache has what the node can fetch again, or do without. It is copied to a new name.
	Cache
	// A History keeps its name, because a node reads it under any.
	History
	// A Leftover has the unfinished work of one run, whose start ID precedes the suffix. A node of any name takes it up
	// and deletes it. It is in no backup.
	Leftover
	// A Label describes the other files of its name. Package datadir writes a new one for each copy of those.
	Label
)

var kinds []Kind

func declare(suffix string, role Role, contents string) Kind {
	k := Kind{Suffix: suffix, Role: role, Contents: contents}
	kinds = append(kinds, k)
	return k
}

// Kinds returns all kinds, in the order of their declaration.
func Kinds() []Kind { return slices.Clone(kinds) }

// WithRoles returns the kinds of the first role, then those of the second, and so on.
func WithRoles(roles ...Role) (list []Kind) {
	for _, role := range roles {
		for _, k := range kinds {
			if k.Role == role {
				list = append(list, k)
			}
		}
	}
	return list
}

// Path returns the path of a node's file in a directory.
func (k Kind) Path(dir, node string) string { return filepath.Join(dir, node+k.Suffix) }
