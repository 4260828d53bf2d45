package admin

import (
	"cmp"
	"context"
	"encoding/json"
	"maps"
	"net/http"
	"net/http/httptest"
	"os"
	"path/filepath"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/cluster/policydiff"
	"github.com/stint-limiter/stint/node/internal/state"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
	"github.com/stint-limiter/stint/node/internal/state/replica"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/policy"
)

// A fakeStore reports the policies that this node and other members apply.
type fakeStore struct {
	RecordStore
	own    pushes.Running
	last   *pushes.Snapshot // nil: nothing was pushed
	others map[string]pushes.Running
}

func (fakeStore) Rulings(checks []transport.Check, _ []overrides.Record) []overrides.Ruling {
	return make([]overrides.Ruling, len(checks))
}

func (fakeStore) Now() time.Time { return time.Now() }

func (s fakeStore) Running() pushes.Running  { return s.own }
func (s fakeStore) Pushes() *pushes.Snapshot { return cmp.Or(s.last, new(pushes.Snapshot)) }

// withPush returns the snapshot after one push.
func withPush(t *testing.T, text string) *pushes.Snapshot {
	log := state.New(replica.Config{}, nil).Pushes
	d := pushes.NewDraft(log.Snapshot(), nil)
	d.Push(pushes.Split(pushes.Files{{Name: "shop.yaml", Text: []byte(text)}})...)
	if _, err := log.Commit(time.Now(), d); err != nil {
		t.Fatal(err)
	}
	return log.Snapshot()
}

func (fakeStore) DefaultPolicies() (_, _ []string) { return nil, nil }

func (fakeStore) Find(string) ([]overrides.Record, *overrides.Record) { return nil, nil }

func (s fakeStore) RunningAt(_ context.Context, names []string) map[string]pushes.Running {
	queried := map[string]pushes.Running{}
	for _, name := range names {
		queried[name] = s.others[name]
	}
	return queried
}

func (s fakeStore) Put(overrides.Record) (state.Receipt, error) {
	return state.Receipt{Missed: []string{"n1"}}, nil
}

// The list of members says what each applies. A member that cannot use the last push shows, also if
// it applies the same as the node that was asked.
func TestMembersShowTheirPush(t *testing.T) {
	pushed := withPush(t, "name: shop")
	refused := pushes.Running{Push: 3, Refused: "push 4: no"}
	for name, c := range map[string]struct {
		fakeStore
		want map[string]pushes.Running // same has the digest of this node, and other has not
	}{
		"nothing was pushed":      {fakeStore{}, map[string]pushes.Running{"self": {}, "same": {}, "other": {}}},
		"one member is behind":    {fakeStore{own: pushes.Running{Push: 4}, last: pushed, others: map[string]pushes.Running{"other": refused}}, map[string]pushes.Running{"self": {Push: 4}, "same": {Push: 4}, "other": refused}},
		"two cannot use the push": {fakeStore{own: refused, last: pushed, others: map[string]pushes.Running{"same": refused, "other": {Push: 4}}}, map[string]pushes.Running{"self": refused, "same": refused, "other": {Push: 4}}},
	} {
		a := &api{Config: Config{Store: c.fakeStore}}
		rows := []adminapi.Member{{Name: "self", Self: true, Policies: &adminapi.MemberPolicies{}}, {Name: "same", Policies: &adminapi.MemberPolicies{}}, {Name: "other", Policies: &adminapi.MemberPolicies{Other: true}}, {Name: "silent"}}
		a.addRunningPolicies(httptest.NewRequest(http.MethodGet, "/v1/members", nil), &adminapi.Members{Members: rows})
		got := map[string]pushes.Running{}
		for _, row := range rows {
			if row.Policies != nil && row.Policies.Running != nil {
				got[row.Name] = *row.Policies.Running
			}
		}
		if !maps.Equal(got, c.want) {
			t.Errorf("%s: %+v, want %+v", name, got, c.want)
		}
	}
}

// Gossip reports a push late. A member that applies this node's push has the same policies; one
// that rejected it may differ.
func TestMembersThatFollowAPushAreTheSame(t *testing.T) {
	one, two := 1, 2
	of := func(digest string, count *int) *adminapi.MemberPolicies {
		return &adminapi.MemberPolicies{Digest: digest, Count: count, Other: digest != "new"}
	}
	page := adminapi.Members{
		Members: []adminapi.Member{{Name: "self", Self: true, Policies: of("new", &two)}, {Name: "late", Policies: of("old", &one)}, {Name: "refuses", Policies: of("old", &one)}, {Name: "silent"}},
		PolicyDifferences: []policydiff.Difference{
			{Policy: "api", Differ: []string{"late", "refuses"}}, {Policy: "shop", Lack: []string{"late"}},
		},
	}
	a := &api{Config: Config{Store: fakeStore{own: pushes.Running{Push: 4}, others: map[string]pushes.Running{"late": {Push: 4}, "refuses": {Push: 3, Refused: "push 4: no"}}}}}
	a.addRunningPolicies(httptest.NewRequest(http.MethodGet, "/v1/members", nil), &page)
	if p := page.Members[1].Policies; p.Other || p.Digest != "new" || *p.Count != 2 {
		t.Errorf("late: %+v; want this node's digest and 2 policies", p)
	}
	if p := page.Members[2].Policies; !p.Other || p.Digest != "old" {
		t.Errorf("refuses: %+v; want the old digest, marked as different", p)
	}
	if d := page.PolicyDifferences; len(d) != 1 || d[0].String() != `policy "api" is different here than on refuses` {
		t.Errorf("differences = %v; want only api on the member that rejected the push", d)
	}
}

