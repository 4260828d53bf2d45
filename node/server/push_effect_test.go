package server

import (
	"fmt"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/overrides"
	"github.com/stint-limiter/stint/transport/caller"
)

func pushBody(policy string, isDryRun bool) string {
	return fmt.Sprintf(`{"files":[{"name":"api.yaml","text":%q}],"dry_run":%t}`, "name: api\n"+policy, isDryRun)
}

func TestAPushSaysWhatRestartsAndWhatMatchesNothing(t *testing.T) {
	const before = `attributes: { user: { header: X-User }, org: { header: X-Org } }
rules: { all: { key: [user], limits: 1/1h } }`
	for name, c := range map[string]struct {
		old, new           string
		restarts, unblocks bool
	}{
		"nothing":          {"", "", false, false},
		"another option":   {"limits:", "failure_mode: deny, limits:", false, false},
		"an unused name":   {"org", "team", false, false},
		"another window":   {"1h", "1d", true, false},
		"a renamed rule":   {"all", "main", true, false},
		"another key":      {"[user]", "[org]", true, false},
		"a renamed key":    {"user", "account", true, true},
		"a secret":         {"X-User", "X-User, secret: true", true, false},
		"lowercase values": {"X-User", "X-User, lower: true", true, true},
	} {
		t.Run(name, func(t *testing.T) {
			x := newSite(t, before, "")
			// As release 0.7.0 has stored them. The second is for direct checks.
			x.s.manager.Put(overrides.Record{Kind: overrides.Block, Key: "user=Eve"})
			x.s.manager.Put(overrides.Record{Kind: overrides.Block, Key: "job=7"})
			x.passes(1, 1, "GET /", "X-User: Ann", "X-Org: a")
			ifSo := map[bool]string{false: "not "}
			for _, isDryRun := range []bool{true, false} {
				x.order("PUT /v1/policies", pushBody(strings.ReplaceAll(before, c.old, c.new), isDryRun), "200 ", "not job=7",
					ifSo[c.old != ""]+`"differences"`, ifSo[c.restarts]+`"restarts"`, ifSo[c.unblocks]+`"unmatched"`)
			}
			passes := map[bool]int{true: 1}
			x.passes(passes[c.restarts], 1, "GET /", "X-User: Ann", "X-Org: a")
			x.passes(passes[c.unblocks], 1, "GET /", "X-User: Eve", "X-Org: e")
			x.order("GET /v1/steering", "", ifSo[c.unblocks]+`"unmatched"`)
			x.order("GET /v1/top", "", ifSo[c.unblocks]+"nothing matches 1 of")
		})
	}
}

func TestRollbacksGoBackThroughABoundedHistory(t *testing.T) {
	x := newSite(t, "rules: { all: { key: [ip], limits: 100/1h } }", "")
	const rollback = "POST /v1/policies/rollback"
	x.order(rollback, `{}`, "409 ", "nothing has been pushed")
	for push := 1; push <= 12; push++ {
		x.order("PUT /v1/policies", pushBody(fmt.Sprintf("rules: { all: { key: [ip], limits: %d/1h } }", push), false), "200 ")
	}
	x.order(rollback, `{"to":1}`, "409 ", "no push 1")
	x.order(rollback, `{"to":12}`, "409 ", "already active")
	x.order(rollback, `{"if_since_ms":1}`, "409 ", "have changed")
	x.order(rollback, `{"to":2,"dry_run":true}`, `"restores":2`)
	x.order(rollback, `{}`, `"push":13`, `"restores":11`)
	x.order(rollback, `{}`, `"push":14`, `"restores":10`)
	x.passes(10, 12, "GET /")
	x.order(rollback, `{"to":4}`, `"restores":4`)
	x.order(rollback, `{}`, "409 ", "does not have what preceded")
}

