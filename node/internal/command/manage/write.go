package manage

import (
	"cmp"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
)

// This file sends this node's changes to the other members, and acts on theirs.

// Write stores a record of any kind, and sends it to all members. It returns once those that respond have it. The
// others get it with their next sync.
func (s *Manager) Write(v replica.Value) (state.Receipt, error) {
	entries, err := s.state.Put(s.Now(), v)
	if err != nil {
		return state.Receipt{}, err
	}
	return s.deliver(entries), nil
}

// Put is Write for an override, a block or a shadow mode.
func (s *Manager) Put(r overrides.Record) (state.Receipt, error) {
	entries, err := s.state.Overrides.Put(s.Now(), s.asStored(r))
	if err != nil {
		return state.Receipt{}, err
	}
	receipt := s.deliver(entries)
	if receipt.Newer != nil {
		receipt.Newer = s.concealed(receipt.Newer.(*overrides.Record))
	}
	if r.OnTop != nil && len(receipt.Missed) > 0 {
		receipt.Caveat = cmp.Or(receipt.Caveat, "this also renews the "+r.Kind+" beneath, even if it was removed at a node that did not respond")
	}
	return receipt, nil
}

// deliver activates the records that this node has just stored, and sends them to all members in one message.
func (s *Manager) deliver(entries []*replica.Entry) (receipt state.Receipt) {
	receipt.Stamp = entries[0].Stamp
	s.activate(entries, "this node")
	others := s.servingPeers()
	request := replica.Push(replica.Raws(entries)...)
	replies, errs := make([]replica.Response, len(others)), make([]error, len(others))
	wait.All(len(others), maxParallelPushes, func(i int) { replies[i], errs[i] = s.call(others[i], request) })
	for i, err := range errs {
		if err != nil {
			receipt.Missed = append(receipt.Missed, others[i])
			s.log.Warn("cannot send operator change to peer", "member", others[i], "error", err,
				"hint", "the peer synchronizes within seconds once it responds again")
			continue
		}
		accepted, err := s.state.Merge(s.Now(), replies[i].Records)
		if err != nil {
			s.log.Warn("peer sent an unreadable record", "member", others[i], "error", err)
		}
		s.applyAccepted(accepted, others[i])
	}
	mustSave := len(receipt.Missed) == len(others)
	if s.regions != nil {
		receipt.Missed = append(receipt.Missed, s.regions.Push(request)...)
	}
	for _, e := range s.state.WinnersOver(entries) {
		if e.Effect() != replica.Supports { // the same file from another push supersedes nothing
			receipt.Newer = e.Value
		}
	}
	if slices.ContainsFunc(entries, (*replica.Entry).IsDurable) {
		mustSave = s.saver != nil // without --data, what they protect ends with a restart too
	}
	if mustSave {
		receipt.Caveat = s.secure()
	}
	return receipt
}

// applyAccepted acts on the records that a merge within the cluster has accepted.
func (s *Manager) applyAccepted(accepted []*replica.Entry, from string) {
	s.applyResets(accepted, false)
	s.activate(accepted, from)
}

// maxLogged bounds the lines that one merge adds to the log.
const maxLogged = 100

// activate logs and saves operators' new records, and activates pushed policies.
func (s *Manager) activate(accepted []*replica.Entry, from string) {
	logged := 0
	for _, e := range accepted {
		message, args := s.logEntryOf(e.Value)
		if message == "" {
			continue
		}
		logged++
		if logged <= maxLogged {
			s.log.Info("operator: "+message, append(args, "from", from)...)
		}
	}
	if logged > maxLogged {
		s.log.Info("operator: more overrides and blocks", "records", logged-maxLogged, "from", from)
	}
	if logged > 0 {
		s.saver.SaveNow()
	}
	if slices.ContainsFunc(accepted, pushes.IsRecord) {
		s.followPushes()
	}
}

func (s *Manager) followPushes() { s.policies.Follow(s.state.Pushes.Snapshot) }

// logEntryOf returns an empty message for a record that the log omits.
func (s *Manager) logEntryOf(v replica.Value) (message string, args []any) {
	if r, is := v.(*overrides.Record); is {
		if r.OnTop != nil {
			var beneath []string // the change may be one of these
			for _, layer := range r.Layers()[1:] {
				beneath = append(beneath, layer.Describe())
			}
			args = append(args, "on_top", true, "beneath", strings.Join(beneath, "; "))
		}
		v = s.concealed(r).Top()
	}
	h := v.Meta()
	message, own := h.Kind, []any{"key", h.Key}
	if l, is := v.(replica.Loggable); is {
		message, own = l.LogEntry()
	}
	if message == "" {
		return "", nil
	}
	if h.Removed {
		message += " removed"
	}
	args = append(own, args...)
	for _, a := range [][2]string{{"policy", h.Policy}, {"rule", h.Rule}, {"author", h.Author}, {"reason", h.Reason}} {
		if a[1] != "" {
			args = append(args, a[0], a[1])
		}
	}
	if h.Expires > 0 {
		args = append(args, "until", time.UnixMilli(h.Expires).UTC().Format(time.RFC3339))
	}
	return message, args
}
