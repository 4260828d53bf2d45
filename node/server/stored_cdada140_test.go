package server

import (
	"maps"
	"net/http"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/operator/overrides"
	"github.com/stint-limiter/stint/node/internal/operator/usagehistory"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/testing/bubble"
)

// cdada140 added record kinds to format 2 of the snapshot, format 2 of usage, and customer links.
func withDataOfCdada140(t *testing.T, test func(t *testing.T, s *Server)) {
	bubble.Test(t, func(t *testing.T) {
		s := openStored(t, "cdada140", Config{
			Secret:        []byte("a secret of these tests alone"),
			CustomerPages: "https://limits.example.com",
		})
		defer s.Close()
		test(t, s)
	})
}

func TestCountersOfCdada140Open(t *testing.T) {
	withDataOfCdada140(t, func(t *testing.T, s *Server) {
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

func TestOperatorDataOfCdada140Opens(t *testing.T) {
	withDataOfCdada140(t, func(t *testing.T, s *Server) {
		if policies := s.Policies(); len(policies) != 1 || policies[0].Name != "shop" {
			t.Errorf("active policies: got %v, want the pushed policy shop, which has a table", policies)
		}
		blocks := map[string]string{}
		for _, r := range s.manager.Table().List(time.Now()) {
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

func TestUsageOfCdada140Opens(t *testing.T) {
	withDataOfCdada140(t, func(t *testing.T, s *Server) {
		got := map[string][2]uint64{}
		query := &usagehistory.Query{From: time.Now().Add(-time.Hour), To: time.Now(), Policy: "shop"}
		for _, period := range s.History(t.Context(), query).Periods {
			for _, e := range period.Entries {
				got[e.Key+" "+e.Rule.Rule] = [2]uint64{uint64(e.Allowed), uint64(e.Denied)}
			}
		}
		if want := map[string][2]uint64{"user=7 free": {2, 1}, "user=8 pro": {2, 0}}; !maps.Equal(got, want) {
			t.Errorf("allowed and denied: got %v, want %v", got, want)
		}
	})
}

func TestCustomerLinksOfCdada140(t *testing.T) {
	withDataOfCdada140(t, func(t *testing.T, s *Server) {
		s.openPortal() // a node without a network does not
		for _, c := range []struct {
			what, link string
			want       int
		}{
			{"valid", "BleO1FB7YLB3LtZ7VOB4LywdbBE3wC-jN_xiwbng4GQPGNnG5pKZKaaRjA56f619CCVuyg", http.StatusOK},
			{"revoked", "BleO1FB7YLCPd-aLGRWYAB4dbfCd746MiBzYBKg5ic0IfQgfag2I6MkA6Pf3vYyIMITt6A", http.StatusNotFound},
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
