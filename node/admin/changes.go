package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// A RecordStore holds the overrides, blocks and pushed policies of the whole cluster.
type RecordStore interface {
	// Put stores a record and sends it to all members.
	Put(r overrides.Record) (overrides.PutResult, error)
	// Page returns at most limit active overrides and blocks that follow a cursor.
	Page(after string, limit int) (overrides.Page, error)
	// OfKey returns those that have exactly this key.
	OfKey(key string) []overrides.Record
	// Find returns those that apply to a key, the most exact first, and the block that denies it.
	// nil: it is not blocked.
	Find(key string) (list []overrides.Record, blocked *overrides.Record)
	// Reset resets counters, and frees concurrency slots. Each peek has a key and one limit. It returns
	// the peeks whose holder did not respond.
	Reset(peeks []transport.Check) (missed []transport.Check)
	// EndLockouts is like Reset, but leaves what was spent.
	EndLockouts(peeks []transport.Check) (missed []transport.Check)

	// Within returns records of the callers and smaller groups in a group.
	Within(group string) []overrides.Record
	// Rulings asks the enforcing code about some checks, as if the pending records were stored.
	Rulings(checks []transport.Check, pending []overrides.Record) []overrides.Ruling
	// CounterKinds returns a limit for each kind of counter that overrides use or have used.
	CounterKinds() []bucket.Limit

	// PreparePush returns an overrides.RefusedError if a member cannot use the files of a record. It calls
	// review with their policies, and hashes their secrets, except for the columns in inClear.
	PreparePush(
		ctx context.Context, r *overrides.Record, acceptShrink bool, review func([]*policy.Policy, overrides.Files),
	) (inClear []string, err error)
	// Push makes them the policies of all members.
	Push(r overrides.Record) (overrides.PutResult, error)
	// History returns the active push, and then the earlier ones. FilesOf returns the files of one of those.
	History() []overrides.PastPush
	FilesOf(*overrides.PastPush) (overrides.Files, error)
	// Policies returns the last push or its removal, or nil.
	Policies() *overrides.Record
	// Running says which policies this node applies.
	Running() overrides.Running
	// RunningAt queries other members for theirs. It omits those that do not respond promptly.
	RunningAt(ctx context.Context, members []string) map[string]overrides.Running
}

// A ChangeRequest is the body of a request that sets, removes or resets something.
type ChangeRequest struct {
	Key    string   `json:"key" want:"a caller, such as \"user=42\""`
	Policy string   `json:"policy,omitempty" want:"a policy name, such as \"shop\""`
	Rule   string   `json:"rule,omitempty" want:"a rule name, such as \"search\""`
	Limits []string `json:"limits,omitempty" want:"a list of limits, such as [\"1000/1m\"]"`
	// 0: no expiry
	ForMS int64 `json:"for_ms,omitempty" want:"a number of milliseconds, such as 3600000 for an hour"`
	// KeepOthers makes an override replace only the limits with the same window and unit.
	KeepOthers bool `json:"keep_others,omitempty" want:"true or false"`
	// OnTop keeps an override or a block that outlasts this one, so that it applies again afterward. In a
	// removal, it selects only the temporary change.
	OnTop bool `json:"on_top,omitempty" want:"true or false"`
	// OwnOnly makes a reset leave the counters that the caller shares with others, such as those of
	// an API key's customer.
	OwnOnly bool `json:"own_only,omitempty" want:"true or false"`
	// Slots makes a reset free the concurrency slots too.
	Slots bool `json:"slots,omitempty" want:"true or false"`
	// IfStamp refuses the change of an override or a block unless the active one has this stamp.
	IfStamp int64 `json:"if_stamp,omitempty" want:"the stamp of a record"`
	// Groups means that the key is a network or has a wildcard. It has no effect, except that a
	// release without groups rejects the request instead of misreading it.
	Groups bool   `json:"groups,omitempty" want:"true or false"`
	Reason string `json:"reason,omitempty" want:"a string, such as \"launch day\""`
	Author string `json:"author,omitempty" want:"a name, such as \"ann\""`
}

