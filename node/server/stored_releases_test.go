package server

import (
	"maps"
	"net/http"
	"net/http/httptest"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy"
)

// A storedRelease says how the files of a release differ from those of the others. All were written
// by the release's binary, after the same checks and commands.
type storedRelease struct {
	commit string
	// validLink and revokedLink are customer links that it has issued.
	validLink, revokedLink string
	// usage has the allowed and denied requests of the policy shop, by key and rule.
	usage map[string][2]uint64
}

var storedReleases = []storedRelease{
	{ // It added record kinds to format 2 of the snapshot, format 2 of usage, and customer links.
		commit:      "cdada140",
		validLink:   "BleO1FB7YLB3LtZ7VOB4LywdbBE3wC-jN_xiwbng4GQPGNnG5pKZKaaRjA56f619CCVuyg",
		revokedLink: "BleO1FB7YLCPd-aLGRWYAB4dbfCd746MiBzYBKg5ic0IfQgfag2I6MkA6Pf3vYyIMITt6A",
		usage:       map[string][2]uint64{"user=7 free": {2, 1}, "user=8 pro": {2, 0}},
	},
	{ // It added usage by run, hashed secrets in pushed tables, billing days and --keep-others.
		commit:      "9ba4bdf0",
		validLink:   "BleO1FB7YLDXApVKdCHv6J5tnuaCxbBvlxsl0oYrW8VGAQfthqEjXj1f_Vz8W8m_N11g1c22FMZKTw",
		revokedLink: "BleO1FB7YLAx5ILBOcD4YVrT7JG1O7UkhegD2vPh3Sa8C9zAlmODPyDElUj-ApD15IrLnNVOIG8-uA",
		usage:       map[string][2]uint64{"user=7 free": {2, 1}, "user=8 pro": {2, 0}, "api_key=sha256:f8dc9db173eec64b monthly": {2, 0}},
	},
	{ // It added end records, quarters of an hour, accepted gaps and the row numbers of pushed tables.
		commit:      "add7aed7",
		validLink:   "BleO1FB7YLCm90i0spGozTEIJuSXQV4uEp0PcCY1mv5lp5Cn4t7BvD3sGLehN6qwE3ZL5nKyv5SIQA",
		revokedLink: "BleO1FB7YLBGPIV8j-ZpZ_zirIOUtSHAo-crsejupp7Epk1bnVu0rpF7aXWclcOcbwR1iCDEjop_xw",
		usage:       map[string][2]uint64{"user=7 free": {2, 1}, "user=8 pro": {2, 0}, "api_key=sha256:f8dc9db173eec64b monthly": {2, 0}},
	},
	{ // It added pauses, lockouts that reset, shadow mode, unlimited overrides and billing periods.
		commit:      "3430809e",
		validLink:   "BleO1FB7YLDVInJJ0YLYshAqIoG-zXNZlPJSMVAMf1xhwlMbaHQchRN0EKHBFUjhkTUd_bec9nZCJA",
		revokedLink: "BleO1FB7YLDuc_BKRUcXpQPF3uXu4Ny-Y90PLp2LSclgpk-G0198VmgUOOhPry_eCvW03v77ppDTgg",
		usage:       map[string][2]uint64{"user=7 free": {2, 1}, "user=8 pro": {2, 0}, "api_key=sha256:f8dc9db173eec64b monthly": {2, 0}},
	},
	{ // It added cluster IDs, columns, gaps of single customers and overrides of direct checks.
		commit:      "bf2cc478",
		validLink:   "BleO1FB7YLCbdnGduWRnaTonln_8VTRGlzwZroMQMw_CE-A6J2gYY-UTJFykAbjGfZfyJMaQYuI2yA",
		revokedLink: "BleO1FB7YLD0S0gLKZ5fUVvirN14v9Nsr-PvapfwpWjvBWE2NB04A9bIgcG4GlugW1yw1-ILvjOdOw",
		usage:       map[string][2]uint64{"user=7 free": {2, 1}, "user=8 pro": {2, 0}, "api_key=sha256:f8dc9db173eec64b monthly": {2, 0}},
	},
	{ // It added the history of pushes, changes on top of others, and the file NAME.node.
		commit:      "4bc29363",
		validLink:   "BleO1FB7YLATnIXmVbycUIKoVYGBMPog5fGLvQZtfbFdnkouu07iuloIDWGPJ9snX38C0SPy0kgmjw",
		revokedLink: "BleO1FB7YLAZB9z3CGwJmrm_JIbgjIW4RWJV6HmLMfQWcUCpSIsxurcCN2kJz3YREYcvLPYzk9VeUA",
		usage:       map[string][2]uint64{"user=7 free": {2, 1}, "user=8 pro": {2, 0}, "api_key=sha256:f8dc9db173eec64b monthly": {2, 0}},
	},
	{ // It added spacings, the limits that checks have sent, assumed costs and backups.
		commit:      "c3398d46",
		validLink:   "BleO1FB7YLASkOa-0mm95DGR70prjl0zdVWZmLrQRv43MU5vh0ZeC_tYIlnW1DRNXxb-wi_fW-u1gg",
		revokedLink: "BleO1FB7YLAzLYnUfWWZlG6EM4bQrVw_R5GKRfCMwB699nPrxCKtefMKpkX_Wj4zWdgpFkteb4z0ew",
		usage:       map[string][2]uint64{"user=7 free": {2, 1}, "user=8 pro": {2, 0}, "api_key=sha256:f8dc9db173eec64b monthly": {2, 0}},
	},
	{ // It added the files that a push has replaced, overruled pushes, and the contents of what was set aside.
		commit:      "2fbc6eb8",
		validLink:   "BleO1FB7YLAHHunQ_KfZxSCQJAwgE-KPbiqIMHQdsbXj3mRCbbMI6CYSDYpMvomr2l88-_t2LUlooQ",
		revokedLink: "BleO1FB7YLAaVnkWQ1vOMqfVBDiMLDSipjbpSa1g1wl10I3Ir-VSyQ_9bQ-BUty0b7q0FB0URHCKBQ",
		usage:       map[string][2]uint64{"user=7 free": {2, 1}, "user=8 pro": {2, 0}, "api_key=sha256:f8dc9db173eec64b monthly": {2, 0}},
	},
	{ // It added the overruled rules that a node sets aside, and a mark on files that were inherited.
		commit:      "1e7d7152",
		validLink:   "BleO1FB7YLA5Ml1cXlBbCju-NENpEb2EsfnEmJKV_3nnKYKMlcV8rSMrYKKaS9PjfI_aJkK96MFWpg",
		revokedLink: "BleO1FB7YLBMNBBCdySl4d5inUuguAO9sBR99EqE3eduabWXvIahVBP3-rLCybNS7HhBS73lZ3Ujuw",
		usage:       map[string][2]uint64{"user=7 free": {2, 1}, "user=8 pro": {2, 0}, "api_key=sha256:f8dc9db173eec64b monthly": {2, 0}},
	},
	{ // It added the pushes of each policy, the extents of overrides, denials and random hash keys.
		commit:      "55cca6e4",
		validLink:   "BleO1FB7YLAl3HTXqfEwf39JzlISWLiBEo4aAYYTfuysnt0WhRhfY95OHDQOfEj3QwtcJ4yII2Xxwg",
		revokedLink: "BleO1FB7YLDU4uCjOfMuoVcc6j7TKaeEPSiq0TvWRUHjZDBKlhi4tm_ewedRjvZmA7mKpvHWufNHTA",
		usage:       map[string][2]uint64{"user=7 free": {2, 1}, "user=8 pro": {2, 0}, "api_key=sha256:f8dc9db173eec64b monthly": {2, 0}},
	},
}