func TestAPushComparesTablesDespiteTheirHashes(t *testing.T) {
	const text = `tables: { customers: customers.csv }
attributes: { api_key: { header: X-Key, secret: true }, customer: { table: customers, by: api_key, column: customer } }
rules: { all: { key: [customer], limits: 1/1h } }`
	const head = "api_key,customer\n"
	x := newSite(t, text, head+"k1,acme\n")
	for _, step := range []struct{ row, want string }{
		{"k2,acme", "1 added, 1 removed and 0 changed rows"}, {"k2,acme", "not differences"}, {"k3,acme", "table customers"},
	} {
		body := fmt.Sprintf(`{"files":[{"name":"api.yaml","text":%q},{"name":"customers.csv","text":%q}]}`, "name: api\n"+text, head+step.row+"\n")
		x.order("PUT /v1/policies", body, "200 ", step.want)
	}
	x.order("POST /v1/policies/rollback", `{"restore_keys":true}`, "table customers")
	x.passes(1, 2, "GET /", "X-Key: k2")
}

func TestARollbackNamesTheKeysThatWorkAgain(t *testing.T) {
	const text = `tables: { customers: customers.csv }
attributes: { api_key: { header: X-Key, secret: true }, customer: { table: customers, by: api_key, column: customer } }
rules: { all: { key: [customer], limits: 1/1h } }`
	const kept = "api_key,customer\nkept,globex\n"
	x := newSite(t, text, kept+"leaked,acme\n")
	push := func(rows string) {
		x.push([]adminapi.PolicyFile{{Name: "api.yaml", Text: "name: api\n" + text}, {Name: "customers.csv", Text: rows}}, "200 ", "not work again")
	}
	restored := "these keys of table customers in api work again: api_key=" + string(caller.AppendPlainHash(nil, []byte("leaked"))) + ` (customer=acme)"`
	push(kept)
	x.order("POST /v1/policies/rollback", `{"dry_run":true,"restore_keys":true}`, restored, "not leaked") // from the node's own file
	push(kept + "leaked,acme\n")
	x.order("POST /v1/policies/rollback", `{"dry_run":true}`, "200 ", "not work again")
	push(kept)
	x.order("POST /v1/policies/rollback", `{"dry_run":true,"restore_keys":true}`, restored) // from a push
}

