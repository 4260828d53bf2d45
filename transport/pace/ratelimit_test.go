package pace

import (
	"fmt"
	"math"
	"net/http"
	"testing"
	"time"
)

// The headers that four APIs document, and those of the IETF drafts.
func TestReadRateLimit(t *testing.T) {
	now := time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	const s = time.Second
	for _, x := range []struct {
		headers []string
		want    RateLimit
	}{
		{nil, RateLimit{Unknown, Unknown, Unknown}},
		{[]string{"X-RateLimit-Limit: 100", "X-RateLimit-Remaining: 95", fmt.Sprint("X-RateLimit-Reset: ", now.Unix()+30)}, RateLimit{100, 95, 30 * s}},                      // ipto
		{[]string{"X-RateLimit-Limit: 100", "X-RateLimit-Remaining: 95", "X-RateLimit-Reset: 1616320000"}, RateLimit{100, 95, 0}},                                            // over
		{[]string{"X-RateLimit-Limit: 120", "X-RateLimit-Remaining: 87"}, RateLimit{120, 87, Unknown}},                                                                       // web3market
		{[]string{"Date: Mon, 01 Feb 2021 16:28:21 GMT", "X-RateLimit-Limit: 900", "X-RateLimit-Remaining: 0", "X-RateLimit-Reset: 1612197197"}, RateLimit{900, 0, 296 * s}}, // xola
		{[]string{"X-RateLimit-Limit: 100", "X-RateLimit-Remaining: 5", "X-RateLimit-Reset: 30"}, RateLimit{100, 5, 30 * s}},                                                 // envoy
		{[]string{"X-RateLimit-Limit: 100, 100;w=60", "X-RateLimit-Remaining: 5", fmt.Sprint("X-RateLimit-Reset: ", now.UnixMilli()+1500)}, RateLimit{100, 5, s * 3 / 2}},
		{[]string{"RateLimit-Limit: 10", "RateLimit-Remaining: 1", "RateLimit-Reset: 7", "X-RateLimit-Remaining: 99"}, RateLimit{10, 1, 7 * s}},
		{[]string{"RateLimit: limit=100, remaining=50, reset=5"}, RateLimit{100, 50, 5 * s}},
		{[]string{`RateLimit-Policy: "default";q=100;w=60`, `RateLimit: "default";r=50;t=30`}, RateLimit{100, 50, 30 * s}},
		{[]string{`RateLimit-Policy: "a,b";q=100;w=60`, `RateLimit-Policy: "day";q=1000;w=86400`, `RateLimit: "a,b";r=50;t=30, "day";r=3;t=4000`}, RateLimit{1000, 3, 4000 * s}},
		{[]string{"RateLimit: nonsense", "X-RateLimit-Remaining: 4"}, RateLimit{Unknown, 4, Unknown}},
		{[]string{"X-RateLimit-Limit: -5", "X-RateLimit-Remaining: 1e9", "X-RateLimit-Reset: NaN"}, RateLimit{Unknown, Unknown, Unknown}},
		{[]string{"X-RateLimit-Remaining: 1", "X-RateLimit-Reset: 99999999999999999999"}, RateLimit{Unknown, 1, maxReset}},
		{[]string{"X-RateLimit-Remaining: 1", "X-RateLimit-Reset: 999999999"}, RateLimit{Unknown, 1, maxReset}},
	} {
		if got := ReadRateLimit(respond(200, x.headers...).Header, now); got != x.want {
			t.Errorf("%q: %+v, not %+v", x.headers, got, x.want)
		}
	}
}

