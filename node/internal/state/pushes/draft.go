package pushes

import (
	"errors"
	"fmt"
	"maps"
	"slices"
	"strings"
)

// A Draft is a step that is not stored yet.
type Draft struct {
	// Nodes has the settings of the members that have reported them, by name. LacksNodes says that there are others,
	// in this region or in another.
	Nodes      map[string]*Node
	LacksNodes bool
	// History is the snapshot that the draft changes, and Before its heads.
	History *Snapshot
	Before  Heads

	// Files are new. They become Changes once their secrets are hashed.
	Files Files
	// Changes are what the operator asks for.
	Changes        []*Change
	Author, Reason string
	AcceptShrink   bool
	// Restores is set in a rollback: the highest number among the restored pushes, or 0.
	Restores *int64
	// RestoresKeys lets a rollback bring back secret keys that have since been removed from a table.
	RestoresKeys bool
	// Unmatched becomes that of each version.
	Unmatched []string
	// Notes tell the operator how the changes differ from what was asked for.
	Notes []string

	// Complete sets Versions, which are sorted by policy, and After. They may change more policies than Changes do.
	Versions []*Version
	After    Heads

	begunAt Heads      // what the operator has seen. Commit replaces Before if another step has been stored since.
	leftOut []*Version // the heads in Before that are not stored yet
}

// A Change is what a draft asks for one policy.
type Change struct {
	PolicyFiles
	State State
	// Restored is the version that a rollback brings back, or nil.
	Restored *Version
	Circumstances
}

// NewDraft begins a step. nodes are those that have reported their settings.
func NewDraft(s *Snapshot, nodes map[string]*Node) *Draft {
	d := &Draft{Nodes: nodes, begunAt: s.Heads}
	d.startFrom(s)
	return d
}

// startFrom sets Before. A whole push hides all own files, also those that it has never seen. The next step ends that,
// and names the files that stay hidden.
func (d *Draft) startFrom(s *Snapshot) {
	d.History, d.leftOut = s, nil
	if s.Whole != nil {
		for _, name := range d.Active(new(Heads)) {
			if s.Of(name).State != Pushed {
				d.leftOut = append(d.leftOut, d.leftOutBy(s.Whole, name))
			}
		}
	}
	d.Before = s.with(d.leftOut...)
}

func (d *Draft) leftOutBy(whole *Version, policy string) *Version {
	v := &Version{Policy: policy, Step: whole.Step, State: Removed, Author: whole.Author, Reason: whole.Reason}
	v.Parent, v.Origin = new(Step{}), leftOutOrigin(whole.Step)
	v.Reach = Reach{HidesFiles: true, IsLeftOut: true, Heirs: d.History.PushedPolicies()}
	v.OwnFiles, v.SeenFiles, v.Region = whole.OwnFiles, whole.SeenFiles, whole.Region
	// The whole push has identified the files of all policies together. A file that may have been added since stays unseen.
	if whole.SeenFiles != nil && len(without(d.SeenFiles(""), whole.SeenFiles)) == 0 {
		v.SeenFiles = d.SeenFiles(policy)
	}
	return v
}

// Push adds a change for each of some policies.
func (d *Draft) Push(policies ...PolicyFiles) {
	for _, p := range policies {
		d.Changes = append(d.Changes, &Change{PolicyFiles: p, State: Pushed})
	}
}

// Remove ends policies, also on the nodes whose own files have them. Together with a push, that is a rename.
func (d *Draft) Remove(names []string) error {
	active := d.Active(&d.Before)
	for _, name := range slices.Compact(slices.Sorted(slices.Values(names))) {
		// A rename may follow the removal of the old name.
		isRenamedLater := d.Files != nil && d.Before.Of(name).State == Removed
		if !slices.Contains(active, name) && !isRenamedLater {
			return fmt.Errorf("there is no policy %.40q; see stint policy list", name)
		}
		d.Changes = append(d.Changes, &Change{Policy: name, State: Removed})
	}
	return nil
}

