package ledger

import (
	"fmt"
	"net/http"
	"reflect"
	"slices"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

const (
	slotPolicy = `name: slots
client_ip: { trusted_proxies: [192.0.2.0/24, 198.51.100.0/24] }
attributes: { user: { header: X-User } }
rules:
  streams: { match: /stream, key: [user], limits: [1000/1h, 1 concurrent max=1h], failure_mode: deny }
`
	// streamTime is longer than any slot lasts without a renewal, unless it lasts for max.
	streamTime millis = 80_000
)

// A slotRun has one long stream for each of many users, so that every node holds some of their keys.
type slotRun struct {
	*cluster
	book    *book
	clients sync.WaitGroup
}

// withStreams starts streams at one node of a cluster, and calls test a second later.
func withStreams(t *testing.T, s *scenario, node int, test func(*testing.T, *slotRun)) {
	var requests []request
	for i := range 36 {
		requests = append(requests, request{
			Node: node, Door: []door{proxyDoor, embeddedDoor, ticketDoor, envoyDoor}[i%4],
			Path: "/stream", IP: "198.51.100.1", User: fmt.Sprint("u", i), Status: http.StatusOK, Stream: streamTime,
		})
	}
	synctest.Test(t, func(t *testing.T) {
		r := &slotRun{book: newBook(requests)}
		r.cluster = startCluster(t, s, r.book)
		defer time.Sleep(2 * time.Minute) // the middleware repeats its last report for a minute
		defer r.stop()
		r.push(slotPolicy)
		time.Sleep(warmUp)
		r.book.start = time.Now()
		for i := range requests {
			r.clients.Go(func() { r.book.send(r.cluster, i) })
		}
		time.Sleep(time.Second)
		r.wantTaken("at first", func(*entry) bool { return true })
		test(t, r)
	})
}

// isTaken reports whether the slot of a user is taken, as the first node sees it.
func (c *cluster) isTaken(user string) bool {
	n := c.nodes[0]
	peeks := policytest.PeeksOf(n.Policies()[0], "user="+user, bucket.Instant(time.Now().UnixMicro()))
	peeks = slices.DeleteFunc(peeks, func(c transport.Check) bool { return c.Limits[0].Unit != bucket.Slots })
	d := transport.Peek(n, peeks, time.Now().Add(time.Second))[0]
	if d.Via == transport.ViaUnavailable {
		c.t.Errorf("no node knows the slots of %s", user)
	}
	return d.Current > 0
}

func (r *slotRun) wantTaken(when string, want func(*entry) bool) {
	r.t.Helper()
	for _, e := range r.book.entries {
		if got := r.isTaken(e.User); got != want(e) {
			r.t.Errorf("%s, the slot of %+v is taken: %v, want %v", when, e.request, got, !got)
		}
	}
}

func (r *slotRun) sleepUntil(at time.Duration) { time.Sleep(at - r.book.now()) }

// Each fault covers the first renewal, and the slots are read when only renewals can have kept them.
func TestARunningStreamKeepsItsSlot(t *testing.T) {
	classes := []faultClass{partition, join, leave, stall, crash}
	if raceDetector {
		classes = classes[:1]
	}
	for _, class := range classes {
		t.Run(string(class), func(t *testing.T) {
			t.Parallel()
			f := fault{Class: class, Node: 2, Peer: 1, For: 5000}
			if class == crash {
				f.Node = 1
			}
			s := &scenario{Nodes: 3, Faults: []fault{f}}
			withStreams(t, s, 2, func(t *testing.T, r *slotRun) {
				r.sleepUntil(12 * time.Second)
				r.inject(s, f)
				r.sleepUntil(streamTime.duration() - time.Second)
				r.wantTaken("before the streams end", func(*entry) bool { return true })
				r.clients.Wait()
				for _, e := range r.book.entries {
					if !e.complete || e.wasSlotLost {
						t.Errorf("%+v ended after %v, complete: %v, slot lost: %v", e.request, e.ended, e.complete, e.wasSlotLost)
					}
				}
				time.Sleep(time.Second)
				r.wantTaken("after the streams", func(*entry) bool { return false })
			})
		})
	}
}

func TestAResetFreesOnlyTheSlotsOfItsRegion(t *testing.T) {
	t.Parallel()
	synctest.Test(t, func(t *testing.T) {
		w := startWorld(t, 2, 1, regionPolicy, http.NotFoundHandler(), "")
		defer time.Sleep(time.Minute)
		defer w.stop()
		const limit = "2 concurrent max=1h"
		for _, n := range w.nodes {
			check := fields{"key": "k", "limits": []string{limit}, "id": "job", "reserve": true}
			w.call(n, 0, http.MethodPost, "/v1/check", fields{"checks": []any{check}}, nil)
		}
		for _, step := range []struct {
			node  int
			slots bool
			want  adminapi.Reset
		}{
			{0, true, adminapi.Reset{Limits: 1, SlotsFreed: 1, Region: "eu", Note: "each region has its own concurrency slots, and only those in eu were freed"}},
			{0, false, adminapi.Reset{Region: "eu", Note: "concurrency slots in regions other than eu are neither counted nor freed"}},
			{1, false, adminapi.Reset{SlotsTaken: 1, Region: "us", Note: "1 concurrency slot stays taken: stint reset --slots frees it, " +
				"even if its request still runs; concurrency slots in regions other than us are neither counted nor freed"}},
		} {
			var got adminapi.Reset
			w.call(w.nodes[step.node], server.AdminOffset, http.MethodPut, "/v1/reset", fields{"key": "k", "limits": []string{limit}, "slots": step.slots}, &got)
			step.want.Effect.Notes = strings.Split(step.want.Note, "; ")
			if got.Key, got.Reached = "", nil; !reflect.DeepEqual(got, step.want) {
				t.Errorf("a reset at node %d with slots=%v returned %+v, want %+v", step.node, step.slots, got, step.want)
			}
			time.Sleep(healTime)
		}
	})
}
