package command

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage/denials"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport/caller/codekey"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
)

// denialsOf returns the recent denials of a subject. If no rule counts by it, they include those of the keys
// that stand in for it, such as the customer of an API key.
func (st *State) denialsOf(s *subject) *denials.Report {
	var keys []overrides.Record
	for _, r := range s.readings {
		keys = append(keys, r.usageKeys()...)
		if len(r.Own) > 0 || r.Group {
			continue
		}
		for _, c := range slices.Concat(r.Derived, r.Others) {
			if string(c.Key) != "everyone" {
				keys = append(keys, overrides.Record{Key: string(c.Key)})
			}
		}
	}
	report := st.Denials(keys)
	if report == nil {
		return nil
	}
	report.Lacks = append(report.Lacks, st.unlistedCredentialNotes(s)...)
	if note := st.addressInCodeNote(s); note != "" {
		report.Lacks = append(report.Lacks, note)
	}
	if region := st.Regions.Name(); region != "" {
		report.Lacks = append(report.Lacks, "denials in other regions than "+region+" are not included")
	}
	return report
}

// unlistedCredentialNotes says where the denials of a credential without a row are. The record of a request has
// only the keys by which its rules count.
func (st *State) unlistedCredentialNotes(s *subject) []string {
	if s.Row != "" || s.Group {
		return nil
	}
	if s.isBareValue() && len(s.reached) == 0 && !st.wasCounted(s.Keys[0]) {
		return nil // nothing says that the value is a credential
	}
	name, _, _ := strings.Cut(s.Keys[0], "=")
	return firstDistinct(st.Policies, func(p *policy.Policy) string {
		missing := inspect.MissingAttributes(p, s.typedKey(), st.Now())
		if len(missing) == 0 {
			return ""
		}
		return fmt.Sprintf("no table lists this %s, so its requests get no %s. A rule then counts them by its next key, "+
			"such as the address. For those denials, run stint explain ADDRESS", name, strings.Join(missing, " or "))
	})
}

// addressInCodeNote names the limits in code that have denied addresses, or returns "". Each limit in code is a
// check of its own, so the nodes cannot tell whether those requests were the subject's.
func (st *State) addressInCodeNote(s *subject) string {
	isOfKeyFunction := func(key string) bool { return strings.HasPrefix(key, codekey.Prefix) }
	if !s.hasLimitsInCode() || !slices.ContainsFunc(s.Keys, isOfKeyFunction) {
		return ""
	}
	var causes []denials.Row
	for _, c := range st.Denials([]overrides.Record{{Key: "ip=*", Group: true}}).Callers {
		causes = append(causes, c.Causes...)
	}
	rules := firstDistinct(causes, func(r denials.Row) string {
		if r.Policy != codekey.Policy {
			return ""
		}
		return r.Policy + "/" + r.Rule.Rule
	})
	if len(rules) == 0 {
		return ""
	}
	return fmt.Sprintf("limits in code have also denied requests by their address (%s), and the nodes cannot tell whose those were. "+
		"With this caller's address, run stint explain ADDRESS", strings.Join(rules, ", "))
}

// OtherDenialsWarning says that a report of one key's usage lacks what other keys have denied, or returns "".
func (st *State) OtherDenialsWarning(q *usagehistory.Query) string {
	report := st.Denials([]overrides.Record{{Key: q.Key}})
	if report == nil {
		return ""
	}
	denied := report.ByOtherKeys(q.Key, q.From, q.To)
	if denied == 0 {
		return ""
	}
	return fmt.Sprintf("other keys have denied %d more of this caller's requests in the last 24 hours, and usage counts those "+
		"under the key that denied. stint explain lists them", denied)
}