func withDataOf(t *testing.T, commit string, test func(t *testing.T, s *Server)) {
	synctest.Test(t, func(t *testing.T) {
		s := openStored(t, commit, Config{
			Secret:        []byte("a secret of these tests alone"),
			CustomerPages: "https://limits.example.com",
		})
		defer s.Close()
		test(t, s)
	})
}

func withDataOfEachRelease(t *testing.T, test func(t *testing.T, s *Server, release storedRelease)) {
	for _, release := range storedReleases {
		t.Run(release.commit, func(t *testing.T) {
			withDataOf(t, release.commit, func(t *testing.T, s *Server) { test(t, s, release) })
		})
	}
}

func TestCountersOfReleasesOpen(t *testing.T) {
	withDataOfEachRelease(t, func(t *testing.T, s *Server, _ storedRelease) {
		spent(t, s)
		id := func(text string) bucket.JobID { return bucket.NewJobID([]byte(text)) }
		for _, step := range []struct {
			what, key, limit string
			check            transport.Check
			want             bool
		}{
			{"a spent window", "first-hit", "3/1d first_hit_window", transport.Check{Hits: 1}, false},
			{"a spent month", "zoned", "3/month fixed_window time_zone=Asia/Shanghai", transport.Check{Hits: 1}, false},
			{"a lockout", "locked", "1/1s lockout=3d", transport.Check{Hits: 1}, false},
			{"a third value", "logins", "2/1d distinct", transport.Check{Hits: 1, Value: id("eve")}, false},
			{"a known value", "logins", "2/1d distinct", transport.Check{Hits: 1, Value: id("ann")}, true},
			{"a taken slot", "exports", "1 concurrent max=1d", transport.Check{Hits: 1, Op: bucket.Reserve, Job: id("may")}, false},
			{"the end of its job", "exports", "1 concurrent max=1d", transport.Check{Op: bucket.Settle, Job: id("april")}, true},
			{"the released slot", "exports", "1 concurrent max=1d", transport.Check{Hits: 1, Op: bucket.Reserve, Job: id("may")}, true},
			{"reserved hits", "tokens", "1000/1d", transport.Check{Hits: 500}, false},
			{"their settlement", "tokens", "1000/1d", transport.Check{Hits: 100, Op: bucket.Settle, Job: id("chat")}, true},
			{"the refunded hits", "tokens", "1000/1d", transport.Check{Hits: 500}, true},
		} {
			limits, err := s.limits.LimitsOf([]string{step.limit})
			if err != nil {
				t.Fatal(err)
			}
			step.check.Key = []byte(step.key)
			step.check.Limits = limits
			request := transport.Request{Checks: []transport.Check{step.check}, Deadline: time.Now().Add(time.Second)}
			s.Check(&request)
			if d := request.Decisions[0]; d.Allowed != step.want || d.Via == transport.ViaUnavailable {
				t.Errorf("check of %s: got %+v, want allowed=%v", step.what, d, step.want)
			}
		}
	})
}

