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

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/usage/customers"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy/billing"
)

// defaultPeriod applies to a request without `since`: the day before `until`.
const defaultPeriod = 24 * time.Hour

// A historyRequest is what the parameters of /v1/usage ask for.
type historyRequest struct {
	usagehistory.Query
	// isFromExact and isToExact are false for a duration.
	isFromExact, isToExact bool
	hasTimeZone            bool
	isStrict               bool
	billing                string // lastBillingPeriod, currentBillingPeriod, or "" for the query's range
	// timeZoneFrom and columns name attributes of the customers.
	timeZoneFrom string
	columns      []string
}

func (a *api) history(w http.ResponseWriter, r *http.Request) {
	ctx, now := r.Context(), time.Now()
	q, err := a.readHistoryRequest(r.URL.Query(), now)
	if err == nil {
		err = q.Check()
	}
	if err == nil && q.Key != "" {
		q.Key, err = a.keyInHistory(ctx, q)
	}
	if err != nil {
		respondWithError(w, err)
		return
	}
	unknownRule := a.checkRuleExists(ctx, &q.Query, now)
	out, lookup := newHistoryWriter(w, now), customers.Lookup(a.Policies())
	semaphore := a.historySem
	if q.Rows == 0 && q.Key == "" && !q.ByRule {
		semaphore = a.exportSem // the dashboard must not wait for it
	}
	for isAdmitted := false; !isAdmitted; {
		select {
		case semaphore <- struct{}{}:
			isAdmitted = true
		case <-time.After(exportHeartbeat):
			_ = out.Progress() // if the client is gone, ctx ends
		case <-ctx.Done():
			return
		}
	}
	defer func() { <-semaphore }()
	export := usagehistory.Export{Query: q.Query, IsFromExact: q.isFromExact, IsToExact: q.isToExact, Sink: out, MayCount: lookup.MayCount}
	export.Columns, export.IsStrict = q.columns, q.isStrict
	export.Tables = lookup
	if q.To.Equal(now) {
		export.To = time.Now() // it may have waited
	}
	if q.billing != "" {
		export.BillingPeriod = billingPeriod(lookup, q, now)
		export.Calendars = lookup.Calendars(q.Policy)
		export.ReadsTimeZones = q.timeZoneFrom != ""
	}
	result, err := a.ExportHistory(ctx, &export)
	if unknownRule != nil {
		result.Inexact, result.Warnings = true, append(result.Warnings, unknownRule.Error())
	}
	if q.Key != "" && q.billing == "" {
		if warning := a.state(ctx).OtherDenialsWarning(&q.Query); warning != "" {
			result.Warnings = append(result.Warnings, warning)
		}
	}
	for _, name := range q.columns {
		if out.hasRows && !out.filledColumns[name] && !lookup.IsBooked(name) {
			result.Warnings = append(result.Warnings, fmt.Sprintf("the column %.64q is empty, because usage is stored only with its key, "+
				"and with what tables have for that key: take the attribute from a table, or add it to the rule's key", name))
		}
	}
	out.end(&result, q, err)
}

// twoBillingPeriods covers the current billing period of any customer, and the last.
const twoBillingPeriods = 63 * 24 * time.Hour

// keyInHistory returns the key of the caller that a request names.
func (a *api) keyInHistory(ctx context.Context, q *historyRequest) (string, error) {
	period := q.Query
	period.Denied = false
	if q.billing != "" {
		period.From = period.To.Add(-twoBillingPeriods)
	}
	key, err := a.state(ctx).KeyInHistory(period)
	if err != nil {
		return "", fmt.Errorf("key: %w", err)
	}
	return key, nil
}

