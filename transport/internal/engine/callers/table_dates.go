package callers

import (
	"cmp"
	"errors"
	"regexp"
	"slices"
	"strconv"
	"time"

	"github.com/stint-limiter/stint/transport/internal/engine/request"
	"github.com/stint-limiter/stint/transport/internal/engine/table"
	"github.com/stint-limiter/stint/transport/internal/engine/yamlfile"
)

// A date in a table can have several uses, and each needs another form: renews_on needs its day, and
// timestamp() an instant. If one form serves the policy, it becomes the attribute's value. A key then
// stays the same when the export changes its notation. Otherwise the attribute keeps the cell's text,
// and the forms are looked up by it.

const dateHint = "format the column as YYYY-MM-DD, such as 2027-01-15"

// readDates reads the column as billing days, as the times that timestamp() takes, or as both. replaced has
// the values that become another text because they are also numbers. It adds those that become a form.
func (c *tableColumn) readDates(replaced map[int]string) {
	uses, index := &c.uses, c.index
	dates, names, needsText := table.DatesOf(c.allCells()), uses.names(), c.needsText()
	if uses.BillingDay {
		index.days = map[string]uint8{}
	}
	if uses.Timestamp {
		index.times = map[string]string{}
	}
	var days, times tally
	for i, cell := range c.eachValue() {
		needsDay := uses.BillingDay && BillingDay([]byte(cell)) == 0
		if !needsDay {
			days.usable++
		}
		if !needsDay && !uses.Timestamp {
			continue
		}
		date, err := dates.Read(cell)
		at, isComplete := date.Time()
		shown := c.quote(cell)
		if date.IsSerial { // some workbooks count from 1904
			c.reportValue(yamlfile.Warning, i, dateHint, "%s is read as a spreadsheet's number for %s", shown, at.Format(time.DateOnly))
		}
		if errors.Is(err, table.ErrAmbiguousDate) {
			c.reportValue(yamlfile.Error, i, dateHint, "%s is ambiguous: the order of its day, month and year is not known", shown)
			continue
		}
		_, notNumber := strconv.ParseFloat(cmp.Or(replaced[i], cell), 64)
		staysNumber := uses.hasNumbers() && notNumber == nil
		if form := uses.onlyForm(date); err == nil && form != "" && !staysNumber && !needsText(cell, form) {
			replaced[i] = form
		}
		text := cmp.Or(replaced[i], cell)
		spellings := []string{text, c.own().normalizeCase(text)}
		switch {
		case !needsDay:
		case err == nil:
			days.usable++
			setAll(index.days, spellings, uint8(date.Day))
		default:
			days.unusable++
			c.reportValue(yamlfile.Warning, i, "write a day from 1 to 31, or a date such as 2027-01-15",
				"%s is not a billing day, so the quota renews on the 1st", shown)
		}
		switch {
		case !uses.Timestamp:
		case err == nil && isComplete:
			times.usable++
			setAll(index.times, spellings, at.Format(time.RFC3339Nano))
		case !slices.Contains(names, cell):
			times.unusable++
			c.reportValue(yamlfile.Warning, i, "write a date such as 2027-01-15", "%s is not a date, but an expression converts it to one", shown)
		}
	}
	c.checkTally(days, "a billing day", "renews_on")
	c.checkTally(times, "a date", "timestamp()")
}

// onlyForm returns the form of a date that serves all uses, or "" if there is none.
func (u *AttributeUses) onlyForm(date table.Date) string {
	at, isComplete := date.Time()
	switch {
	case !u.Timestamp:
		return strconv.Itoa(date.Day)
	case !u.BillingDay && isComplete:
		return at.Format(time.RFC3339Nano)
	}
	return ""
}

// becomesDay returns a test for the cells that readDates replaces by their day, which is a number.
func (c *tableColumn) becomesDay() func(cell string) bool {
	if !c.uses.BillingDay || c.uses.Timestamp {
		return func(string) bool { return false }
	}
	dates, needsText := table.DatesOf(c.allCells()), c.needsText()
	return func(cell string) bool {
		date, err := dates.Read(cell)
		return err == nil && BillingDay([]byte(cell)) == 0 && !needsText(cell, c.uses.onlyForm(date))
	}
}

// needsText returns a test of whether the policy depends on a cell as it is written, and would miss that in
// its form. Without such evidence a date takes its form, because conditions and keys rely on that.
func (c *tableColumn) needsText() func(cell, form string) bool {
	names := c.uses.names()
	parts := c.uses.partsOfDates(names)
	isNamed := func(text string) bool {
		value := c.own().normalizeCase(text)
		return slices.Contains(names, value) || c.uses.matches(value)
	}
	return func(cell, form string) bool {
		isOnlyInCell := func(part *regexp.Regexp) bool {
			return part.MatchString(c.own().normalizeCase(cell)) && !part.MatchString(form)
		}
		return (isNamed(cell) && !isNamed(form)) || slices.ContainsFunc(parts, isOnlyInCell)
	}
}

// partsOfDates returns what expressions may look for in the text of a billing day's date, such as a year.
// There is none if something shows that they expect the day.
func (u *AttributeUses) partsOfDates(names []string) (parts []*regexp.Regexp) {
	const longestDay = len("31")
	isDay := func(name string) bool { return len(name) <= longestDay && BillingDay([]byte(name)) != 0 }
	if u.Timestamp || len(u.Expressions) == 0 || u.hasNumbers() || slices.ContainsFunc(names, isDay) {
		return nil
	}
	for _, name := range names {
		if len(name) <= longestDay {
			continue
		}
		// A literal is a pattern for matches(), and plain text for the other functions.
		for _, pattern := range []string{name, regexp.QuoteMeta(name)} {
			if part, err := regexp.Compile(pattern); err == nil {
				parts = append(parts, part)
			}
		}
	}
	return parts
}

func setAll[V any](m map[string]V, keys []string, value V) {
	for _, key := range keys {
		m[key] = value
	}
}

// BillingDayOf returns the day of the month in an attribute's value, or 0.
func (l *Lookup) BillingDayOf(attribute int, value []byte) uint8 {
	if day := BillingDay(value); day != 0 {
		return day
	}
	day, _ := dateForm(l, attribute, value, func(index *columnIndex) map[string]uint8 { return index.days })
	return day
}

// timeOf returns an attribute's value in the form that timestamp() takes, if it is a date of a table.
func (l *Lookup) timeOf(attribute int, value []byte) (string, bool) {
	return dateForm(l, attribute, value, func(index *columnIndex) map[string]string { return index.times })
}

// dateForm looks a value up in the tables from which an attribute can have it.
func dateForm[V any](l *Lookup, attribute int, value []byte, forms func(*columnIndex) map[string]V) (form V, ok bool) {
	sources := l.Attributes[attribute].Sources
	for i := 0; i < len(sources) && !ok; i++ {
		s := &sources[i]
		if s.Kind == request.FromTable {
			if c := l.columnOf(s); c != nil {
				form, ok = forms(c)[string(value)]
			}
			continue
		}
		for j := 0; j < len(s.Of) && !ok; j++ {
			if s.Of[j].Kind == request.FromAttribute {
				form, ok = dateForm(l, s.Of[j].Attribute, value, forms)
			}
		}
	}
	return form, ok
}