func TestOperatorDataOfReleasesOpens(t *testing.T) {
	withDataOfEachRelease(t, func(t *testing.T, s *Server, _ storedRelease) {
		if policies := s.Policies(); len(policies) != 1 || policies[0].Name != "shop" {
			t.Errorf("active policies: got %v, want the pushed policy shop, which has a table", policies)
		}
		blocks := map[string]string{}
		for _, r := range s.manager.State().Overrides.List(time.Now()) {
			if r.Kind == overrides.Block {
				blocks[r.Key] = r.Reason
			}
		}
		if want := map[string]string{"user=13": "guesses passwords", "ip=203.0.113.0/24": ""}; !maps.Equal(blocks, want) {
			t.Errorf("blocks and their reasons: got %v, want %v", blocks, want)
		}
		if saved := s.notifier.Saved(time.Now()); len(saved.Waiting) != 1 {
			t.Errorf("webhook events: got %+v, want one undelivered", saved)
		}
	})
}

func TestUsageOfReleasesOpens(t *testing.T) {
	withDataOfEachRelease(t, func(t *testing.T, s *Server, release storedRelease) {
		got := map[string][2]uint64{}
		query := &usagehistory.Query{From: time.Now().Add(-time.Hour), To: time.Now(), Policy: "shop"}
		for _, period := range s.History(t.Context(), query).Periods {
			for _, e := range period.Entries {
				got[e.Key+" "+e.Rule.Rule] = [2]uint64{uint64(e.Allowed), uint64(e.Denied)}
			}
		}
		if !maps.Equal(got, release.usage) {
			t.Errorf("allowed and denied: got %v, want %v", got, release.usage)
		}
	})
}

