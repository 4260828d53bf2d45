package knownrules

import (
	"strconv"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/transport/diagnosis/sentrules"
)

// Kind keeps limits that checks have sent, for as long as their counters can live. Nodes make these records by themselves.
var Kind = &replica.Kind{Name: "sent-rule", Decode: replica.JSON[record], Merge: replica.Latest}

type record struct {
	replica.Header
	Sent *Sent `json:"sent,omitempty"`
}

// LogEntry implements replica.Loggable. No operator has made the record.
func (*record) LogEntry() (message string, args []any) { return "", nil }

// A Sent has limits that checks have sent.
type Sent struct {
	sentrules.Variant
	// Scope is 0 for a program's rule. Otherwise the limits have come with direct checks or with Envoy's
	// descriptors, each by itself, and they all use the counter with this scope.
	Scope uint64 `json:"scope,omitempty"`
}

// Key returns the key of its record.
func (s *Sent) Key() string {
	if s.Scope != 0 {
		return "scope-" + strconv.FormatUint(s.Scope, 16)
	}
	return "rule-" + strconv.FormatUint(replica.Hash([]byte(s.ID())), 16)
}

// stored returns the content of the active records, by their keys.
func (c *Catalog) stored(now time.Time) map[string]*Sent {
	all := map[string]*Sent{}
	for _, r := range replica.All[*record](c.Store, Kind.Name) {
		if r.Sent != nil && r.IsActive(now) {
			all[r.Key] = r.Sent
		}
	}
	return all
}
