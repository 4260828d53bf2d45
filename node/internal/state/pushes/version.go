package pushes

import (
	"cmp"
	"slices"
	"strconv"
)

// A Step identifies one command. Steps are ordered, and one comes after all that its node knew of.
// The zero Step stands for the time before a policy's first change.
type Step struct {
	// Stamp is from replica.Store.NewStamp, so it is also about the time of the command, in Unix milliseconds.
	Stamp int64  `json:"stamp"`
	Node  uint64 `json:"node,omitempty"`
}

// Compare orders steps.
func (s Step) Compare(other Step) int {
	return cmp.Or(cmp.Compare(s.Stamp, other.Stamp), cmp.Compare(s.Node, other.Node))
}

func (s Step) key() string {
	return strconv.FormatInt(s.Stamp, 10) + "-" + strconv.FormatUint(s.Node, 16)
}

// A State says what a version makes of its policy.
type State string

const (
	// OwnFiles leaves the policy to the nodes' own files, as if it had never been pushed.
	OwnFiles State = ""
	// Pushed replaces those files with the version's.
	Pushed State = "pushed"
	// Removed ends the policy.
	Removed State = "removed"
)

// A Version is what one step has made of one policy. It never changes.
type Version struct {
	// Policy is "" only for an entry of the history whose files are lost, and with them its policies (combined.go).
	Policy string `json:"policy"`
	Step   Step   `json:"step"`
	State  State  `json:"state,omitempty"`
	// Push is the number by which operators know it. It is 0 unless the version is Pushed.
	Push   int64     `json:"push,omitempty"`
	Files  []FileRef `json:"files,omitempty"`
	Author string    `json:"author,omitempty"`
	Reason string    `json:"reason,omitempty"`

	// The next four fields link versions. After the pushes 1, 2 and 3, a rollback makes push 4. That has Replaced 3, and
	// Restores 2. Its Origin is the step of 2, and its Parent is 1.

	// Replaced is the version that was the head until then.
	Replaced Step `json:"replaced,omitzero"`
	// Parent is the version to which a rollback leads, or nil. For a rollback, it is that of the restored version. So a
	// second rollback goes further back, and not to the bad push.
	Parent *Step `json:"parent,omitempty"`
	// Origin is the step that has first made this content. It differs from Step in a rollback. Both sides of a rename
	// have the same one.
	Origin Step `json:"origin,omitzero"`
	// Restores is set in a rollback: the number of the restored push, or 0 if that version had none.
	Restores *int64 `json:"restores,omitempty"`

	Reach
	Circumstances
}

// A Reach says which traffic a version concerns, other than that which names its policy. See selection.go.
type Reach struct {
	// HidesFiles says that a removal also holds for the nodes' own files. It does not if no node had such a file. A
	// later file then applies, as if the policy had never been pushed.
	HidesFiles bool `json:"hides_files,omitempty"`
	// IsLeftOut marks the removal of a file that a whole push has hidden without naming it.
	IsLeftOut bool `json:"left_out,omitempty"`
	// Heirs are the policies that apply wherever this one's file would be a default. A removal that has some is a rename.
	Heirs []string `json:"heirs,omitempty"`
	// Since is the step from which the policy has been pushed without a break, also under a former name.
	Since Step `json:"since,omitzero"`
	// Bars is set in a version that ends the first push. It names the other pushes of that time by their Since. They may be
	// another team's, so none of them becomes the default in its place.
	Bars []Step `json:"bars,omitempty"`
}

// Circumstances are what the node that has taken a step knew at the time. They choose no limit.
type Circumstances struct {
	// OwnFiles has those that the version has replaced on that node. It is nil if it follows a push, or they are unknown.
	OwnFiles FileSums `json:"own_files,omitempty"`
	// SeenFiles identifies each version of the policy's local files that the operator has known of: those that the
	// members had, and the pushed ones. It covers only the members of Region. A stored push may lack both.
	SeenFiles []string `json:"seen_files,omitempty"`
	Region    string   `json:"region,omitempty"`
	// DeniedBefore is the fraction of the requests that were denied in the minute before. It may be unknown.
	DeniedBefore *float64 `json:"denied_before,omitempty"`
	// ChangedRules has that fraction for each rule that the push has changed, by POLICY/RULE.
	ChangedRules map[string]float64 `json:"changed_rules,omitempty"`
	// Unmatched has the forms of the overrides and blocks that pushes have left without a match. It stands in for
	// overrides.Record.OfPolicy, which stored records may lack.
	Unmatched []string `json:"unmatched,omitempty"`
	// HasHashes says that the files have hashed secrets. HashKey names their key, unless that is unknown.
	HasHashes bool   `json:"has_hashes,omitempty"`
	HashKey   string `json:"hash_key,omitempty"`
	// HistoryRoom is how many bytes of earlier files the node could afford. The head's counts for its policy on all members.
	HistoryRoom int `json:"history_room,omitempty"`
}

// FileSums identifies the content of each of a node's own files, by its name without the directory.
type FileSums map[string]string

// FollowsOwnFiles reports whether the nodes' own files of the policy apply.
func (v *Version) FollowsOwnFiles() bool { return v.State != Pushed && !v.HidesFiles }

// FileNames returns the names of the version's files.
func (v *Version) FileNames() (names []string) {
	for _, f := range v.Files {
		names = append(names, f.Name)
	}
	return names
}

// Size returns the bytes of its files with their names.
func (v *Version) Size() (size int) {
	for _, f := range v.Files {
		size += len(f.Name) + f.Length
	}
	return size
}

// SumOf identifies the content of one of its files. It is "" if there is no such file.
func (v *Version) SumOf(name string) string {
	if i := slices.IndexFunc(v.Files, func(f FileRef) bool { return f.Name == name }); i >= 0 {
		return v.Files[i].Sum
	}
	return ""
}

// HasSameFiles compares the names and the contents of two versions' files.
func (v *Version) HasSameFiles(other *Version) bool {
	return slices.EqualFunc(v.Files, other.Files, func(a, b FileRef) bool { return a.Name == b.Name && a.Sum == b.Sum })
}

// laterFirst is the order of a history.
func laterFirst(a, b *Version) int {
	return cmp.Or(b.Step.Compare(a.Step), cmp.Compare(a.Policy, b.Policy))
}
