package server

import (
	"net/netip"
	"os"
	"path/filepath"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/lifetime"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/policy/response"
	"github.com/stint-limiter/stint/transport/testing/fake"
)

// Permanent records survive, however long the whole cluster was stopped.
func TestAnOldFileCountsIfAllWereStopped(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		c := Config{Name: "n0", Data: t.TempDir(), NoNetwork: true}
		before := time.Now().Add(-400 * 24 * time.Hour)
		table := state.New(replica.Config{Node: 1}, nil)
		for _, r := range []overrides.Record{{Kind: overrides.Block, Key: "k"}, {Kind: overrides.Override, Key: "k", Limits: []string{"7/1m"}}, {Kind: overrides.Block, Key: "short", Expires: before.Add(time.Hour).UnixMilli()}} {
			if _, err := table.Overrides.Put(before, r); err != nil {
				t.Fatal(err)
			}
		}
		if err := table.Save(replica.Path(c.Data, c.Name), before); err != nil {
			t.Fatal(err)
		}
		s := start(t, c)
		for wait := time.Now().Add(10 * time.Second); len(s.manager.State().Overrides.List(time.Now())) != 2; time.Sleep(10 * time.Millisecond) {
			if time.Now().After(wait) {
				t.Fatalf("active records = %+v; want the two permanent ones", s.manager.State().Overrides.List(time.Now()))
			}
		}

		if err := s.Close(); err != nil {
			t.Fatal(err)
		}
		saved := state.New(replica.Config{Node: 2}, nil)
		if _, stale, err := saved.Load(replica.Path(c.Data, c.Name), time.Now()); err != nil || len(stale) > 0 || len(saved.Overrides.List(time.Now())) != 2 {
			t.Fatalf("Load() = %d stale records, %v; want a rewritten file with 2 active records", len(stale), err)
		}
	})
}

// A request with two keys spends nothing from one while the other is blocked.
func TestABlockedRequestReachesNoHolder(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, Config{NoNetwork: true})
		defer s.Close()
		if _, err := s.manager.Put(overrides.Record{Kind: overrides.Block, Key: "user=7"}); err != nil {
			t.Fatal(err)
		}
		limit, err := bucket.Parse("5/1m")
		if err != nil {
			t.Fatal(err)
		}
		r := transport.Request{Deadline: time.Now().Add(time.Second)}
		for _, key := range []string{"ip=192.0.2.1", "user=7"} {
			r.Checks = append(r.Checks, transport.Check{Key: []byte(key), Hits: 1, Limits: []transport.Limit{transport.NewLimit("", transport.Inline, limit)}})
		}
		if fake.CheckGroup(s.checker, &r) || len(r.Decisions) != 2 {
			t.Fatalf("decisions = %+v; want two, and a denied request", r.Decisions)
		}
		if other, blocked := r.Decisions[0], r.Decisions[1]; other.By != -1 || blocked.By != 0 || blocked.Retry != time.Minute {
			t.Errorf("decisions = %+v, %+v; want the first not evaluated, and the second blocked for a minute", other, blocked)
		}
	})
}

// A block on an address also denies callers that are counted by another attribute, and those with
// only shadow rules.
func TestABlockedAddressGetsNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "api.yaml")
		if err := os.WriteFile(file, []byte("name: api\nattributes: { user: { header: X-User } }\nrules:\n  users: { match: /a, key: [user], limits: 5/1m }\n  new: { match: /b, key: [user], limits: 5/1m, shadow: true }\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		s := start(t, Config{NoNetwork: true, Policies: []string{file}})
		defer s.Close()
		if _, err := s.manager.Put(overrides.Record{Kind: overrides.Block, Key: "ip=192.0.2.0/24", Group: true}); err != nil {
			t.Fatal(err)
		}
		if _, err := s.manager.Put(overrides.Record{Kind: overrides.Override, Key: "user=7", Limits: []string{"9/1m"}}); err != nil {
			t.Fatal(err)
		}
		for address, allowed := range map[string]bool{"192.0.2.9": false, "198.51.100.9": true} {
			for _, path := range []string{"/a", "/b"} {
				var plan policy.Plan
				r := request.Request{Method: "GET", URI: path, Peer: netip.MustParseAddr(address), Header: func(string) []string { return []string{"7"} }}
				if err := s.policies.All()[0].Plan(&r, 1, &plan); err != nil {
					t.Fatal(err)
				}
				request := transport.Request{Checks: plan.Checks, Deadline: time.Now().Add(10 * time.Second)}
				var a response.Answer
				got := fake.CheckGroup(s.checker, &request)
				s.policies.All()[0].Render(&plan, request.Decisions, 1, &a)
				if got != allowed || a.Allowed != allowed {
					t.Errorf("%s from %s: allowed %v, %d; want only the blocked network denied", path, address, got, a.Status)
				}
			}
		}
		denied := map[string]int64{}
		for _, e := range s.usage.Report(time.Now(), nil).Entries {
			denied[e.Key] += e.Denied
		}
		if denied["ip=192.0.2.9"] != 2 || denied["user=7"] != 0 {
			t.Errorf("denials by key = %v; want 2 for the address and none for the user", denied)
		}
	})
}

