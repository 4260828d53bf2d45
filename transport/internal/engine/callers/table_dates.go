package callers

import (
	"errors"
	"slices"
	"time"

	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/internal/engine/table"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// A date in a table can have several uses, and each needs another form: renews_on needs its day,
// timestamp() an instant, and a condition or a template the text. So the attribute keeps the text,
// and the other forms are looked up by it.

const dateHint = "format the column as YYYY-MM-DD, such as 2027-01-15"

// dateBytes is the memory for one form of a date.
const dateBytes = 80

// readDates reads the column as billing days, as the times that timestamp() takes, or as both.
func (c *tableColumn) readDates(uses AttributeUses) {
	dates, names, index := c.Dates(c.value), uses.names(), c.source.Index
	if uses.BillingDay {
		index.Days = map[string]uint8{}
	}
	if uses.Timestamp {
		index.Times = map[string]string{}
	}
	for _, e := range c.entries {
		cell := e.row.Cell(c.value)
		needsDay := uses.BillingDay && BillingDay([]byte(cell)) == 0
		if cell == "" || (!needsDay && !uses.Timestamp) {
			continue
		}
		date, err := dates.Read(cell)
		at, isComplete := date.Time()
		shown := yamlfile.Quote(cell)
		if date.IsSerial { // some workbooks count from 1904
			c.report(yamlfile.Warning, e.row, c.value, dateHint, "%s is read as a spreadsheet's number for %s", shown, at.Format(time.DateOnly))
		}
		if errors.Is(err, table.ErrAmbiguousDate) {
			c.report(yamlfile.Error, e.row, c.value, dateHint, "%s is ambiguous: the order of its day, month and year is not known", shown)
			continue
		}
		text := c.source.Rows[e.key]
		spellings := []string{text, c.d.normalizeCase(c.attribute, text)}
		switch {
		case !needsDay:
		case err == nil:
			setAll(index.Days, spellings, uint8(date.Day))
		default:
			c.report(yamlfile.Warning, e.row, c.value, "write a day from 1 to 31, or a date such as 2027-01-15",
				"%s is not a billing day, so the quota renews on the 1st", shown)
		}
		switch {
		case !uses.Timestamp:
		case err == nil && isComplete:
			setAll(index.Times, spellings, at.Format(time.RFC3339Nano))
		case !slices.Contains(names, cell):
			c.report(yamlfile.Warning, e.row, c.value, "write a date such as 2027-01-15", "%s is not a date, but an expression converts it to one", shown)
		}
	}
	c.d.TableBytes += dateBytes * (len(index.Days) + len(index.Times))
}

func setAll[V any](m map[string]V, keys []string, value V) {
	for _, key := range keys {
		m[key] = value
	}
}

// BillingDayOf returns the day of the month in an attribute's value, or 0.
func (p *Config) BillingDayOf(attribute int, value []byte) uint8 {
	if day := BillingDay(value); day != 0 {
		return day
	}
	day, _ := dateForm(p, attribute, value, func(index *request.RowIndex) map[string]uint8 { return index.Days })
	return day
}

// timeOf returns an attribute's value in the form that timestamp() takes, if it is a date of a table.
func (p *Config) timeOf(attribute int, value []byte) (string, bool) {
	return dateForm(p, attribute, value, func(index *request.RowIndex) map[string]string { return index.Times })
}

// dateForm looks a value up in the tables from which an attribute can have it.
func dateForm[V any](p *Config, attribute int, value []byte, forms func(*request.RowIndex) map[string]V) (form V, ok bool) {
	sources := p.Attributes[attribute].Sources
	for i := 0; i < len(sources) && !ok; i++ {
		s := &sources[i]
		if s.Kind == request.FromTable {
			form, ok = forms(s.Index)[string(value)]
		}
		for j := 0; j < len(s.Of) && !ok; j++ {
			if s.Of[j].Kind == request.FromAttribute {
				form, ok = dateForm(p, s.Of[j].Attribute, value, forms)
			}
		}
	}
	return form, ok
}
