package policy_test

import (
	"fmt"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/jwt"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

func TestOnlyRealTokensAreMissed(t *testing.T) {
	const src = "name: api\nclient_ip: { trusted_proxies: [] }\n" + policytest.Issuer +
		"attributes: { user: { claim: sub } }\nrules: { api: { key: [user, ip], limits: 2/1m } }\n"
	keys := policytest.KeySetOf(policytest.IssuersKey)
	for name, before := range map[string]struct {
		src, keys string
		flood     int
	}{
		"a new kid":        {src, strings.Replace(keys, "k1", "k0", 1), 0},
		"the same kid":     {src, policytest.KeySetOf([]byte(strings.Repeat("another key.....", 4))), 0},
		"a wrong audience": {strings.Replace(src, "audience: api", "audience: other", 1), keys, 0},
		"after a flood":    {src, strings.Replace(keys, "k1", "k0", 1), 5000},
	} {
		synctest.Test(t, func(t *testing.T) {
			var missed []time.Duration
			cache := new(jwt.Cache)
			jwt.ReportMisses(cache, func(since, until time.Time) { missed = append(missed, until.Sub(since)) })
			load := func(src, keys string) *Policy {
				policies, problems := policytest.ParseAllWithKeys(src, keys)
				if problems.Err() {
					t.Fatal(problems)
				}
				policies[0].SetTokenCache(cache)
				return policies[0]
			}
			wrong, right := load(before.src, before.keys), load(src, keys)
			send := func(header string) {
				if err := wrong.Plan(policytest.NewRequest(t, "GET /", header), policytest.Now, new(Plan)); err != nil && !LacksData(err) {
					t.Fatal(err)
				}
			}
			want := func(when string, p *Policy, want string) {
				t.Helper()
				p.ReviewRejectedTokens(true)
				if got := fmt.Sprint(missed); got != want {
					t.Errorf("%s, %s: the missed periods are %s, want %s", name, when, got, want)
				}
			}
			send("Authorization: Bearer " + policytest.SignedToken(t, policytest.ForgersKey, "k1", `{"sub":"eve"}`))
			want("with a forged token that names the real key", right, "[]")

			invented := policytest.SignedToken(t, policytest.ForgersKey, "invented", `{}`)
			for i := range before.flood {
				send(fmt.Sprintf("Authorization: Scheme%d %s", i, invented))
			}
			time.Sleep(time.Second)
			send(policytest.BearerWith(t, `{"sub":"ann"}`))
			time.Sleep(14 * time.Second)
			send(policytest.BearerWith(t, `{"sub":"ann"}`))
			time.Sleep(time.Hour)
			want("before the correction", wrong, "[]")
			if before.flood > 0 {
				want("with the evicted tokens", right, "[0s 14s]")
			} else {
				want("after the correction", right, "[14s]")
			}
		})
	}
}

func TestAStopReportsTheTokensOfAPolicyThatRejectsMost(t *testing.T) {
	const rules = "attributes: { user: { claim: sub } }\nkey: [user, ip]\nrules: { all: { limits: 9/1m } }\n"
	forged := "Authorization: Bearer " + policytest.SignedToken(t, policytest.ForgersKey, "k1", `{"sub":"eve"}`)
	for audience, wantsGap := range map[string]bool{"other": true, "api": false} {
		synctest.Test(t, func(t *testing.T) {
			src := "name: a\n" + strings.Replace(policytest.Issuer, "audience: api", "audience: "+audience, 1) + rules
			policies, problems := policytest.ParseAllWithKeys(src, policytest.KeySetOf(policytest.IssuersKey))
			if problems.Err() {
				t.Fatal(problems)
			}
			p, cache, hasGap := policies[0], new(jwt.Cache), false
			jwt.ReportMisses(cache, func(time.Time, time.Time) { hasGap = true })
			p.SetTokenCache(cache)
			ann := policytest.BearerWith(t, `{"sub":"ann"}`)
			for range 20 {
				time.Sleep(time.Second)
				for _, header := range []string{ann, ann, forged} {
					_ = p.Plan(policytest.NewRequest(t, "GET /", header), policytest.Now, new(Plan))
				}
			}
			if p.ReviewRejectedTokens(false); hasGap {
				t.Errorf("with the audience %s, a running node reports a gap, want none", audience)
			}
			if p.ReviewRejectedTokens(true); hasGap != wantsGap {
				t.Errorf("with the audience %s, a stop reports a gap: %t, want %t", audience, hasGap, wantsGap)
			}
		})
	}
}
