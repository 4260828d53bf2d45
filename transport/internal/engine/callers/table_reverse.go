package callers

import (
	"slices"
	"sync"

	"github.com/stint-limiter/stint/transport/internal/engine/request"
)

// A request supplies the key of its row. An operator may have only the hash of that key, or a value
// in the row, such as the customer's name. This file implements these reverse lookups.

// ConsultTables fills in the attributes that the tables imply for a named caller. Call it before
// any attribute is evaluated.
func (l *Lookup) ConsultTables(named *Assumed) {
	if named.IsGroup() {
		return
	}
	for _, attribute := range named.Attributes {
		l.recoverSecret(attribute)
	}
	for _, attribute := range named.Attributes {
		if s := l.Attributes[attribute].onlyTable(); s != nil && !l.Values[s.Attribute].assumed {
			l.assumeSharedCells(s.Attribute, l.rowsWith(attribute, s))
		}
	}
}

// onlyTable returns the attribute's source if that is a table and there is no other, or nil.
func (a *Attribute) onlyTable() *request.Source {
	if len(a.Sources) == 1 && a.Sources[0].Kind == request.FromTable {
		return &a.Sources[0]
	}
	return nil
}

// tablesBy returns the sources that look up a row by an attribute.
func (p *Config) tablesBy(attribute int) (list []*request.Source) {
	for i := range p.Attributes {
		for j := range p.Attributes[i].Sources {
			if s := &p.Attributes[i].Sources[j]; s.Kind == request.FromTable && s.Attribute == attribute {
				list = append(list, s)
			}
		}
	}
	return list
}

// secretIndexes has the secrets and the values too long for a key that tables list in plain text, by
// attribute and hash. An index is built when an operator first names a caller by such a hash, because
// the hash key is not known while the policy is read, and most nodes never need one.
type secretIndexes struct {
	mu     sync.Mutex
	byHash map[int]map[string]string
}

// recoverSecret replaces a hash that an operator has named with its secret or its long value, if a
// table has that.
func (l *Lookup) recoverSecret(attribute int) {
	v := &l.Values[attribute]
	hash := string(l.Text[v.From:v.to])
	if l.secrets == nil || v.raw < v.From || !isHashed(hash) {
		return
	}
	if secret, ok := l.secretsOf(attribute)[hash]; ok {
		v.From = len(l.Text)
		l.Text = append(l.Text, secret...)
		v.asIs = false
		l.finish(v, false, l.Attributes[attribute].Secret)
		v.to = len(l.Text)
	}
}

func (p *Config) secretsOf(attribute int) map[string]string {
	p.secrets.mu.Lock()
	defer p.secrets.mu.Unlock()
	if index, ok := p.secrets.byHash[attribute]; ok {
		return index
	}
	index := map[string]string{}
	for _, s := range p.tablesBy(attribute) {
		for key := range s.Rows {
			isHashedInKeys := p.Attributes[attribute].Secret || len(key) > MaxPart
			if isHashedInKeys && (len(key) != hashedLen || !isHashed(key)) {
				index[p.Hash.Of([]byte(key))] = key
			}
		}
	}
	if p.secrets.byHash == nil {
		p.secrets.byHash = map[int]map[string]string{}
	}
	p.secrets.byHash[attribute] = index
	return index
}

// mayHaveRow reports whether a caller for whom no row was found may still have one: it is named by
// its keyed hash, from which the plain SHA-256 in the table cannot be computed.
func (l *Lookup) mayHaveRow(s *request.Source) bool {
	v := &l.Values[s.Attribute]
	return v.assumed && v.raw == v.From && s.Index.HasHashes && l.Hash.keyed != nil
}

// rowsWith returns the keys of the rows that give an attribute the value that it has.
func (l *Lookup) rowsWith(attribute int, s *request.Source) (keys []string) {
	text, _, _ := l.Value(attribute, nil)
	want := string(text)
	for key, cell := range s.Rows {
		if cell == want || ((s.Lower || s.Secret) && l.valueOfCell(s, cell) == want) {
			keys = append(keys, key)
		}
	}
	return keys
}

func (l *Lookup) valueOfCell(s *request.Source, cell string) string {
	start := len(l.Text)
	v := AttributeValue{From: start}
	l.Text = append(l.Text, cell...)
	l.finish(&v, s.Lower, s.Secret)
	value := string(l.Text[v.From:])
	l.Text = l.Text[:start]
	return value
}

// assumeSharedCells sets each attribute that is looked up by `by` and is the same in all of the rows.
func (l *Lookup) assumeSharedCells(by int, rows []string) {
	if len(rows) == 0 {
		return
	}
	for i := range l.Attributes {
		s, v := l.Attributes[i].onlyTable(), &l.Values[i]
		if s == nil || s.Attribute != by || v.assumed {
			continue
		}
		cell := s.Rows[rows[0]]
		if slices.ContainsFunc(rows, func(key string) bool { return s.Rows[key] != cell }) {
			continue
		}
		*v = AttributeValue{State: request.Absent, sent: request.Absent, assumed: true, From: len(l.Text)}
		l.Text = append(l.Text, cell...)
		l.finish(v, s.Lower, s.Secret)
		v.to = len(l.Text)
	}
}

// HasRow reports whether a table has a value in the row for an attribute.
func (l *Lookup) HasRow(attribute int) bool {
	return slices.ContainsFunc(l.tablesBy(attribute), func(s *request.Source) bool {
		value, _ := l.tableValue(s, nil)
		return len(value) > 0
	})
}

// LacksRowFor reports whether an attribute is absent because a table has nothing about the caller.
func (l *Lookup) LacksRowFor(attribute int) bool {
	if _, _, ok := l.Value(attribute, nil); ok {
		return false
	}
	return slices.ContainsFunc(l.Attributes[attribute].Sources, func(s request.Source) bool {
		if s.Kind != request.FromTable {
			return false
		}
		key, _, _ := l.Value(s.Attribute, nil)
		_, isListed := s.Rows[string(key)] // its cells may all be empty
		return !isListed && !l.HasRow(s.Attribute)
	})
}

// IsInNoRow reports whether an attribute comes from a table in which no row has its value.
func (l *Lookup) IsInNoRow(attribute int) bool {
	s := l.Attributes[attribute].onlyTable()
	return s != nil && len(l.rowsWith(attribute, s)) == 0
}
