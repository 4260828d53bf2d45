package admin

import (
	"context"
	"errors"
	"fmt"
	"net/http"
	"net/url"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/operator/usagehistory"
	"github.com/stint-limiter/stint/transport"
)

// defaultPeriod applies to a request without `since`: the day before `until`.
const defaultPeriod = 24 * time.Hour

func (a *api) history(r *http.Request) (any, error) {
	q, err := a.readHistoryQuery(r.Context(), r.URL.Query(), time.Now())
	if err == nil {
		err = q.Check()
	}
	if err != nil {
		return nil, err
	}
	select {
	case a.historySem <- struct{}{}:
		defer func() { <-a.historySem }()
	case <-r.Context().Done():
		return nil, r.Context().Err()
	}
	return a.History(r.Context(), q), nil
}

func (a *api) readHistoryQuery(ctx context.Context, v url.Values, now time.Time) (*usagehistory.Query, error) {
	q := &usagehistory.Query{Key: v.Get("key"), Policy: v.Get("policy"), Rule: v.Get("rule"), To: now}
	var errs []error
	read := func(name string, f func(text string) error) {
		if text := v.Get(name); text != "" {
			if err := f(text); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", name, err))
			}
		}
	}
	read("until", func(text string) (err error) { q.To, err = parseTime(text, now); return err })
	q.From = q.To.Add(-defaultPeriod)
	read("since", func(text string) (err error) { q.From, err = parseTime(text, now); return err })
	read("denied", func(text string) (err error) {
		q.Denied, err = strconv.ParseBool(text)
		if err != nil {
			err = fmt.Errorf("%q: must be true or false", text)
		}
		return err
	})
	read("per", func(text string) (err error) {
		q.Unit, err = usagehistory.ParseUnit(text)
		q.Each = true
		return err
	})
	read("rows", func(text string) (err error) {
		q.Rows, err = strconv.Atoi(text)
		if err != nil || q.Rows < 1 {
			err = fmt.Errorf("%q: must be at least 1", text)
		}
		return err
	})
	read("by", func(text string) error {
		q.ByRule = text == "rule"
		if !q.ByRule && text != "key" {
			return fmt.Errorf("%q: must be key or rule", text)
		}
		return nil
	})
	read("key", func(text string) error {
		if q.ByRule {
			return errors.New("totals by rule cover all keys: omit either by=rule or the key")
		}
		err := transport.ValidKey([]byte(text))
		if err != nil {
			return err
		}
		s, several := a.resolveSubject(ctx, text)
		q.Key = s.Keys[0]
		if s.Group {
			return fmt.Errorf("%s matches several callers, but usage is recorded per caller: specify a single caller", q.Key)
		}
		if len(s.Own) > 0 && len(s.Keys) > 1 {
			return several
		}
		return nil
	})
	return q, errors.Join(errs...)
}

// ParseDuration is time.ParseDuration with days: 7d.
func ParseDuration(text string) (time.Duration, error) {
	if days, ok := strings.CutSuffix(text, "d"); ok {
		n, err := strconv.ParseUint(days, 10, 16)
		return time.Duration(n) * 24 * time.Hour, err
	}
	return time.ParseDuration(text)
}

// maxAgo exceeds the retention of all usage.
const maxAgo = 3650 * 24 * time.Hour

// parseTime parses a duration ago (90m, 24h, 7d), a date (2027-03-01, at midnight UTC), or a
// timestamp (2027-03-01T12:00:00Z).
func parseTime(text string, now time.Time) (time.Time, error) {
	ago, err := ParseDuration(text)
	t := now.Add(-ago)
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04", time.DateOnly} {
		if err != nil {
			t, err = time.Parse(layout, strings.Replace(text, " ", "+", 1)) // in a URL, a + is a space
		}
	}
	switch {
	case err == nil && ago != 0 && ago < time.Minute:
		return now, fmt.Errorf("%q: must be at least a minute ago", text)
	case err != nil:
		return now, fmt.Errorf("%q: must be a duration such as 90m, 24h or 7d, or a date such as 2027-03-01", text)
	case t.After(now) || now.Sub(t) > maxAgo:
		return now, fmt.Errorf("%q: must be within the last ten years", text)
	}
	return t, nil
}