// UseOwnFiles makes policies follow the nodes' own files again. Without names, it takes those of the only push.
func (d *Draft) UseOwnFiles(names []string) error {
	for _, name := range names {
		if d.Before.Of(name).State == OwnFiles {
			return fmt.Errorf("the policy %.40q is neither pushed nor removed; see stint policy list", name)
		}
	}
	for _, v := range d.Before.Versions {
		if v.State != OwnFiles && (len(names) == 0 || slices.Contains(names, v.Policy)) {
			d.Changes = append(d.Changes, &Change{Policy: v.Policy, State: OwnFiles})
		}
	}
	switch {
	case len(d.Changes) == 0:
		return errors.New("the nodes already use their local policy files")
	case len(names) == 0:
		return checkOneStep(d.lastSteps(), "stint policy push --own-files POLICY")
	}
	return nil
}

// lastSteps returns what a command without a policy's name could mean: the head of each active policy, pushed or
// not, and of those that have ended since.
func (d *Draft) lastSteps() (versions []*Version) {
	active := d.Active(&d.Before)
	var latest Step
	for _, name := range active {
		v := d.Before.Of(name)
		versions = append(versions, v)
		latest = slices.MaxFunc([]Step{latest, v.Step}, Step.Compare)
	}
	for _, v := range d.Before.Versions {
		if !slices.Contains(active, v.Policy) && v.Step.Compare(latest) >= 0 && !v.IsLeftOut {
			versions = append(versions, v)
		}
	}
	return versions
}

// checkOneStep returns an error if the versions are from several steps, which may be those of several teams.
func checkOneStep(versions []*Version, usage string) error {
	const maxNamed = 5
	var names []string
	for _, v := range versions {
		names = append(names, v.Policy)
	}
	names = slices.Compact(slices.Sorted(slices.Values(names)))
	if len(names) < 2 || !slices.ContainsFunc(versions, func(v *Version) bool { return v.Step != versions[0].Step }) {
		return nil
	}
	if len(names) > maxNamed {
		names = append(names[:maxNamed], "others")
	}
	return fmt.Errorf("the policies %s were not pushed together: name yours, as in %s", strings.Join(names, ", "), usage)
}

// Active returns the sorted names of the policies that are active at any node, with Before or After.
func (d *Draft) Active(h *Heads) (names []string) {
	for _, n := range d.Nodes {
		names = append(names, h.ActiveAt(n)...)
	}
	slices.Sort(names)
	return slices.Compact(names)
}

// SeenFiles identifies the own files that the members have for a policy. "" stands for none.
func (d *Draft) SeenFiles(policy string) (sums []string) {
	for _, n := range d.Nodes {
		sums = append(sums, n.Sums[policy])
	}
	slices.Sort(sums)
	return slices.Compact(sums)
}

// Named returns the policies of the changes that have a state.
func (d *Draft) Named(states ...State) (names []string) {
	for _, c := range d.Changes {
		if slices.Contains(states, c.State) {
			names = append(names, c.Policy)
		}
	}
	return names
}

// ChangedFiles returns the files that the changes bring.
func (d *Draft) ChangedFiles() Files {
	var list []PolicyFiles
	for _, c := range d.Changes {
		list = append(list, c.PolicyFiles)
	}
	return Flatten(list)
}

// HiddenFiles names the policies of the nodes' own files that stay inactive because of a whole push, although it has
// not seen those files. The draft must be complete.
func (d *Draft) HiddenFiles() (names []string) {
	for _, v := range d.After.Versions {
		if v.IsLeftOut && len(without(d.SeenFiles(v.Policy), append([]string{""}, v.SeenFiles...))) > 0 {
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
		before, after := d.Before.ProxyAt(n), d.After.ProxyAt(n)
		foreign := without(after, slices.Concat(before, n.Given(), d.Named(OwnFiles, Pushed, Removed)))
		if d.Restores != nil { // the proxy may return from a reused old name to the new one
			foreign = without(foreign, d.After.withHeirs(n.Own))
		}
		if len(before) == 0 || (len(after) > 0 && len(foreign) == 0) {
			continue
		}
		advice := "first restart it with another --policy or --default-policy"
		switch {
		case d.Restores != nil:
			advice = "push a corrected version, or " + advice
		case len(n.Told) > 0:
			advice = "push the policy that it should apply, and first restart it with that name in --default-policy"
		case len(d.Named(Pushed)) == 0:
			advice += ", or rename the policy with stint policy push FILE --remove " + before[0]
		}
		return RefusedError(fmt.Sprintf("%s: its proxy applies %s, and would have no limits of its own: %s", member, before[0], advice))
	}
	return nil
}
