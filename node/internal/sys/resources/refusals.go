package resources

import (
	"fmt"
	"time"

	"github.com/stint-limiter/stint/transport/budget"
)

const moreMemory = "Raise the node's memory limit (resources.limits.memory in the Helm chart)"

// A Refusal describes a budget that has refused connections or requests since the node started, or
// a counter table that has no room because of a loan.
type Refusal struct {
	Count  uint64
	LastAt time.Time
	Text   string // what happened, and which setting raises the budget
	Fact   string // only what happened; "" for the counter table
}

// Refusals returns the budgets that have refused something. derived are further budgets, whose size
// follows the node's memory. It is safe for concurrent use.
func (w *Watch) Refusals(now time.Time, derived ...*budget.Share) (all []Refusal) {
	var shares []*budget.Share
	for _, p := range budgetSpecs {
		if share := w.Shares.Of(p.port, p.name); share != nil {
			shares = append(shares, share)
		}
	}
	for _, share := range append(shares, derived...) {
		last := share.LastRefusal()
		if last == nil {
			continue
		}
		s, ago := share.Stats(), now.Sub(last.At)
		size := fmt.Sprint(last.Size)
		if s.Share == Messages {
			size = fmt.Sprintf("%d MiB", last.Size>>20)
		}
		fact := fmt.Sprintf("The %s port has refused %s, the last %v ago, because its budget for %s (%s) was full.",
			s.Port, countOfClients(s), max(ago.Round(time.Second), time.Second), s.Share, size)
		all = append(all, Refusal{Count: s.Refused, LastAt: last.At, Text: fact + " " + w.remedy(s, last.Cause), Fact: fact})
	}
	if capacity, lent, isFull := w.lender.fullByLoan(); isFull {
		text := fmt.Sprintf("The counter table is full at %d counters, because the ports have borrowed %d MiB of its memory. "+
			"Counters that are not denying are evicted. If all are denying, --on-full decides for new keys, which are not counted. "+
			"%s, or reserve room for counters with --max-counters.", capacity, lent>>20, moreMemory)
		all = append(all, Refusal{Count: 1, LastAt: now, Text: text})
	}
	return all
}

// countOfClients returns "1 request" or "2 connections".
func countOfClients(s budget.Stats) string {
	noun := "request"
	if s.Share == Connections {
		noun = "connection"
	}
	if s.Refused != 1 {
		noun += "s"
	}
	return fmt.Sprintf("%d %s", s.Refused, noun)
}

// remedy names the setting that raises a budget.
func (w *Watch) remedy(s budget.Stats, cause budget.Cause) string {
	by := (*w.bounds.Load())[[2]string{s.Port, s.Share}]
	switch {
	case cause == budget.NothingToBorrow && w.lender.isLarge():
		return moreMemory + ", leave more of it to the ports with a lower --max-counters, or add a node."
	case cause == budget.OutOfFiles, cause == budget.Full && by == filesBound:
		return fmt.Sprintf("Raise the limit on open files (ulimit -n, or LimitNOFILE in systemd), which is %d.", w.files)
	case cause == budget.Full && by == designBound:
		return "No setting raises it further: add a node."
	}
	return moreMemory + ", or add a node."
}