func TestCustomerLinksOfReleases(t *testing.T) {
	withDataOfEachRelease(t, func(t *testing.T, s *Server, release storedRelease) {
		s.openPortal() // a node without a network does not
		for _, c := range []struct {
			what, link string
			want       int
		}{
			{"valid", release.validLink, http.StatusOK},
			{"revoked", release.revokedLink, http.StatusNotFound},
		} {
			var request fasthttp.Request
			request.SetRequestURI("/v1/customer?format=json&link=" + c.link)
			var ctx fasthttp.RequestCtx
			ctx.Init(&request, nil, nil)
			s.doors.portal.Handle(&ctx)
			if got := ctx.Response.StatusCode(); got != c.want {
				t.Errorf("GET the %s link: status %d, want %d", c.what, got, c.want)
			}
		}
	})
}

func TestPolicyDataOfReleasesOpens(t *testing.T) {
	for _, release := range storedReleases[1:] { // the first has no billing days
		t.Run(release.commit, func(t *testing.T) { testPolicyDataOf(t, release.commit) })
	}
}

func testPolicyDataOf(t *testing.T, commit string) {
	withDataOf(t, commit, func(t *testing.T, s *Server) {
		if passed := passing(s, "X-User", "9"); passed != 5 {
			t.Errorf("user 9, whose override of 50/1m keeps 5/30d: %d of 10 requests pass, want 5", passed)
		}
		if passed := passing(s, "X-Api-Key", "sk-live-1"); passed != 1 {
			t.Errorf("an API key that has spent 2 of 3: %d of 10 requests pass, want 1", passed)
		}
		// The pushed table has only the hash of the key.
		rows := policy.Callers(s.Policies(), "api_key=sk-live-1", bucket.Instant(time.Now().UnixMicro()))
		if len(rows) != 1 || len(rows[0].Own) != 1 || rows[0].Own[0].Limits[0].RenewsOn != 15 {
			t.Errorf("the limits of the API key are %+v, want one that renews on day 15", rows)
		}
		isOverride := func(r overrides.Record) bool {
			return r.Key == "user=9" && r.Rule == "pro" && r.KeepOthers && slices.Equal(r.Limits, []string{"50/1m"})
		}
		if records := s.manager.State().Overrides.List(time.Now()); !slices.ContainsFunc(records, isOverride) {
			t.Errorf("the records are %+v, want 50/1m for user=9 under the rule pro, with the others kept", records)
		}
	})
}

func TestEndsQuartersAndGapsOfReleasesOpen(t *testing.T) {
	for _, release := range storedReleases[2:] { // the earlier ones have none
		t.Run(release.commit+"/refund", func(t *testing.T) { testRefundOf(t, release.commit) })
		t.Run(release.commit+"/quarters", func(t *testing.T) { testQuartersOf(t, release.commit) })
		t.Run(release.commit+"/gap", func(t *testing.T) { testAcceptedGapOf(t, release.commit) })
	}
}

func testRefundOf(t *testing.T, commit string) {
	withDataOf(t, commit, func(t *testing.T, s *Server) {
		limits, err := s.limits.LimitsOf([]string{"10/1d"})
		if err != nil {
			t.Fatal(err)
		}
		request := transport.Request{Checks: []transport.Check{{Key: []byte("refunded"), Limits: limits}}, Deadline: time.Now().Add(time.Second)}
		s.Check(&request)
		if got := request.Decisions[0].Remaining; got != 3 {
			t.Errorf("a key that spent 10 of 10 and got 3 back has %d left, want 3", got)
		}
	})
}

