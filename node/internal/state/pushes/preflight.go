package pushes

import "slices"

// A Preflight asks a node whether it can apply a step.
type Preflight struct {
	Files Files `json:"files,omitempty"`
	// Changed names those of Files that the step brings, unless it brings all. The last release sends other regions
	// the files of all pushed policies.
	Changed []string `json:"changed,omitempty"`
	// Ended names the policies whose pushed version ends without a new one.
	Ended []string `json:"ended,omitempty"`
	// HasVersions is false if the last release takes the step, and so writes the combined record.
	HasVersions bool `json:"has_versions,omitempty"`
}

// Preflight returns the preflight of a complete draft.
func (d *Draft) Preflight() *Preflight {
	return &Preflight{Files: d.ChangedFiles(), Ended: d.Named(OwnFiles, Removed), HasVersions: true}
}

// ChangedFiles returns the files that the step brings.
func (t *Preflight) ChangedFiles() Files {
	if len(t.Changed) == 0 {
		return t.Files
	}
	return slices.DeleteFunc(slices.Clone(t.Files), func(f File) bool { return !slices.Contains(t.Changed, f.Name) })
}

// Running says which policies are active on a member.
type Running struct {
	Push int64 `json:"push"` // the highest number among its pushed policies, or 0 if it has none
	// AlsoOwnFiles says that policies of its own files apply beside pushed ones.
	AlsoOwnFiles bool `json:"also_own_files,omitempty"`
	// Refused says why the member cannot load the last push. It is empty if it can, or if there is
	// none.
	Refused string `json:"refused,omitempty"`
}

// A RefusedError says which members reject a push, and why.
type RefusedError string

func (e RefusedError) Error() string {
	return "push rejected by " + string(e)
}

// RejectionByOlder says why a member or a region of the last release rejects a push.
func RejectionByOlder(name string) string {
	return name + ": it runs release 0.12.0, which cannot apply what a later release pushes: " +
		"finish the upgrade, or send the command there with --admin"
}
