package policydiff

import (
	"fmt"
	"time"
)

// A node that starts without a policy of the other members most likely has the wrong files. It
// would not limit callers that name the policy. So it is not ready, and a rollout stops at it. But
// during a rollout nodes differ for good reasons:
//
//   - Only a starting node waits. A node that was ready stays ready, whatever other members load
//     later. A reload that removes a policy does not make it unready either: nodes are reloaded one
//     after the other, and all but the last would be unready. A node that began alone counts as
//     starting until it has met the others.
//   - The wait ends after startWait. The operator may have removed the policy on purpose, or
//     restarted an old node during a rollout.
//   - The wait ends at once if another member has had exactly this node's policies for that long.
//     So if a policy is removed, only the first node that starts without it waits.

// startWait is how long a missing policy keeps a starting node unready. Tools and people need time
// to notice that a rollout has stopped.
const startWait = 5 * time.Minute

// A Readiness decides whether a missing policy keeps this node unready, by the rules above. It is pure.
type Readiness struct {
	over  bool      // the node has been ready, or serves without the policy; never reset
	since time.Time // when it found that a policy is missing; zero: none is
}

// MarkReady records that the node has been ready. A missing policy then never makes it unready.
func (s *Readiness) MarkReady() { s.over = true }

// IsWaiting reports whether a missing policy keeps the node unready.
func (s *Readiness) IsWaiting() bool { return !s.over && !s.since.IsZero() }

// Update processes a report. It returns why the node is not ready, and a message for the log. Both
// may be "".
func (s *Readiness) Update(now time.Time, r *Report) (obstacle, message string) {
	lacks := r.FirstMissing()
	switch {
	case s.over:
		return "", ""
	case lacks == "" && r.unknownAt != "":
		return fmt.Sprintf("%s has different policies; waiting for its list", r.unknownAt), ""
	case lacks == "":
		s.since = time.Time{}
		return "", ""
	}
	if s.since.IsZero() {
		s.since, message = now, "not ready: a policy is missing on this node"
	}
	if r.settled || now.Sub(s.since) >= startWait {
		s.over = true
		return "", "serving without a missing policy, failure_mode applies to it"
	}
	return fmt.Sprintf("%s: add its file to this node's --policy. After %d minutes the node becomes ready without it",
		lacks, int(startWait.Minutes())), message
}