// A reset clears a counter, whatever the limit's unit.
func TestResetOfEveryUnit(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, Config{NoNetwork: true})
		defer s.Close()
		for _, text := range []string{"5/1h", "5/1h requests", "5/1h token_bucket requests", "5/1h first_hit_window requests", "5/1h requests lockout=1h", "5/1h distinct"} {
			l, err := bucket.Parse(text)
			if err != nil {
				t.Fatal(err)
			}
			peek := transport.Check{Key: []byte(text), Limits: []transport.Limit{transport.NewLimit("api", "all", l)}}
			for round := range 2 {
				passed := 0
				for i := range 8 {
					r := transport.Request{Checks: []transport.Check{peek}, Deadline: time.Now().Add(time.Minute)}
					r.Checks[0].Hits, r.Checks[0].Value = 1, bucket.JobID(1+8*round+i)
					s.Check(&r)
					if r.Decisions[0].Allowed {
						passed++
					}
				}
				if missed := s.manager.Reset([]transport.Check{peek}); passed != 5 || len(missed) > 0 {
					t.Errorf("%s: %d pass after %d resets, want 5; missed: %v", text, passed, round, missed)
				}
			}
		}
	})
}

// A client may spell a key differently from the policy. The most specific record still wins.
func TestTheMostSpecificRecordWinsForEverySpelling(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		file := filepath.Join(t.TempDir(), "api.yaml")
		if err := os.WriteFile(file, []byte("name: api\nattributes: { user: { header: X-User, lower: true } }\nrules: { all: { key: [user], limits: 5/1m } }\n"), 0o600); err != nil {
			t.Fatal(err)
		}
		s := start(t, Config{NoNetwork: true, Policies: []string{file}})
		defer s.Close()
		for _, r := range []overrides.Record{
			{Kind: overrides.Override, Key: "user=corp-*", Group: true, Limits: []string{"9/1m"}}, {Kind: overrides.Block, Key: "user=corp-ann"},
			{Kind: overrides.Block, Key: "user=trial-*", Group: true}, {Kind: overrides.Override, Key: "user=trial-bob", Limits: []string{"9/1m"}},
		} {
			if _, err := s.manager.Put(r); err != nil {
				t.Fatal(err)
			}
		}
		for key, want := range map[string]bool{"user=corp-ann": false, "user=corp-Ann": false, "user=corp-Bob": true, "user=trial-bob": true, "user=trial-Bob": true, "user=Trial-Ann": false} {
			if got := allowed(t, s, key, "5/1m"); got != want {
				t.Errorf("%s: allowed %v, want %v", key, got, want)
			}
		}
	})
}

// A block on another key does not make a check allocate.
func TestBlocksOfOthersAllocateNothing(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		s := start(t, Config{NoNetwork: true})
		defer s.Close()
		if _, err := s.manager.Put(overrides.Record{Kind: overrides.Block, Key: "user=corp-*", Group: true}); err != nil {
			t.Fatal(err)
		}
		checks := []transport.Check{{Key: []byte("user=7"), Hits: 1, Limits: []transport.Limit{{Policy: "api"}}}}
		if n := testing.AllocsPerRun(1000, func() { s.checker.Blocks(checks) }); n > 0 {
			t.Errorf("Blocks() makes %v allocations; want 0", n)
		}
	})
}

// A client knows only that a check was denied.
func TestABlockShowsInAClientsRecord(t *testing.T) {
	s := start(t, Config{NoNetwork: true})
	defer s.Close()
	if _, err := s.manager.Put(overrides.Record{Kind: overrides.Block, Key: "user=7"}); err != nil {
		t.Fatal(err)
	}
	limits := []transport.Limit{transport.NewLimit("", transport.Inline, bucket.Limit{Count: 9, Window: 1000})}
	r := lifetime.Record{IsFromClient: true, Ending: lifetime.Denied, Decisions: make([]transport.Decision, 2), Checks: []transport.Check{
		{Key: []byte("user=7"), Limits: limits, Hits: 1}, {Key: []byte("user=8"), Limits: limits, Hits: 1},
	}}
	s.Record(&r)
	if !r.Decisions[0].Blocked || r.Decisions[1].Blocked {
		t.Errorf("the decisions are %+v, want only the first to be a block", r.Decisions)
	}
}
