package policy

import (
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/internal/engine"
)

// MaxDelay is the longest delay a rule may set. It is bounded because a queued request holds a
// connection open.
const MaxDelay = engine.MaxDelay // 30 s

// ParseDescriptor parses an Envoy descriptor in key syntax, such as
// `message_type=marketing,to_number=2061234567`.
func ParseDescriptor(text string) (entries []Entry, err error) { return engine.ParseDescriptor(text) }

// Override returns the limit that applies when l overrides a rule's limits. The result inherits the
// lockout, the renewal day and the unit (`requests` or `distinct`) of the limit that it stands for,
// unless l has its own. That is the rule's limit with the same window, or else its first rate limit.
func Override(rule []transport.Limit, l bucket.Limit) bucket.Limit { return engine.Override(rule, l) }

// Overridden returns the limits of one rule under an operator's override, and those that the
// override lifts: they stop counting, and no new limit has their window and unit. Concurrency
// limits stay, with the override's number of slots if it has one. With keepOthers, nothing is lifted.
// Without any limit in the override, the result never denies. It does not modify its arguments.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func Overridden(rule []transport.Limit, override []bucket.Limit, keepOthers bool) (limits, lifted []transport.Limit) {
	return engine.Overridden(rule, override, keepOthers)
}

// Shadow makes the limits of a check for which inShadow holds shadow limits. It does not modify the
// slice that the check had.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func Shadow(c *transport.Check, inShadow func(*transport.Limit) bool) { engine.Shadow(c, inShadow) }

// Parse validates and compiles one policy file. It returns all errors, warnings and notes in file
// order. If there is an error, the policy is nil. file is used only to label problems. Parse does
// not retain src.
func Parse(file string, src []byte) (*Policy, Problems) {
	p, problems := engine.Parse(file, src)
	return (*Policy)(p), problems
}

// ParseAt is like [Parse], but uses now to decide which overrides are reported as expired.
func ParseAt(now time.Time, file string, src []byte) (*Policy, Problems) {
	p, problems := engine.ParseAt(now, file, src)
	return (*Policy)(p), problems
}

// ParseInClear is like [Parse], but accepts secrets in plain text. Parse requires their hashes,
// which `stint policy key` prints. hashKey is the cluster's hash key, or nil.
func ParseInClear(file string, src, hashKey []byte) (*Policy, Problems) {
	p, problems := engine.ParseInClear(file, src, hashKey)
	return (*Policy)(p), problems
}

// ParseFilesInClear is like [ParseInClear] for a policy that uses tables.
func ParseFilesInClear(file File, hashKey []byte, tables ...File) (*Policy, Problems) {
	p, problems := engine.ParseFilesInClear(file, hashKey, tables...)
	return (*Policy)(p), problems
}

// Unlimited is the text of a limit that an override has removed for a caller. Such a limit has no
// counter.
const Unlimited = engine.Unlimited // "unlimited"

// TableText converts a table to UTF-8, exactly as [ParseAll] does. Use it to send a table as JSON,
// which cannot carry UTF-16 or Windows-1252.
//
// Unstable: exported for Stint's own packages. See "Stability" in the package documentation.
func TableText(src []byte) string { return engine.TableText(src) }
