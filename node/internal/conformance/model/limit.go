package model

import (
	"fmt"
	"time"
)

// An Algorithm is the word in a limit that selects how hits expire.
type Algorithm string

// The algorithms.
const (
	SlidingWindow  Algorithm = ""
	FixedWindow    Algorithm = "fixed_window"
	FirstHitWindow Algorithm = "first_hit_window"
	TokenBucket    Algorithm = "token_bucket"
)

// A Unit is what a limit counts.
type Unit string

// The units.
const (
	Hits       Unit = ""
	Requests   Unit = "requests"
	Concurrent Unit = "concurrent"
	Distinct   Unit = "distinct"
)

// Calendar windows. Their lengths only tell them apart; see [Limit.windowEnd].
const (
	Day   = 24 * time.Hour
	Week  = 7 * Day
	Month = 30 * Day
)

// A Limit is COUNT per WINDOW, as in docs/reference/limits.md.
type Limit struct {
	Count     int64
	Window    time.Duration
	Algorithm Algorithm
	Unit      Unit
	Burst     int64
	// Of is the attribute whose values a Distinct limit counts.
	Of       string
	TimeZone string

	// isSliding says that an override keeps the sliding window, instead of inheriting an algorithm.
	isSliding  bool
	billingDay int // of the current request
}

// String returns the limit in the syntax of the manual.
func (l Limit) String() string {
	if l.Unit == Concurrent {
		return fmt.Sprintf("%d concurrent max=5m", l.Count)
	}
	text := fmt.Sprintf("%d/%s", l.Count, l.WindowName())
	for _, word := range []string{string(l.Algorithm), string(l.Unit), l.Of} {
		if word != "" {
			text += " " + word
		}
	}
	if l.Burst > 0 {
		text += fmt.Sprintf(" burst=%d", l.Burst)
	}
	if l.TimeZone != "" {
		text += " time_zone=" + l.TimeZone
	}
	return text
}

// WindowName returns the window as a limit spells it.
func (l Limit) WindowName() string {
	if l.Window == Month {
		return "month"
	}
	return durationName(l.Window)
}

func durationName(d time.Duration) string {
	units := []struct {
		name   string
		length time.Duration
	}{{"w", Week}, {"d", Day}, {"h", time.Hour}, {"m", time.Minute}, {"s", time.Second}}
	for _, unit := range units {
		if d%unit.length == 0 {
			return fmt.Sprintf("%d%s", d/unit.length, unit.name)
		}
	}
	return fmt.Sprintf("%dms", d.Milliseconds())
}

// Size returns the maximum that the limit allows at once.
func (l Limit) Size() int64 {
	if l.Burst > 0 {
		return l.Burst
	}
	return l.Count
}

// amount returns what a request of this cost spends.
func (l Limit) amount(cost int64) int64 {
	if l.Unit == Hits {
		return cost
	}
	return 1
}

// windowEnd returns when the fixed window that contains now ends.
func (l Limit) windowEnd(now time.Time, policyZone string) time.Time {
	zone := policyZone
	if l.TimeZone != "" {
		zone = l.TimeZone
	}
	local := now.In(Location(zone))
	year, month, day := local.Date()
	switch l.Window {
	case Day:
		return time.Date(year, month, day+1, 0, 0, 0, 0, local.Location())
	case Week:
		daysSinceMonday := (int(local.Weekday()) + 6) % 7
		return time.Date(year, month, day+7-daysSinceMonday, 0, 0, 0, 0, local.Location())
	case Month:
		return nextRenewal(local, max(l.billingDay, 1))
	}
	return now.Truncate(l.Window).Add(l.Window)
}

// slot returns how much longer than the window a hit may count ("Strictness" in docs/reference/limits.md).
func slot(window time.Duration, count int64) time.Duration {
	switch {
	case count <= 10:
		return 0
	case count <= 255:
		return window/39 + time.Millisecond
	case count <= 65535:
		return window/19 + time.Millisecond
	}
	return window/9 + time.Millisecond
}
