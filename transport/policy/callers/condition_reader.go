package callers

import (
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file parses the conditions in `when`, and the values that attributes are compared with:
//	plan: [free, trial*]   it is free, or starts with trial; * is a wildcard in any position
//	plan: ~                it is absent
//	plan: { not: free }    it is anything else, or absent

var NotFields = []yamlfile.Field[*Reader, *conditionNodes]{
	yamlfile.MapKey("not", func(d *Reader, c *conditionNodes, key, val *yaml.Node) { c.Not = true; d.conditionValues(c, val) }).
		Takes(valuesSchema).Required().
		Doc("Matches if the attribute has none of these values."),
}

type conditionNodes struct {
	Condition
	what string     // the enclosing field, for error messages
	name *yaml.Node // the node with the attribute's name
}

// SuggestCondition rewrites `plan == pro`, `[{ plan: pro }]` or a bare address as a valid
// condition, for a hint. It returns sample for anything else.
func SuggestCondition(n *yaml.Node, sample string) string {
	if p, ok := caller.ParseNetwork(n.Value); ok && p.Addr().Is4() {
		return "{ ip: " + n.Value + " }"
	}
	name, value, _ := strings.Cut(strings.ReplaceAll(n.Value, "==", "="), "=")
	if len(n.Content) == 1 && len(n.Content[0].Content) == 2 {
		name, value = n.Content[0].Content[0].Value, n.Content[0].Content[1].Value
	}
	name, value = strings.TrimSpace(name), strings.Trim(value, ` '"`)
	if yamlfile.IsIdentifier(name) && yamlfile.IsIdentifier(value) {
		return "{ " + name + ": " + value + " }"
	}
	return sample
}

func (d *Reader) When(n *yaml.Node) []Condition {
	switch n.Kind {
	case yaml.ScalarNode:
		return d.condition(n)
	case yaml.MappingNode:
		return d.Conditions(n, "when")
	}
	d.Errorf(n, "when: "+SuggestCondition(n, "{ plan: free }"), "when must be a map of attributes to values, or an expression")
	return nil
}

func (d *Reader) Conditions(n *yaml.Node, what string) (list []Condition) {
	before := ""
	d.Entries(n, what, "attribute ", func(name, values *yaml.Node) {
		a, found := d.attribute(name.Value)
		c := &conditionNodes{Condition: Condition{Attribute: a}, what: what, name: name}
		switch {
		case !found && what == "exempt" && name.Value == "when":
			list = append(list, d.condition(values)...)
			return
		case !found && before != "" && n.Style&yaml.FlowStyle != 0 && yamlfile.IsNull(values) && values.Value == "":
			d.Errorf(name, "write a list: "+before+": [ONE, ANOTHER]", "inside { }, a comma ends the value of %s", before)
			return
		case !found:
			d.Attribute(name, what)
			if what == OverridesKey {
				d.Hide(values) // it may be a secret whose name is misspelt
			}
		case values.Kind != yaml.MappingNode:
			d.conditionValues(c, values)
		case len(values.Content) == 2 && values.Content[0].Value == "not" && isAbsent(values.Content[1]):
			c.Not, c.Absent = true, true
		case len(values.Content) == 2 && slices.Contains(equalityOperators, strings.ToLower(values.Content[0].Value)):
			d.Errorf(values.Content[0], name.Value+": "+d.suggestPlainValues(a, values.Content[1]), "unknown field %s",
				yamlfile.Quote(values.Content[0].Value))
		default:
			yamlfile.Fields(d, values, "a condition", NotFields, c)
		}
		before = name.Value
		if len(c.Values) > 0 || c.Absent {
			list = append(list, c.Condition)
			d.Callers.Attributes[a].Compared = d.Callers.Attributes[a].Compared || what != OverridesKey
		}
	})
	return list
}

// equalityOperators are the words that other configuration languages put before a list of values.
var equalityOperators = []string{"is", "eq", "equals", "equal", "==", "=", "in", "one_of", "any_of", "any", "exact", "value", "values"}

// suggestPlainValues formats the values of a condition without their operator, for a hint. It hides
// secrets.
func (d *Reader) suggestPlainValues(attribute int, n *yaml.Node) string {
	if a := &d.Callers.Attributes[attribute]; a.Secret || len(a.Sources) == 0 {
		d.Hide(n)
		return "HASH"
	}
	items := d.Items(yamlfile.Deref(n), "a condition")
	list := yamlfile.Join(items, ", ", func(n **yaml.Node) string { return yamlfile.PlainOrQuoted((*n).Value) })
	if !yamlfile.Every(items, func(n **yaml.Node) bool { return (*n).Kind == yaml.ScalarNode }) {
		return "VALUE"
	} else if n.Kind == yaml.ScalarNode {
		return list
	}
	return "[" + list + "]"
}

func (d *Reader) conditionValues(c *conditionNodes, n *yaml.Node) {
	list := d.Items(n, c.what)
	if len(list) == 0 {
		d.Errorf(c.name, "", "%s: %s has no value", c.what, c.name.Value)
	}
	for _, n := range list {
		if isAbsent(n) {
			c.Absent = true
		} else if s, ok := d.attributeValue(c.Attribute, n); ok {
			c.Values, c.Matchers = append(c.Values, d.shownValue(c.Attribute, n, s)), append(c.Matchers, d.Callers.matcher(c.Attribute, s))
		}
	}
}

// shownValue returns the value of a condition as summaries and messages have it.
func (d *Reader) shownValue(attribute int, n *yaml.Node, value string) string {
	a := &d.Callers.Attributes[attribute]
	if !a.SecretByDefault || caller.IsHashed(value) || strings.Contains(value, "*") {
		return value
	}
	d.Hide(n)
	if d.PlaintextHasher != nil {
		return d.hashed(attribute, value)
	}
	d.At(yamlfile.Warning, n, "use its hash (stint policy key FILE -H …)", "whoever can read this file sees a value of %s", a.Name)
	return string(caller.AppendPlainHash(nil, []byte(value)))
}

// isAbsent reports whether a value is an explicit ~ or null. An omitted value is an error instead.
func isAbsent(n *yaml.Node) bool { return yamlfile.IsNull(n) && n.Value != "" }

// attributeValue parses a value that is compared with an attribute, and normalizes it like the
// attribute.
func (d *Reader) attributeValue(a int, n *yaml.Node) (string, bool) {
	of := &d.Callers.Attributes[a]
	name, isText := of.Name, n.Kind == yaml.ScalarNode
	if of.Secret && isText && (n.Value == "*" || caller.IsHashed(n.Value)) {
		return n.Value, true
	} else if of.IsMarkedSecret() {
		switch d.Hide(n); {
		case d.PlaintextHasher != nil && isText:
			return d.hashed(a, n.Value), true
		case isText && strings.Contains(n.Value, "*"):
			return "", d.Errorf(n, "match on a header that your gateway sets",
				"%s is secret: only its hash is compared, so wildcards cannot match part of it", name)
		}
		return "", d.Errorf(n, "", "%s is secret: use its hash (stint policy key FILE -H …)", name)
	}
	s, ok := d.Text(n, name)
	if ok && len(of.Sources) == 0 { // its source is invalid, so the value may be a secret
		d.Hide(n)
	}
	switch {
	case !ok:
		return "", false
	case strings.HasPrefix(n.Tag, "!") && !strings.HasPrefix(n.Tag, "!!"):
		return "", d.Errorf(n, name+": { not: free }", "%s: YAML reads a word that starts with ! as a tag, not a value", name)
	case strings.TrimSpace(s) == "":
		return "", d.Errorf(n, "", "%s: an empty value counts as absent and never matches", name)
	case of.IsNetwork():
		return d.networkValue(n, name)
	}
	m := caller.FindForeignSyntax(s)
	orQuote := ""
	if m == nil && n.Style == 0 { // quotes say that a value such as "not set" is meant literally
		m, orQuote = findOperatorWord(s), "; or quote the value, if it is meant literally"
	}
	if m != nil {
		d.At(yamlfile.Warning, n, name+": "+suggestValues(m)+orQuote, "%s is compared literally, so %s has no special meaning", name, m.Mark)
	}
	return d.normalizeCase(a, s), true
}

// findOperatorWord detects values such as `not pro` and `free or trial`. The summary of a policy
// prints them exactly like the conditions that they resemble.
func findOperatorWord(value string) *caller.ForeignSyntax {
	words := strings.Fields(strings.ReplaceAll(value, ",", " "))
	if len(words) < 2 {
		return nil
	}
	isOr := func(word string) bool { return word == "or" || word == "OR" }
	m := &caller.ForeignSyntax{}
	if words[0] == "not" || words[0] == "NOT" {
		m.Mark, m.Not, words = yamlfile.Quote(words[0]), true, words[1:]
	} else if word := words[len(words)-2]; len(words) > 2 && isOr(word) {
		m.Mark = yamlfile.Quote(word)
	} else {
		return nil
	}
	m.Values = slices.DeleteFunc(words, isOr)
	return m
}

func (d *Reader) normalizeCase(a int, s string) string {
	return d.Callers.Attributes[a].normalizeCase(s)
}

func (a *Attribute) normalizeCase(s string) string {
	if a.Lower {
		return string(request.NormalizeLower([]byte(s)))
	}
	return s
}

func (d *Reader) hashed(a int, secret string) string {
	b := []byte(d.normalizeCase(a, secret))
	return string(d.PlaintextHasher.Append(b, 0)[len(b):])
}

// suggestValues translates a foreign pattern into the values of a condition, for a hint.
func suggestValues(m *caller.ForeignSyntax) string {
	switch {
	case len(m.Values) == 0:
		return "[ONE, ANOTHER], listing each value"
	case m.Not:
		return "{ not: " + yamlfile.PlainList(m.Values) + " }"
	}
	return yamlfile.PlainList(m.Values)
}

// networkValue parses a value for a network attribute: an address, a CIDR, or an address prefix
// with a wildcard.
func (d *Reader) networkValue(n *yaml.Node, name string) (string, bool) {
	p, ok := parseWildcardNetwork(n.Value)
	if !ok && strings.Contains(n.Value, "*") {
		return n.Value, true
	} else if !ok {
		p, ok = caller.ParseNetwork(n.Value)
	}
	if !ok {
		network, _ := caller.NearNetwork(n.Value)
		return "", d.Errorf(n, network, "%s: %s is not an address or a CIDR", name, yamlfile.Quote(n.Value))
	}
	return string(request.AppendNetwork(nil, p)), true
}

const OverridesKey = "key"

var TogetherFields = []yamlfile.Field[*Reader, *DescriptorPart]{
	yamlfile.MapKey("together", func(d *Reader, p *DescriptorPart, key, val *yaml.Node) { d.Entry(val, p); p.Together = true }).
		Takes(entrySchema).Required().
		Doc("All matching values share one counter."),
}

func (d *Reader) Entry(n *yaml.Node, into *DescriptorPart) {
	s, ok := d.Text(n, "descriptor")
	if !ok {
		return
	}
	name, value, has := strings.Cut(s, "=")
	switch {
	case len(s) > MaxEntry:
		d.Errorf(n, "", "descriptor: an entry is %d bytes; the maximum is %d", len(s), MaxEntry)
	case name == "":
		d.Errorf(n, "descriptor: [remote_address]", "descriptor: an entry must have a name")
	case strings.Contains(name, "*"):
		d.Errorf(n, "", "descriptor %s: * is allowed in the value, not in the name", yamlfile.Quote(s))
	case has && value == "":
		d.Errorf(n, name, "descriptor %s: missing value after =; omit the = to match any value", yamlfile.Quote(s))
	}
	into.Name = name
	into.Value = value
	into.InKey = EntryName(name)
	for i := 1; i < len(d.Callers.Attributes); i++ { // mark attributes as used, and hide their secrets
		a := &d.Callers.Attributes[i]
		if !a.describedBy(name) {
			continue
		}
		d.Used[i] = true
		if has && !a.IsMarkedSecret() {
			into.Value = d.normalizeCase(i, value)
		} else if has && value != "*" && !caller.IsHashed(value) {
			d.Hide(n)
			if d.PlaintextHasher != nil {
				into.Value = d.hashed(i, value)
			} else {
				d.Errorf(n, "", "descriptor: %s is secret: use its hash (stint policy key FILE -H …)", name)
			}
		}
	}
}
