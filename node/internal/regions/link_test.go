package regions

import (
	"crypto/x509"
	"fmt"
	"testing"
	"time"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/regions/charges"
)

func TestChargesArriveWithTheNextTick(t *testing.T) {
	whenJoined(t, func(w *world, eu, us *member) {
		for range 100 {
			eu.spend("k", rate, 2)
			time.Sleep(sendInterval * 3 / 2)
		}
		us.wantSpent("k", rate, 200)
		eu.wantLink(adminapi.RegionConnected, "")
		if got := eu.link(); got.Sent != 100 || got.SentBytes == 0 || got.Queued != 0 || got.LagMS > 150 || eu.service.Bytes() != 0 {
			w.Errorf("the sender has %+v, want 100 sent and no backlog", got)
		}
		if got := us.link().Received["applied"]; got != 100 {
			w.Errorf("the receiver has applied %d charges, want 100", got)
		}
		if eu.place != (table.Regions{Rank: 0, Count: 2}) || us.place != (table.Regions{Rank: 1, Count: 2}) {
			w.Errorf("the regions have the places %+v and %+v, want the order of their names", eu.place, us.place)
		}
		w.wantLogged(1, "region is connected")
		w.wantLogged(0, "WARN")
	})
}

func TestAnIdleLinkSendsOnlyHeartbeats(t *testing.T) {
	whenJoined(t, func(w *world, _, _ *member) {
		calls := w.countCalls(time.Minute)
		if n := calls["us/charges"]; n < 54 || n > 61 || calls["us/records"]+calls["us connections"] > 0 || calls["us/poll"] > 2 {
			w.Errorf("a minute has the calls %v, want a heartbeat each second over open connections, and two rounds at most", calls)
		}
	})
}

func TestALinkRecoversFromACut(t *testing.T) {
	whenJoined(t, func(w *world, eu, us *member) {
		w.run(cut, 2*time.Second)
		w.wantLogged(0, "region is behind")
		eu.spend("k", rate, 5)
		eu.spend("k", "9/2s", 5)
		if n := w.countCalls(20 * time.Second); n["us/profile"] < 15 || n["us/profile"] > 25 || n["us/charges"] > 0 {
			w.Errorf("20s of a cut have the calls %v, want one attempt each second and no block", n)
		}
		eu.wantLink(adminapi.RegionUnreachable, "status 502")
		if got := eu.link(); got.Queued != 1 || got.Expired != 1 || got.LagMS < 22_000 || got.LagMS > 24_000 || eu.service.Bytes() == 0 {
			w.Errorf("the link is %+v, want one counter queued, one expired, and a lag of 22s", got)
		}
		w.run(nil, 4*time.Second)
		us.wantSpent("k", rate, 5)
		eu.wantLink(adminapi.RegionConnected, "")
		w.wantLogged(1, "region is behind")
		w.wantLogged(2, "region is connected")
	})
}

func TestARetryCountsOnce(t *testing.T) {
	for _, lasts := range []time.Duration{time.Second, 2 * time.Minute} { // marks last for a minute
		whenJoined(t, func(w *world, eu, us *member) {
			w.run(loseResponse, 0)
			eu.spend("k", rate, 5)
			time.Sleep(lasts)
			w.run(nil, 3*time.Second)
			us.wantSpent("k", rate, 5)
			if got := us.link().Received; got["applied"] != 1 || got["repeated"] == 0 {
				w.Errorf("the receiver counts %v, want one applied and its repeats", got)
			}
		})
	}
}

func TestUndecidedChargesAreRetried(t *testing.T) {
	whenJoined(t, func(w *world, eu, us *member) {
		w.change(func() { w.us.hasNoHolders = true })
		eu.spend("k", rate, 5)
		eu.spend("k", "9/2s", 5)
		time.Sleep(time.Second)
		eu.wantLink(adminapi.RegionConnected, "")
		time.Sleep(maxLag)
		eu.wantLink(adminapi.RegionUnreachable, "could not decide")
		w.change(func() { w.us.hasNoHolders = false })
		time.Sleep(time.Second)
		us.wantSpent("k", rate, 5)
		if got := us.link().Received; got["expired"] != 1 {
			w.Errorf("the receiver counts %v, want that the short window has expired", got)
		}
	})
}

