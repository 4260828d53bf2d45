package table

import (
	"fmt"
	"regexp"
	"slices"
)

// A Paging is what one response says about the other pages of its table. A sign, such as "the field has_more",
// names the source of a fact in messages.
type Paging struct {
	// Next is the link to the next page, or "".
	Next string
	// More is a sign that there is a next page, or "".
	More string
	// Doubt is a sign that there may be one, or "". For example, many APIs send a cursor with their last page too.
	Doubt string
	// Rows and Pages are the size of the whole table.
	Rows, Pages Total

	// isLast says that the response denies a next page. Some APIs send a cursor all the same.
	isLast bool
	// cursor is the field of that name. It may stand for this page if namesNext says that another field, even an
	// empty one, is for the next.
	cursor    string
	namesNext bool
}

// A Total is a number that a response declares. Sign is "" if it declares none.
type Total struct {
	Count int
	Sign  string
}

// Add takes a number unless t has a higher one, because "count" may mean the rows of this page.
func (t *Total) Add(sign string, count int) {
	if t.Sign == "" || count > t.Count {
		*t = Total{count, sign}
	}
}

var looksLikeLink = regexp.MustCompile(`^(?i:https?:)?/|\?`)

// AddNext takes a value that is a link to the next page, or else its number or cursor.
func (p *Paging) AddNext(sign, value string) {
	p.AddCursor(sign, value)
	if looksLikeLink.MatchString(value) {
		p.Next = value
	}
}

// AddCursor takes a value that stands for the next page.
func (p *Paging) AddCursor(sign, value string) {
	if !slices.Contains([]string{"", "0", "-1", "false"}, value) {
		p.Doubt = sign
	}
}

// Missing says why a table that ends with this response is not whole, or returns "". rows and pages count what
// has arrived. rows is negative if it is not known.
func (p *Paging) Missing(rows, pages int) string {
	switch {
	case rows >= 0 && rows < p.Rows.Count:
		return fmt.Sprintf("%s says that there are %d rows, not %d", p.Rows.Sign, p.Rows.Count, rows)
	case pages < p.Pages.Count:
		return fmt.Sprintf("%s says that there are %d pages, not %d", p.Pages.Sign, p.Pages.Count, pages)
	case p.More != "":
		return p.More + " says that more rows follow"
	}
	return ""
}
