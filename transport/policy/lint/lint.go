// Package lint warns about what is valid in a policy, but probably gives a wrong limit. It reads the policy and never
// changes it. Each warning can be ended by a change to the file. What needs no action is not reported.
//
// The parser of package policy calls [File.Check] itself, so whoever parses a policy gets these problems with all others.
// It does so only for a file without errors, because most warnings about a partial policy would be wrong. A mistake
// that shows while a field is read, such as an expired override, is reported by the reader of that field instead.
//
// A new check is a method in the file of its subject, and a line in [File.Check].
package lint

import (
	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/spec"
)

// A File is a compiled policy, with the positions in its file that the parser still has.
type File struct {
	// Reader has read the file. It has the positions of attributes and exemptions, and collects the problems.
	*callers.Reader
	Policy *spec.Policy

	RulesAt      *yaml.Node
	TimeZoneAt   *yaml.Node   // nil if the file has no time zone
	DefaultKeyAt []*yaml.Node // by alternative of the policy's key

	// These ask the code that plans requests, so that a warning cannot disagree with it.

	// IsBooked reports whether an attribute is recorded with the usage of some key.
	IsBooked func(attribute string) bool
	// DroppedKeys returns the keys that are dropped if a request is counted by all of these.
	DroppedKeys func(keys []callers.Key) []callers.Key
	// DoubtfullySpared returns the limits for customers that still apply under an unlimited plan.
	DoubtfullySpared func(plan string) []string
}

// Check reports the file's problems to its Reader. Problems at the same position are shown in the order of the checks.
func (f *File) Check() {
	f.checkAttributes()
	f.checkMissingProxies()
	f.checkKeysAfterAddress()
	f.checkSpoofableKeys()
	f.checkSpoofableExemptions()
	f.checkPlanHeaders()
	f.checkPlanQueries()
	f.checkJWT()
	f.checkExemptsAll()
	f.checkUnlimitedRules()
	f.checkDeadRules()
	f.checkLoneOtherwise()
	f.checkKeyCount()
	f.checkMessageRules()
	f.checkRedundantLimits()
	f.checkConflicts()
	f.checkBrowserDenials()
	f.checkTimeZone()
	f.checkRegions()
	f.checkUncoveredValues()
}
