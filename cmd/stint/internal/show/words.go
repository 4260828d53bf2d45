package show

import (
	"fmt"
	"time"
)

// If returns a text, or "" where it does not hold.
func If(holds bool, text string) string {
	if holds {
		return text
	}
	return ""
}

// Several returns a number with its noun, such as `2 lines`.
func Several(n uint64, noun string) string {
	return fmt.Sprint(n, " ", noun, If(n != 1, "s"))
}

// MinuteLayout is how a time is written, to the minute.
const MinuteLayout = "2006-01-02 15:04"

// Since returns the time of a day, or the day if that is another one. It is UTC.
func Since(ms int64) string {
	switch t := time.UnixMilli(ms).UTC(); {
	case ms == 0:
		return ""
	case time.Since(t) < 12*time.Hour:
		return t.Format("15:04")
	default:
		return t.Format(time.DateOnly)
	}
}

// Moment returns a time of a node's answer.
func Moment(ms int64) string { return time.UnixMilli(ms).UTC().Format(MinuteLayout + " UTC") }
