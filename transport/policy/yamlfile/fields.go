package yamlfile

import (
	"fmt"
	"iter"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/schema"
)

// A Field is one key of a map, with the function that reads its value. Tables of fields define the
// file format: [Fields] reads a map by one, and [Object] describes that map to editors.
type Field[D, T any] struct {
	schema.Property // its Name, and what editors know of it
	read            func(d D, into T, key, val *yaml.Node)
}

// MapKey returns a field whose value may be any node.
func MapKey[D, T any](name string, read func(d D, into T, key, val *yaml.Node)) Field[D, T] {
	return Field[D, T]{schema.Property{Name: name}, read}
}

// TextKey returns a field whose value must be a scalar.
func TextKey[D reader, T any](name string, read func(d D, into T, val *yaml.Node, text string)) Field[D, T] {
	return MapKey(name, func(d D, into T, _, val *yaml.Node) {
		if text, ok := d.base().Text(val, name); ok {
			read(d, into, val, text)
		}
	}).Takes(schema.Text)
}

// FlagKey returns a boolean field.
func FlagKey[D reader, T any](name string, of func(T) *bool) Field[D, T] {
	return MapKey(name, func(d D, into T, _, val *yaml.Node) { d.base().Flag(val, name, of(into)) }).Takes(schema.Flag)
}

// A Switch is a flag for which neither true nor false is the default.
type Switch uint8

// The states of a Switch.
const (
	Unset Switch = iota
	On
	Off
)

// SwitchKey is FlagKey for a Switch.
func SwitchKey[D reader, T any](name string, of func(T) *Switch) Field[D, T] {
	return MapKey(name, func(d D, into T, _, val *yaml.Node) {
		isOn := false
		d.base().Flag(val, name, &isOn)
		*of(into) = Off
		if isOn {
			*of(into) = On
		}
	}).Takes(schema.Flag)
}

// WordKey returns a field whose value must be the String of one of values.
func WordKey[D reader, T any, V fmt.Stringer](name string, of func(T) *V, values ...V) Field[D, T] {
	words := TextsOf(values, func(v *V) string { return (*v).String() })
	return MapKey(name, func(d D, into T, _, val *yaml.Node) {
		if i := d.base().OneOf(val, name, words...); i >= 0 {
			*of(into) = values[i]
		}
	}).Takes(schema.Words(words...))
}

type reader interface{ base() *Decoder }

// Fields reads a map in the order of table, and reports unknown and duplicate keys. It returns the
// key nodes of the fields present.
func Fields[D reader, T any](of D, n *yaml.Node, what string, table []Field[D, T], into T) map[string]*yaml.Node {
	d := of.base()
	seen := make(map[string]*yaml.Node)
	names := TextsOf(table, func(f *Field[D, T]) string { return f.Name })
	if n.Kind != yaml.MappingNode {
		d.Errorf(n, "", "%s must be a map with the fields: %s", what, strings.Join(names, ", "))
		return seen
	}
	vals := make(map[string]*yaml.Node)
	d.Entries(d.rejoinValues(n, names), what, "", func(key, val *yaml.Node) {
		name := key.Value
		if d.SkipNull && IsNull(val) {
			return
		} else if slices.Contains(names, name) {
			seen[name], vals[name] = key, val
			return
		}
		hint := DidYouMean(name, names)
		if name == "<<" {
			hint = "YAML merge keys are not supported: repeat the fields"
		} else if hint == "" {
			hint = "known: " + strings.Join(names, ", ")
		}
		d.Errorf(key, hint, "unknown field %s", Quote(name))
	})
	for _, f := range table {
		if val := vals[f.Name]; val != nil && IsNull(val) {
			d.Errorf(seen[f.Name], "", "%s has no value", f.Name)
		} else if val != nil {
			f.read(of, into, seen[f.Name], val)
		}
	}
	return seen
}

