package policy_test

import (
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const inShanghai = `name: a
client_ip: { trusted_proxies: [private] }
key: [ip]
time_zone: Asia/Shanghai
rules:
  daily:   { match: /a, limits: 3/day fixed_window }
  monthly: { match: /b, limits: [5/month fixed_window time_zone=Europe/Berlin, 100/1m] }
`

// A day in Shanghai begins at 16:00 UTC. The wait in the headers is right to the second, also on a
// day of 25 hours.
func TestTimeZoneOfAPolicy(t *testing.T) {
	p := policytest.Parse(t, inShanghai)
	s := newSession(t, p)
	at := func(text string) {
		now, err := time.Parse(time.RFC3339, text)
		if err != nil {
			t.Fatal(err)
		}
		s.m.Now = bucket.Instant(now.UnixMicro())
	}
	at("2026-10-25T15:59:50Z")
	if a := s.admits(3, policytest.NewRequest(t, "GET /a")); headerOf(a, "Retry-After") != "10" {
		t.Errorf("ten seconds before midnight: Retry-After %s", headerOf(a, "Retry-After"))
	}
	at("2026-10-25T16:00:00Z")
	if a := s.admits(3, policytest.NewRequest(t, "GET /a")); headerOf(a, "Retry-After") != "86400" {
		t.Errorf("at midnight: Retry-After %s", headerOf(a, "Retry-After"))
	}
	at("2026-10-01T00:00:00Z")
	// until 23:00 UTC on the 31st
	if a := s.admits(5, policytest.NewRequest(t, "GET /b")); headerOf(a, "Retry-After") != "2674800" {
		t.Errorf("in a month of 31 days and an hour: Retry-After %s", headerOf(a, "Retry-After"))
	}
}

func TestTimeZoneIsExplained(t *testing.T) {
	p := policytest.Parse(t, inShanghai)
	for _, want := range []string{"3/1d fixed_window time_zone=Asia/Shanghai\n", "5/month fixed_window time_zone=Europe/Berlin, 100/1m\n"} {
		if !strings.Contains(summary.Of(p), want) {
			t.Errorf("the summary has no %q:\n%s", want, summary.Of(p))
		}
	}
	for _, want := range []string{"3 per day (fixed window, Asia/Shanghai)", "its window starts at midnight in that zone"} {
		if page := policytest.Markdown(t, p); !strings.Contains(page, want) {
			t.Errorf("the public page has no %q:\n%s", want, page)
		}
	}
}

func TestMessagesTimeZone(t *testing.T) {
	with := func(zone, limits string) string {
		return top + "time_zone: " + zone + "\nrules:\n" + rest + "  x: { limits: " + limits + " }\n"
	}
	runMessages(t, []messageCase{
		{"a zone that is misspelt", with("Asia/Shangai", "5/day fixed_window"), []string{`5:12+12 time_zone: unknown time zone "Asia/Shangai" | did you mean Asia/Shanghai?`}},
		{"an offset", with("+08:00", "5/day fixed_window"), []string{`5:12+6 time_zone: unknown time zone "+08:00" | use an IANA time zone name, such as Asia/Shanghai`}},
		{"nothing follows it", with("Asia/Shanghai", "5/1d"), []string{`5:12+13 warning: time_zone has no effect: it only applies to fixed_window limits with a day, week or month window | limits: 1000/day fixed_window`}},
		{"one does not follow it", with("Asia/Shanghai", "[5/day fixed_window, 3/12h fixed_window]"), []string{`8:37+18 warning: the windows of "3/12h fixed_window" start in UTC despite time_zone: it only applies to fixed_window limits with a day, week or month window`}},
	})
}
