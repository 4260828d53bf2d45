package admin

import (
	"bytes"
	"cmp"
	"context"
	"errors"
	"fmt"
	"net/http"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/internal/steering"
	"github.com/stint-limiter/stint/node/internal/usage"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// Steering has the overrides and blocks that operators have set, on all members.
type Steering interface {
	// Put stores a record and tells all members.
	Put(r steering.Record) (steering.Told, error)
	// List returns the records in force.
	List() []steering.Record
	// Find returns those of them that apply to a key, the most exact first, and the block that denies it. nil: it is not blocked.
	Find(key string) (list []steering.Record, blocked *steering.Record)
	// Reset returns what was spent. Each peek has a key and one limit. It returns those whose holder does not answer.
	Reset(peeks []transport.Check) (missed []transport.Check)
	// EndLockouts is like Reset, but leaves what was spent.
	EndLockouts(peeks []transport.Check) (missed []transport.Check)

	// PushPolicies makes the files of a record the policies of all members, or changes nothing. A steering.RefusedError names the members that cannot use them.
	PushPolicies(ctx context.Context, r steering.Record) (steering.Told, error)
	// Policies returns the last push or its removal, or nil.
	Policies() *steering.Record
	// Running says which policies this node applies.
	Running() steering.Running
	// RunningAt asks other members for theirs. Those that do not answer at once are left out.
	RunningAt(ctx context.Context, members []string) map[string]steering.Running
}

func (a *pages) steeringList(*http.Request) (any, error) {
	return Records{append([]Record{}, a.Steering.List()...)}, nil
}

// An Order is the body of a request that sets, removes or resets something.
type Order struct {
	Key    string   `json:"key" want:"a caller, such as \"user=42\""`
	Policy string   `json:"policy,omitempty" want:"a policy name, such as \"shop\""`
	Rule   string   `json:"rule,omitempty" want:"a rule name, such as \"search\""`
	Limits []string `json:"limits,omitempty" want:"a list of limits, such as [\"1000/1m\"]"`
	ForMS  int64    `json:"for_ms,omitempty" want:"a number of milliseconds, such as 3600000 for an hour"` // 0: without an end
	// KeepOthers makes an override replace only the limits with the same window and unit.
	KeepOthers bool `json:"keep_others,omitempty" want:"true or false"`
	// Groups says that the sender means a network or a star. It changes nothing: a node of a release without them refuses the order, and does not misread it.
	Groups bool   `json:"groups,omitempty" want:"true or false"`
	Reason string `json:"reason,omitempty" want:"a string, such as \"launch day\""`
	Author string `json:"author,omitempty" want:"a name, such as \"ann\""`
}

// names reports whether an order is for a rule. One without a policy or a rule is for all of them.
func (o *Order) names(policy, rule string) bool {
	return (o.Policy == "" || o.Policy == policy) && (o.Rule == "" || o.Rule == rule)
}

// isFor reports whether an order is for a limit. Unlimited callers have none.
func (o *Order) isFor(l *transport.Limit) bool { return l.Count > 0 && o.names(l.Policy, l.Rule) }

// MaxFor is the longest time that an order may last, unless it has no end.
const MaxFor = 10 * 365 * 24 * time.Hour

func readOrder(r *http.Request) (o Order, err error) {
	if err := readJSON(r, &o); err != nil {
		return o, err
	}
	if err := transport.ValidKey([]byte(o.Key)); err != nil {
		return o, err
	}
	if r.Method != http.MethodDelete && o.Key != "" && strings.Trim(o.Key, "* ") == "" {
		return o, fmt.Errorf("%s would match every caller: specify an attribute, such as user=*", o.Key)
	}
	if o.ForMS < 0 || o.ForMS > MaxFor.Milliseconds() {
		return o, fmt.Errorf("for_ms %d: must be between 0 (no expiry) and %d (ten years)", o.ForMS, MaxFor.Milliseconds())
	}
	o.Author = cmp.Or(o.Author, access.Owner(r))
	return o, nil
}

// order returns a page that reads an order, finds whom it names, and does it. The err that do gets says why the order's key names nobody, or several.
func (a *pages) order(do func(o *Order, s *subject, err error) (any, error)) jsonPage {
	return func(r *http.Request) (any, error) {
		o, err := readOrder(r)
		if err != nil {
			return nil, err
		}
		s, err := a.whom(r.Context(), o.Key)
		return do(&o, &s, err)
	}
}

// say returns the page that sets a record of this kind, or removes it.
func (a *pages) say(kind string, remove bool) jsonPage {
	return a.order(func(o *Order, s *subject, err error) (any, error) {
		if remove {
			return a.remove(kind, o, s)
		}
		if none := uncounted(""); errors.As(err, &none) && kind == steering.Block && s.isUncounted() {
			err = nil
		} else if err == nil {
			err = s.cannotReach(kind, o)
		}
		if err != nil {
			return nil, err
		}
		return a.set(kind, o, s)
	})
}

// set sets an override or a block.
func (a *pages) set(kind string, o *Order, s *subject) (any, error) {
	records := a.recordsToStore(s, kind)
	for i := range records {
		r := &records[i]
		r.Limits, r.KeepOthers = o.Limits, o.KeepOthers
		if o.ForMS > 0 {
			r.Expires = time.Now().UnixMilli() + o.ForMS
		}
	}
	var raised []transport.Check
	if kind == steering.Override {
		notOwn := func(c transport.Check) bool {
			return slices.ContainsFunc(s.Derived, func(d transport.Check) bool { return bytes.Equal(d.Key, c.Key) })
		}
		raised = raisedBy(o.Limits, slices.DeleteFunc(a.limitsOf(s, o), notOwn))
	}
	answer, err := a.put(records, o, s)
	if err != nil {
		return nil, err
	}
	lockouts := a.endLockouts(raised, s.Terms)
	answer.addNote(lockouts.failure())
	return answer, nil
}

// remove removes an override or a block. For a block, it also ends the subject's lockouts.
func (a *pages) remove(kind string, o *Order, s *subject) (any, error) {
	var lockouts lockoutResult
	if kind == steering.Block {
		inline, err := s.inlinePeeks(o)
		if err != nil {
			return nil, err
		}
		for i := range inline {
			inline[i].Limits[0] = inline[i].Limits[0].WithAnyLockout()
		}
		lockouts = a.endLockouts(append(a.limitsOf(s, o), inline...), s.Terms)
	}
	records, err := a.inForce(kind, o, append(s.spellings(), a.asSecrets(s.text)...))
	switch {
	case err != nil && !lockouts.found():
		return nil, err
	case err != nil && lockouts.failure() != "":
		return nil, problem(http.StatusServiceUnavailable, lockouts.failure())
	case err != nil: // there was no block, but a lockout
		ended := Record{Kind: kind, Key: withoutRule(lockouts.ended[0].Key), Removed: true}
		return Told{Record: ended, Missed: []string{}, Note: lockouts.warning()}, nil
	}
	for i := range records {
		records[i].Removed = true
	}
	answer, err := a.put(records, o, s)
	if err != nil {
		return nil, err
	}
	answer.addNote(lockouts.failure())
	answer.addNote(lockouts.warning())
	return answer, nil
}

// asSecrets returns the keys that a text has if it is a secret. A record may have been stored under
// one of them before any traffic showed what the text is.
func (a *pages) asSecrets(text string) []steering.Record {
	records := []steering.Record{{Key: a.Hash(text)}}
	for _, n := range a.Callers(text) {
		if n.Secret {
			records = append(records, steering.Record{Key: n.Keys[0]})
		}
	}
	return records
}

// put stores the records of an order on all nodes.
func (a *pages) put(records []steering.Record, o *Order, s *subject) (*Told, error) {
	answer := &Told{Records: records}
	for i := range records {
		r := &records[i]
		r.Policy, r.Rule = o.Policy, o.Rule
		r.Reason, r.Author = o.Reason, o.Author
		told, err := a.Steering.Put(*r)
		if err != nil {
			return nil, err
		}
		answer.Missed = append([]string{}, told.Missed...)
		switch {
		case !r.Removed && s.needsRevision(r):
			answer.Older = told.Outdated
		case s.Group:
			answer.Older = told.NoGroups
		}
		if told.Newer != nil {
			answer.Note = "not applied: another operator changed it at the same time. Now active: " + describe(told.Newer)
		}
	}
	answer.Record = records[0]
	if !s.isUncounted() {
		answer.Reached = new(len(s.callers()))
	}
	if answer.Note == "" {
		answer.Note = a.note(&records[0], s)
		answer.addNote(s.lifted(&records[0]))
	}
	return answer, nil
}

// needsRevision reports whether older releases do not apply a record. See steering.Revision.
func (s *subject) needsRevision(r *steering.Record) bool {
	byOtherAttribute := s.isUncounted() && !strings.HasPrefix(r.Key, "ip=")
	return r.KeepOthers || byOtherAttribute || len(s.PlainKeys) > 0 || s.unconfirmed != ""
}

func (t *Told) addNote(note string) {
	if t.Note != "" && note != "" {
		t.Note += "; "
	}
	t.Note += note
}

// lifted names the limits that stop counting under an override, or returns "".
func (s *subject) lifted(r *steering.Record) string {
	if r.Kind != steering.Override || r.Removed {
		return ""
	}
	var override []bucket.Limit
	for _, text := range r.Limits {
		l, _ := bucket.Parse(text) // the record was accepted
		override = append(override, l)
	}
	rules := make([][]transport.Limit, 0, len(s.Own))
	for i := range s.Own {
		rules = append(rules, s.Terms.Of(&s.Own[i]).Limits)
	}
	for _, p := range s.programs {
		if slices.ContainsFunc(s.reached, func(e usage.Entry) bool { return e.Policy == p.Policy && e.Rule.Rule == p.Rule }) {
			rules = append(rules, p.limits())
		}
	}
	var texts []string
	for _, rule := range rules {
		_, lifted := policy.Overridden(rule, override, r.KeepOthers)
		for _, l := range lifted {
			text := fmt.Sprintf("%s of rule %q", l.Text, l.Rule)
			if (&Order{Policy: r.Policy, Rule: r.Rule}).names(l.Policy, l.Rule) && !slices.Contains(texts, text) {
				texts = append(texts, text)
			}
		}
	}
	if len(texts) == 0 {
		return ""
	}
	return "this override lifts " + strings.Join(texts, ", ") + ". To keep other limits, set it again with --keep-others"
}

// inForce returns the records in force that an operator wants to remove. They may have other keys today, if the policies have changed since.
func (a *pages) inForce(kind string, o *Order, wanted []steering.Record) (list []steering.Record, err error) {
	for _, r := range a.Steering.List() {
		is := func(w steering.Record) bool { return w.Key == r.Key }
		if r.Kind == kind && r.Policy == o.Policy && r.Rule == o.Rule && (r.Key == o.Key || slices.ContainsFunc(wanted, is)) {
			list = append(list, steering.Record{Kind: kind, Key: r.Key, Group: r.Group})
		}
	}
	if len(list) > 0 {
		return list, nil
	}
	err = fmt.Errorf("there is no such %s", kind)
	for _, w := range wanted {
		if rest := a.overridesOf(w.Key); kind == steering.Override && rest != "" {
			return nil, fmt.Errorf("%w; the key has %s: specify the same policy and rule", err, rest)
		}
		if _, by := a.Steering.Find(w.Key); kind == steering.Block && by != nil {
			return nil, fmt.Errorf("%w; %s is blocked by %s", err, w.Key, by.Key)
		}
	}
	return nil, err
}

// cannotReach returns an error if an order has no effect on anybody.
func (s *subject) cannotReach(kind string, o *Order) error {
	switch {
	case slices.ContainsFunc(s.Own, func(c transport.Check) bool { return o.isFor(&c.Limits[0]) }):
		return nil
	case slices.ContainsFunc(s.reached, func(e usage.Entry) bool {
		return kind == steering.Block || e.Policy != "" && o.names(e.Policy, e.Rule.Rule)
	}):
		return nil // of a program, or a key that comes with checks
	case kind == steering.Block && len(s.Own) == 0:
		return nil
	}
	return errors.New(s.noRule(o.Policy, o.Rule))
}

// isUncounted reports whether the subject is an attribute by which no rule counts. A block of it
// denies requests that are counted by something else, so nobody knows whom it reaches.
func (s *subject) isUncounted() bool {
	hasValue := !strings.HasSuffix(s.Keys[0], "=")
	return hasValue && (s.ofPolicy || strings.HasPrefix(s.Keys[0], "ip=")) && len(s.Own) == 0 && len(s.reached) == 0
}

// describe says what a record does, and who has set it.
func describe(r *steering.Record) string {
	what := "the block"
	switch {
	case r.Kind == steering.Policies && r.Removed:
		what = "the removal of pushed policies"
	case r.Kind == steering.Policies:
		what = fmt.Sprintf("push %d", r.Push)
	case r.Removed:
		what = "the removal"
	case r.Kind == steering.Override:
		what = strings.Join(r.Limits, ", ")
	}
	if r.Author != "" {
		what += " by " + r.Author
	}
	return what
}

// overridesOf says which overrides of a key are in force.
func (a *pages) overridesOf(key string) string {
	list := a.Steering.List()
	slices.Reverse(list) // those for one rule first
	return strings.Join(few(list, func(r Record) string {
		rules := "rule"
		switch {
		case r.Key != key || r.Kind != steering.Override:
			return ""
		case r.Rule == "":
			rules = "all rules"
		}
		return fmt.Sprintf("%s for %s%s", strings.Join(r.Limits, ", "), rules, ofRule(r.Policy, r.Rule))
	}), " and ")
}

// few returns the different texts about a list, without "". In place of those beyond the fifth it says "others": more are no help in a sentence.
func few[T any](list []T, text func(T) string) (texts []string) {
	for _, x := range list {
		if t := text(x); t == "" || slices.Contains(texts, t) {
			continue
		} else if len(texts) == 5 {
			return append(texts, "others")
		} else {
			texts = append(texts, t)
		}
	}
	return texts
}

// note says what an operator may not expect: where a record has no effect, or what holds after a removal.
func (a *pages) note(r *steering.Record, s *subject) string {
	if r.Removed {
		if rest := a.overridesOf(r.Key); r.Kind == steering.Override && rest != "" {
			return "still active: " + rest
		}
		if _, by := a.Steering.Find(r.Key); r.Kind == steering.Block && by != nil {
			return "still blocked by " + by.Key
		}
		return ""
	}
	if lifted := s.unlimited(r.Policy, r.Rule); lifted != "" && r.Kind == steering.Override {
		return fmt.Sprintf("no effect on rule %s: its policy makes this key unlimited", lifted)
	}
	if text := s.misread(); text != "" {
		return text
	}
	rules := few(s.Own, func(c transport.Check) string { return strconv.Quote(c.Limits[0].Rule) })
	if r.Kind == steering.Override && r.Rule == "" && !r.KeepOthers && len(rules) > 1 {
		return "this override replaces the limits of the rules " + strings.Join(rules, ", ") + ". Specify one rule to leave the others unchanged"
	}
	if len(s.Own) == 0 && len(s.reached) == 0 && len(a.Rules()) > 0 {
		if r.Kind == steering.Block && strings.HasPrefix(r.Key, "ip=") && !strings.Contains(r.Key, ",") {
			return "no rule counts by IP address, so the affected callers are unknown. Every request from there is denied"
		}
		if r.Kind == steering.Block && s.isUncounted() {
			return "no rule counts by this key, so the affected callers are unknown. Every request that has it is denied"
		}
		return fmt.Sprintf("no rule counts by the key %q%s: only checks that specify this key are denied", r.Key, s.otherKeys())
	}
	return ""
}

// unlimited names the rules whose policy lifts the limits of the subject. Nobody asks the node about such a key.
func (s *subject) unlimited(policy, rule string) string {
	return strings.Join(few(s.Own, func(c transport.Check) string {
		l := &c.Limits[0]
		if l.Count > 0 || policy != "" && policy != l.Policy || rule != "" && rule != l.Rule {
			return ""
		}
		return strconv.Quote(l.Rule)
	}), " and ")
}

// limitsOf returns the limits that count a subject and that an order is for, as peeks.
func (a *pages) limitsOf(s *subject, o *Order) []transport.Check {
	return slices.DeleteFunc(a.peeks(s, mostReset), func(c transport.Check) bool { return !o.isFor(&c.Limits[0]) })
}

// mostReset bounds the callers of a group whose hits are forgotten at once.
const mostReset = 1000

// inlinePeeks returns peeks at the limits that an order names because checks carry them.
func (s *subject) inlinePeeks(o *Order) (peeks []transport.Check, err error) {
	keys := map[string]bool{strings.TrimSpace(o.Key): true}
	for i := range s.reached {
		keys[s.reached[i].Key] = true // as the checks write it
	}
	for _, text := range o.Limits {
		l, err := bucket.Parse(text)
		if err != nil {
			return nil, err
		}
		for key := range keys {
			peeks = append(peeks, transport.Check{Key: []byte(key), Limits: []transport.Limit{transport.NewLimit("", transport.Inline, l)}})
		}
	}
	return peeks, nil
}

// reset returns what callers have spent: under the limits that count them, or under those in the order.
func (a *pages) reset(o *Order, s *subject, err error) (any, error) {
	inline, bad := s.inlinePeeks(o)
	if bad != nil {
		return nil, bad
	}
	lines := append(a.limitsOf(s, o), inline...)
	if none := uncounted(""); len(inline) > 0 || (len(lines) > 0 && errors.As(err, &none)) {
		err = nil
	}
	if len(lines) == 0 && err == nil && s.Group && len(s.reached) == 0 {
		err = fmt.Errorf("%s: no matching caller sent a request in the last minute. Specify a single caller", s.Keys[0])
	}
	if len(lines) == 0 && err == nil {
		err = errors.New(s.noRule(o.Policy, o.Rule))
	}
	if err != nil {
		return nil, fmt.Errorf("%w; if the checks carry their own limits, specify those limits too", err)
	}
	if missed := a.Steering.Reset(lines); len(missed) > 0 {
		return nil, problem(http.StatusServiceUnavailable, fmt.Sprintf("the holder of %q did not respond, so the key may not have been reset: try again", missed[0].Key))
	}
	key := s.Keys[0]
	if len(s.Own) == 0 && len(s.Derived) > 0 && !s.Group {
		key = string(s.Derived[0].Key)
	}
	a.Log.Info("operator: reset", "key", a.keyToStore(s, key), "policy", o.Policy, "rule", o.Rule, "author", o.Author, "reason", o.Reason)
	answer := Reset{Key: key, Limits: len(lines)}
	if !s.isUncounted() {
		answer.Reached = new(len(s.callers()))
	}
	return answer, nil
}

// noRule says that no limit is for the subject, and why.
func (s *subject) noRule(policy, rule string) string {
	if lifted := s.unlimited(policy, rule); lifted != "" {
		return fmt.Sprintf("the policy of rule %s makes the key %q unlimited: change it in the policy", lifted, s.Keys[0])
	}
	rules := few(s.Own, func(c transport.Check) string {
		return fmt.Sprintf("%q of policy %q", c.Limits[0].Rule, c.Limits[0].Policy)
	})
	if len(rules) > 0 {
		return fmt.Sprintf("no rule%s counts by the key %q; these rules do: %s", ofRule(policy, rule), s.Keys[0], strings.Join(rules, ", "))
	}
	return fmt.Sprintf("no rule%s counts by the key %q%s", ofRule(policy, rule), s.Keys[0], s.otherKeys())
}

func ofRule(policy, rule string) string {
	switch {
	case rule != "" && policy != "":
		return fmt.Sprintf(" %q of policy %q", rule, policy)
	case rule != "":
		return fmt.Sprintf(" %q", rule)
	case policy != "":
		return fmt.Sprintf(" of policy %q", policy)
	}
	return ""
}

// otherKeys names the keys by which the policies count the caller, as part of an error message.
func (s *subject) otherKeys() string {
	others := slices.Concat(s.Derived, s.Others)
	if len(others) == 0 {
		return ""
	}
	return ", but by " + strings.Join(few(others, func(c transport.Check) string { return string(c.Key) }), " and ")
}
