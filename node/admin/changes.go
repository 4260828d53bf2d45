package admin

import (
	"cmp"
	"context"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/transport"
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

	// PushPolicies makes the files of a record the policies of all members, or changes nothing. An
	// overrides.RefusedError names the members that cannot use them.
	PushPolicies(ctx context.Context, r overrides.Record, acceptShrink bool) (overrides.PutResult, error)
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
		if err := a.checkSet(kind, o, s, err); err != nil {
			return nil, err
		}
		return a.set(kind, o, s)
	})
}

// checkSet returns why an override or a block is refused, or nil. unresolved is the error of
// resolveSubject.
func (a *api) checkSet(kind string, o *ChangeRequest, s *subject, unresolved error) error {
	if err := a.checkHasEffect(kind, o, s, unresolved); err != nil {
		return err
	}
	r := a.recordsToSet(kind, o, s)[0]
	if err := r.Valid(); err != nil || kind != overrides.Override {
		return err
	}
	return s.checkChangesALimit(&r)
}

// recordsToSet returns the records of an override or a block. One for direct checks comes last.
func (a *api) recordsToSet(kind string, o *ChangeRequest, s *subject) []overrides.Record {
	records := a.recordsToStore(s, kind)
	if kind == overrides.Override && a.overridesDirect(o, s) {
		direct := a.directOverride(s)
		if !a.mayBeOfProgram(o, s) {
			// The others are the attributes that a bare value may also belong to.
			records = slices.DeleteFunc(records, func(r Record) bool { return r.Key == direct.Key || !s.hasRule(o) })
		}
		records = append(records, direct)
	}
	for i := range records {
		r := &records[i]
		r.Policy = cmp.Or(r.Policy, o.Policy)
		r.Rule = o.Rule
		r.Limits = o.Limits
		r.KeepOthers = o.KeepOthers
		if o.ForMS > 0 {
			r.Expires = time.Now().UnixMilli() + o.ForMS
		}
	}
	return records
}

// set sets an override or a block.
func (a *api) set(kind string, o *ChangeRequest, s *subject) (any, error) {
	records := a.recordsToSet(kind, o, s)
	if kind == overrides.Block {
		return a.put(records, o, s)
	}
	if err := a.refuseUnknownRule(o, s); err != nil {
		return nil, err
	}
	dropped := a.droppedNote(&records[0])
	s.direct = a.directLimitsOf(s)
	lockouts := a.lockoutsToRaise(s, o, &records[0])
	response, err := a.put(records, o, s)
	if err != nil {
		return nil, err
	}
	response.addNote(a.blockNote(records[0].Key))
	response.addNote(dropped)
	response.addNote(a.narrowerNote(s, o))
	response.addNote(s.widerNote(&records[0]))
	response.addNote(s.unknownRulesNote(o))
	hasDirect := s.isSeenDirectly() || len(s.direct) > 0
	if hasDirect && o.isForAllRules() && !a.overridesDirect(o, s) {
		response.addNote("direct checks with this key keep their own limits: add --direct for those")
	}
	a.endLockouts(&lockouts)
	return lockouts.report(response)
}

// remove removes an override or a block. For a block, it also ends the subject's lockouts.
func (a *api) remove(kind string, o *ChangeRequest, s *subject) (any, error) {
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
	wanted := append(s.spellings(), a.asSecrets(s.text)...)
	if kind == overrides.Override {
		wanted = append(wanted, a.setTogether(s)...)
	}
	records, err := a.findActive(kind, o, s, wanted)
	switch {
	case err != nil && !lockouts.found() && regionNote != "":
		return nil, fmt.Errorf("%w; %s", err, regionNote)
	case err != nil && !lockouts.found():
		return nil, err
	case err != nil && lockouts.failure() != "":
		return nil, problem(http.StatusServiceUnavailable, lockouts.failure())
	case err != nil: // there was no block, but a lockout
		ended := Record{Kind: kind, Key: withoutRule(lockouts.ended[0].Key), Removed: true}
		response := ChangeResult{Record: ended, Missed: []string{}, Note: lockouts.warning()}
		response.addNote(regionNote)
		return lockouts.report(&response)
	}
	for i := range records {
		records[i].Removed = true
	}
	response, err := a.put(records, o, s)
	if err != nil {
		return nil, err
	}
	response.addNote(lockouts.warning())
	response.addNote(regionNote)
	return lockouts.report(response)
}

