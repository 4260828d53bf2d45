package admin

import (
	"fmt"
	"slices"
)

// maxPrograms is how many rules of programs a node can know (transport.LimitCache). The checks of further rules
// count, and blocks apply to them. But no override, reset or shadow mode can find them.
const maxPrograms = 1000

// ProgramFaults warns if a node knows as many rules of programs as it can.
func ProgramFaults(programs []Program) []Fault {
	if len(programs) < maxPrograms {
		return nil
	}
	text := fmt.Sprintf("Limits in code have used %d rule names, which is the maximum. Further rules still count, "+
		"but overrides, resets and shadow mode miss them. Keep URLs and callers out of the names, "+
		`as with slowapi's key_style="endpoint", and then restart the nodes one by one.`, maxPrograms)
	return []Fault{{Cause: "rule-names", Now: true, Count: 1, Text: text}}
}

// unknownRulesNote says that a change may miss rules that the nodes do not know, or returns "".
func (s *subject) unknownRulesNote(o *ChangeRequest) string {
	namesKnownRule := slices.ContainsFunc(s.programs, func(p Program) bool { return p.Rule == o.Rule })
	if len(s.programs) < maxPrograms || namesKnownRule {
		return ""
	}
	return fmt.Sprintf("this may have missed some limits in code, because a node knows only %d of their rules: see stint health", maxPrograms)
}