func delay(d time.Duration) fault {
	return func(ctx *fasthttp.RequestCtx, handle fasthttp.RequestHandler) {
		time.Sleep(d)
		handle(ctx)
	}
}

func TestASlowLinkIsBehind(t *testing.T) {
	whenJoined(t, func(w *world, eu, us *member) {
		w.run(on(chargesRoute, delay(3900*time.Millisecond)), 0)
		wasBehind := false
		for range 70 {
			eu.spend("k", rate, 1)
			time.Sleep(sendInterval)
			wasBehind = wasBehind || eu.link().State == adminapi.RegionBehind
		}
		if !wasBehind || eu.service.obstacle() == "" {
			w.Errorf("the link is %+v, want that it was behind, and holds up the comparison of totals", eu.link())
		}
		w.wantLogged(1, "the link is slow")
		w.run(nil, 5*time.Second)
		us.wantSpent("k", rate, 70)
		if got := us.link().Received["repeated"]; got != 0 {
			w.Errorf("%d charges were repeated, want none", got)
		}
	})
}

func TestRefundsWaitForTheHitsOfOtherNodes(t *testing.T) {
	whenJoined(t, func(w *world, eu, us *member) {
		eu.spend("k", rate, 9)
		time.Sleep(time.Second)
		eu.spend("k", rate, -1)
		time.Sleep(charges.RefundDelay / 2)
		us.wantSpent("k", rate, 9)
		time.Sleep(charges.RefundDelay)
		us.wantSpent("k", rate, 8)

		w.run(cut, 2*time.Second)
		eu.spend("k", rate, -1)
		w.run(nil, catchUpTime-sendInterval)
		us.wantSpent("k", rate, 8)
		time.Sleep(2 * time.Second)
		us.wantSpent("k", rate, 7)

		eu.spend("k", rate, -1)
		eu.service.HandOver(charges.RefundDelay / 2)
		us.wantSpent("k", rate, 6)
	})
}

func TestABacklogLeavesInSeveralBlocks(t *testing.T) {
	whenJoined(t, func(w *world, eu, _ *member) {
		const keys = (streamsPerLink + 1) * charges.FullBlock
		time.Sleep(sendInterval / 2)
		for key := range keys {
			eu.spend(fmt.Sprint(key), rate, 1)
		}
		time.Sleep(sendInterval * 5 / 4)
		if got := eu.link(); got.Sent != keys {
			w.Errorf("after one tick the link is %+v, want all %d charges sent", got, keys)
		}
	})
}

func TestAFullQueueSaysWhatItDrops(t *testing.T) {
	whenJoined(t, func(w *world, eu, _ *member) {
		w.change(func() { w.eu.freeBytes = 0 })
		w.run(cut, 2*time.Second)
		for key := range 5000 {
			eu.spend(fmt.Sprint(key), rate, 1)
			time.Sleep(time.Millisecond)
		}
		time.Sleep(time.Second)
		if got := eu.link(); got.Dropped+uint64(got.Queued) != 5000 || got.LongestDropped != "5m" || eu.service.Bytes() > minQueueBytes {
			w.Errorf("the link is %+v with %d bytes, want what exceeds %d dropped", got, eu.service.Bytes(), minQueueBytes)
		}
		w.wantLogged(1, "queue for a region is full")
		time.Sleep(2 * time.Minute)
		w.wantLogged(2, "queue for a region is full")
	})
}