// Headers as real APIs write them. The response arrives half a second after its Date.
func TestReadRateLimitAsItIsWritten(t *testing.T) {
	const s = time.Second
	parseDate := time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	none := RateLimit{Unknown, Unknown, Unknown}
	for _, x := range []struct {
		headers []string
		want    RateLimit
	}{
		// Okta and X write the name with one more dash, and some APIs write both names.
		{[]string{"X-Rate-Limit-Limit: 600", "X-Rate-Limit-Remaining: 0", fmt.Sprint("X-Rate-Limit-Reset: ", parseDate.Unix()+40)}, RateLimit{600, 0, 40 * s}},
		{[]string{"X-Rate-Limit-Remaining: 3", "X-RateLimit-Remaining: 7"}, RateLimit{Unknown, 3, Unknown}},

		// IETF draft 12 has a and w. Some responses mix drafts, and names may be quoted and in any
		// case.
		{[]string{`RateLimit: "default";a=0;w=5`}, RateLimit{Unknown, 0, 5 * s}},
		{[]string{`RateLimit-Policy: Default;q=100;w=60`, `RateLimit: "default";a=0;w=5`}, RateLimit{100, 0, 5 * s}},
		{[]string{`RateLimit-Policy: "default";q=100;w=60`, `RateLimit: DEFAULT ; a = 9 ; w = 5`}, RateLimit{100, 9, 5 * s}},
		{[]string{`RateLimit-Policy: "a\"b";q=7`, `RateLimit: "a\"b";a=1;w=5`}, RateLimit{7, 1, 5 * s}},
		{[]string{`RateLimit: "default";a=0;w=30;r=0;t=30`}, RateLimit{Unknown, 0, 30 * s}},
		{[]string{`RateLimit: "default";acme-burst;pk=:cHNzdA==:;c=3;a=4;x="a=9;r=9, b";w=30`}, RateLimit{Unknown, 4, 30 * s}},
		{[]string{`RateLimit: "default";r=50;a=40;t=12;w=60`}, RateLimit{Unknown, 40, 12 * s}},
		// A limit in bytes counts only if nothing is left.
		{[]string{`RateLimit-Policy: n;q=9, b;q=1000;qu="content-bytes"`, `RateLimit: b;a=5;w=9, n;a=8;w=60`}, RateLimit{9, 8, 60 * s}},
		{[]string{`RateLimit-Policy: n;q=9, b;q=1000;qu="content-bytes"`, `RateLimit: b;a=0;w=9, n;a=8;w=60`}, RateLimit{1000, 0, 9 * s}},

		// Several lines form one list, and an unreadable line does not hide the next one.
		{[]string{`RateLimit: "burst";r=50;t=5`, `RateLimit: "daily";r=0;t=20`}, RateLimit{Unknown, 0, 20 * s}},
		{[]string{`RateLimit: "burst;r=0`, `RateLimit: ;;=,`, `RateLimit: "daily";r=3;t=20`}, RateLimit{Unknown, 3, 20 * s}},
		{[]string{`RateLimit: "burst";r=0;t=5, "daily";r=0;t=20`, `RateLimit: "hour";r=0;t=7`}, RateLimit{Unknown, 0, 20 * s}},
		{[]string{`RateLimit: "a";r=-1;t=5`, `RateLimit: "b";r=x`, `RateLimit: "c"`}, none},
		// A gateway and the API have each written a line. The first lines of all headers belong
		// together.
		{[]string{"X-RateLimit-Limit: 5000", "X-RateLimit-Limit: 60", "X-RateLimit-Remaining: 4999", "X-RateLimit-Remaining: 2", "X-RateLimit-Reset: 3000", "X-RateLimit-Reset: 30"}, RateLimit{60, 2, 30 * s}},
		{[]string{"X-RateLimit-Remaining: 42, 0", "X-RateLimit-Reset: 9"}, RateLimit{Unknown, 0, 9 * s}},
		// A field that one header lacks may come from another.
		{[]string{`RateLimit: "default";r=0;t=30`, "X-RateLimit-Limit: 100", "X-RateLimit-Remaining: 0"}, RateLimit{100, 0, 30 * s}},

		// Fractions are rounded up, as in Discord's headers, with and without a clock.
		{[]string{fmt.Sprint("X-RateLimit-Reset: ", parseDate.Unix()+2, ".900"), "X-RateLimit-Remaining: 0"}, RateLimit{Unknown, 0, 2900 * time.Millisecond}},
		{[]string{"X-RateLimit-Reset: 0.0000000001", "X-RateLimit-Remaining: 0"}, RateLimit{Unknown, 0, 1}},
		{[]string{fmt.Sprint("X-RateLimit-Reset: ", parseDate.Unix()+2, ".900"), "X-RateLimit-Reset-After: 2.4", "X-RateLimit-Remaining: 0"}, RateLimit{Unknown, 0, 2400 * time.Millisecond}},
		{[]string{"X-RateLimit-Remaining: 598.0", "X-RateLimit-Reset: 300"}, RateLimit{Unknown, 598, 300 * s}},
		// Microseconds and nanoseconds since 1970.
		{[]string{fmt.Sprint("X-RateLimit-Reset: ", parseDate.UnixMicro()+5)}, RateLimit{Unknown, Unknown, 5 * time.Microsecond}},
		{[]string{fmt.Sprint("X-RateLimit-Reset: ", parseDate.UnixNano()+5)}, RateLimit{Unknown, Unknown, 5}},

		// Dates and durations.
		{[]string{"X-RateLimit-Reset: Sun, 22 Nov 2026 12:00:30 GMT"}, RateLimit{Unknown, Unknown, 30 * s}},
		{[]string{"X-RateLimit-Reset: 2026-11-22T12:00:30Z"}, RateLimit{Unknown, Unknown, 30 * s}},
		{[]string{"X-RateLimit-Reset: 2026-11-22T14:00:30.5000000+02:00"}, RateLimit{Unknown, Unknown, 30500 * time.Millisecond}},
		{[]string{"X-RateLimit-Reset: 2026-11-22T12:01Z"}, RateLimit{Unknown, Unknown, 60 * s}},
		{[]string{"X-RateLimit-Reset: 2026-11-22 12:00:30"}, RateLimit{Unknown, Unknown, 30 * s}},
		{[]string{"X-RateLimit-Reset: Sun Nov 22 2026 13:00:30 GMT+0100 (Central European Standard Time)"}, RateLimit{Unknown, Unknown, 30 * s}},
		{[]string{"X-RateLimit-Remaining-Requests: 59", "X-RateLimit-Remaining-Tokens: 14", "X-RateLimit-Reset-Requests: 1m30s"}, RateLimit{Unknown, 59, 90 * s}},
		{[]string{"X-RateLimit-Remaining-Requests: 59", "X-RateLimit-Remaining-Tokens: 0", "X-RateLimit-Reset-Tokens: 6m0s"}, RateLimit{Unknown, 0, 360 * s}},

		// Quotes, spaces, values that are no number, and numbers that are too large.
		{[]string{`X-RateLimit-Limit:  "100" `, "X-RateLimit-Remaining: \t7\t", `X-RateLimit-Reset: " 30 "`}, RateLimit{100, 7, 30 * s}},
		{[]string{"X-RateLimit-Limit: 1m", "X-RateLimit-Remaining: -3", "X-RateLimit-Reset: -30"}, none},
		{[]string{"X-RateLimit-Limit: 18446744073709551615", "X-RateLimit-Remaining: 9223372036854775807"}, none},
		{[]string{"X-RateLimit-Remaining: 9223372036854775806", "X-RateLimit-Reset: 9223372036854775806"}, RateLimit{Unknown, math.MaxInt64 - 1, maxReset}},
		{[]string{"X-RateLimit-Limit: .", "X-RateLimit-Remaining: 1.2.3", "X-RateLimit-Reset: 0x10"}, none},
		{[]string{"X-RateLimit-Limit: ", "X-RateLimit-Remaining: \"", "X-RateLimit-Reset: ,;,"}, none},
	} {
		h := respond(200, append(x.headers, "Date: "+parseDate.Format(http.TimeFormat))...).Header
		if got := ReadRateLimit(h, parseDate.Add(s/2)); got != x.want {
			t.Errorf("%q: %+v, not %+v", x.headers, got, x.want)
		}
	}
}

