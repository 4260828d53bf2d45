package overrides

import (
	"cmp"
	"encoding/base64"
	"encoding/json"
	"errors"
	"math"
	"strings"
	"time"
)

// A Page is a part of the active overrides and blocks, sorted by key.
type Page struct {
	Records []Record
	// Next is the cursor of the next page. It is empty on the last page.
	Next string
	// Total is the number of records on all pages.
	Total int
}

var errCursor = errors.New("after: not a cursor; use the field next of the previous page")

func listedBefore(a, b *entry) bool {
	if a.Key != b.Key {
		return a.Key < b.Key
	}
	return cmp.Or(strings.Compare(a.Kind, b.Kind), strings.Compare(a.Policy, b.Policy), strings.Compare(a.Rule, b.Rule)) < 0
}

// Page returns at most limit records that follow a cursor. The cursor of the first page is empty.
// A cursor stays valid when records are added or removed.
func (t *Table) Page(now time.Time, after string, limit int) (Page, error) {
	start, err := parseCursor(after)
	if err != nil {
		return Page{}, err
	}
	t.pruneIfDue(now)
	t.mu.Lock()
	defer t.mu.Unlock()
	page := Page{Total: t.listed.Len()}
	t.listed.AscendGreaterOrEqual(start, func(e *entry) bool {
		if !listedBefore(start, e) {
			return true
		}
		if len(page.Records) == limit {
			page.Next = cursorOf(&page.Records[limit-1])
			return false
		}
		page.Records = append(page.Records, e.At(now))
		return true
	})
	return page, nil
}

// List returns a copy of all active overrides and blocks. A node uses Page, whose memory is bounded.
func (t *Table) List(now time.Time) []Record {
	page, _ := t.Page(now, "", math.MaxInt) // the empty cursor is valid
	return page.Records
}

// OfKey returns the active overrides and blocks that have exactly this key.
func (t *Table) OfKey(now time.Time, key string) (list []Record) {
	t.mu.Lock()
	defer t.mu.Unlock()
	t.listed.AscendGreaterOrEqual(&entry{Record: &Record{Key: key}}, func(e *entry) bool {
		if e.Key == key && e.IsActive(now) {
			list = append(list, e.At(now))
		}
		return e.Key == key
	})
	return list
}

func cursorOf(r *Record) string {
	text, _ := json.Marshal([]string{r.Key, r.Kind, r.Policy, r.Rule}) // strings always encode
	return base64.RawURLEncoding.EncodeToString(text)
}

func parseCursor(cursor string) (*entry, error) {
	if cursor == "" {
		return &entry{Record: new(Record)}, nil
	}
	var fields []string
	text, err := base64.RawURLEncoding.DecodeString(cursor)
	if err != nil || json.Unmarshal(text, &fields) != nil || len(fields) != 4 {
		return nil, errCursor
	}
	return &entry{Record: &Record{Key: fields[0], Kind: fields[1], Policy: fields[2], Rule: fields[3]}}, nil
}