func TestALinkTriesEachURL(t *testing.T) {
	inWorld(t, func(w *world) {
		for port := range 9 {
			w.eu.urls = append(w.eu.urls, fmt.Sprint("https://10.0.0.2:", 1+port))
		}
		w.us.start("a")
		eu := w.eu.start("a")
		time.Sleep(15 * time.Second)
		eu.wantLink(adminapi.RegionConnected, "")
	})
}

func TestAStartingNodeWaitsForItsCluster(t *testing.T) {
	inWorld(t, func(w *world) {
		w.eu.lacksRecords = true
		us, eu := w.us.start("a"), w.eu.start("a")
		time.Sleep(maxLag * 2)
		eu.wantLink(adminapi.RegionConnecting, "")
		us.wantLink(adminapi.RegionUnreachable, "the node is starting")
		w.wantLogged(0, "region is behind")
		if got := w.eu.records.Facts.Memberships(); len(got) > 0 {
			w.Errorf("the node knows the regions %v, want none yet", got)
		}
		w.change(func() { w.eu.lacksRecords = false })
		began := time.Now()
		eu.service.AwaitRecords(w.Context())
		if _, isKnown := w.eu.records.Facts.Memberships()["us"]; !isKnown || time.Since(began) >= firstSyncTimeout {
			w.Errorf("AwaitRecords took %v, and has the record of us: %t; want it as soon as it has", time.Since(began), isKnown)
		}
	})
}

func TestALinkNamesItsProblem(t *testing.T) {
	respond := func(status int, body string) func(*world, *member) {
		return func(w *world, _ *member) {
			w.fault = func(ctx *fasthttp.RequestCtx, _ fasthttp.RequestHandler) { ctx.Error(body, status) }
		}
	}
	edit := func(change func(*fasthttp.Request)) func(*world, *member) {
		return func(w *world, _ *member) {
			w.fault = func(ctx *fasthttp.RequestCtx, handle fasthttp.RequestHandler) {
				change(&ctx.Request)
				handle(ctx)
			}
		}
	}
	sentBy := func(header string) func(*world, *member) {
		return edit(func(r *fasthttp.Request) { r.Header.Set(regionsHeader, header) })
	}
	for want, cause := range map[string]func(*world, *member){
		"lacks the token":            respond(401, ""),
		"not the check port":         respond(404, ""),
		"status 400: why":            respond(400, `{"detail":"why"}`),
		"no response within 4s":      func(w *world, _ *member) { w.fault = delay(5 * time.Second) },
		"different hash keys":        func(w *world, _ *member) { w.us.fingerprint++ },
		"--region-ca":                func(_ *world, eu *member) { eu.service.SetCredentials(&Credentials{roots: x509.NewCertPool()}) },
		"upgrade that region":        edit(func(r *fasthttp.Request) { r.URI().SetPath(Path + "/unknown") }),
		"nodes of other regions":     sentBy("eu"),
		"this is region us, not ap":  sentBy("eu ap 0 x"),
		"ap is not in the --regions": sentBy("ap us 0 x"),
		"is itself a member":         sentBy("eu us 0 1@"),
	} {
		inWorld(t, func(w *world) {
			w.us.start("a")
			eu := w.eu.start("a")
			w.change(func() { cause(w, eu) })
			time.Sleep(6 * time.Second)
			eu.wantLink(adminapi.RegionUnreachable, want)
			w.wantLogged(1, want)
		})
	}
}

func TestARegionLearnsWhetherAnotherHasAnOlderMember(t *testing.T) {
	whenJoined(t, func(w *world, eu, us *member) {
		for _, isOlder := range []bool{true, false} {
			w.change(func() { us.hasOlderMember = isOlder })
			time.Sleep(time.Minute)
			if eu.hasOlderRegion.Load() != isOlder || us.hasOlderRegion.Load() {
				w.Errorf("the regions see an older one: %v and %v, want %v and false", eu.hasOlderRegion.Load(), us.hasOlderRegion.Load(), isOlder)
			}
		}
	})
}