func TestRetryAfter(t *testing.T) {
	const s = time.Second
	now := time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	for value, want := range map[string]time.Duration{
		"120": 120 * s, " 120 ": 120 * s, `"120"`: 120 * s, "0": 0, "2.0": 2 * s, "0.493": 493 * time.Millisecond, "120, 60": 120 * s, "5, 60": 60 * s,
		"Sun, 22 Nov 2026 12:00:10 GMT": 10 * s, "Sunday, 22-Nov-26 12:00:10 GMT": 10 * s, "Sun Nov 22 12:00:10 2026": 10 * s,
		"Sun, 22 Nov 2026 12:00:10 UTC": 10 * s, "Sun, 22 Nov 2026 13:00:10 +0100": 10 * s, "2026-11-22T12:00:10Z": 10 * s,
		"Sun, 22 Nov 2020 12:00:10 GMT": 0, "Fri, 31 Dec 9999 23:59:59 GMT": maxReset, "1795348810": 10 * s, "30s": 30 * s,
		"99999999999999999999999": maxReset, "9223372036854775807": maxReset, "999999999": maxReset, "30 seconds": 30 * s,
		"": Unknown, "soon": Unknown, "-5": Unknown, "1e3": Unknown, "Sun, 99 Nov 2026 12:00:10 GMT": Unknown, "\x00\xff": Unknown, "-30s": Unknown, "5 minutes": Unknown, "Sun, 22 Nov 2026 12:00:10 EST": Unknown,
	} {
		got, ok := RetryAfter(respond(429, "Retry-After: "+value).Header, now)
		if !ok {
			got = Unknown
		}
		if got != want {
			t.Errorf("%q: %v, not %v", value, got, want)
		}
	}
	if got, _ := RetryAfter(respond(429, "Retry-After: 5", "Retry-After: 60").Header, now); got != 60*s {
		t.Errorf("RetryAfter of two lines = %v, want 60s", got)
	}
}