func testQuartersOf(t *testing.T, commit string) {
	synctest.Test(t, func(t *testing.T) {
		// The minutes have expired by then, so only the quarters can split the hour.
		time.Sleep(time.Until(storedAt[commit].AddDate(0, 0, 3)))
		s := openStored(t, commit, Config{Secret: []byte("a secret of these tests alone")})
		defer s.Close()
		time.Sleep(2 * time.Minute)
		busy := storedAt[commit].Add(-15 * time.Minute).Truncate(15 * time.Minute)
		if got := s.History(t.Context(), &usagehistory.Query{From: busy, To: busy.Add(14 * time.Minute)}); !got.Inexact {
			t.Fatalf("the usage of 14 minutes is %+v, want that no minute is left", got)
		}
		for from, want := range map[time.Time]int{busy: 3, busy.Add(15 * time.Minute): 0} {
			to := from.Add(15 * time.Minute)
			got := s.History(t.Context(), &usagehistory.Query{From: from, To: to, Policy: "shop"})
			keys := 0
			for _, period := range got.Periods {
				keys += len(period.Entries)
			}
			if !got.From.Equal(from) || !got.To.Equal(to) || keys != want {
				t.Errorf("the usage from %v is %+v, want exactly that quarter, with %d keys", from, got, want)
			}
		}
	})
}

func testAcceptedGapOf(t *testing.T, commit string) {
	withDataOf(t, commit, func(t *testing.T, s *Server) {
		got := s.History(t.Context(), &usagehistory.Query{From: time.Now().Add(-time.Hour), To: time.Now()})
		if !got.Complete || len(got.Accepted) != 1 {
			t.Errorf("the report has the gaps %+v and the accepted gaps %+v, want only the accepted one of a crash", got.Gaps, got.Accepted)
		}
	})
}

func TestOverridesOfDirectChecksOfReleasesOpen(t *testing.T) {
	for _, release := range storedReleases[4:] { // the earlier ones have none
		t.Run(release.commit, func(t *testing.T) { testDirectOverrideOf(t, release.commit) })
	}
}

func testDirectOverrideOf(t *testing.T, commit string) {
	withDataOf(t, commit, func(t *testing.T, s *Server) {
		for i := range 8 {
			if got, want := allowed(t, s, "rate:ann", "1/30d"), i < 7; got != want {
				t.Errorf("hit %d under 1/30d, with an override of 7/30d: allowed = %t, want %t", i+1, got, want)
			}
		}
	})
}

func TestSuspensionsOfReleasesOpen(t *testing.T) {
	for _, release := range storedReleases[3:] { // the earlier ones have none
		t.Run(release.commit, func(t *testing.T) { testSuspensionsOf(t, release.commit) })
	}
}

func testSuspensionsOf(t *testing.T, commit string) {
	withDataOf(t, commit, func(t *testing.T, s *Server) {
		for user, why := range map[string]string{"7": "whose rule is in shadow mode", "10": "who is unlimited"} {
			if passed := passing(s, "X-User", user); passed != 10 {
				t.Errorf("user %s, %s: %d of 10 requests pass, want all", user, why, passed)
			}
		}
		wantAllowed := func(want bool) {
			t.Helper()
			for key, limit := range map[string]string{"paused": "5/1h", "attempts": "2/30d lockout=1h+reset"} {
				if got := allowed(t, s, key, limit); got != want {
					t.Errorf("at %v, a check of %s is allowed: %t, want %t", time.Now(), key, got, want)
				}
			}
		}
		wantAllowed(false)
		time.Sleep(time.Hour)
		wantAllowed(true)
	})
}

// passing returns how many of ten requests with a header pass.
func passing(s *Server, header, value string) (passed int) {
	api := middleware.With(middleware.Config{Checker: s, Policies: s.Policies})(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
	for range 10 {
		request, response := httptest.NewRequest(http.MethodGet, "/", nil), httptest.NewRecorder()
		request.RemoteAddr = gatewayAddress + ":4711"
		request.Header.Set(header, value)
		api.ServeHTTP(response, request)
		if response.Code == http.StatusOK {
			passed++
		}
	}
	return passed
}
