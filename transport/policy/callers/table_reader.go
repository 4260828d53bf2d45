package callers

import (
	"maps"
	"path/filepath"
	"regexp"
	"slices"
	"strings"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/transport/policy/expr"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/table"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file parses `tables` and the sources that read them, and describes both to package table:
//
//	tables: { customers: customers.csv }
//	attributes: { plan: { table: customers, by: api_key, column: plan } }

// ReadTables reads `tables` for the policy with this name. files are the candidates for the files that it names.
func (d *Reader) ReadTables(policy string, val *yaml.Node, files []yamlfile.File) {
	d.tables = map[string]*table.Builder{}
	if val.Kind != yaml.MappingNode {
		d.Errorf(val, "tables: { customers: customers.csv }", "tables must be a map of names to files or URLs")
		return
	}
	d.Entries(val, "tables", "table ", func(name, val *yaml.Node) {
		t := &table.Table{Name: name.Value, Policy: policy, At: val, Hash: &d.Callers.Hash}
		b := table.NewBuilder(t, d.Decoder, d.TableOptions)
		d.tables[name.Value] = b
		if val.Kind == yaml.MappingNode {
			t.At = name
			t.Origin = d.tableOrigin(val)
			return
		}
		var ok bool
		t.File, ok = d.Text(val, "tables")
		if !ok {
			return
		}
		path := filepath.Join(filepath.Dir(d.File), t.File)
		at := slices.IndexFunc(files, func(f yamlfile.File) bool { return f.Name == path })
		if at < 0 || t.File != filepath.Base(t.File) {
			hint := ""
			if strings.Contains(t.File, "://") {
				hint = t.Name + `: { url: "https://…" }`
			}
			d.Errorf(val, hint, "table %s: cannot read file %s in the policy's directory", t.Name, yamlfile.Quote(t.File))
			return
		}
		b.Open(files[at])
	})
}

// tableSource completes the source { table: NAME, by: ATTRIBUTE, column: NAME }.
func (d *Reader) tableSource(s *request.Source, at *yaml.Node, fields map[string]*yaml.Node) bool {
	what := "table " + yamlfile.Quote(s.Name) + ": "
	b := d.tables[s.Name]
	if b == nil {
		d.Errorf(at, yamlfile.DidYouMean(s.Name, slices.Sorted(maps.Keys(d.tables))), "%snot defined under tables", what)
	}
	source := &table.Source{At: at, ByAt: fields["by"], ColumnAt: fields["column"]}
	if source.ByAt == nil {
		return d.Errorf(at, "{ table: "+s.Name+", by: api_key, column: plan }", "%sby is missing", what)
	}
	_, ok := d.Text(source.ByAt, "by")
	if ok && source.ColumnAt != nil {
		source.Column, ok = d.Text(source.ColumnAt, "column")
	}
	if !ok {
		return false
	}
	by, ok := d.readBy(source, b != nil && b.Table().Origin != nil)
	if !ok || b == nil {
		return false
	}
	if source.ColumnAt != nil && source.Column == "" {
		return d.Errorf(source.ColumnAt, "", "column: the name is empty")
	}
	s.Column, ok = b.AddSource(source)
	if !ok {
		return false
	}
	d.Callers.Tables = yamlfile.AppendUnique(d.Callers.Tables, b.Table())
	s.Table = slices.Index(d.Callers.Tables, b.Table())
	d.tableSources = append(d.tableSources, ownedSource{source, len(d.Callers.Attributes)})
	for _, attribute := range by {
		s.Of = append(s.Of, request.Source{Kind: request.FromAttribute, Name: d.Callers.Attributes[attribute].Name, Attribute: attribute})
	}
	return true
}

// readBy reads the attributes that select a row, such as api_key+model. It returns them in the order of s.By.
func (d *Reader) readBy(s *table.Source, isFromURL bool) (by Key, ok bool) {
	var networks Key
	for name := range strings.SplitSeq(s.ByAt.Value, "+") {
		name = strings.TrimSpace(name)
		attribute, ok := d.attribute(name)
		if !ok {
			return nil, d.Errorf(s.ByAt, d.unknownAttributeHint("by", name), "by: attribute %s is not defined before this one", yamlfile.Quote(name))
		}
		if slices.Contains(s.ByNames, name) {
			return nil, d.Errorf(s.ByAt, "", "by: %s appears twice", yamlfile.Quote(name))
		}
		a := &d.Callers.Attributes[attribute]
		a.UsedAsInput = true
		hasSeveral := strings.Contains(s.ByAt.Value, "+")
		if a.SecretByDefault && (hasSeveral || isFromURL) {
			a.hideAllSources()
		}
		if a.Secret && !a.isAlwaysSecret() && hasSeveral {
			return nil, d.Errorf(s.ByAt, "add secret: true to all of its sources", "by: only some sources of %s are secret", name)
		}
		s.ByNames = append(s.ByNames, name)
		s.JoinedSecrets = append(s.JoinedSecrets, joinedSecrets(d.Callers, a)...)
		if a.IsNetwork() {
			networks = append(networks, attribute)
		} else {
			by = append(by, attribute)
		}
	}
	by = append(by, networks...)
	if len(networks) > 1 || len(by) > table.MaxKeyParts {
		return nil, d.Errorf(s.ByAt, "", "by: a key has at most %d attributes, and only one of them can be an address", table.MaxKeyParts)
	}
	for _, attribute := range by {
		s.By = append(s.By, d.Callers.Attributes[attribute].forTable())
	}
	return by, true
}

// joinedSecrets returns the secret attributes that an attribute always joins with other text. An expression
// has them as hashes.
func joinedSecrets(p *Config, a *Attribute) (names []string) {
	if len(a.Sources) != 1 || a.Sources[0].Kind != request.FromExpr {
		return nil
	}
	s := &a.Sources[0]
	text := expr.WithoutStringLiterals(s.Name)
	if strings.ContainsAny(text, "?()[") { // a condition or a function may drop the hash
		return nil
	}
	for i, of := range s.Of {
		if of.Kind != request.FromAttribute || !p.Attributes[of.Attribute].isAlwaysSecret() || of.AsSent || s.Expr.Inputs[i].Unhashed {
			continue
		}
		name := regexp.QuoteMeta(of.Name)
		if regexp.MustCompile(`\+\s*` + name + `\b|\b` + name + `\s*\+`).MatchString(text) {
			names = append(names, of.Name)
		}
	}
	return names
}

// forTable returns what a table needs to know of the attribute.
func (a *Attribute) forTable() table.Attribute {
	return table.Attribute{
		Name: a.Name, Secret: a.Secret, AlwaysSecret: a.isAlwaysSecret(), SecretByDefault: a.SecretByDefault, Lower: a.Lower, Sizes: a.Sizes,
	}
}

// An ownedSource is a source that reads a table, with the index of the attribute that has it.
type ownedSource struct {
	*table.Source
	attribute int
}

// FinishTables checks the values in all files against the rules that use them, and makes the policy use
// them. uses returns how the rules use an attribute.
func (d *Reader) FinishTables(uses func(attribute int) table.Uses) {
	for _, s := range d.tableSources {
		a := &d.Callers.Attributes[s.attribute]
		s.Attribute, s.IsOnlySource, s.Uses = a.forTable(), len(a.Sources) == 1, uses(s.attribute)
	}
	for _, name := range slices.Sorted(maps.Keys(d.tables)) {
		d.TableBytes += d.tables[name].Finish()
	}
}

// ColumnUses adds the columns that the policy reads to uses, by the name of their file.
func (d *Reader) ColumnUses(uses map[string][]table.ColumnUse) {
	for _, name := range slices.Sorted(maps.Keys(d.tables)) {
		b := d.tables[name]
		if t := b.Table(); t.Origin == nil {
			uses[t.File] = append(uses[t.File], b.ColumnUses()...)
		}
	}
}
