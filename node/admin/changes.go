package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/node/internal/operator/usage"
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
	return (o.Policy == "" || o.Policy == policy) && (o.Rule == "" || o.Rule == rule)
}

// matchesLimit reports whether the request applies to a limit. Unlimited callers have none.
func (o *ChangeRequest) matchesLimit(l *transport.Limit) bool {
	return l.Count > 0 && o.matchesRule(l.Policy, l.Rule)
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
	if none := uncounted(""); errors.As(unresolved, &none) && kind == overrides.Block && s.isUncounted() {
		return nil
	}
	if unresolved != nil {
		return unresolved
	}
	if err := s.checkHasEffect(kind, o); err != nil {
		return err
	}
	r := a.recordsToStore(s, kind)[0]
	r.Policy, r.Rule, r.Limits, r.KeepOthers = o.Policy, o.Rule, o.Limits, o.KeepOthers
	if err := r.Valid(); err != nil || kind != overrides.Override {
		return err
	}
	return s.checkChangesALimit(&r)
}

// set sets an override or a block.
func (a *api) set(kind string, o *ChangeRequest, s *subject) (any, error) {
	records := a.recordsToStore(s, kind)
	for i := range records {
		r := &records[i]
		r.Limits, r.KeepOthers = o.Limits, o.KeepOthers
		if o.ForMS > 0 {
			r.Expires = time.Now().UnixMilli() + o.ForMS
		}
	}
	var raised []transport.Check
	var dropped string
	if kind == overrides.Override {
		dropped = a.droppedNote(&records[0], o)
		notOwn := func(c transport.Check) bool {
			return slices.ContainsFunc(s.Derived, func(d transport.Check) bool { return bytes.Equal(d.Key, c.Key) })
		}
		raised = raisedBy(&records[0], slices.DeleteFunc(a.limitsOf(s, o), notOwn))
	}
	response, err := a.put(records, o, s)
	if err != nil {
		return nil, err
	}
	response.addNote(dropped)
	lockouts := a.endLockouts(raised, s.Terms)
	response.addNote(lockouts.failure())
	return response, nil
}

// remove removes an override or a block. For a block, it also ends the subject's lockouts.
func (a *api) remove(kind string, o *ChangeRequest, s *subject) (any, error) {
	var lockouts lockoutResult
	var regionNote string
	if kind == overrides.Block {
		inline, err := s.inlinePeeks(o)
		if err != nil {
			return nil, err
		}
		for i := range inline {
			inline[i].Limits[0] = inline[i].Limits[0].WithAnyLockout()
		}
		peeks := append(a.limitsOf(s, o), inline...)
		lockouts = a.endLockouts(peeks, s.Terms)
		if slices.ContainsFunc(peeks, func(c transport.Check) bool { return c.Limits[0].LocksOut() }) {
			regionNote = a.lockoutNote()
		}
	}
	records, err := a.findActive(kind, o, append(s.spellings(), a.asSecrets(s.text)...))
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
		return response, nil
	}
	for i := range records {
		records[i].Removed = true
	}
	response, err := a.put(records, o, s)
	if err != nil {
		return nil, err
	}
	response.addNote(lockouts.failure())
	response.addNote(lockouts.warning())
	response.addNote(regionNote)
	return response, nil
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

// put stores the records of a request on all nodes.
func (a *api) put(records []overrides.Record, o *ChangeRequest, s *subject) (*ChangeResult, error) {
	response := &ChangeResult{Records: records, Region: a.region()}
	for i := range records {
		r := &records[i]
		r.Policy, r.Rule = o.Policy, o.Rule
		r.Reason, r.Author = o.Reason, o.Author
		result, err := a.Store.Put(*r)
		if err != nil {
			return nil, err
		}
		r.Stamp = result.Stamp
		response.Missed = append([]string{}, result.Missed...)
		if result.Newer != nil {
			response.Note = "not applied: another operator changed it at the same time. Now active: " + describe(result.Newer)
		}
	}
	response.Record = records[0]
	if !s.isUncounted() {
		response.Reached = new(len(s.callers()))
	}
	if response.Note == "" {
		response.Note = a.note(&records[0], s)
		response.addNote(s.unchangedNote(&records[0]))
		response.addNote(s.afterAddressNote(&records[0]))
		response.addNote(s.lifted(&records[0]))
		response.addNote(s.newCounts(&records[0]))
		response.addNote(s.keptMax(&records[0]))
		response.addNote(a.shadowNote(&records[0], s))
	}
	return response, nil
}

// findActive returns the active records that an operator wants to remove. They may have other keys
// today, if the policies have changed since.
func (a *api) findActive(kind string, o *ChangeRequest, wanted []overrides.Record) (list []overrides.Record, err error) {
	keys := []string{o.Key}
	for _, w := range wanted {
		keys = append(keys, w.Key)
	}
	slices.Sort(keys)
	for _, key := range slices.Compact(keys) {
		for _, r := range a.Store.OfKey(key) {
			if r.Kind == kind && r.Policy == o.Policy && r.Rule == o.Rule {
				list = append(list, overrides.Record{Kind: kind, Key: r.Key, Group: r.Group})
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

// checkHasEffect returns an error if the request would affect nobody.
func (s *subject) checkHasEffect(kind string, o *ChangeRequest) error {
	ofProgram := func(e usage.Entry) bool {
		// The denials of a blocked attribute are listed under a rule, although none counts by it.
		isCounted := e.Allowed > 0 || slices.ContainsFunc(s.programs, func(p Program) bool { return p.Policy == e.Policy })
		return e.Policy != "" && isCounted && o.matchesRule(e.Policy, e.Rule.Rule)
	}
	switch {
	case slices.ContainsFunc(s.Own, func(c transport.Check) bool { return o.matchesLimit(&c.Limits[0]) }):
		return nil
	case slices.ContainsFunc(s.reached, ofProgram):
		return nil // of a program
	case kind == overrides.Block && (len(s.Own) == 0 || len(s.reached) > 0 || s.unlimited(o.Policy, o.Rule) != ""):
		return nil // a block also denies callers that are exempt
	}
	return errors.New(s.noRule(o.Policy, o.Rule))
}

// isUncounted reports whether the subject is an attribute by which no rule counts. A block of it
// denies requests that are counted by something else, so the affected callers are unknown.
func (s *subject) isUncounted() bool {
	hasValue := !strings.HasSuffix(s.Keys[0], "=")
	return hasValue && (s.ofPolicy || strings.HasPrefix(s.Keys[0], "ip=")) && len(s.Own) == 0 && len(s.reached) == 0
}
