//go:build !race

package ledger

import (
	"net/http"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/protocol/ticket"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// These tests are too slow under the race detector, and reach little concurrent code that the others do not.

// The machine dies with the applications on it. Others have begun a request or a job there, and live on.
func TestOnlyTheSlotsOfTheDeadAreFreeAMinuteAfterACrash(t *testing.T) {
	t.Parallel()
	s := &scenario{Nodes: 3}
	withStreams(t, s, 2, func(t *testing.T, r *slotRun) {
		dying, other := r.poster(r.nodes[2]), r.poster(r.nodes[0])
		var begun struct{ Verdicts []ticket.Verdict }
		request := ticket.Request{Method: http.MethodGet, Path: "/stream", Peer: operatorIP, Headers: ticket.Headers{"X-User": {"survivor"}}}
		if err := dying(ticket.BeginPath, fields{"requests": []any{request}}, &begun); err != nil {
			t.Fatal(err)
		}
		reserves := func(post func(string, any, any) error, id string) bool {
			var response struct{ Decisions []wire.Decision }
			check := fields{"key": "job", "limits": []string{"1 concurrent max=1h"}, "id": id, "reserve": true}
			if err := post("/v1/check", fields{"checks": []any{check}}, &response); err != nil {
				t.Fatal(err)
			}
			return response.Decisions[0].Allowed
		}
		if !reserves(dying, "first") {
			t.Fatal("the first job was denied")
		}
		time.Sleep(time.Second)

		crashed := r.book.now()
		r.clients.Go(func() { r.inject(s, fault{Class: crash, Node: 2}) })
		time.Sleep(time.Second)
		for i := range 3 {
			var ended struct{ Results []ticket.Result }
			report := ticket.Report{Ticket: begun.Verdicts[0].Ticket, Running: true}
			if err := other(ticket.EndPath, fields{"reports": []any{report}}, &ended); err != nil || ended.Results[0].SlotLost {
				t.Errorf("a report of the surviving application got %+v and error %v, want its slot renewed", ended, err)
			}
			r.sleepUntil(crashed + time.Duration(i+1)*20*time.Second)
		}
		r.wantTaken("a minute after the crash", func(*entry) bool { return false })
		if !r.isTaken("survivor") {
			t.Error("the slot of an application that still reports is free")
		}
		if reserves(other, "second") {
			t.Error("the slot of a job is free before its max")
		}
		time.Sleep(41 * time.Second)
		if r.isTaken("survivor") {
			t.Error("the slot of an application is taken a minute after its last report")
		}
	})
}

func TestAResetFreesSlotsOnlyOnRequestAndForGood(t *testing.T) {
	t.Parallel()
	withStreams(t, &scenario{Nodes: 3}, 2, func(t *testing.T, r *slotRun) {
		isFreed := func(e *entry) bool { return len(e.User) == 2 }
		for _, e := range r.book.entries {
			r.put(r.nodes[1], "/v1/reset", fields{"key": "user=" + e.User, "slots": isFreed(e)})
		}
		r.wantTaken("after the resets", func(e *entry) bool { return !isFreed(e) })
		time.Sleep(25 * time.Second)
		r.wantTaken("after a renewal", func(e *entry) bool { return !isFreed(e) })
		r.clients.Wait()
		for _, e := range r.book.entries {
			if isCut := isFreed(e) && e.Door != ticketDoor; e.complete == isCut { // an application is only told
				t.Errorf("%+v is complete: %v, want %v", e.request, e.complete, !isCut)
			}
		}
	})
}
