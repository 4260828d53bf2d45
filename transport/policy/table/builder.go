package table

import (
	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// Options say how the tables of a policy are read. With the zero value, each is read in full.
type Options struct {
	// Budget may be nil.
	Budget *tablefile.Budget
	// Earlier has tables that are still in memory. A file that one of them has read in the same way is not
	// read again (reuse.go). [Builder.ColumnUses] needs the file, so it cannot be combined with them.
	Earlier []*Table
	// OnDemand indexes a row of a large table only when a request looks it up (on_demand.go).
	OnDemand bool
}

// A Builder completes a table while its policy is read. It indexes a file as each source is added, so that
// problems with the keys are reported together with those of the policy.
type Builder struct {
	r    *reader
	file *yamlfile.File // nil until Open
	// earlier has the tables whose version may still serve. The file stays unread until none is left.
	earlier []*Table
}

// NewBuilder returns the builder of t, which reports problems to the policy's decoder.
func NewBuilder(t *Table, d *yamlfile.Decoder, o Options) *Builder {
	t.decoder, t.isOnDemand = d, o.OnDemand
	return &Builder{r: t.newReader(d, o.Budget), earlier: o.Earlier}
}

// Table returns the table that is being built.
func (b *Builder) Table() *Table { return b.r.Table }

// Open takes the table's file. Call it before AddSource, unless the table is from a URL. An unchanged file counts
// as empty, and so is an error, if no earlier table has read it in the same way.
func (b *Builder) Open(f yamlfile.File) {
	r := b.r
	b.file, r.checksum = &f, ChecksumOf(f)
	r.isLarge = f.Unchanged != 0 || len(f.Src) > yamlfile.MaxFile
	b.keepEarlier(func(t *Table) bool { return t.File == r.File && t.Name == r.Name && t.checksum == r.checksum })
}

// AddSource adds a source, and returns its number. That is also the number of its [Column] in each version.
// It returns false if the file has a problem, which has been reported.
func (b *Builder) AddSource(s *Source) (number int, ok bool) {
	r := b.r
	number = len(r.sources)
	if b.isUnread() {
		b.keepEarlier(func(t *Table) bool { return number < len(t.sources) && t.sources[number].hasColumnsOf(s) })
	}
	if r.Origin == nil && !b.isUnread() {
		return number, r.addSource(s)
	}
	r.sources = append(r.sources, s)
	return number, true
}

// addSource reads the column of a source in a file, and reports whether it could.
func (r *reader) addSource(s *Source) bool {
	if r.content == nil || !r.readColumn(s) {
		return false
	}
	r.sources = append(r.sources, s)
	return true
}

// Finish checks the sources against their uses. For a file it checks the values too, makes the table use them,
// and returns their memory.
func (b *Builder) Finish() (bytes int) {
	r := b.r
	if len(r.sources) == 0 {
		r.d.At(yamlfile.Warning, r.At, "plan: { table: "+r.Name+", by: api_key, column: plan }",
			"table %s is not used by any attribute", yamlfile.Quote(r.Name))
		return 0
	}
	if b.isUnread() {
		b.keepEarlier(r.hasSourcesOf)
	}
	if b.isUnread() {
		return r.takeOver(b.earlier[0])
	}
	for _, s := range r.sources {
		r.checkSource(s)
	}
	if r.Origin != nil {
		r.checkStorable()
		return 0
	}
	v := r.finish()
	r.Use(v)
	r.Table.findings = r.findings
	return v.Bytes
}

// ColumnUses returns how the sources read the table's file, for [HashFile].
func (b *Builder) ColumnUses() []ColumnUse { return b.r.columnUses() }