func (a *api) readHistoryRequest(v url.Values, now time.Time) (*historyRequest, error) {
	q := &historyRequest{Query: usagehistory.Query{Key: v.Get("key"), Policy: v.Get("policy"), Rule: v.Get("rule"), To: now}}
	var errs []error
	read := func(name string, f func(text string) error) {
		if text := v.Get(name); text != "" {
			if err := f(text); err != nil {
				errs = append(errs, fmt.Errorf("%s: %w", name, err))
			}
		}
	}
	read("time_zone", func(text string) (err error) {
		q.TimeZone, err = bucket.ParseTimeZone(text)
		q.hasTimeZone = true
		return err
	})
	read("until", func(text string) (err error) {
		q.To, q.isToExact, err = parseTime(text, now, q.TimeZone)
		return err
	})
	q.From = q.To.Add(-defaultPeriod)
	read("since", func(text string) (err error) {
		q.From, q.isFromExact, err = parseTime(text, now, q.TimeZone)
		return err
	})
	readBool := func(name string, value *bool) {
		read(name, func(text string) (err error) {
			if *value, err = strconv.ParseBool(text); err != nil {
				err = fmt.Errorf("%q: must be true or false", text)
			}
			return err
		})
	}
	readBool("denied", &q.Denied)
	readBool("strict", &q.isStrict)
	read("regions", func(text string) error {
		q.ThisRegionOnly = text == "local"
		if !q.ThisRegionOnly && text != "all" {
			return fmt.Errorf("%q: must be all or local", text)
		}
		return nil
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
		return transport.ValidKey([]byte(text))
	})
	read("billing", func(text string) error {
		q.billing = text
		if text != lastBillingPeriod && text != currentBillingPeriod {
			return fmt.Errorf("%q: must be last or current", text)
		}
		if v.Get("since") != "" || v.Get("until") != "" || q.Each || q.ByRule || q.Denied || q.Rows > 0 {
			return errors.New("it lists every customer for their own period: omit since, until, per, by=rule, denied and rows")
		}
		return nil
	})
	read("time_zone_from", func(text string) error {
		q.timeZoneFrom = text
		if q.billing == "" {
			return errors.New("it applies only to billing periods: add billing=last")
		}
		return billing.CheckCustomerValue(a.Policies(), text)
	})
	read("columns", func(text string) error {
		q.columns = strings.Split(text, ",")
		for _, name := range q.columns {
			if err := billing.CheckCustomerValue(a.Policies(), name); err != nil {
				return err
			}
		}
		return nil
	})
	return q, errors.Join(errs...)
}

// maxAgo exceeds the retention of all usage.
const maxAgo = 3650 * 24 * time.Hour

// parseTime parses a duration ago (90m, 24h, 7d), a date (2027-03-01, at midnight), or a
// timestamp (2027-03-01T12:00:00Z). A time without an offset is in the zone. All but a duration are
// exact.
func parseTime(text string, now time.Time, zone bucket.TimeZone) (t time.Time, isExact bool, err error) {
	ago, err := adminapi.ParseDuration(text)
	t, isExact = now.Add(-ago), err != nil
	for _, layout := range []string{time.RFC3339, "2006-01-02T15:04:05", "2006-01-02T15:04", time.DateOnly} {
		if err != nil {
			t, err = time.ParseInLocation(layout, strings.Replace(text, " ", "+", 1), zone.Location()) // in a URL, a + is a space
		}
	}
	if date, notDate := time.Parse(time.DateOnly, text); notDate == nil {
		// Where the clocks go forward at midnight, the day begins at 01:00.
		noon := time.Date(date.Year(), date.Month(), date.Day(), 12, 0, 0, 0, zone.Location())
		t, _ = usagehistory.PeriodAround(noon, usagehistory.Day, zone)
	}
	switch {
	case err == nil && ago != 0 && ago < time.Minute:
		return now, false, fmt.Errorf("%q: must be at least a minute ago", text)
	case err != nil:
		return now, false, fmt.Errorf("%q: must be a duration such as 90m, 24h or 7d, or a date such as 2027-03-01", text)
	case t.After(now):
		return now, false, fmt.Errorf("%q: is in the future; give an earlier time, or omit until to report up to now", text)
	case now.Sub(t) > maxAgo:
		return now, false, fmt.Errorf("%q: must be within the last ten years", text)
	}
	return t, isExact, nil
}
