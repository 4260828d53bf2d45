package policy

import (
	"slices"

	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy/callers"
	"github.com/stint-limiter/stint/transport/policy/pattern"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// This file reads the columns that are booked with a request, such as its customer's subscription. A later
// lookup would not do: the row may be gone by then, and a keyed hash does not find a row that has a plain one.

// keyColumns says which attributes the tables give to the customers of one key.
type keyColumns struct {
	key callers.Key
	// selectors have picked the row that a part of the key comes from, as an API key does for its customer.
	selectors  []int
	attributes []int
	// computed are further attributes that only reports read. They follow from the key or from its origins.
	computed []int
	// origins are all attributes from which the parts of the key are computed or looked up.
	origins []int
}

func (c *keyColumns) all() []int { return slices.Concat(c.attributes, c.computed) }

// usageKeys returns the keys under which usage is booked.
func (p *Policy) usageKeys() []callers.Alternative {
	alternatives := slices.Clone(p.unlimitedKeys)
	for _, r := range p.rules {
		alternatives = append(alternatives, r.Alternatives...)
	}
	return alternatives
}

func (d *parser) unusedAttributes() (unused []int) {
	for i := range d.Reader.NameAt {
		if !d.Used[i] {
			unused = append(unused, i)
		}
	}
	slices.Sort(unused)
	return unused
}

func (p *Policy) compileColumns() {
	for _, a := range p.usageKeys() {
		isAddress := len(a.Parts) == 1 && p.identity.IsNetwork(a.Parts[0])
		if isAddress || p.columnsOf(a.Parts) != nil {
			continue
		}
		if columns := p.findColumns(a.Parts); len(columns.all()) > 0 {
			p.columns = append(p.columns, columns)
		}
	}
}

// findColumns follows the tables from a key. A price that is looked up by the model is no column of a customer.
func (p *Policy) findColumns(key callers.Key) keyColumns {
	all := p.identity.Attributes
	columns := keyColumns{key: key}
	for _, part := range key {
		if sources := all[part].Sources; len(sources) == 1 && request.IsTable(sources[0]) {
			for _, by := range sources[0].Of {
				columns.selectors = append(columns.selectors, by.Attribute)
			}
		}
	}
	known := slices.Concat([]int(key), columns.selectors)
	var fromTables []int
	readsTable := func(s request.Source) bool {
		return request.IsTable(s) || slices.ContainsFunc(s.Of, func(in request.Source) bool { return slices.Contains(fromTables, in.Attribute) })
	}
	for before := 0; before < len(known); {
		before = len(known)
		for i := range all {
			if slices.Contains(known, i) || !followsFrom(&all[i], known) {
				continue
			}
			known = append(known, i)
			if slices.ContainsFunc(all[i].Sources, readsTable) {
				fromTables = append(fromTables, i)
			}
		}
	}
	columns.attributes = slices.DeleteFunc(fromTables, func(i int) bool { return all[i].Secret || all[i].Computed })
	p.addComputed(&columns)
	return columns
}

// addComputed adds the columns that no table gives to the key directly. It leaves out the attributes that rules use,
// because each further value of a column takes space in the history.
func (p *Policy) addComputed(columns *keyColumns) {
	all := p.identity.Attributes
	known := slices.Clone([]int(columns.key))
	for next := 0; next < len(known); next++ {
		for _, s := range all[known[next]].Sources {
			for _, in := range s.Of {
				if in.Kind == request.FromAttribute && !slices.Contains(known, in.Attribute) {
					known = append(known, in.Attribute)
					columns.origins = append(columns.origins, in.Attribute)
				}
			}
		}
	}
	for before := 0; before < len(known); {
		before = len(known)
		for i := range all {
			if !slices.Contains(known, i) && followsFrom(&all[i], known) {
				known = append(known, i)
			}
		}
	}
	for _, i := range p.unusedAttributes {
		if slices.Contains(known, i) && !all[i].Secret && !slices.Contains(columns.attributes, i) {
			columns.computed = append(columns.computed, i)
		}
	}
}

// followsFrom reports whether an attribute reads nothing but tables and some other attributes.
func followsFrom(a *callers.Attribute, known []int) bool {
	for _, s := range a.Sources {
		if !request.IsTable(s) && s.Kind != request.FromExpr {
			return false
		}
		for _, in := range s.Of {
			if in.Kind != request.FromAttribute || !slices.Contains(known, in.Attribute) {
				return false
			}
		}
	}
	return true
}

// columnsOf returns nil if a key has no columns.
func (p *Policy) columnsOf(key callers.Key) *keyColumns {
	for i := range p.columns {
		if c := &p.columns[i]; len(c.key) == len(key) && callers.Subset(c.key, key) {
			return c
		}
	}
	return nil
}

// readColumns returns the columns of the request's customer under a key, or nil. They are a slice of keyText.
func (plan *Plan) readColumns(key callers.Key, m *pattern.Pattern) []byte {
	columns := plan.policy.columnsOf(key)
	if columns == nil {
		return nil
	}
	l := &plan.lookup
	for _, selector := range columns.selectors {
		if _, _, ok := l.Value(selector, m); !ok {
			return nil // a program has named the customer itself
		}
	}
	from := len(plan.keyText)
	plan.appendColumns(columns.attributes, m)
	isPresent := func(attribute int) bool {
		_, _, ok := l.Value(attribute, m)
		return ok
	}
	if len(columns.computed) > 0 && (len(columns.origins) == 0 || slices.ContainsFunc(columns.origins, isPresent)) {
		plan.appendColumns(columns.computed, m)
	}
	return slices.Clip(plan.keyText[from:])
}

func (plan *Plan) appendColumns(attributes []int, m *pattern.Pattern) {
	l := &plan.lookup
	for _, i := range attributes {
		if value, _, ok := l.Value(i, m); ok {
			plan.keyText = lifetime.AppendColumn(plan.keyText, l.Attributes[i].Name, value)
		} else if !l.HasUnloadedTable() {
			plan.keyText = lifetime.AppendColumn(plan.keyText, l.Attributes[i].Name, nil)
		}
	}
}

// IsBooked reports whether an attribute is a part of a key, or one of its columns.
func (p *Policy) IsBooked(name string) bool {
	isNamed := func(i int) bool { return p.identity.Attributes[i].Name == name }
	isPart := func(a callers.Alternative) bool { return slices.ContainsFunc(a.Parts, isNamed) }
	isColumn := func(c keyColumns) bool { return slices.ContainsFunc(c.all(), isNamed) }
	return slices.ContainsFunc(p.usageKeys(), isPart) || slices.ContainsFunc(p.columns, isColumn)
}

// ColumnNames returns the attributes that are booked with the usage of a key.
func (p *Policy) ColumnNames(key string) (names []string) {
	if len(p.columns) == 0 {
		return nil
	}
	name, ok := p.identity.ParseName(key)
	if !ok {
		return nil
	}
	var parts callers.Key
	for _, part := range name {
		parts = append(parts, part.Attribute)
	}
	if columns := p.columnsOf(parts); columns != nil {
		for _, i := range columns.all() {
			names = append(names, p.identity.Attributes[i].Name)
		}
	}
	return names
}