// asSecrets returns the keys that a text has if it is a secret. A record may have been stored under
// one of them before any traffic showed what the text is.
func (a *api) asSecrets(text string) []overrides.Record {
	records := []overrides.Record{{Key: a.Hash(text)}}
	for _, n := range a.Callers(text) {
		if n.Secret {
			records = append(records, overrides.Record{Key: n.Keys[0]})
		}
	}
	return records
}

// store stores records on all nodes. A node that has not responded is only named, because it catches up by itself.
func (a *api) store(records []overrides.Record, reason, author string) (*ChangeResult, error) {
	response := &ChangeResult{Records: records, Region: a.region(), Missed: []string{}}
	for i := range records {
		r := &records[i]
		r.Reason = reason
		r.Author = author
		result, err := a.Store.Put(*r)
		if err != nil {
			return nil, err
		}
		r.Stamp = result.Stamp
		response.Missed = append(response.Missed, result.Missed...)
		if result.Newer != nil && !hasSameEffect(r, result.Newer) {
			response.Superseded = true
			response.Note = "not applied: another operator changed it at the same time. Now active: " + describe(result.Newer)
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

// put stores the records of a request, and describes their effect on its subject.
func (a *api) put(records []overrides.Record, o *ChangeRequest, s *subject) (*ChangeResult, error) {
	response, err := a.store(records, o.Reason, o.Author)
	if err != nil {
		return nil, err
	}
	r := &records[0]
	if !s.isUncounted() || r.Kind == overrides.Override {
		response.Reached = new(len(s.callers()))
	}
	if response.Superseded {
		return response, nil
	}
	note := a.note(r, s)
	response.Remains = r.Removed && note != ""
	response.addNote(note)
	response.addNote(s.unchangedNote(r))
	response.addNote(s.afterAddressNote(r))
	response.addNote(s.lifted(r))
	response.addNote(s.newCounts(r))
	response.addNote(s.keptMax(r))
	response.addNote(a.shadowNote(r, s))
	return response, nil
}

// findActive returns the active records that an operator wants to remove. They may have other keys
// today, if the policies have changed since.
func (a *api) findActive(kind string, o *ChangeRequest, s *subject, wanted []overrides.Record) (list []overrides.Record, err error) {
	keys := []string{o.Key}
	for _, w := range wanted {
		keys = append(keys, w.Key)
	}
	slices.Sort(keys)
	// What a request without a policy has set, one without a policy removes. A stamp names one record.
	takesDirect := o.allowsDirect(s) && o.IfStamp == 0
	for _, key := range slices.Compact(keys) {
		for _, r := range a.Store.OfKey(key) {
			hasPolicy := r.Policy == o.Policy || (r.Policy == DirectPolicy && takesDirect)
			if r.Kind == kind && hasPolicy && r.Rule == o.Rule {
				list = append(list, overrides.Record{Kind: kind, Key: r.Key, Group: r.Group, Policy: r.Policy, Rule: r.Rule})
			}
		}
	}
	if len(list) > 0 {
		return list, nil
	}
	err = fmt.Errorf("there is no such %s", kind)
	for _, w := range wanted {
		if rest := a.overridesOf(w.Key); kind == overrides.Override && rest != "" {
			return nil, fmt.Errorf("%w; the key has %s: specify the same policy and rule", err, rest)
		}
		if _, by := a.Store.Find(w.Key); kind == overrides.Block && by != nil {
			return nil, fmt.Errorf("%w; %s is blocked by %s", err, w.Key, by.Key)
		}
	}
	return nil, err
}

// isUncounted reports whether the subject is an attribute by which no rule counts. A block of it
// denies requests that are counted by something else, so the affected callers are unknown.
func (s *subject) isUncounted() bool {
	hasValue := !strings.HasSuffix(s.Keys[0], "=")
	return hasValue && (s.ofPolicy || strings.HasPrefix(s.Keys[0], "ip=")) && len(s.Own) == 0 && len(s.reached) == 0
}
