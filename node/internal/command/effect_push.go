package command

import (
	"fmt"
	"path/filepath"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
	"github.com/stint-limiter/stint/transport/policy/table"
)

// This file has the Effect of a push.

const (
	// maxUnmatched bounds the records that an Effect lists, and maxForms the forms in a version.
	maxUnmatched = 20
	maxForms     = 64
)

// EffectOfPush returns the effect of a complete draft, after which these policies are active. It adds the forms of the
// records that then match nothing to the draft.
func (st *State) EffectOfPush(d *pushes.Draft, policies []*policy.Policy) (e adminapi.Effect) {
	active := st.Policies
	e.Differences = st.differencesOf(d, policies)
	if len(active) > 0 {
		e.Restarts = inspect.Restarts(active, policies)
	}
	if d.Restores != nil && len(e.Restarts) > 0 {
		limits := firstDistinct(e.Restarts, func(r inspect.Restart) string { return r.Limit + " of " + r.Policy + "/" + r.Rule })
		e.Add("these counters continue from where the restored policies left them, without the hits since: " + strings.Join(limits, ", "))
		e.Restarts = nil
	}
	e.Add(d.Notes...)
	if d.Files == nil {
		e.Add(restoredKeys(active, policies, e.Differences)...)
	}
	before, after := NewMatcher(st.Store, active), NewMatcher(st.Store, policies)
	eachRecord(st.Store, func(r *overrides.Record) {
		why := after.why(r)
		isForPolicy := before.why(r) == "" || before.Listed(r).Unmatched != ""
		if why == "" || !isForPolicy {
			return
		}
		e.UnmatchedTotal++
		if len(e.Unmatched) < maxUnmatched {
			r.Unmatched = why
			e.Unmatched = append(e.Unmatched, *r)
		}
		if forms := d.Unmatched; !r.OfPolicy && len(forms) < maxForms && !slices.Contains(forms, formOf(r)) {
			d.Unmatched = append(forms, formOf(r))
		}
	})
	old, next := inspect.Snapshots(active), inspect.Snapshots(policies)
	e.Add(MovedCallerNotes(st.Store, old, next)...)
	e.Add(StaleHashNotes(old, next)...)
	e.Add(refusedChecks(namesOf(active), namesOf(policies)))
	for _, name := range d.HiddenFiles() {
		e.Add(fmt.Sprintf("the policy %s of the nodes' files is inactive, because a push of an earlier release has replaced all files: "+
			"to activate it, run stint policy push --own-files %[1]s", name))
	}
	e.Add(defaultNotes(d)...)
	e.Add(proxyNotes(d)...)
	e.Add(limitFlagNote(d, policies))
	return e
}

// differencesOf compares the policies. A table whose stored file stays the same has no changes, however its
// secrets were hashed.
func (st *State) differencesOf(d *pushes.Draft, policies []*policy.Policy) []inspect.Difference {
	isInBoth := func(p *policy.Policy) bool { return slices.Contains(st.Policies, p) && slices.Contains(policies, p) }
	changed := slices.DeleteFunc(slices.Clone(policies), isInBoth)
	list := inspect.Differences(slices.DeleteFunc(slices.Clone(st.Policies), isInBoth), changed)
	for _, p := range changed {
		before, after := d.Before.Of(p.Name), d.After.Of(p.Name)
		for _, t := range p.TableInfos() {
			if name := filepath.Base(t.File); before.SumOf(name) != "" && before.SumOf(name) == after.SumOf(name) {
				list = slices.DeleteFunc(list, func(d inspect.Difference) bool { return d.Policy == p.Name && d.Part == "table "+t.Name })
			}
		}
	}
	return list
}

// restoredKeys names the keys that a rollback or the own files bring back into tables. One may have been removed because it has leaked.
func restoredKeys(before, after []*policy.Policy, differences []inspect.Difference) (notes []string) {
	for _, was := range before {
		i := slices.IndexFunc(after, func(p *policy.Policy) bool { return p.Name == was.Name })
		if i < 0 || after[i] == was {
			continue
		}
		for _, rows := range table.CompareKeys(was.Tables(), after[i].Tables()) {
			isOfTable := func(d inspect.Difference) bool { return d.Policy == was.Name && d.Part == "table "+rows.Table.Name }
			if !slices.ContainsFunc(differences, isOfTable) {
				continue
			}
			notes = append(notes, fmt.Sprintf("these keys of table %s in %s work again: %s", rows.Table.Name, was.Name, rows.Keys()))
		}
	}
	return notes
}

// ChangedRules returns the rules, as POLICY/RULE, whose denials the differences can explain. Every rule depends
// on the attributes and the settings. Rows are left out: a key is removed so that it is denied.
func ChangedRules(p *policy.Policy, differences []inspect.Difference) (rules []string) {
	for _, r := range p.Rules() {
		affects := func(d inspect.Difference) bool {
			kind, name, _ := strings.Cut(d.Part, " ")
			return d.Policy == p.Name && kind != "table" && (kind != "rule" || name == r.Name)
		}
		if slices.ContainsFunc(differences, affects) {
			rules = append(rules, p.Name+"/"+r.Name)
		}
	}
	return rules
}

func namesOf(policies []*policy.Policy) (names []string) {
	for _, p := range policies {
		names = append(names, p.Name)
	}
	return names
}

// refusedChecks describes the checks that are rejected after the active policies changed from
// before to now. It returns "" if there are none.
func refusedChecks(before, now []string) string {
	gone := slices.DeleteFunc(slices.Clone(before), func(name string) bool { return slices.Contains(now, name) })
	if len(gone) == 0 {
		return ""
	}
	return "checks that name the policy " + strings.Join(gone, " or ") + " are now rejected"
}

// CheckUndoes returns an error if a return to the own policies would leave the pushed ones as they are. That happens
// if a node has reloaded the edited file before it was pushed.
func (st *State) CheckUndoes(own []*policy.Policy, d *pushes.Draft) error {
	isUnchanged := func(p *policy.Policy) bool {
		return !slices.Contains(d.Named(pushes.OwnFiles), p.Name)
	}
	own = slices.DeleteFunc(slices.Clone(own), isUnchanged)
	if len(own) == 0 || len(inspect.Differences(slices.DeleteFunc(slices.Clone(st.Policies), isUnchanged), own)) > 0 {
		return nil
	}
	files := firstDistinct(own, func(p *policy.Policy) string { return p.File })
	return fmt.Errorf("the pushed policy is also that in %s, so nothing would be undone", strings.Join(files, ", "))
}
