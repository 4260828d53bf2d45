package server

import (
	"fmt"
	"maps"
	"net/http"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// Since 0.12.0, each policy has its own pushes. These tests see the node only as its users do.
//
// The node of COMMIT-teams has the files shop, with 2 requests for each user, and legacy, with 1. It has taken:
//
//	push 1   shop with 3
//	push 2   cms with 1. Version N of cms allows a listed API key N+5, and any other 1. It lists the keys 1, 2 and 3.
//	push 3   blog with 4
//	push 4   cms with 2
//	push 5   cms with 3. From here on, it lists the keys 1, 3 and 4.
//	push 6   cms with 4
//	push 7   a rollback of cms
//	push 8   news with 5, and --remove blog
//	push 9   wiki with 6, and search with 3 a day, 7 in 30 days and 1 export
//	then     policy remove legacy, and push --own-files shop
const storedTeams = "55cca6e4-teams"

const (
	storedChecks = "http://10.0.0.1:7070"
	storedAdmin  = "http://10.0.0.1:7073"
)

func writeStoredPolicy(t *testing.T, name, text string) (path string) {
	t.Helper()
	path = filepath.Join(t.TempDir(), name+".yaml")
	if err := os.WriteFile(path, []byte(text), 0o600); err != nil {
		t.Fatal(err)
	}
	return path
}

// configOfTeams has the policy files that the stored node had, byte for byte.
func configOfTeams(t *testing.T) Config {
	const text = "name: %s\nattributes: { user: { header: X-User } }\nrules: { users: { key: [user], limits: %d/30d } }\n"
	return Config{Policies: []string{
		writeStoredPolicy(t, "shop", fmt.Sprintf(text, "shop", 2)),
		writeStoredPolicy(t, "legacy", fmt.Sprintf(text, "legacy", 1)),
	}}
}

// A storedQuota says how many of ten requests must pass.
type storedQuota struct {
	policy           string // "" for the default one
	attribute, value string
	path             string
	passes           int
}

func wantQuotas(t *testing.T, s *Server, quotas ...storedQuota) {
	t.Helper()
	for _, q := range quotas {
		body := fmt.Sprintf(`{"checks":[{"attributes":{"path":"/%s",%q:%q}}]}`, q.path, q.attribute, q.value)
		if q.policy != "" {
			body = fmt.Sprintf(`{"checks":[{"policy":%q,"attributes":{"path":"/%s",%q:%q}}]}`, q.policy, q.path, q.attribute, q.value)
		}
		passed := 0
		for range 10 {
			var answer wire.Answer
			callStored(t, s, http.MethodPost, storedChecks+"/v1/check", body, &answer)
			if answer.Decisions[0].Allowed {
				passed++
			}
		}
		if passed != q.passes {
			t.Errorf("%d of 10 checks %s pass, want %d", passed, body, q.passes)
		}
	}
}

// ofNewUser is the quota of a user without hits or overrides.
func ofNewUser(policy string, passes int) storedQuota {
	return storedQuota{policy: policy, attribute: "user", value: fmt.Sprint("new-", policy, passes), passes: passes}
}

// wantStoredPolicies compares the active policies with their pushes. Push 0 stands for the node's own file.
func wantStoredPolicies(t *testing.T, s *Server, want map[string]int) {
	t.Helper()
	var last struct {
		Policies []struct {
			Name string
			Push int
		}
	}
	callStored(t, s, http.MethodGet, storedAdmin+"/v1/policies", "", &last)
	got := map[string]int{}
	for _, p := range last.Policies {
		got[p.Name] = p.Push
	}
	if !maps.Equal(got, want) {
		t.Errorf("the active policies and their pushes are %v, want %v", got, want)
	}
}

// A storedPush is an entry of /v1/policies/history.
type storedPush struct {
	Policy          string
	Push, Restores  int
	Author, Reason  string
	Active, Removed bool
}

// storedPushes returns the changes that operators have made, the latest first.
func storedPushes(t *testing.T, s *Server) []storedPush {
	t.Helper()
	var history struct{ Pushes []storedPush }
	callStored(t, s, http.MethodGet, storedAdmin+"/v1/policies/history", "", &history)
	isBeforeAnyPush := func(p storedPush) bool { return p.Author == "" }
	return slices.DeleteFunc(history.Pushes, isBeforeAnyPush)
}

func rollBackStored(t *testing.T, s *Server, body string) {
	t.Helper()
	callStored(t, s, http.MethodPost, storedAdmin+"/v1/policies/rollback", body, new(any))
}

func TestPushesOfTeamsOpen(t *testing.T) {
	withStoredNode(t, storedTeams, configOfTeams(t), func(t *testing.T, s *Server) {
		wantStoredPolicies(t, s, map[string]int{"shop": 0, "cms": 7, "news": 8, "wiki": 9, "search": 9})
		wantQuotas(t, s,
			ofNewUser("", 2), ofNewUser("shop", 2), ofNewUser("cms", 3), ofNewUser("news", 5), ofNewUser("wiki", 6), ofNewUser("search", 3),
			storedQuota{policy: "cms", attribute: "api_key", value: "sk-live-1", passes: 8},
			storedQuota{policy: "cms", attribute: "api_key", value: "sk-live-2", passes: 1},
			storedQuota{policy: "cms", attribute: "user", value: "ann", passes: 0},
			storedQuota{policy: "news", attribute: "user", value: "ann", passes: 0},
		)
	})
}

func TestHistoriesOfTeamsOpen(t *testing.T) {
	want := map[string][]storedPush{
		"shop":   {{Author: "ann", Reason: "back to git", Active: true}, {Push: 1, Author: "ann", Reason: "sale"}},
		"legacy": {{Author: "ann", Reason: "retired", Active: true, Removed: true}},
		"blog":   {{Author: "cat", Reason: "renamed", Active: true, Removed: true}, {Push: 3, Author: "cat", Reason: "new blog"}},
		"news":   {{Push: 8, Author: "cat", Reason: "renamed", Active: true}},
		"wiki":   {{Push: 9, Author: "dan", Reason: "two at once", Active: true}},
		"search": {{Push: 9, Author: "dan", Reason: "two at once", Active: true}},
		"cms": {
			{Push: 7, Restores: 5, Author: "bob", Reason: "too generous", Active: true},
			{Push: 6, Author: "bob", Reason: "cms 4"},
			{Push: 5, Author: "bob", Reason: "cms 3"},
			{Push: 4, Author: "bob", Reason: "cms 2"},
			{Push: 2, Author: "bob", Reason: "cms 1"},
		},
	}
	withStoredNode(t, storedTeams, configOfTeams(t), func(t *testing.T, s *Server) {
		got := map[string][]storedPush{}
		for _, p := range storedPushes(t, s) {
			name := p.Policy
			p.Policy = ""
			got[name] = append(got[name], p)
		}
		if !maps.EqualFunc(got, want, slices.Equal) {
			t.Errorf("the histories by policy are\n%+v, want\n%+v", got, want)
		}
	})
}

func TestStoredPushesOfTeamsRollBack(t *testing.T) {
	listedKey := func(passes int) storedQuota {
		return storedQuota{policy: "cms", attribute: "api_key", value: "sk-live-1", passes: passes}
	}
	for name, c := range map[string]struct {
		rollback string
		want     []storedQuota
	}{
		"to a push that was undone": {`{"policy":"cms","to":6}`, []storedQuota{ofNewUser("cms", 4), listedKey(9), ofNewUser("news", 5)}},
		"past a stored rollback":    {`{"policy":"cms"}`, []storedQuota{ofNewUser("cms", 2), listedKey(7)}},
		"to the first version":      {`{"policy":"cms","to":2}`, []storedQuota{ofNewUser("cms", 1), listedKey(6)}},
		"of --own-files":            {`{"policy":"shop"}`, []storedQuota{ofNewUser("shop", 3), ofNewUser("cms", 3)}},
		"of a removal":              {`{"policy":"legacy"}`, []storedQuota{ofNewUser("legacy", 1)}},
	} {
		t.Run(name, func(t *testing.T) {
			withStoredNode(t, storedTeams, configOfTeams(t), func(t *testing.T, s *Server) {
				rollBackStored(t, s, c.rollback)
				wantQuotas(t, s, c.want...)
			})
		})
	}
}

func TestAStoredRenameRollsBackByEitherName(t *testing.T) {
	for _, name := range []string{"blog", "news"} {
		t.Run(name, func(t *testing.T) {
			withStoredNode(t, storedTeams, configOfTeams(t), func(t *testing.T, s *Server) {
				rollBackStored(t, s, `{"policy":"`+name+`"}`)
				wantStoredPolicies(t, s, map[string]int{"shop": 0, "cms": 7, "blog": 10, "wiki": 9, "search": 9})
				wantQuotas(t, s, ofNewUser("blog", 4))
			})
		})
	}
}

func TestOverridesAndBlocksOfTeamsOpen(t *testing.T) {
	withStoredNode(t, storedTeams, configOfTeams(t), func(t *testing.T, s *Server) {
		wantQuotas(t, s,
			// 9/1d has replaced 3/1d. It has left 7/30d, and the narrow rule.
			storedQuota{policy: "search", attribute: "user", value: "same-window", path: "export", passes: 1},
			storedQuota{policy: "search", attribute: "user", value: "same-window", passes: 6},
			storedQuota{policy: "search", attribute: "user", value: "replace-all", passes: 9},
			storedQuota{policy: "news", attribute: "user", value: "only-limit", passes: 8},
			storedQuota{policy: "wiki", attribute: "user", value: "only-limit", passes: 6},
			storedQuota{policy: "shop", attribute: "user", value: "everywhere", passes: 1},
			storedQuota{policy: "wiki", attribute: "user", value: "everywhere", passes: 1},
			storedQuota{policy: "cms", attribute: "api_key", value: "sk-live-3", passes: 2},
			storedQuota{policy: "cms", attribute: "api_key", value: "sk-live-4", passes: 0},
			storedQuota{policy: "wiki", attribute: "user", value: "eve", passes: 0},
		)

		type record struct{ Kind, Key, Policy, Author, Reason string }
		var list struct{ Records []record }
		callStored(t, s, http.MethodGet, storedAdmin+"/v1/steering", "", &list)
		want := []record{
			{"override", "api_key=sha256:5202ad9830b6bd87", "cms", "bob", ""},
			{"block", "api_key=sha256:6c6d656b161addd6", "", "bob", "leaked"},
			{"block", "user=eve", "", "ann", "fraud"},
			{"override", "user=everywhere", "", "ann", "a trial"},
			{"override", "user=only-limit", "news", "ann", ""},
			{"override", "user=replace-all", "search", "ann", ""},
			{"override", "user=same-window", "search", "ann", ""},
		}
		if !slices.Equal(list.Records, want) {
			t.Errorf("the overrides and blocks are\n%+v, want\n%+v", list.Records, want)
		}
	})
}

// wantStoredDenials compares what stint explain says of a caller's denials with counts by "POLICY REASON".
func wantStoredDenials(t *testing.T, s *Server, key string, want map[string]int) {
	t.Helper()
	var explanation struct {
		Denials struct {
			Callers []struct {
				Causes []struct {
					Policy, Reason string
					Times          []struct{ Denied int }
				}
			}
		}
	}
	callStored(t, s, http.MethodGet, storedAdmin+"/v1/explain?key="+key, "", &explanation)
	got := map[string]int{}
	for _, caller := range explanation.Denials.Callers {
		for _, cause := range caller.Causes {
			for _, span := range cause.Times {
				got[cause.Policy+" "+cause.Reason] += span.Denied
			}
		}
	}
	if !maps.Equal(got, want) {
		t.Errorf("the denials of %s are %v, want %v", key, got, want)
	}
}

func TestDenialsOfReleasesOpen(t *testing.T) {
	withStoredNode(t, storedTeams, configOfTeams(t), func(t *testing.T, s *Server) {
		wantStoredDenials(t, s, "user=ann", map[string]int{"cms limit": 2, "news limit": 3})
		wantStoredDenials(t, s, "user=eve", map[string]int{"shop block": 1})
	})
}

// The node had the data of 1e7d7152-history, whose pushes have each replaced all policies. Then it took a push of news.
func TestPushesBesideThoseOfAnEarlierReleaseOpen(t *testing.T) {
	withStoredNode(t, "55cca6e4-upgraded", Config{}, func(t *testing.T, s *Server) {
		wantStoredPolicies(t, s, map[string]int{"shop": 4, "news": 5})
		wantQuotas(t, s, ofNewUser("", 2), ofNewUser("news", 5), storedQuota{attribute: "user", value: "acme", passes: 4})
		var reasons []string
		for _, p := range storedPushes(t, s) {
			reasons = append(reasons, p.Reason)
		}
		if want := []string{"a second team", "too generous", "price list 3", "price list 2", "price list 1"}; !slices.Equal(reasons, want) {
			t.Errorf("the reasons in the history are %q, want %q", reasons, want)
		}
		rollBackStored(t, s, `{"policy":"shop"}`)
		wantQuotas(t, s, ofNewUser("shop", 1), storedQuota{policy: "news", attribute: "user", value: "bob", passes: 5})
	})
}

const storedDefaultPolicy = `name: api
attributes: { api_key: { header: X-Api-Key } }
rules: { calls: { key: [api_key], limits: 3/30d } }
`

// The node ran without --data and without a secret, so its counters are under a random hash key. Of its API keys,
// the first has made four requests and the second one. The third has an override of 7, and the fourth is blocked.
func TestDefaultDataDirectoriesOfReleasesOpen(t *testing.T) {
	const directory, ip = "55cca6e4-default", "10.0.0.1"
	c := Config{Name: "n0", Port: 7070, Data: unpackStored(t, directory), Policies: []string{writeStoredPolicy(t, "api", storedDefaultPolicy)}}
	synctest.Test(t, func(t *testing.T) {
		c.Network, c.Bind, c.AdminBind, c.Insecure = simnet.New(1).Host(ip), ip, ip, true
		time.Sleep(time.Until(storedAt[directory]))
		defer time.Sleep(time.Minute) // for the HTTP servers' idle goroutines
		s := start(t, c)
		defer s.Close()
		wantStoredDenials(t, s, "api_key=sk-live-1", map[string]int{"api limit": 1})
		for key, passes := range map[string]int{"sk-live-1": 0, "sk-live-2": 2, "sk-live-3": 7, "sk-live-4": 0, "sk-live-5": 3} {
			wantQuotas(t, s, storedQuota{attribute: "api_key", value: key, passes: passes})
		}
	})
}
