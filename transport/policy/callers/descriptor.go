package callers

import (
	"cmp"
	"slices"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file finds the rule for a descriptor: the list of names and values by which Envoy describes
// a request to a rate limit service.
//
//	[(message_type, marketing), (to_number, 2061234567)]    has the key  message_type=marketing,to_number=2061234567
//
// At most one rule with `descriptor` applies. It must have the same entry names as the descriptor,
// in the same order. The rules form a tree, and the search descends one entry at a time along the
// most specific branch: an exact value, else the first matching wildcard pattern, else a name
// without a value. It never backtracks. envoyproxy/ratelimit searches the same way, so its files
// keep their meaning.

const MaxDescriptor = 16

// A DescriptorPart is one entry of a rule's `descriptor`.
type DescriptorPart struct {
	Name     string
	Value    string // "" matches any value; * is a wildcard
	Together bool   // all matching values share one counter
	InKey    string // the `name=` prefix, as written in a key
}

func (p *DescriptorPart) Text() string {
	s := p.Name
	if p.Value != "" {
		s += "=" + p.Value
	}
	if p.Together {
		s += " together"
	}
	return s
}

type descriptorNode struct {
	request.Entry                // the entry that leads to this node
	pattern       caller.Pattern // compiled from the entry's value
	rule          int            // 1 + the index of the rule that ends here, or 0
	names         []string       // the names of the children, in file order
	// next holds all children. A child without a value is the fallback for its name.
	next  map[request.Entry]*descriptorNode
	globs []*descriptorNode // the children with a wildcard, in file order
}

func (n *descriptorNode) branch(e request.Entry) *descriptorNode {
	node := n.next[e]
	if node != nil {
		return node
	} else if n.next == nil {
		n.next = map[request.Entry]*descriptorNode{}
	}
	node, n.names = &descriptorNode{Entry: e, pattern: caller.NewPattern(e.Value)}, yamlfile.AppendUnique(n.names, e.Name)
	n.next[e] = node
	if len(node.pattern) > 1 {
		n.globs = append(n.globs, node)
	}
	return node
}

// follow returns the child that matches an entry of a request, or nil.
func (n *descriptorNode) follow(name string, value []byte) *descriptorNode {
	if node := n.next[request.Entry{Name: name, Value: string(value)}]; node != nil && len(value) > 0 && len(node.pattern) == 1 {
		return node
	}
	for _, g := range n.globs {
		if g.Name == name && g.pattern.Matches(value) {
			return g
		}
	}
	return n.next[request.Entry{Name: name}]
}

// A readEntry is one entry of the request's descriptor. Its normalized value is Lookup.Text[from:to].
type readEntry struct {
	name     string
	from, to int
	asIs     bool
	raw      int // Lookup.Text[raw:from] is the text of a value that is secret by default
}

// follow returns the child that matches an entry, or nil. A rule may have the text of a credential, or its hash.
func (l *Lookup) follow(n *descriptorNode, e *readEntry) *descriptorNode {
	child := n.follow(e.name, l.Text[e.from:e.to])
	if e.raw == e.from || (child != nil && caller.IsHashed(child.Value)) {
		return child
	}
	if byText := n.follow(e.name, l.Text[e.raw:e.from]); byText != nil && !caller.IsHashed(byText.Value) {
		return byText
	}
	return child
}

// ByDescriptor returns 1 + the index of the rule with `descriptor` that applies, or 0. The entries
// are in l.Entries.
func (l *Lookup) ByDescriptor() int {
	l.Entries = l.Entries[:0]
	switch {
	case len(l.descriptorNames) > 0 && len(l.Request.Descriptor) == 0 && len(l.Request.Attributes) > 0:
		return l.byAttributes()
	case len(l.descriptorNames) == 0 || len(l.Request.Descriptor) == 0:
		return 0
	}
	node := &l.descriptors
	for i := range l.Request.Descriptor {
		e := l.ReadEntry(l.Request.Descriptor[i].Name, l.Request.Descriptor[i].Value)
		node = l.follow(node, &e)
		if node == nil {
			return 0
		}
		l.Entries = append(l.Entries, e)
	}
	return node.rule
}

// ReadEntry reads a descriptor entry, and normalizes or hashes its value like the attribute that it
// feeds.
func (l *Lookup) ReadEntry(name, value string) readEntry {
	for i := len(l.Attributes) - 1; i >= 0; i-- {
		if a := &l.Attributes[i]; (i != IPAttribute && !a.Secret && !a.Lower) || !a.describedBy(name) || (l.Hashed && caller.IsHashed(value)) {
			continue
		}
		_, asIs, _ := l.Value(i, nil)
		v := &l.Values[i]
		e := readEntry{name: name, from: v.From, to: v.to, asIs: asIs, raw: v.From}
		if l.Attributes[i].SecretByDefault && v.State == request.Present {
			e.raw = v.raw
		}
		return e
	}
	from := len(l.Text)
	l.Text = append(l.Text, value...)
	return readEntry{name: name, from: from, to: len(l.Text), asIs: l.Hashed && caller.IsHashed(value), raw: from}
}

// HasDescriptorEntry reports whether the descriptor of a rule has an entry with this name.
func (p *Config) HasDescriptorEntry(name string) bool {
	return slices.Contains(p.descriptorNames, name)
}

// byAttributes is ByDescriptor for a check with attributes, which are unordered. The matching
// descriptor must include every supplied attribute that any descriptor of the policy names.
func (l *Lookup) byAttributes() int {
	var given []readEntry
	for _, name := range l.descriptorNames {
		value, ok := l.Request.Given(name)
		if !ok {
			switch name { // the door moved these from the attributes to fields
			case "method":
				value = l.Request.Method
			case "path":
				value = l.Request.URI
			case "host":
				value = l.Request.Host
			}
		}
		if value == "" {
			continue
		}
		if len(given) == MaxDescriptor {
			return 0
		}
		given = append(given, l.ReadEntry(name, value))
	}
	if len(given) == 0 {
		return 0
	}
	return l.anyOrder(&l.descriptors, given)
}

// anyOrder finds the rule whose descriptor has all the entries, in whatever order. It visits each
// node of the tree once at most.
func (l *Lookup) anyOrder(node *descriptorNode, given []readEntry) int {
	if len(given) == 0 {
		return node.rule
	}
	for _, name := range node.names {
		i := slices.IndexFunc(given, func(e readEntry) bool { return e.name == name })
		if i < 0 {
			continue
		}
		l.Entries = append(l.Entries, given[i])
		if next := l.follow(node, &given[i]); next != nil {
			if rule := l.anyOrder(next, slices.Delete(slices.Clone(given), i, i+1)); rule != 0 {
				return rule
			}
		}
		l.Entries = l.Entries[:len(l.Entries)-1]
	}
	return 0
}

func (l *Lookup) appendDescriptor(dst []byte, parts []DescriptorPart) []byte {
	from := len(dst)
	if parts == nil { // no rule matched
		for i := range l.Entries {
			parts = append(parts, DescriptorPart{InKey: EntryName(l.Entries[i].name)})
		}
	}
	for i := range parts {
		e := &l.Entries[i]
		if i > 0 {
			dst = append(dst, ',')
		}
		dst = append(dst, parts[i].InKey...)
		if parts[i].Together {
			dst = caller.AppendValue(dst, []byte(cmp.Or(parts[i].Value, "*")), false)
		} else {
			dst = l.appendValue(dst, l.Text[e.from:e.to], e.asIs)
		}
	}
	return l.shorten(dst, from)
}

// EntryName returns the `name=` prefix of an entry in a key. Envoy allows any text as a name, so it
// is quoted if necessary.
func EntryName(name string) string {
	return string(append(caller.AppendValue(nil, []byte(name), false), '='))
}

func (a *Attribute) describedBy(entry string) bool {
	isEntry := func(s request.Source) bool { return s.Kind == request.FromDescriptor && s.Name == entry }
	return a.Name == entry || slices.ContainsFunc(a.Sources, isEntry)
}

// AddDescriptor adds the descriptor of a rule. It returns 1 + the index of an earlier rule with the
// same descriptor, or 0.
func (p *Config) AddDescriptor(parts []DescriptorPart, rule int) (before int) {
	node := &p.descriptors
	for _, part := range parts {
		p.descriptorNames = yamlfile.AppendUnique(p.descriptorNames, part.Name)
		node = node.branch(request.Entry{Name: part.Name, Value: part.Value})
	}
	before, node.rule = node.rule, cmp.Or(node.rule, rule+1)
	return before
}

// WholeDescriptor returns the default key of a descriptor rule: the whole descriptor.
func (p *Config) WholeDescriptor(parts []DescriptorPart) Alternative {
	whole := Alternative{Whole: true}
	for i := 1; i < len(p.Attributes); i++ {
		if slices.ContainsFunc(parts, func(part DescriptorPart) bool { return p.Attributes[i].describedBy(part.Name) }) {
			whole.Parts = append(whole.Parts, i)
		}
	}
	return whole
}

// The maximum sizes, in bytes, of a domain and of a descriptor entry in a policy file.
const (
	MaxDomain = 256
	MaxEntry  = 4096
)
