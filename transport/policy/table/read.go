package table

import (
	"slices"

	"github.com/stint-limiter/stint/transport/policy/table/tablefile"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// This file turns the bytes of a table into a Version. The other files read_*.go have the steps.

// A reader reads one version of a table.
type reader struct {
	*Table
	d        *yamlfile.Decoder
	budget   *tablefile.Budget
	shownAs  string          // the name of the file in messages
	content  *tablefile.File // nil if the file has an error
	columns  []*columnReader
	reported map[string]bool // messages, because several attributes may read the same rows
	findings []finding       // the same, in their order

	isLocalCopy bool
	isSelective bool // the table is read on demand, and the file is large
}

// A columnReader reads the rows of one version for one source.
type columnReader struct {
	*tablefile.Table
	*Source
	file  *reader
	keys  []int // the columns of Source.By
	value int   // the column of the values, or noColumn
	path  tablefile.Path
	// rangeEnd is the column with the last address of a range that begins in the last of keys, or noColumn.
	rangeEnd int
	// mayRepeat says that the file is a provider's list, which has a network once for each of its services.
	mayRepeat bool
	// isEmpty says that the file has no rows and no header, so that the columns are made up.
	isEmpty  bool
	numbered int // the column numberHeading, or noColumn

	index          *Column
	rows, comments int
	filled         int // the rows that have a value
	lastCounted    int // the number of the last of rows
	ranges         rangeWidths
	problems       map[string]int // how many rows have each kind of problem, by its hint
	// isIrregular says that some row lacks cells, or has not added exactly one key.
	isIrregular bool

	// selection is nil unless the column is read on demand. selected is how many of its rows are indexed.
	selection *selection
	selected  int
}

// noColumn is the index of the values of a source without `column`, which gives every row listed.
const (
	noColumn = -1
	listed   = "true"
)

func (t *Table) newReader(d *yamlfile.Decoder, budget *tablefile.Budget) *reader {
	return &reader{Table: t, d: d, budget: budget, reported: map[string]bool{}}
}

// open decodes a file. The extension of its name says whether it is YAML.
func (r *reader) open(name string, src []byte) bool {
	var err error
	r.shownAs, r.isSelective = name, r.isOnDemand && len(src) > maxReadInFull
	r.content, err = tablefile.Open(name, src, r.budget)
	if err != nil {
		return r.unreadable(err)
	}
	if r.Origin != nil && (!r.isLocalCopy || !r.Origin.MayHavePages) { // a node judges the pages when it fetches them
		return true
	}
	if missing := r.content.MissingPages(r.Lookups()); missing != "" {
		r.once(yamlfile.Warning, r.At, "export it without pagination",
			"table "+yamlfile.Quote(r.Name)+" may be only one page: "+yamlfile.Printable(missing))
	}
	return true
}

// readColumn indexes the rows for a source.
func (r *reader) readColumn(s *Source) bool {
	c := r.findColumns(s)
	if c == nil {
		return false
	}
	if c.canWait() {
		c.readLater()
		r.columns = append(r.columns, c)
		return true
	}
	if c.isByNetwork() && c.rangeEnd == noColumn {
		c.checkNetworkShape()
	}
	if err := c.readRows(); err != nil {
		return r.unreadable(err)
	}
	for _, other := range r.columns {
		if slices.Equal(other.By, s.By) && other.index.keyIndex != c.index.keyIndex && other.index.equal(c.index.keyIndex) {
			r.budget.Release(c.index.bytes())
			c.index.keyIndex = other.index.keyIndex
		}
	}
	r.columns = append(r.columns, c)
	return true
}

// finish checks the values against the rules, and returns the version.
func (r *reader) finish() *Version {
	v := new(Version)
	for _, c := range r.columns {
		if c.selection == nil {
			c.checkValues()
		}
		v.Bytes += c.index.ownBytes()
		if !slices.ContainsFunc(v.columns, func(other *Column) bool { return other.keyIndex == c.index.keyIndex }) {
			v.Bytes += c.index.bytes()
		}
		v.columns = append(v.columns, c.index)
		v.Fills = append(v.Fills, Fill{c.Attribute.Name, c.Column, c.filled})
		v.Rows, v.comments = max(v.Rows, c.rows), c.comments
	}
	if v.Rows == 0 {
		r.once(yamlfile.Warning, r.At, "", "table "+yamlfile.Quote(r.Name)+" has no rows")
	}
	if r.Origin == nil || r.isLocalCopy { // otherwise Review does that
		r.checkNames(v)
	}
	return v
}

func (c *columnReader) part(i int) *Attribute { return &c.By[i] }

func (c *columnReader) isByNetwork() bool { return c.part(len(c.By) - 1).isNetwork() }
