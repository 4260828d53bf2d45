package server

import (
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/state/overrides"
)

var storedHistories = []string{"4bc29363-history", "c3398d46-history", "2fbc6eb8-history", "1e7d7152-history", "55cca6e4-history"}

// Push N allows a user N requests, and an API key of its table N+5. The fourth push is a rollback of the third.
func TestPushHistoriesOfReleasesOpen(t *testing.T) {
	for _, directory := range storedHistories {
		t.Run(directory, func(t *testing.T) { testPushHistoryIn(t, directory) })
	}
}

func testPushHistoryIn(t *testing.T, directory string) {
	withStoredNode(t, directory, Config{}, func(t *testing.T, s *Server) {
		type push struct {
			number         int
			author, reason string
		}
		var got []push
		for _, p := range storedPushes(t, s) {
			got = append(got, push{p.Push, p.Author, p.Reason})
		}
		want := []push{{4, "bob", "too generous"}, {3, "ann", "price list 3"}, {2, "ann", "price list 2"}, {1, "ann", "price list 1"}}
		if !slices.Equal(got, want) {
			t.Errorf("the history is %+v, want %+v", got, want)
		}
		if passed := passing(s, "X-User", "7"); passed != 2 {
			t.Errorf("under the stored rollback, %d requests of a user pass, want 2", passed)
		}
		rollBackStored(t, s, "{}")
		if ofUser, ofKey := passing(s, "X-User", "8"), passing(s, "X-Api-Key", "sk-live-1"); ofUser != 1 || ofKey != 6 {
			t.Errorf("after another rollback, %d requests of a user pass and %d of the API key, want 1 and 6", ofUser, ofKey)
		}
	})
}

// Since 0.10.0, a push stores which policy files the nodes had. These had none, so any file is from a later deploy.
func TestPushesOfReleasesKnowTheFilesThatTheyReplaced(t *testing.T) {
	for directory, replaced := range map[string]string{
		"2fbc6eb8-history": "api",
		"1e7d7152-history": "api",
		"55cca6e4-history": "shop", // since then, a push replaces only its own policy
	} {
		c := Config{Policies: []string{writeStoredPolicy(t, replaced, "name: "+replaced+"\nkey: [ip]\nrules: { all: { limits: 5/1m } }\n")}}
		withStoredNode(t, directory, c, func(t *testing.T, s *Server) {
			if s.policies.IgnoredEdit() == "" {
				t.Errorf("with %s, the node does not warn that the push overrules its new policy file", directory)
			}
		})
	}
}

// One node took a push of 2 requests. The other never saw it, and later took a push of 4.
func TestOverruledPushesOfReleasesOpen(t *testing.T) {
	for _, directory := range []string{"2fbc6eb8-apart", "1e7d7152-apart", "55cca6e4-apart"} {
		t.Run(directory, func(t *testing.T) { testOverruledPushIn(t, directory) })
	}
}

func testOverruledPushIn(t *testing.T, directory string) {
	withDataOf(t, directory, func(t *testing.T, s *Server) {
		if passed := passing(s, "X-User", "7"); passed != 4 {
			t.Errorf("%d requests of a user pass, want the 4 of the later push", passed)
		}
		if got := s.manager.Pushes().Overruled(time.Now()); len(got) != 1 || got[0].Push != 2 || got[0].Reason != "limit 2" {
			t.Errorf("OverruledPushes() = %+v, want push 2 with the reason %q", got, "limit 2")
		}
	})
}

// Two users have 8 requests for an hour, on top of 4. A third is blocked for an hour, on top of a permanent block.
func TestChangesOnTopOfReleasesOpen(t *testing.T) {
	for _, directory := range storedHistories {
		t.Run(directory, func(t *testing.T) { testChangesOnTopIn(t, directory) })
	}
}

func testChangesOnTopIn(t *testing.T, directory string) {
	withDataOf(t, directory, func(t *testing.T, s *Server) {
		check := func(user string, wantPassed int, wantReason string) {
			t.Helper()
			if ofUser, ofEve := passing(s, "X-User", user), passing(s, "X-User", "eve"); ofUser != wantPassed || ofEve != 0 {
				t.Errorf("%d requests of %s pass and %d of eve, want %d and none", ofUser, user, ofEve, wantPassed)
			}
			isBlock := func(r overrides.Record) bool {
				r = r.At(time.Now())
				return r.Key == "user=eve" && r.Top().Reason == wantReason
			}
			if records := s.manager.State().Overrides.List(time.Now()); !slices.ContainsFunc(records, isBlock) {
				t.Errorf("the records are %+v, want a block of eve because of %s", records, wantReason)
			}
		}
		check("acme", 8, "flood")
		time.Sleep(time.Hour)
		check("globex", 4, "fraud")
	})
}
