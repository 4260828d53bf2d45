package pushes

import (
	"slices"
	"strings"
)

// This file says which policies apply at a node. The answer follows from the node's settings and the present heads.
// Versions that are no heads have no part in it.

// A Node is what a node's settings say about its policies.
type Node struct {
	// Own names the policies of its own files, in the order of --policy.
	Own []string `json:"own,omitempty"`
	// Sums identifies the files of each of those. "" has all files together.
	Sums map[string]string `json:"sums,omitempty"`
	// Told is --default-policy.
	Told    []string `json:"told,omitempty"`
	IsProxy bool     `json:"is_proxy,omitempty"`
}

// Given returns the policies that the node was given for the traffic that names none.
func (n *Node) Given() []string {
	if len(n.Told) > 0 {
		return n.Told
	}
	return n.Own
}

// Heads has the present version of each policy that has ever been changed. Nothing modifies its slice.
type Heads struct {
	// Versions are sorted by policy.
	Versions []*Version
	// Whole is nil unless the last step was a whole push (combined.go), which hides all own files. It describes that
	// push as one version with the files of all its policies.
	Whole *Version
}

// Of returns the head of a policy. One that was never changed has the zero Step, and follows the own files.
func (h *Heads) Of(policy string) *Version {
	if i, found := h.search(policy); found {
		return h.Versions[i]
	}
	return &Version{Policy: policy}
}

func (h *Heads) search(policy string) (i int, found bool) {
	return slices.BinarySearchFunc(h.Versions, policy, func(v *Version, name string) int { return strings.Compare(v.Policy, name) })
}

// with returns a copy in which some policies have other heads.
func (h *Heads) with(versions ...*Version) Heads {
	next := Heads{Versions: slices.Clone(h.Versions)}
	for _, v := range versions {
		if i, found := next.search(v.Policy); found {
			next.Versions[i] = v
		} else {
			next.Versions = slices.Insert(next.Versions, i, v)
		}
	}
	return next
}

// FollowsOwnFiles reports whether the nodes' own files of a policy apply.
func (h *Heads) FollowsOwnFiles(policy string) bool {
	return h.Whole == nil && h.Of(policy).FollowsOwnFiles()
}

// PushedPolicies names the heads that are Pushed.
func (h *Heads) PushedPolicies() (names []string) {
	for _, v := range h.Versions {
		if v.State == Pushed {
			names = append(names, v.Policy)
		}
	}
	return names
}

// ActiveAt names the policies that are active at a node, those of its own files first.
func (h *Heads) ActiveAt(n *Node) (names []string) {
	for _, name := range n.Own {
		if h.FollowsOwnFiles(name) || h.Of(name).State == Pushed {
			names = append(names, name)
		}
	}
	return append(names, without(h.PushedPolicies(), names)...)
}

// DefaultsAt names the policies for the traffic that names none. Middleware applies all of
// them. A gateway or a check takes one policy, so it is rejected if there are several.
func (h *Heads) DefaultsAt(n *Node) []string {
	var names []string
	switch {
	case len(n.Told) > 0:
		names = n.Told
	case h.Whole != nil:
		names = append(slices.Clone(n.Own), without(h.PushedPolicies(), n.Own)...)
	case len(n.Own) > 0:
		names = h.withHeirs(n.Own)
	default:
		names = h.firstPush()
	}
	return among(names, h.ActiveAt(n))
}

// ProxyAt names the policies that a node's proxy applies. It names none for a node without a proxy.
//
// A step that pushes one policy and removes another need not be a rename. So a proxy takes the new name only if it has
// no policy of its files left.
func (h *Heads) ProxyAt(n *Node) []string {
	defaults := h.DefaultsAt(n)
	own := among(n.Own, defaults)
	switch {
	case !n.IsProxy:
		return nil
	case len(n.Told) > 0, h.Whole != nil, len(own) == 0:
		return defaults
	}
	return among(h.withHeirs(own), defaults)
}

// withHeirs adds the policies that have taken the place of some own files, also over several renames.
func (h *Heads) withHeirs(own []string) []string {
	names := slices.Clone(own)
	for i := 0; i < len(names); i++ {
		v := h.Of(names[i])
		if i < len(own) && v.FollowsOwnFiles() {
			continue // the file is from after a rename, so its traffic is its own
		}
		names = append(names, without(v.Heirs, names)...)
	}
	return names
}

// NewNames returns the names that a removed policy has got since, the next one first.
func (h *Heads) NewNames(policy string) []string {
	names := []string{policy}
	for i := 0; i < len(names); i++ {
		if v := h.Of(names[i]); v.State == Removed {
			names = append(names, without(v.Heirs, names)...)
		}
	}
	return names[1:]
}

// firstPush names the policies that have been pushed for longest. If an earlier one has ended beside them, they
// may belong to another team, so it names none.
func (h *Heads) firstPush() (names []string) {
	var first Step
	for _, v := range h.Versions {
		switch order := v.Since.Compare(first); {
		case v.State != Pushed:
		case names == nil || order < 0:
			first, names = v.Since, []string{v.Policy}
		case order == 0:
			names = append(names, v.Policy)
		}
	}
	if slices.ContainsFunc(h.Versions, func(v *Version) bool { return slices.Contains(v.Bars, first) }) {
		return nil
	}
	return names
}

// sinceOfPushes returns the Since of each head that is Pushed.
func (h *Heads) sinceOfPushes() (steps []Step) {
	for _, v := range h.Versions {
		if v.State == Pushed {
			steps = append(steps, v.Since)
		}
	}
	return steps
}

func among[T comparable](list, others []T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return !slices.Contains(others, x) })
}

func without[T comparable](list, others []T) []T {
	return slices.DeleteFunc(slices.Clone(list), func(x T) bool { return slices.Contains(others, x) })
}