func TestARollbackRevivesNoKeyUnasked(t *testing.T) {
	const text = `tables: { customers: customers.csv }
attributes: { api_key: { header: X-Key, secret: true }, customer: { table: customers, by: api_key, column: customer } }
rules: { all: { key: [customer], limits: 3/1h }, unknown: { match: otherwise, key: [ip], limits: blocked } }`
	const head, rollback = "api_key,customer\n", "POST /v1/policies/rollback"
	const withLeaked, rotated = head + "kept,globex\nleaked,acme\n", head + "kept,globex\nnew,acme\n"
	push := func(x *site, limit, rows string) {
		policy := "name: api\n" + strings.Replace(text, "3/1h", limit, 1)
		x.push([]adminapi.PolicyFile{{Name: "api.yaml", Text: policy}, {Name: "customers.csv", Text: rows}}, "200 ")
	}
	t.Run("the limit returns, and the table stays", func(t *testing.T) {
		x := newSite(t, text, withLeaked)
		push(x, "5/1h", withLeaked)
		push(x, "1/1h", rotated)
		x.order(rollback, `{}`, "200 ", "the table stays as it is", "rollback api 1 --restore-keys", "(customer=acme)", "not work again", "not leaked")
		x.passes(0, 9, "GET /", "X-Key: leaked")
		x.passes(5, 9, "GET /", "X-Key: new")
		x.order(rollback, `{"to":1,"restore_keys":true}`, "200 ", "work again")
		x.passes(0, 1, "GET /", "X-Key: new")
	})
	t.Run("a rename", func(t *testing.T) {
		x := newSite(t, text, withLeaked)
		push(x, "5/1h", withLeaked)
		body := fmt.Sprintf(`{"remove":["api"],"files":[{"name":"shop.yaml","text":%q},{"name":"customers.csv","text":%q}]}`, "name: shop\n"+text, rotated)
		x.order("PUT /v1/policies", body, "200 ")
		x.order(rollback, `{}`, "200 ", "the table stays as it is")
		x.passes(0, 9, "GET /", "X-Key: leaked")
		x.passes(5, 9, "GET /", "X-Key: new")
	})
	t.Run("the push has only removed the key", func(t *testing.T) {
		x := newSite(t, text, withLeaked)
		push(x, "5/1h", withLeaked)
		push(x, "5/1h", rotated)
		x.order(rollback, `{}`, "409 ", "--restore-keys")
		x.passes(0, 9, "GET /", "X-Key: leaked")
		x.order(rollback, `{"restore_keys":true}`, "200 ")
		x.passes(5, 9, "GET /", "X-Key: leaked")
	})
	t.Run("the push has also changed a row", func(t *testing.T) {
		x := newSite(t, text, withLeaked)
		push(x, "5/1h", withLeaked)
		push(x, "1/1h", head+"kept,initech\n")
		x.order(rollback, `{}`, "409 ", "--restore-keys")
		x.passes(0, 9, "GET /", "X-Key: leaked")
	})
	for name, since := range map[string]string{
		"a removal":                `{"remove":["api"]}`,
		"a push without the table": pushBody("rules: { all: { key: [ip], limits: 9/1h } }", false),
	} {
		t.Run("by number, after "+name, func(t *testing.T) {
			x := newSite(t, text, withLeaked)
			push(x, "5/1h", withLeaked)
			push(x, "1/1h", rotated)
			x.order("PUT /v1/policies", since, "200 ")
			x.order(rollback, `{"to":1}`, "200 ", "the table stays as it is")
			x.passes(0, 9, "GET /", "X-Key: leaked")
			x.passes(5, 9, "GET /", "X-Key: new")
		})
	}
	t.Run("by the old name of a rename that hides no file", func(t *testing.T) {
		x := newSite(t, text, withLeaked)
		pushAs := func(name, rows, more string) {
			body := `{"files":[{"name":"p.yaml","text":%q},{"name":"customers.csv","text":%q}]%s}`
			x.order("PUT /v1/policies", fmt.Sprintf(body, "name: "+name+"\n"+text, rows, more), "200 ")
		}
		pushAs("cms", withLeaked, "")
		pushAs("blog", withLeaked, `,"remove":["cms"]`)
		pushAs("blog", rotated, "")
		x.order(rollback, `{"to":1}`, "200 ", "the table stays as it is")
	})
	t.Run("the own file has the key", func(t *testing.T) {
		x := newSite(t, text, withLeaked)
		push(x, "1/1h", rotated)
		x.order(rollback, `{}`, "409 ", "--restore-keys")
		x.passes(0, 9, "GET /", "X-Key: leaked")
	})
	t.Run("no key was removed", func(t *testing.T) {
		x := newSite(t, text, withLeaked)
		push(x, "5/1h", withLeaked)
		push(x, "1/1h", head+"kept,initech\nleaked,acme\nnew,acme\n")
		x.order(rollback, `{}`, "200 ", "not stays", "table customers")
		x.passes(0, 9, "GET /", "X-Key: new")
		x.order(rollback, `{}`, "200 ", `"restores":0`)
		x.passes(3, 9, "GET /", "X-Key: leaked")
	})
}

func TestAPushRecordsTheRulesThatItChanges(t *testing.T) {
	const text = `tables: { customers: customers.csv }
attributes: { api_key: { header: X-Key, secret: true }, customer: { table: customers, by: api_key, column: customer } }
rules: { all: { key: [customer], limits: 9/1h }, login: { match: /login, key: [ip], limits: 1/1h } }`
	const rows = "api_key,customer\nk1,acme\nk2,globex\n"
	for _, c := range []struct{ old, new, want string }{
		{"9/1h", "20/1h", `"changed_rules":{"api/all":0}`},
		{"1/1h", "2/1h", `"changed_rules":{"api/login":0.5}`},
		{"X-Key", "X-Token", `"changed_rules":{"api/all":0,"api/login":0.5}`},
		{"k2,globex", "k3,globex", "not changed_rules"},
	} {
		t.Run(c.new, func(t *testing.T) {
			x := newSite(t, text, rows)
			x.passes(1, 2, "GET /login")
			x.push([]adminapi.PolicyFile{
				{Name: "api.yaml", Text: "name: api\n" + strings.Replace(text, c.old, c.new, 1)},
				{Name: "customers.csv", Text: strings.Replace(rows, c.old, c.new, 1)},
			}, "200 ")
			x.order("GET /v1/policies/history", "", c.want)
		})
	}
}

