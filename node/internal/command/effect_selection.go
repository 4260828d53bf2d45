package command

import (
	"fmt"
	"maps"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/sys/textlist"
	"github.com/stint-limiter/stint/transport/policy"
)

// This file says what a push does to the traffic that names no policy.

// byOutcome groups the members by what a function says about them. It leaves out those for which that is "".
func byOutcome(d *pushes.Draft, outcome func(*pushes.Node) string) (outcomes []string, members map[string][]string) {
	members = map[string][]string{}
	for _, name := range slices.Sorted(maps.Keys(d.Nodes)) {
		if text := outcome(d.Nodes[name]); text != "" {
			members[text] = append(members[text], name)
		}
	}
	return slices.Sorted(maps.Keys(members)), members
}

// defaultNotes names the default policies, if the nodes have others too, or the defaults change.
func defaultNotes(d *pushes.Draft) (notes []string) {
	outcomes, members := byOutcome(d, func(n *pushes.Node) string {
		before, after, active := d.Before.DefaultsAt(n), d.After.DefaultsAt(n), d.After.ActiveAt(n)
		isSame := slices.Equal(before, after)
		switch {
		case len(active) == 0, len(active) == 1 && len(after) == 1 && (isSame || len(before) == 0):
			return ""
		case len(after) == 0:
			return "requests that name no policy are rejected"
		case isSame:
			return "requests that name no policy keep " + describeDefaults(after)
		}
		return "requests that name no policy now get " + describeDefaults(after)
	})
	for _, text := range outcomes {
		if len(members[text]) < len(d.Nodes) {
			text = "on " + textlist.Names(members[text]) + ", " + text
		}
		notes = append(notes, text)
	}
	return notes
}

func describeDefaults(names []string) string {
	if len(names) == 1 {
		return names[0]
	}
	return strings.Join(names, " and ") + ", but /v1/auth, /v1/check and ext_authz reject them"
}

// proxyNotes names the proxies that a push changes. It has nothing to say about a cluster without proxies.
func proxyNotes(d *pushes.Draft) (notes []string) {
	isChanged := func(name string) bool {
		return slices.ContainsFunc(d.Versions, func(v *pushes.Version) bool { return v.Policy == name })
	}
	outcomes, members := byOutcome(d, func(n *pushes.Node) string {
		before, after := d.Before.ProxyAt(n), d.After.ProxyAt(n)
		if slices.Equal(before, after) && !slices.ContainsFunc(after, isChanged) {
			return ""
		}
		return "which applies " + strings.Join(after, " and ")
	})
	for _, text := range outcomes {
		notes = append(notes, fmt.Sprintf("this changes the proxy on %s, %s", textlist.Names(members[text]), text))
	}
	if len(notes) > 0 {
		return notes
	}
	outcomes, members = byOutcome(d, func(n *pushes.Node) string { return strings.Join(d.After.ProxyAt(n), " and ") })
	for _, text := range outcomes {
		notes = append(notes, fmt.Sprintf("that on %s keeps %s", textlist.Names(members[text]), text))
	}
	if len(notes) == 0 {
		return nil
	}
	return []string{"this changes no proxy: " + strings.Join(notes, ", and ")}
}

// limitFlagNote says how a new policy replaces that of --limit, which it usually should.
func limitFlagNote(d *pushes.Draft, policies []*policy.Policy) string {
	i := slices.IndexFunc(policies, func(p *policy.Policy) bool { return p.File == "--limit" })
	if i < 0 || d.Files == nil || len(policies) != 2 {
		return ""
	}
	return "the policy of --limit stays active: to replace it, push again with --remove " + policies[i].Name
}