// matchesRule reports whether the request applies to a rule. An empty policy or rule matches all.
func (o *ChangeRequest) matchesRule(policy, rule string) bool {
	if o.Policy == DirectPolicy {
		return policy == ""
	}
	return (o.Policy == "" || o.Policy == policy) && (o.Rule == "" || o.Rule == rule)
}

// matchesLimit reports whether the request applies to a limit. Unlimited callers have none.
func (o *ChangeRequest) matchesLimit(l *transport.Limit) bool {
	return l.Count > 0 && o.matchesRule(l.Policy, l.Rule)
}

func (o *ChangeRequest) isForAllRules() bool { return o.Policy == "" && o.Rule == "" }

// selects is like matchesLimit, for a limit of a subject that may have come with a direct check.
func (o *ChangeRequest) selects(s *subject, l *transport.Limit) bool {
	if overrides.IsDirect(l) {
		return o.allowsDirect(s)
	}
	return o.matchesLimit(l)
}

// MaxFor is the longest lifetime of a record that expires.
const MaxFor = 10 * 365 * 24 * time.Hour

func readChangeRequest(r *http.Request) (o ChangeRequest, err error) {
	if err := readJSON(r, &o); err != nil {
		return o, err
	}
	if err := transport.ValidKey([]byte(o.Key)); err != nil {
		return o, err
	}
	if err := checkNamesSomebody(o.Key); err != nil && r.Method != http.MethodDelete {
		return o, err
	}
	if o.ForMS < 0 || o.ForMS > MaxFor.Milliseconds() {
		return o, fmt.Errorf("for_ms %d: must be between 0 (no expiry) and %d (ten years)", o.ForMS, MaxFor.Milliseconds())
	}
	o.Author = cmp.Or(o.Author, access.Owner(r))
	return o, nil
}

func checkNamesSomebody(key string) error {
	if key != "" && strings.Trim(key, "* ") == "" {
		return fmt.Errorf("%s would match every caller: specify an attribute, such as user=*", key)
	}
	return nil
}

// withSubject returns a handler that reads a ChangeRequest, resolves its subject, and calls do. The
// err that do gets says why the key matches nobody, or is ambiguous.
func (a *api) withSubject(do func(o *ChangeRequest, s *subject, err error) (any, error)) jsonHandler {
	return func(r *http.Request) (any, error) {
		o, err := readChangeRequest(r)
		if err != nil {
			return nil, err
		}
		s, err := a.resolveSubject(r.Context(), o.Key)
		o.Policy, o.Rule = a.splitRule(o.Policy, o.Rule, s.programs)
		return do(&o, &s, err)
	}
}

// recordHandler returns the handler that sets or removes a record of this kind.
func (a *api) recordHandler(kind string, remove bool) jsonHandler {
	return a.withSubject(func(o *ChangeRequest, s *subject, err error) (any, error) {
		isExpected := func(r overrides.Record) bool {
			return r.Kind == kind && r.Policy == o.Policy && r.Rule == o.Rule && r.Stamp == o.IfStamp
		}
		if o.IfStamp != 0 && !slices.ContainsFunc(a.Store.OfKey(o.Key), isExpected) {
			return nil, fmt.Errorf("the %s has changed or ended since, so it was left as it is", kind)
		}
		if remove {
			return a.remove(kind, o, s)
		}
		c, err := a.planSet(kind, o, s, err)
		if err != nil {
			return nil, err
		}
		return a.set(c)
	})
}

// set sets an override or a block.
func (a *api) set(c *change) (any, error) {
	if c.sets(overrides.Block) {
		return a.put(c)
	}
	lockouts := a.lockoutsToRaise(c.subject, c.request, &c.requested[0])
	response, err := a.put(c)
	if err != nil {
		return nil, err
	}
	a.endLockouts(&lockouts)
	return lockouts.report(response)
}

