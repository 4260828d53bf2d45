package overrides

import (
	"slices"
)

// This file says which policies apply at a node. The answer follows from the node's settings and from the record
// of pushes, so it is the same after a restart.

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

// Given returns the policies that the node's proxy was given.
func (n *Node) Given() []string {
	if len(n.Told) > 0 {
		return n.Told
	}
	return n.Own
}

// ActiveAt names the policies that are active at a node, those of its own files first.
func (p *Pushes) ActiveAt(n *Node) (names []string) {
	for _, name := range n.Own {
		if v := p.Of(name); v.Files != nil || (!v.Removed && !p.IsWhole) {
			names = append(names, name)
		}
	}
	for _, v := range p.Versions {
		if v.Files != nil && !slices.Contains(names, v.Policy) {
			names = append(names, v.Policy)
		}
	}
	return names
}

// A Selection names the policies for the traffic that does not name its own.
type Selection struct {
	// Defaults apply to middleware. A gateway or a check, which takes one policy, is rejected if there are several.
	Defaults []string
	// Proxy is empty for a node without one.
	Proxy []string
}

// Select chooses among the policies that are active at a node.
func (p *Pushes) Select(n *Node, active []string) (s Selection) {
	own := among(n.Own, active)
	// If a command has ended the default policy, what is left may belong to another team.
	isRemoved := slices.ContainsFunc(p.Defaults, func(name string) bool { return p.Of(name).Removed })
	isEnded := slices.ContainsFunc(p.Defaults, func(name string) bool {
		_, hasChanged := p.find(name)
		return hasChanged
	})
	switch stored := among(p.Defaults, active); {
	case len(n.Told) > 0:
		s.Defaults = among(n.Told, active)
	case len(stored) > 0:
		s.Defaults = among(own, stored)
		s.Defaults = append(s.Defaults, without(stored, own)...)
	case len(own) > 0 && !isRemoved:
		s.Defaults = own
	case len(active) == 1 && !isEnded:
		s.Defaults = active
	}
	if n.IsProxy {
		s.Proxy = p.ofProxy(among(n.Given(), active), s.Defaults)
	}
	return s
}

// ofProxy returns what a proxy applies. given has the active policies among those that it was given.
func (p *Pushes) ofProxy(given, defaults []string) []string {
	// A whole push may have replaced the proxy's files with a policy of another name.
	if len(given) == 0 {
		return defaults
	}
	// It may also have added policies beside them. Those became defaults too, and an upgrade must not lift their limits.
	if p.Base != 0 && len(among(given, defaults)) > 0 {
		return append(given, without(defaults, given)...)
	}
	return given
}

// LeftByProxy names the default policies that have replaced a file on all nodes, and that a proxy no longer applies.
// That happens if its file gets another name under the push.
func (p *Pushes) LeftByProxy(s Selection) (names []string) {
	for _, name := range without(s.Defaults, s.Proxy) {
		v := p.Of(name)
		if !p.IsWhole && len(s.Proxy) > 0 && v.Files != nil && v.Lineage != nil && v.Lineage.SeenFiles != nil && !slices.Contains(v.Lineage.SeenFiles, "") {
			names = append(names, name)
		}
	}
	return names
}

// SelectAt is Select for a node that can load all pushes.
func (p *Pushes) SelectAt(n *Node) Selection { return p.Select(n, p.ActiveAt(n)) }

func among(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return !slices.Contains(others, name) })
}

func without(names, others []string) []string {
	return slices.DeleteFunc(slices.Clone(names), func(name string) bool { return slices.Contains(others, name) })
}
