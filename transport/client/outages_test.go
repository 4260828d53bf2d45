package client

import (
	"context"
	"encoding/json"
	"fmt"
	"net/http"
	"net/http/httptest"
	"os"
	"slices"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/middleware"
)

// takeOutages is the route for outages of all fake nodes.
func (nw *network) takeOutages(ctx *fasthttp.RequestCtx) {
	nw.mu.Lock()
	defer nw.mu.Unlock()
	var report struct{ Outages []reportedOutage }
	if nw.lacksOutages || json.Unmarshal(ctx.Request.Body(), &report) != nil {
		ctx.SetStatusCode(http.StatusNotFound)
		return
	}
	nw.outages = append(nw.outages, report.Outages...)
	ctx.SetStatusCode(http.StatusNoContent)
}

// expectOutages compares the reported outages, in any order. The FirstAgeMs of want is the length of the outage.
func (nw *network) expectOutages(t *testing.T, want ...reportedOutage) {
	t.Helper()
	nw.mu.Lock()
	defer nw.mu.Unlock()
	var got []reportedOutage
	for _, o := range nw.outages {
		o.ID = ""
		o.FirstAgeMs -= o.LastAgeMs
		o.LastAgeMs = 0
		got = append(got, o)
	}
	isMissing := func(o reportedOutage) bool { return !slices.Contains(got, o) }
	if len(got) != len(want) || slices.ContainsFunc(want, isMissing) {
		t.Errorf("the nodes know the outages %+v, want %+v", got, want)
	}
}

func TestWhatHasPassedWithoutANodeIsReported(t *testing.T) {
	inNetwork(t, Config{}, func(t *testing.T, nw *network, c *Client) {
		nw.setOutage(true)
		check := Check{Key: "k", Limits: []string{"1/1h"}}
		_, _ = c.Do(t.Context(), check)
		_, _ = c.Do(t.Context(), Check{Key: "peek", Limits: check.Limits, Peek: true})
		time.Sleep(3 * time.Second)
		_, _ = c.DoBatch(t.Context(), []Check{check, {Attributes: map[string]string{"path": "/"}, Policy: "shop"}}, nil)
		time.Sleep(2 * time.Minute)
		_, _ = c.Wait(t.Context(), check)
		nw.setOutage(false)
		nw.expectOutages(t,
			reportedOutage{Requests: 2, FirstAgeMs: 3000, Rule: transport.Inline, Key: "k"},
			reportedOutage{Requests: 1, Rule: transport.Inline, Key: "k"},
			reportedOutage{Requests: 1, Policy: "shop"})
	})
}

func TestOutagesWaitForAnUpgradeAndAreSentAtClose(t *testing.T) {
	inNetwork(t, Config{}, func(t *testing.T, nw *network, c *Client) {
		nw.lacksOutages = true
		nw.setOutage(true)
		want := []reportedOutage{{Requests: 100 - maxOutageScopes, Rule: transport.Inline}}
		for i := range 100 {
			_, _ = c.Allow(t.Context(), fmt.Sprint(i), "1/1h")
			if i < maxOutageScopes {
				want = append(want, reportedOutage{Requests: 1, Rule: transport.Inline, Key: fmt.Sprint(i)})
			}
		}
		nw.setOutage(false)
		time.Sleep(time.Millisecond) // not at the moment of a retry
		nw.mu.Lock()
		nw.lacksOutages = false
		nw.mu.Unlock()
		c.Close()
		nw.expectOutages(t, want...)
	})
}

func TestLimitsInCodeHaveAShareInAnOutage(t *testing.T) {
	for _, x := range []struct {
		config   Config
		statuses []int
		outages  []reportedOutage
	}{
		{Config{Instances: 2}, []int{200, 200, 429}, []reportedOutage{{Requests: 2, Policy: "code", Rule: "login"}}},
		{Config{OnError: transport.Deny}, []int{503, 503, 503}, nil},
	} {
		inNetwork(t, x.config, func(t *testing.T, nw *network, c *Client) {
			handler := middleware.Limit(c, "login", "5/1m")(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
			nw.setOutage(true)
			for i, want := range x.statuses {
				w := httptest.NewRecorder()
				handler.ServeHTTP(w, httptest.NewRequest("GET", "/", nil))
				if w.Code != want {
					t.Errorf("with OnError %q, request %d got %d, want %d", x.config.OnError, i, w.Code, want)
				}
			}
			nw.setOutage(false)
			nw.expectOutages(t, x.outages...)
		})
	}
}

func TestASilentNodeIsReportedAsATimeout(t *testing.T) {
	inNetwork(t, Config{}, func(t *testing.T, nw *network, c *Client) {
		for _, cause := range []error{silenceError{}, context.DeadlineExceeded, os.ErrDeadlineExceeded, errClosedEarly} {
			c.outages.noteFailure(outageScope{}, c.failure(fmt.Errorf("read response: %w", cause), nil))
		}
		c.Close()
		nw.expectOutages(t, reportedOutage{Requests: 4, Timeouts: 3})
	})
}