// Programs of Windows put a byte-order mark in front of JSON, and some write UTF-16.
func TestBodiesWithAByteOrderMark(t *testing.T) {
	for _, body := range []string{`{"key":"k"}`, "\uFEFF" + `{"key":"k"}`, "\xff\xfe{\x00\"\x00k\x00e\x00y\x00\"\x00:\x00\"\x00k\x00\"\x00}\x00"} {
		r := httptest.NewRequest(http.MethodPut, "/v1/overrides", strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		var o adminapi.ChangeRequest
		if err := readJSON(r, &o); err != nil || o.Key != "k" {
			t.Errorf("readJSON() of %q: %+v, %v; want key k", body, o, err)
		}
	}
}

// A program's author reads which field is wrong, and what it takes.
func TestWrongBodies(t *testing.T) {
	for body, want := range map[string]string{
		`{"keys":"user=42"}`:                  `unknown field \"keys\"; did you mean key? It must be a caller, such as \"user=42\"`,
		`{"key":"user=42","for":"1h"}`:        `unknown field \"for\"; did you mean for_ms? It must be a number of milliseconds, such as 3600000 for an hour`,
		`{"key":"user=42","limits":"9/1m"}`:   `limits must be a list of limits, such as [\"1000/1m\"]`,
		`{"key":"user=42","limits":[9]}`:      `limits must be a list of limits, such as [\"1000/1m\"]`,
		`{"key":"user=42","for_ms":"1h"}`:     `for_ms must be a number of milliseconds`,
		`{"key":"user=42","until":"tonight"}`: `unknown field \"until\"; valid fields are: key, policy, rule, limits, for_ms`,
		`["user=42"]`:                         `the body must be a JSON object with key`,
		`{"key":"user=42",}`:                  `invalid JSON at byte 18: send one object, with double quotes around names and strings: {\"key\": \"user=42\"}`,
		`{"key":"user=42"} {}`:                `invalid JSON at byte 19:`,
		`key=user=42`:                         `invalid JSON at byte 1:`,
		``:                                    `the body is empty or truncated`,
		`{"key":`:                             `the body is empty or truncated`,
	} {
		r := httptest.NewRequest(http.MethodPut, "/v1/overrides", strings.NewReader(body))
		r.Header.Set("Content-Type", "application/json")
		w := httptest.NewRecorder()
		jsonHandler(func(r *http.Request) (any, error) { return nil, readJSON(r, new(adminapi.ChangeRequest)) }).ServeHTTP(w, r)
		if w.Code != http.StatusBadRequest || !strings.Contains(w.Body.String(), want) {
			t.Errorf("%s: %d %s\nwant %s", body, w.Code, w.Body, want)
		}
	}
}

// The read role sees no webhook URL, however it is written. Pushing the redacted text again is
// rejected.
func TestReadersSeeNoWebhooks(t *testing.T) {
	text := `# before: https://hooks.example.com/services/T0/s3cret
name: shop
key: [ip]
rules: { all: { limits: 5/1m } }
notify:
  - url: https://hooks.example.com/services/T0/s3cret # https://x.example.com/?token=s3cret
  - url: "https:\x2f\x2fhooks.example.com/\
      services/s3cret"
  - { url: 'HTTPS://user:s3cret@hooks.example.com' }
  - url: &other https://hooks.example.com/?token=s3cret
  - url: *other
    at: [denied]
  - url: https://hooks.example.com/a s3cret
  # last: http://u:s3cret@h/
`
	path := filepath.Join(t.TempDir(), "tokens")
	var lines []string
	tokens := map[access.Role]string{}
	for _, role := range []access.Role{access.Read, access.Steer} {
		token, line, err := access.New(role.String(), role)
		if err != nil {
			t.Fatal(err)
		}
		tokens[role], lines = token, append(lines, line)
	}
	if err := os.WriteFile(path, []byte(strings.Join(lines, "\n")), 0o600); err != nil {
		t.Fatal(err)
	}
	all, err := access.Open(path)
	if err != nil {
		t.Fatal(err)
	}
	pushed := withPush(t, text)
	h := Handler(withDefaults(Config{Store: fakeStore{last: pushed}, Guard: access.NewGuard(all, nil)}))
	for role, withDefaults := range map[access.Role]bool{access.Read: false, access.Steer: true} {
		r := httptest.NewRequest(http.MethodGet, "/v1/policies", nil)
		r.Header.Set(access.TokenHeader, tokens[role])
		w := httptest.NewRecorder()
		h.ServeHTTP(w, r)
		var response struct{ Files []adminapi.PolicyFile }
		if err := json.Unmarshal(w.Body.Bytes(), &response); err != nil || len(response.Files) != 1 {
			t.Fatalf("%s: %v: %s; want one file", role, err, w.Body)
		}
		got := response.Files[0].Text
		if withDefaults != (got == text) || strings.Contains(got, "s3cret") != withDefaults || !strings.Contains(got, "hooks.example.com") {
			t.Errorf("%s sees:\n%s", role, got)
		}
		if _, problems := policy.Parse("shop.yaml", []byte(got)); problems.Err() == withDefaults {
			t.Errorf("%s pushes it again: %v; want it to parse only if it was not redacted", role, problems)
		}
	}
}

func (fakeStore) OfKey(string) []overrides.Record { return nil }
