package table

import (
	"fmt"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file reads the versions of a table from a URL, which package tablesync fetches.

// checkStorable reports the secrets that nodes would have to store in plain text.
func (r *reader) checkStorable() {
	for _, s := range r.sources {
		for _, a := range s.By {
			if a.Secret && !a.AlwaysSecret {
				r.d.Errorf(s.ByAt, "add secret: true to all of its sources",
					"table %s: only some sources of %s are secret, so its column cannot be stored as hashes", yamlfile.Quote(r.Name), a.Name)
			}
		}
		if s.Column != "" && s.Attribute.Secret {
			r.d.At(yamlfile.Warning, s.ColumnAt, "export an ID instead", "table %s: nodes store the column %s in plain text, because only keys are hashed",
				yamlfile.Quote(r.Name), yamlfile.Quote(s.Column))
		}
	}
}

// Hashing describes what [Table.HashKeys] does to a file. Tables with the same result can read each other's files.
func (t *Table) Hashing() string { return t.hashing(func(a Attribute) bool { return a.Secret }) }

// FormerHashing is the Hashing under which releases before 0.12.0 have stored the table.
func (t *Table) FormerHashing() string {
	return t.hashing(func(a Attribute) bool { return a.Secret && !a.SecretByDefault })
}

func (t *Table) hashing(isHashed func(Attribute) bool) string {
	var columns []string
	for _, s := range t.sources {
		for _, a := range s.By {
			if isHashed(a) {
				columns = yamlfile.AppendUnique(columns, fmt.Sprint(a.Name, " ", a.Lower))
			}
		}
	}
	if columns == nil {
		return ""
	}
	slices.Sort(columns)
	return fmt.Sprintf("%q %s", columns, t.Hash.Of([]byte("table"))) // which names the hash key
}

// Reading describes what [Table.Read] makes of a file. Tables with the same result can use each other's versions.
func (t *Table) Reading() string {
	var b strings.Builder
	for _, s := range t.sources {
		for _, a := range append([]Attribute{s.Attribute}, s.By...) {
			fmt.Fprintln(&b, a.Name, a.Secret, a.Lower, a.Sizes)
		}
		u := &s.Uses
		fmt.Fprintf(&b, "%q %q ", s.ByNames, s.Column)
		fmt.Fprintln(&b, u.AtMost != "", u.Weight, u.Integer, u.Double, u.BillingDay, u.Timestamp, u.Duration, u.Bool)
		if u.hasNumbers() || u.hasBooleans() { // a name is not read as a number or a boolean
			fmt.Fprintf(&b, "%q\n", u.names())
		}
	}
	return b.String()
}

// Lookups returns the columns that the policy reads.
func (t *Table) Lookups() (lookups []tablefile.Lookup) {
	for _, s := range t.sources {
		l := tablefile.Lookup{Column: s.Column}
		for _, a := range s.By {
			l.Keys = append(l.Keys, a.Name)
		}
		lookups = append(lookups, l)
	}
	return lookups
}

// Read reads a version of a table from a URL. The extension of name says whether src is YAML. The version is
// nil if there is an error. budget may be nil.
func (t *Table) Read(name string, src []byte, budget *tablefile.Budget) (*Version, yamlfile.Problems) {
	v, problems := t.newReader(t.decoder.Again(), budget).readVersion(name, src)
	if v != nil {
		v.review.ofRows = t.WarningsIn(problems)
	}
	return v, problems
}

// ReadLocalCopy is Read for the operator's own file, whose cells messages may quote. It also has the errors
// of [Table.HashKeys], as a node would.
func (t *Table) ReadLocalCopy(name string, src []byte) (*Version, yamlfile.Problems) {
	r := t.newReader(t.decoder.Again(), nil)
	r.isLocalCopy = true
	return r.readVersion(name, src)
}

func (r *reader) readVersion(name string, src []byte) (*Version, yamlfile.Problems) {
	ok := r.open(name, src)
	for _, s := range r.sources {
		ok = ok && r.readColumn(s)
	}
	var v *Version
	if ok && !r.d.Problems.Err() {
		v = r.finish()
	}
	if r.isLocalCopy && v != nil && !r.d.Problems.Err() {
		r.checkHashable()
	}
	if r.d.Problems.Err() {
		v = nil
	}
	return v, r.d.Finish()
}

// HashKeys returns a file with its secret keys replaced by hashes, or nil if there is an error. Its warnings
// include those that the result gives no reason for.
func (t *Table) HashKeys(name string, src []byte, budget *tablefile.Budget) ([]byte, yamlfile.Problems) {
	if t.Hashing() == "" {
		return src, nil
	}
	r := t.newReader(t.decoder.Again(), budget)
	if !r.open(name, src) {
		return nil, r.d.Finish()
	}
	for _, s := range t.sources {
		c := r.findColumns(s)
		if c == nil {
			return nil, r.d.Finish()
		}
		r.columns = append(r.columns, c)
	}
	uses := r.columnUses()
	if len(uses) == 0 { // the envelope may have a secret too
		return []byte(tablefile.EmptyFile), r.d.Finish()
	}
	if !r.checkHashable() {
		return nil, r.d.Finish()
	}
	hashed, err := newFileHasher(uses, *t.Hash).rewrite(budget)
	if err != nil {
		r.unreadable(err)
		return nil, r.d.Finish()
	}
	return hashed, append(r.d.Finish(), r.checkKeys()...)
}

// checkHashable reports whether all secret keys of the columns can be replaced, and an error if not.
func (r *reader) checkHashable() bool {
	uses := r.columnUses()
	if len(uses) == 0 {
		return true
	}
	h := newFileHasher(uses, *r.Hash)
	for _, u := range uses {
		if _, isReplaced := h.columns[u.column]; u.hashable && (!isReplaced || !u.sharesLayout(uses[0])) {
			return r.unreadable(fmt.Errorf("the secrets in the column %s cannot be stored as hashes, because the policy also reads it in another way",
				yamlfile.Quote(u.table.Header.Cell(u.column))))
		}
	}
	return true
}
