package overrides

import (
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A Draft is a change of some policies that is not stored yet.
type Draft struct {
	// Nodes has the settings of the members that have reported them, by name.
	Nodes map[string]*Node
	// Older names the live members of release 0.11.0, which report no settings.
	Older []string
	// Before is what the draft changes. After is set by Complete.
	Before, After Pushes

	// Files are new, and become Changes once their secrets are hashed.
	Files Files
	// Changes have no stamp. One without files removes its policy, or returns it to the nodes' own files.
	Changes        []Version
	Author, Reason string
	AcceptShrink   bool
	// Lineage is that of the record. Each change has its own.
	Lineage Lineage
}

// NewDraft begins a change of a record, which may be nil.
func NewDraft(r *Record, nodes map[string]*Node) *Draft {
	d := &Draft{Nodes: nodes, Before: r.Pushes()}
	if !d.Before.IsWhole {
		return d
	}
	// A whole push has removed the policies that it lacks. They must not return with another team's push.
	d.Before.IsWhole = false
	for _, n := range nodes {
		for _, name := range n.Own {
			if d.Before.Of(name).Stamp == 0 {
				d.Before = d.Before.With(Version{Part: Part{Policy: name, Stamp: r.Stamp, Author: r.Author, Reason: r.Reason, Lineage: r.Lineage, Removed: true}})
			}
		}
	}
	for i, v := range d.Before.Versions {
		// SeenFiles identifies the files of all policies together. A file that may have been added since stays unseen.
		if v.Lineage != nil && v.Lineage.SeenFiles != nil && (!v.Removed || len(without(d.SeenFiles(""), v.Lineage.SeenFiles)) == 0) {
			lineage := *v.Lineage
			lineage.SeenFiles, lineage.Unmatched = d.SeenFiles(v.Policy), nil
			d.Before.Versions[i].Lineage = &lineage
		}
	}
	return d
}

// SeenFiles identifies the own files that the members have for a policy. "" stands for none.
func (d *Draft) SeenFiles(policy string) (sums []string) {
	for _, n := range d.Nodes {
		sums = append(sums, n.Sums[policy])
	}
	slices.Sort(sums)
	return slices.Compact(sums)
}

// HiddenFiles names the policies of the nodes' own files that stay inactive because of a whole push, although it has
// not seen those files. The draft must be complete.
func (d *Draft) HiddenFiles() (names []string) {
	for _, v := range d.After.Versions {
		if v.Removed && v.Stamp != 0 && v.Stamp == d.After.Base && v.Lineage != nil &&
			len(without(d.SeenFiles(v.Policy), append([]string{""}, v.Lineage.SeenFiles...))) > 0 {
			names = append(names, v.Policy)
		}
	}
	return names
}

// Complete sets After.
func (d *Draft) Complete() {
	for i := range d.Changes {
		v := &d.Changes[i]
		v.Files.compress()
		v.Author, v.Reason, v.Names = d.Author, d.Reason, v.Files.Names()
		if v.Lineage == nil {
			v.Lineage = &Lineage{Previous: new(d.Before.Of(v.Policy).Stamp)}
		}
	}
	d.After = d.Before.With(d.Changes...)
	had := d.commonDefaults()
	for _, v := range d.Changes {
		if v.Removed && slices.Contains(had, v.Policy) {
			v.Lineage.Defaults = had
		}
	}
	d.After.Defaults = d.nextDefaults(had)
}

// commonDefaults returns the policies that requests without a policy's name have now. Nodes with different files
// each keep their own, so it then returns nil.
func (d *Draft) commonDefaults() (had []string) {
	for _, name := range slices.Sorted(maps.Keys(d.Nodes)) {
		switch own := d.Before.SelectAt(&Node{Own: d.Nodes[name].Own}).Defaults; {
		case len(own) == 0:
		case had == nil:
			had = own
		case len(own) != len(had) || len(without(own, had)) > 0:
			return nil
		}
	}
	return had
}

// nextDefaults lets requests without a policy's name keep the policies that they had, also through a rename and its rollback.
func (d *Draft) nextDefaults(had []string) []string {
	active, pushed := d.Active(&d.After), d.PushedPolicies()
	for _, v := range d.Changes {
		was := d.Before.Of(v.Policy)
		isUndone := was.Removed && !v.Removed && d.Files == nil
		if isUndone && was.Lineage != nil && was.Lineage.Defaults != nil {
			// Another of them may have been renamed since.
			others := without(among(d.Before.Defaults, active), d.changedPolicies())
			if len(was.Lineage.Defaults) == 1 {
				others = nil
			}
			return append(without(was.Lineage.Defaults, others), others...)
		}
	}
	switch kept := among(had, active); {
	case len(pushed) > 0 && len(d.Active(&d.Before)) == 0:
		return pushed
	case len(pushed) > 0 && len(kept) < len(had): // a rename
		return append(kept, without(pushed, kept)...)
	case had == nil || len(among(d.Before.Defaults, active)) > 0:
		return d.Before.Defaults
	}
	return had
}

// Active returns the sorted names of the policies that are active at any node, with Before or After.
func (d *Draft) Active(p *Pushes) (names []string) {
	for _, n := range d.Nodes {
		names = append(names, p.ActiveAt(n)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

func (d *Draft) changedPolicies() (names []string) {
	for _, v := range d.Changes {
		names = append(names, v.Policy)
	}
	return names
}

// PushedPolicies names the changes that have files.
func (d *Draft) PushedPolicies() (names []string) {
	for _, v := range d.Changes {
		if v.Files != nil {
			names = append(names, v.Policy)
		}
	}
	return names
}

// CheckProxies returns a RefusedError if a complete draft leaves a proxy without a policy, or with one that it was not
// given. It accepts a rename and its rollback, after which the proxy applies what the draft brings.
func (d *Draft) CheckProxies() error {
	for _, member := range slices.Sorted(maps.Keys(d.Nodes)) {
		n := d.Nodes[member]
		before, after := d.Before.SelectAt(n).Proxy, d.After.SelectAt(n).Proxy
		foreign := without(after, slices.Concat(before, n.Given(), d.changedPolicies()))
		if len(before) == 0 || (len(after) > 0 && len(foreign) == 0) {
			continue
		}
		advice := "first restart it with another --policy or --default-policy"
		switch {
		case d.Lineage.Restores != nil:
			advice = "push a corrected version, or " + advice
		case len(n.Told) > 0:
			advice = "push the policy that it should apply, and first restart it with that name in --default-policy"
		case len(d.PushedPolicies()) == 0:
			advice += ", or rename the policy with stint policy push FILE --remove " + before[0]
		}
		return RefusedError(fmt.Sprintf("%s: its proxy applies %s, and would have no limits of its own: %s", member, before[0], advice))
	}
	return nil
}

// CheckOlderNodes returns a RefusedError if a complete draft adds a policy beside others, which would change the
// traffic that names none at a node of release 0.11.0. A rollback is urgent, so its effect only says so.
func (d *Draft) CheckOlderNodes() error {
	before, after := d.Active(&d.Before), d.Active(&d.After)
	if len(d.Older) == 0 || d.Lineage.Restores != nil || len(before) == 0 || len(after) <= len(before) {
		return nil
	}
	return RefusedError(fmt.Sprintf("%s: it runs release 0.11.0, where proxies and middleware would also apply %s, and gateways that name "+
		"no policy are rejected: finish the upgrade first, or replace a policy with --remove %s", d.Older[0], strings.Join(without(after, before), " and "), before[0]))
}

// Record returns the record of a complete draft.
func (d *Draft) Record() Record {
	r := Record{Kind: Policies, Key: PoliciesKey, Author: d.Author, Reason: d.Reason, Lineage: &d.Lineage}
	r.SetPushes(&d.After)
	return r
}

// A Trial asks a node whether it can apply a push.
type Trial struct {
	// Files are those of all pushed policies, because release 0.11.0 loads them together.
	Files Files `json:"files,omitempty"`
	// Changed names the files of the policies that the push brings. It is empty in a whole push.
	Changed []string `json:"changed,omitempty"`
	// Ended names the policies whose pushed version ends without a new one.
	Ended []string `json:"ended,omitempty"`
	// Unpushed names the policies that go on following the nodes' own files.
	Unpushed []string `json:"unpushed,omitempty"`
}

// Trial returns the trial of a complete draft.
func (d *Draft) Trial() *Trial {
	r := d.Record()
	t := &Trial{Files: r.Files}
	for _, v := range d.Changes {
		for _, name := range v.Names {
			t.Changed = append(t.Changed, r.PathOf(v.Policy, name))
		}
		if v.Files == nil {
			t.Ended = append(t.Ended, v.Policy)
		}
	}
	for _, n := range d.Nodes {
		for _, name := range d.After.ActiveAt(n) {
			if d.After.Of(name).Files == nil && !slices.Contains(t.Unpushed, name) {
				t.Unpushed = append(t.Unpushed, name)
			}
		}
	}
	slices.Sort(t.Unpushed)
	return t
}

// ChangedFiles returns the files that the push brings.
func (t *Trial) ChangedFiles() Files {
	if len(t.Changed) == 0 {
		return t.Files
	}
	return slices.DeleteFunc(slices.Clone(t.Files), func(f File) bool { return !slices.Contains(t.Changed, f.Name) })
}

// LossAtOlderNodes says which policies a node of release 0.11.0 would lose, or returns "".
func (t *Trial) LossAtOlderNodes() string {
	if !t.Files.fitOlderNodes() {
		return fmt.Sprintf("it runs release 0.11.0, where all pushed files may total %d bytes, and they would have %d: finish the upgrade first",
			maxAtOlderNodes, t.Files.Size())
	}
	if len(t.Files) == 0 || len(t.Unpushed) == 0 {
		return ""
	}
	return fmt.Sprintf("it runs release 0.11.0, where any push ends the policies of its own files: finish the upgrade, or push %s too",
		strings.Join(t.Unpushed, " and "))
}
