package lifetime

import (
	"strings"
	"unicode"
)

// An Assumption says why a cost may differ from what is due. A cost is exact only if Stint has seen all that determines
// it: what chose the rule, the price, and each count. A limit counts any other cost all the same, and a bill
// must name it. The zero value stands for an exact cost, or for an estimate whose response just lacked the cost.
type Assumption struct {
	Cause Cause `json:"cause"`
	// Subject is what an operator must look at, such as `model "new" in the table prices`. It may be empty.
	Subject string `json:"subject,omitempty"`
}

// maxSubject bounds the bytes of a subject.
const maxSubject = 256

// A Cause is a kind of assumption. Usage files and reports have its text, so that is fixed.
type Cause string

const (
	// ResponseUnseen means that the cost is in a response that the integration does not see.
	ResponseUnseen Cause = "response_unseen"
	// StatusUnseen means that only some statuses count, and the integration sees none.
	StatusUnseen Cause = "status_unseen"
	// BodyUnseen means that the cost or the rule depends on a request body that the integration does not see.
	BodyUnseen Cause = "body_unseen"
	// PriceUnknown means that a table lacks the price, or that the request leaves it unclear.
	PriceUnknown Cause = "price_unknown"
	// CostUnreadable means that the cost or the rule depends on a part of the request that Stint could not read.
	CostUnreadable Cause = "cost_unreadable"
	// Spelling means that the rule or the price fits the request only in another spelling, as /login fits /Login.
	Spelling Cause = "spelling"
	// CallerUntrusted means that the request counts for its sender's address, because an untrusted header names its caller.
	CallerUntrusted Cause = "caller_untrusted"
	// CountUnclear means that the reported tokens have counted, and may not be all. The record says whether
	// that makes the cost an estimate.
	CountUnclear Cause = "count_unclear"
	// ResponseCut means that Stint has ended the request before its response, which makes it free.
	ResponseCut Cause = "response_cut"
	// ChargeDenied means that Envoy's ratelimit filter has sent the cost in a call that was denied. It is due only if Envoy
	// has sent it after the response.
	ChargeDenied Cause = "charge_denied"
)

// Causes lists the causes that the record of a client can have.
var Causes = [...]Cause{
	ResponseUnseen, PriceUnknown, CostUnreadable, CountUnclear, ResponseCut, StatusUnseen, BodyUnseen, Spelling, CallerUntrusted,
}

// RuleSeparator occurs in no rule's name.
const RuleSeparator = ", "

// About returns an assumption with as much of a subject as fits, in one line.
func (c Cause) About(subject string) Assumption {
	subject = strings.ToValidUTF8(strings.Clone(subject[:min(len(subject), maxSubject)]), "")
	return Assumption{c, strings.Join(strings.FieldsFunc(subject, unicode.IsControl), " ")}
}

// Exists reports whether anything was assumed.
func (a Assumption) Exists() bool { return a.Cause != "" }

// IsEstimate reports whether the whole cost is an estimate.
func (a Assumption) IsEstimate() bool {
	return a.Exists() && a.Cause != CountUnclear && a.Cause != ResponseCut
}

// ListsRules reports whether the assumption is that some rules count the request at all. They share their check
// with others, so the subject lists them, with RuleSeparator between them.
func (a Assumption) ListsRules() bool {
	switch a.Cause {
	case StatusUnseen, BodyUnseen, CostUnreadable, Spelling, CallerUntrusted:
		return a.Subject != ""
	}
	return false
}

// Spares reports whether the cost is exact under one of the check's rules, because the assumption is about others.
func (a Assumption) Spares(rule string) bool {
	if !a.ListsRules() {
		return false
	}
	for listed := range strings.SplitSeq(a.Subject, RuleSeparator) {
		if listed == rule {
			return false
		}
	}
	return true
}

// Assumptions has those of a list of checks, by their index. It may end early, and so is empty for most requests.
type Assumptions []Assumption

// Of returns the assumption of a check.
func (all Assumptions) Of(check int) Assumption {
	if check >= len(all) {
		return Assumption{}
	}
	return all[check]
}

// From returns those of the checks that start at an index.
func (all Assumptions) From(check int) Assumptions { return all[min(check, len(all)):] }

// Set replaces the assumption of a check.
func (all *Assumptions) Set(check int, a Assumption) {
	for a.Exists() && len(*all) <= check {
		*all = append(*all, Assumption{})
	}
	if check < len(*all) {
		(*all)[check] = a
	}
}