// No header makes the reader panic, and every result is in range.
func FuzzReadRateLimit(f *testing.F) {
	for _, value := range []string{`"default";a=0;w=5`, "100, 100;w=60", "1470173023.900", "Sun, 22 Nov 2026 12:00:10 GMT", "limit=1, remaining=0, reset=9", `"a\`, "9223372036854775807.9999999999"} {
		f.Add(value, value, value)
	}
	now := time.Date(2026, 11, 22, 12, 0, 0, 0, time.UTC)
	f.Fuzz(func(t *testing.T, remaining, reset, quota string) {
		h := http.Header{"X-Ratelimit-Remaining": {remaining}, "X-Ratelimit-Reset": {reset}, "X-Ratelimit-Limit": {quota, remaining},
			"Ratelimit": {quota, remaining}, "Ratelimit-Policy": {quota}, "Date": {reset}, "Retry-After": {reset, remaining}}
		l := ReadRateLimit(h, now)
		if l.Limit < Unknown || l.Remaining < Unknown || l.Reset < Unknown || l.Reset > maxReset {
			t.Errorf("ReadRateLimit() = %+v, want all fields in range", l)
		}
		if d, ok := RetryAfter(h, now); d < 0 || d > maxReset || (!ok && d != 0) {
			t.Errorf("RetryAfter() = %v, %v; want a delay in range", d, ok)
		}
		tr := &Transport{SlowDown: 1}
		req, _ := http.NewRequest("GET", "https://api.example.com/", nil)
		for _, status := range []int{200, 403, 429, 503} {
			resp := &http.Response{StatusCode: status, Header: h}
			tr.updatePace(req, resp, now)
			if wait, _ := tr.shouldRetry(req, resp, 1, now); wait < 0 || wait > time.Minute+2*time.Second {
				t.Errorf("status %d: delay %v, want 0 to 62s", status, wait)
			}
			if wait := tr.takeTurn(t.Context(), req, now); wait < 0 || wait > time.Minute+time.Second {
				t.Errorf("%d: its turn is in %v", status, wait)
			}
		}
	})
}