// remove removes an override or a block. For a block, it also ends the subject's lockouts.
func (a *api) remove(kind string, o *ChangeRequest, s *subject) (any, error) {
	if err := a.chooseNamesakeToRemove(kind, o, s); err != nil {
		return nil, err
	}
	var lockouts lockoutResult
	var regionNote string
	if kind == overrides.Block {
		named, err := parseDirectLimits(o.Limits)
		if err != nil {
			return nil, err
		}
		lockouts = a.lockoutsToUnblock(s, o, named)
		a.endLockouts(&lockouts)
		if lockouts.isPossible {
			regionNote = a.lockoutNote()
		}
	}
	c, err := a.planRemoval(kind, o, s)
	switch {
	case err != nil && !lockouts.found() && regionNote != "":
		return nil, fmt.Errorf("%w; %s", err, regionNote)
	case err != nil && !lockouts.found():
		return nil, err
	case err != nil && lockouts.failure() != "":
		return nil, problem(http.StatusServiceUnavailable, lockouts.failure())
	case err != nil: // there was no block, but a lockout
		ended := Record{Kind: kind, Key: withoutRule(lockouts.ended[0].Key), Removed: true}
		response := ChangeResult{Record: ended, Missed: []string{}}
		response.addNote(lockouts.warning(), regionNote)
		return lockouts.report(&response)
	}
	response, err := a.put(c)
	if err != nil {
		return nil, err
	}
	response.addNote(lockouts.warning(), regionNote)
	return lockouts.report(response)
}

// store stores records on all nodes. A node that has not responded is only named, because it catches up by itself.
func (a *api) store(records []overrides.Record) (*ChangeResult, error) {
	response := &ChangeResult{Records: records, Region: a.region(), Missed: []string{}}
	for i := range records {
		r := &records[i]
		result, err := a.Store.Put(*r)
		if err != nil && i > 0 {
			return nil, problem(http.StatusConflict, fmt.Sprintf("%s was changed, but not %s: %v", records[0].Key, r.Key, err))
		}
		if err != nil {
			return nil, err
		}
		r.Stamp = result.Stamp
		response.Older = result.Older
		response.Missed = append(response.Missed, result.Missed...)
		if result.Newer != nil && !hasSameEffect(r.Top(), result.Newer.Top()) {
			response.Superseded = true
			response.addNote("not applied: another operator changed it at the same time. Now active: " + describe(result.Newer.Top()))
		}
	}
	slices.Sort(response.Missed)
	response.Missed = slices.Compact(response.Missed)
	response.Record = records[0]
	return response, nil
}

// hasSameEffect reports whether two concurrent changes agree, as when two scripts block one caller.
func hasSameEffect(a, b *Record) bool {
	endsTogether := max(a.Expires-b.Expires, b.Expires-a.Expires) < time.Minute.Milliseconds()
	hasSameLimits := slices.Equal(a.Limits, b.Limits) && a.KeepOthers == b.KeepOthers
	return a.Removed == b.Removed && endsTogether && hasSameLimits
}

// put stores a change, and responds with its effect.
func (a *api) put(c *change) (*ChangeResult, error) {
	effect := a.effectOf(c)
	response, err := a.store(c.pending)
	if err != nil {
		return nil, err
	}
	if s := c.subject; s != nil && (!s.isUncounted() || c.requested[0].Kind == overrides.Override) {
		response.Reached = new(len(s.callers()))
	}
	older := response.Older
	response.Older = nil
	if response.Superseded {
		return response, nil
	}
	response.Effect = effect
	response.Remains = c.isRemoval() && len(effect.Wins) > 0
	var note string
	switch {
	case len(older) == 0 || c.isRemoval():
	case c.sets(overrides.Override) && slices.ContainsFunc(c.pending, func(r Record) bool { return r.OnTop != nil }):
		response.Older = older
		note = "an older release on " + listOf(older) + " still applies the override beneath this one"
	case c.subject != nil && c.subject.mayBeSecret:
		note = "an older release on " + listOf(older) + " applies this only to secrets and direct checks: for another caller, specify NAME=VALUE"
	}
	response.addNote(note)
	return response, nil
}

// isUncounted reports whether the subject is an attribute by which no rule counts. A block of it
// denies requests that are counted by something else, so the affected callers are unknown.
func (s *subject) isUncounted() bool {
	hasValue := !strings.HasSuffix(s.Keys[0], "=")
	return hasValue && (s.ofPolicy || strings.HasPrefix(s.Keys[0], "ip=")) && len(s.Own) == 0 && len(s.reached) == 0
}