func TestAPushNamesTheBlocksWhoseCallersGetAnotherKey(t *testing.T) {
	const text = `client_ip: { trusted_proxies: [private], ipv6_prefix: 64 }
tables: { customers: customers.csv }
attributes:
  api_key: { header: X-Key, secret: true }
  customer: { table: customers, by: api_key, column: customer }
  user: { header: X-User, lower: true }
  team: { header: X-Team }
rules: { all: { key: [customer, ip], limits: 9/1h } }`
	const rows = "api_key,customer\nk1,acme\nk2,globex\nk4,eu-one\nk5,eu-two\n"
	x := newSite(t, text, rows)
	for _, key := range []string{
		"customer=acme", "customer=future", "customer=x*", "api_key=Leaked", "user=Eve", "user=42", "team=red",
		"2001:db8:1::9", "2001:db8:2::/48", "203.0.113.9", "customer=eu-*", "customer=*,team=blue",
	} {
		x.order("PUT /v1/blocks", fmt.Sprintf(`{"key":%q}`, key), "200 ")
	}
	for _, c := range []struct{ old, new, want string }{
		{"acme", "acme-corp", "the block of customer=acme may miss"},
		{"eu-one", "de-one", "the block of customer=eu-* may miss"},
		{"k5,eu-two", "k6,eu-two\nk7,eu-three", "not may miss"},
		{"prefix: 64", "prefix: 48", "the block of ip=2001:db8:1::/64 may miss"},
		{"X-Key", "X-Key, lower: true", "api_key is now converted to lowercase"},
		{", lower: true", "", "the block of user=eve may miss"},
		{"globex", "initech", "not may miss"},
		{"k1", "k3", "not may miss"},
		{"prefix: 64", "prefix: 128", "not may miss"},
		{"X-Team", "X-Team, lower: true", "not may miss"},
	} {
		body := fmt.Sprintf(`{"files":[{"name":"api.yaml","text":%q},{"name":"customers.csv","text":%q}],"dry_run":true}`,
			"name: api\n"+strings.ReplaceAll(text, c.old, c.new), strings.ReplaceAll(rows, c.old, c.new))
		x.order("PUT /v1/policies", body, "200 ", c.want, "not future", "not x*", "not user=42", "not db8:2:", "not 203.0.113.9")
	}
}

func TestAPushSaysThatItMakesHashesStale(t *testing.T) {
	const text = `tables: { customers: customers.csv }
attributes:
  api_key: { header: X-Key, secret: true }
  customer: { table: customers, by: api_key, column: customer }
rules: { all: { key: [customer, ip], limits: 9/1h } }`
	for cell, want := range map[string]string{
		"sha256:1ec1c26b50d5d3c5": "hashes of mixed-case values stop matching",
		"Plain-Key":               "not stop matching",
	} {
		rows := "api_key,customer\n" + cell + ",acme\n"
		body := fmt.Sprintf(`{"files":[{"name":"api.yaml","text":%q},{"name":"customers.csv","text":%q}]}`,
			"name: api\n"+strings.ReplaceAll(text, "X-Key", "X-Key, lower: true"), rows)
		t.Run(want, func(t *testing.T) { newSite(t, text, rows).order("PUT /v1/policies", body, "200 ", want) })
	}
}

func TestARollbackAcceptsANewerTableUnlessThePushHasChangedIt(t *testing.T) {
	const text = `tables: { customers: customers.csv }
attributes: { api_key: { header: X-Key, secret: true }, customer: { table: customers, by: api_key, column: customer } }
rules: { all: { key: [customer], limits: 9/1h } }`
	const rows, newerRows = "api_key,customer\nk1,acme\n", "api_key,customer\nk1,acme\nk2,globex\n"
	for want, pushedRows := range map[string]string{`"restores":0`: rows, "customers.csv is not the version": newerRows} {
		t.Run(want, func(t *testing.T) {
			x := newSite(t, text, rows)
			x.order("PUT /v1/policies", fmt.Sprintf(`{"files":[{"name":"api.yaml","text":%q},{"name":"customers.csv","text":%q}]}`,
				"name: api\n"+strings.Replace(text, "9/1h", "1/1h", 1), pushedRows), "200 ")
			if err := os.WriteFile(filepath.Join(filepath.Dir(x.s.c.Policies[0]), "customers.csv"), []byte(newerRows), 0o600); err != nil {
				t.Fatal(err)
			}
			x.order("POST /v1/policies/rollback", `{}`, want, "not table customers")
		})
	}
}