// Entries calls f for each entry of a map, and reports duplicates. kind names an entry in messages;
// it ends with a space or is empty.
func (d *Decoder) Entries(n *yaml.Node, what, kind string, f func(key, val *yaml.Node)) {
	if len(n.Content)/2 > MaxItems {
		d.Errorf(n, "", "%s has %d entries; the maximum is %d", what, len(n.Content)/2, MaxItems)
		return
	}
	first := make(map[string]*yaml.Node)
	for i := 0; i+1 < len(n.Content); i += 2 {
		key, val := Deref(n.Content[i]), Deref(n.Content[i+1])
		if key.Kind != yaml.ScalarNode {
			d.Errorf(key, "", "a name is expected here")
			continue
		}
		if before := first[key.Value]; before != nil {
			d.Errorf(key, "", "duplicate %s%s; first defined on line %d", kind, Quote(key.Value), before.Line)
			continue
		}
		first[key.Value] = key
		f(key, val)
	}
}

// Items returns the items of a list. Any other node is a list of one. If a hint is given, an empty
// list is an error.
func (d *Decoder) Items(n *yaml.Node, what string, hint ...string) []*yaml.Node {
	switch {
	case n.Kind != yaml.SequenceNode:
		return []*yaml.Node{n}
	case len(n.Content) > MaxItems:
		d.Errorf(n, "", "%s has %d items; the maximum is %d", what, len(n.Content), MaxItems)
		return nil
	case len(n.Content) == 0 && hint != nil:
		d.Errorf(n, hint[0], "%s: the list is empty", what)
	}
	list := make([]*yaml.Node, len(n.Content))
	for i := range n.Content {
		list[i] = Deref(n.Content[i])
	}
	return list
}

func (d *Decoder) Texts(n *yaml.Node, what string, hint ...string) iter.Seq2[*yaml.Node, string] {
	return func(yield func(*yaml.Node, string) bool) {
		for _, n := range d.Items(n, what, hint...) {
			if s, ok := d.Text(n, what); ok && !yield(n, s) {
				return
			}
		}
	}
}

// Text returns the text of a scalar. Numbers, dates and the like are returned as they are written.
func (d *Decoder) Text(n *yaml.Node, what string) (string, bool) {
	switch {
	case n.Kind != yaml.ScalarNode:
		d.Errorf(n, "", "%s must be a string, not a %s", what, KindWord(n))
	case IsNull(n):
		d.Errorf(n, "", "%s has no value", what)
	default:
		return n.Value, true
	}
	return "", false
}

func KindWord(n *yaml.Node) string {
	if n.Kind == yaml.SequenceNode {
		return "list"
	}
	return "map"
}

func IsNull(n *yaml.Node) bool { return n.Kind == yaml.ScalarNode && n.ShortTag() == "!!null" }

// Flag reads true or false, in the three spellings that YAML knows for each.
func (d *Decoder) Flag(n *yaml.Node, what string, into *bool) {
	s, ok := d.Text(n, what)
	if !ok {
		return
	}
	i := slices.Index([]string{"true", "True", "TRUE", "false", "False", "FALSE"}, s)
	*into = i >= 0 && i < 3
	if i < 0 {
		other := map[string]string{"yes": "true", "y": "true", "on": "true", "1": "true", "no": "false", "n": "false", "off": "false", "0": "false"}
		// YAML 1.1 also accepts these words, so suggest the equivalent.
		d.Errorf(n, other[strings.ToLower(s)], "%s: %s is not true or false", what, Quote(s))
	}
}

// OneOf reads one of words and returns its index, or -1 after reporting any other value.
func (d *Decoder) OneOf(n *yaml.Node, what string, words ...string) int {
	s, ok := d.Text(n, what)
	if !ok {
		return -1
	}
	if i := slices.Index(words, s); i >= 0 {
		return i
	}
	last := len(words) - 1
	d.Errorf(n, DidYouMean(s, words), "%s: %s is not %s or %s", what, Quote(s), strings.Join(words[:last], ", "), words[last])
	return -1
}

// ValueOf returns the value of a key in a map, or nil.
func ValueOf(n *yaml.Node, key string) *yaml.Node {
	for i := 0; n.Kind == yaml.MappingNode && i+1 < len(n.Content); i += 2 {
		if n.Content[i].Value == key {
			return n.Content[i+1]
		}
	}
	return nil
}

// FirstOf returns the node at which to report a problem with a whole map: its first key, if any.
func FirstOf(n *yaml.Node) *yaml.Node {
	if len(n.Content) > 0 && n.Content[0].Kind == yaml.ScalarNode {
		return n.Content[0]
	}
	return n
}
