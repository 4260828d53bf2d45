package usagehistory

import (
	"errors"
	"io"
	"time"

	"github.com/vmihailenco/msgpack/v5"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/operator/usage"
)

// This file gives the usage of customers its calendars, and stores them in the appendix of a block.

// A CalendarFunc returns the calendar in which a customer's usage is booked. The entry has that of its rule's
// monthly limit, or none.
type CalendarFunc func(e *usage.Entry, now time.Time) usage.Calendar

// booked returns the sums of a slice as a block has them. Its keys lack the names of rules, and each
// customer has a calendar.
func (h *History) booked(s *usage.Slice) *usage.Sums {
	sums := withoutRuleNames(s)
	calendarOf := func(e *usage.Entry, _ time.Time) usage.Calendar { return e.Calendar }
	if h.Calendars != nil {
		calendarOf = h.Calendars()
	}
	for i := range sums.Entries {
		e := &sums.Entries[i]
		if usage.IsAddress(e.Key) {
			e.Calendar = 0
		} else {
			e.Calendar = calendarOf(e, s.Ends)
		}
	}
	return &sums
}

// encodeCalendars writes to an encoder that cannot fail.
func encodeCalendars(e *msgpack.Encoder, entries []usage.Entry) {
	var calendars []usage.Calendar
	numbers := map[usage.Calendar]int{0: 0}
	for i := range entries {
		c := entries[i].Calendar
		if _, isKnown := numbers[c]; !isKnown {
			calendars = append(calendars, c)
			numbers[c] = len(calendars)
		}
	}
	_ = e.EncodeArrayLen(2 * len(calendars))
	for _, c := range calendars {
		_ = e.EncodeInt(int64(c.Day()))
		_ = e.EncodeString(c.TimeZone().String())
	}
	_ = e.EncodeArrayLen(len(entries))
	for i := range entries {
		_ = e.EncodeInt(int64(numbers[entries[i].Calendar]))
	}
}

// decodeCalendars sets the calendars of entries, if the appendix has any. positions has their key indexes.
func decodeCalendars(d *msgpack.Decoder, entries []usage.Entry, positions []int) error {
	n, err := d.DecodeArrayLen()
	switch {
	case errors.Is(err, io.EOF):
		return nil
	case n > maxTotals:
		return errTooLarge
	}
	calendars := []usage.Calendar{0}
	for ; n > 0 && err == nil; n -= 2 {
		var c usage.Calendar
		c, err = decodeCalendar(d)
		calendars = append(calendars, c)
	}
	if err != nil {
		return err
	}
	numbers, err := decodeNumbers(d)
	if err != nil {
		return err
	}
	for i, at := range positions {
		if at >= len(numbers) || numbers[at] < 0 || numbers[at] >= int64(len(calendars)) {
			return errAppendix
		}
		entries[i].Calendar = calendars[numbers[at]]
	}
	return nil
}

// decodeCalendar returns no calendar for a time zone that only a later release knows.
func decodeCalendar(d *msgpack.Decoder) (usage.Calendar, error) {
	day, err := d.DecodeInt64()
	if err != nil {
		return 0, err
	}
	name, err := d.DecodeString()
	switch {
	case err != nil:
		return 0, err
	case day < 1 || day > bucket.MaxRenewalDay:
		return 0, errAppendix
	case name == "":
		return usage.NewCalendar(uint8(day), 0), nil
	}
	if zone, unknown := bucket.ParseTimeZone(name); unknown == nil {
		return usage.NewCalendar(uint8(day), zone), nil
	}
	return 0, nil
}
