//go:build e2e

package operator

import (
	"net/http"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// An operator raises one customer's limit, blocks another and resets a third one's counter, each
// through one node. All nodes apply the changes immediately.
func TestOverridesBlocksAndResets(t *testing.T) {
	t.Parallel()
	c := kit.StartCluster(t, 3, "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy), "--data", t.TempDir(), "--patience=1", "--drain=0s")
	at := func(i int) string { return "--admin=" + c.Nodes[i].Admin() }
	spend := func(user string, times int) (allowed int) {
		for i := range times {
			if kit.CheckAsUser(t, c.Nodes[i%3], user, "/search").Allowed {
				allowed++
			}
		}
		return allowed
	}
	if n := spend("42", 4); n != 2 {
		t.Fatalf("%d requests were allowed, want 2", n)
	}

	// What was spent counts under the new limit.
	kit.Expect(t, kit.ExitOK, "user=42 has 5/1h for 24h", "override", "set", "user=42", "5/1h", "--rule=search", "--for=24h", "--reason=launch day", "--author=ann", at(0))
	if d := kit.CheckAsUser(t, c.Nodes[1], "42", "/search"); !d.Allowed || d.Limit != 5 || d.Remaining != 2 || d.By != "5/1h" || d.Rule != "search" {
		t.Errorf("at another node: %+v, want it allowed under 5/1h with 2 remaining", d)
	}
	if n := spend("42", 6); n != 2 {
		t.Errorf("%d more requests were allowed, want 2", n)
	}
	if d := kit.CheckAsUser(t, c.Nodes[2], "42", "/export"); !d.Allowed || d.Limit != 1 {
		t.Errorf("another rule: %+v, want it allowed with its own limit of 1", d)
	}
	kit.Expect(t, kit.ExitOK, "launch day", "override", "list", at(2))
	kit.Expect(t, kit.ExitUse, `no rule "serach"`, "override", "set", "user=42", "5/1h", "--rule=serach", at(0))
	kit.Expect(t, kit.ExitUse, "fortnight", "override", "set", "user=42", "5/fortnight", at(0))
	if e := kit.Explain(t, c.Nodes[1], "key=user%3D42"); len(e.Limits) == 0 || e.Limits[0].Limit != "5/1h" {
		t.Errorf("explain = %+v, want the limit 5/1h", e.Limits)
	}

	kit.CheckAsUser(t, c.Nodes[0], "7", "/search")
	kit.Expect(t, kit.ExitOK, "user=7 is blocked for 1h", "block", "user=7", "--for=1h", at(1))
	if e := kit.Explain(t, c.Nodes[2], "key=user%3D7"); len(e.Limits) == 0 || e.Limits[0].Allowed {
		t.Errorf("explain of a blocked user = %+v, want a denial", e.Limits)
	}
	if d := kit.CheckAsUser(t, c.Nodes[0], "7", "/search"); d.Allowed || d.RetryMS < 1000 {
		t.Errorf("a blocked user: %+v, want a denial with a wait of at least 1 s", d)
	}
	// Inline limits, which come with the request.
	kit.Expect(t, kit.ExitDenied, "denied", "check", "--addr="+c.Nodes[2].Checks(), "user=7", "100/1m")

	kit.Expect(t, kit.ExitOK, "user=42 has been reset", "reset", "user=42", "--rule=search", at(2))
	time.Sleep(1100 * time.Millisecond) // a cached denial lasts up to a second
	if n := spend("42", 4); n != 4 {
		t.Errorf("after a reset %d requests were allowed, want 4 of 5", n)
	}
	if kit.CheckAsUser(t, c.Nodes[0], "42", "/export").Allowed {
		t.Error("the reset of one rule also reset another")
	}

	overrideWhileMembersChange(t, c)
	kit.Expect(t, kit.ExitOK, "user=8 is blocked", "block", "user=8", at(1)) // just before the whole cluster stops
	kit.RestartAll(t, c)
	if kit.CheckAsUser(t, c.Nodes[2], "7", "/search").Allowed || kit.CheckAsUser(t, c.Nodes[2], "8", "/search").Allowed || kit.CheckAsUser(t, c.Nodes[2], "42", "/search").Limit != 5 {
		t.Error("the overrides and blocks were lost in a restart of all nodes")
	}

	kit.Expect(t, kit.ExitOK, "user=7 is no longer blocked", "unblock", "user=7", at(0))
	kit.Expect(t, kit.ExitOK, "user=8 is no longer blocked", "unblock", "user=8", at(2))
	kit.Expect(t, kit.ExitUse, "no such", "unblock", "user=8", at(0))
	spend("42", 2) // the last hits may have been lost with the killed node
	kit.Expect(t, kit.ExitOK, "user=42 has the policy's limits again", "override", "remove", "user=42", "--rule=search", at(1))
	if d := kit.CheckAsUser(t, c.Nodes[2], "42", "/search"); d.Allowed || d.Limit != 2 {
		t.Errorf("without the override: %+v, want a denial with the limit 2", d)
	}
	kit.Expect(t, kit.ExitOK, "no overrides and no blocks", "override", "list", at(0))
	kit.Expect(t, kit.ExitUse, `no rule counts by the key "ip=192.0.2.9"`, "override", "set", "ip=192.0.2.9", "9/1h", at(0))
	kit.Expect(t, kit.ExitOK, "Every request from there is denied", "block", "ip=192.0.2.9", at(0))
	kit.Expect(t, kit.ExitOK, `changes the rules "search", "export"`, "override", "set", "user=9", "9/1h", at(0))
}

// A misspelled subcommand changes nothing, and exits with a usage error.
func TestUnknownCommandsInACommand(t *testing.T) {
	t.Parallel()
	for _, args := range [][]string{{"override", "user=42", "9/1h"}, {"notify", "tset"}, {"policy", "chek"}} {
		if out, code := kit.Stint(t, args...); code != kit.ExitUse || !strings.Contains(out, "available commands: ") {
			t.Errorf("stint %s: status %d, want %d:\n%s", args, code, kit.ExitUse, out)
		}
	}
}

// A block expires on time. Only JSON with the right method changes overrides and blocks.
func TestBlockExpires(t *testing.T) {
	t.Parallel()
	n := kit.StartCluster(t, 1).Nodes[0]
	admin := "--admin=" + n.Admin()
	kit.Expect(t, kit.ExitOK, "k is blocked for 5s", "block", "k", "--for=5s", admin)
	kit.Expect(t, kit.ExitDenied, "denied", "check", "--addr="+n.Checks(), "k", "9/1m")
	kit.WaitFor(t, "the block ends", func() bool {
		_, code := kit.Stint(t, "check", "--addr="+n.Checks(), "k", "9/1m")
		return code == kit.ExitOK
	})
	for _, c := range []struct {
		method, kind, body string
		want               int
	}{
		{http.MethodPost, "application/json", `{"key":"k"}`, http.StatusMethodNotAllowed},
		{http.MethodPut, "text/plain", `{"key":"k"}`, http.StatusUnsupportedMediaType},
		{http.MethodPut, "application/json", `{"key":"k","untill":1}`, http.StatusBadRequest},
		{http.MethodPut, "application/json", `{"key":""}`, http.StatusBadRequest},
		{http.MethodPut, "application/json", `{"key":"k","for_ms":-1}`, http.StatusBadRequest},
		{http.MethodPut, "application/json", `{"key":"k","reason":"` + strings.Repeat("r", 70_000) + `"}`, http.StatusRequestEntityTooLarge},
	} {
		req, err := http.NewRequest(c.method, "http://"+n.Admin()+"/v1/blocks", strings.NewReader(c.body))
		if err != nil {
			t.Fatal(err)
		}
		req.Header.Set("Content-Type", c.kind)
		resp, err := http.DefaultClient.Do(req)
		if err != nil {
			t.Fatal(err)
		}
		resp.Body.Close()
		if resp.StatusCode != c.want {
			t.Errorf("%s %s %.40s: status %d, want %d", c.method, c.kind, c.body, resp.StatusCode, c.want)
		}
	}
}

// An operator's mistake gets an error that says what is wrong and lists the alternatives.
func TestOperatorMistakes(t *testing.T) {
	n := kit.StartCluster(t, 1, "--policy", kit.TempFile(t, "shop.yaml", kit.ShopPolicy+`  free:
    match: /free
    limits: 9/1h
    overrides: [{ key: { user: vip }, limits: unlimited }]
  login: { match: /login, key: [ip], limits: 5/1h }
`)).Nodes[0]
	for _, c := range []struct {
		args string
		want int
		says string
	}{
		// Names that no rule knows.
		{"override set usr=42 9/1h", kit.ExitUse, `no rule counts by the key "usr=42"`},
		{"override set account:42 9/1h", kit.ExitOK, `user="account:42" has 9/1h`}, // a bare value, of the only attribute that it can belong to
		{"override remove account:42", kit.ExitOK, "has the policy's limits again"},
		{"override set user=42 9/1h --rule=serach", kit.ExitUse, `these rules do: "search" of policy "shop"`},
		{"reset usr=42", kit.ExitUse, "no rule counts"},
		{"block usr=42", kit.ExitUse, `no rule counts by the key "usr=42"; did you mean user=42?`},
		{"block 192.0.2.1", kit.ExitOK, "ip=192.0.2.1 is blocked\nno matching caller"},
		{"unblock ::ffff:192.0.2.1", kit.ExitOK, "ip=192.0.2.1 is no longer blocked"},
		{"block user=", kit.ExitUse, "no rule counts by the key"},
		{"block ip=192.0.2.300", kit.ExitUse, "is not a valid IP address or network"},
		{"block 192.0.2.1-192.0.2.9", kit.ExitUse, "use ip=192.0.2.0/28, which covers the whole range. If this is a caller's name, use user=192.0.2.1-192.0.2.9"},
		{"block 192.0.2.0/255.255.255.0", kit.ExitUse, "use ip=192.0.2.0/24"},
		{"block ip=192.0.2.0/255.255.255.0", kit.ExitUse, "use ip=192.0.2.0/24"},
		{"block ip=2001:0DB8:5:*", kit.ExitOK, "ip=2001:db8:5::/48 is blocked"},
		{"unblock ip=2001:db8:5:*", kit.ExitOK, "ip=2001:db8:5::/48 is no longer blocked"},
		{"block 192.0.2.1,192.0.2.2", kit.ExitUse, "specify each address separately: ip=192.0.2.1, ip=192.0.2.2"},
		{"block user=pro|team", kit.ExitOK, "specify each separately: user=pro, user=team"},
		{"unblock user=pro|team", kit.ExitOK, "is no longer blocked"},
		{"reset 198.51.100.0/24", kit.ExitUse, "the usage history has no matching caller"},
		{"block *", kit.ExitUse, "specify an attribute, such as user=*"},
		{"block localhost", kit.ExitUse, "use ip=127.0.0.1. If this is a caller's name, use user=localhost"},
		{"block http://192.0.2.1/a-b", kit.ExitUse, "use ip=192.0.2.1. If"},
		{"block http://example.com/", kit.ExitUse, "is not a valid IP address or network. If this is a caller's name, use user="},
		// Different callers stay distinct.
		{"override set user=42,ip=192.0.2.1 9/1h", kit.ExitUse, "but by user=42 and ip=192.0.2.1"},
		{"block user=42,ip=192.0.2.1", kit.ExitOK, "Every request that has it is denied"},
		{"unblock user=42,ip=192.0.2.1", kit.ExitOK, "is no longer blocked"},
		// Other ways to write a key.
		{"override set 192.0.2.1 9/1h", kit.ExitOK, "ip=192.0.2.1 has 9/1h"},
		{"override set ip=2001:db8::1 9/1h", kit.ExitOK, "ip=2001:db8::/64 has 9/1h"},
		{"override remove ip=2001:db8::1", kit.ExitOK, "ip=2001:db8::/64 has the policy's limits"},
		{`override set user=a,"b" 9/1h`, kit.ExitOK, `user="a,\"b\"" has 9/1h`},
		{`unblock user=a,"b"`, kit.ExitUse, "there is no such block"},
		{`override remove user="a,\"b\""`, kit.ExitOK, "has the policy's limits again"},
		// A removal names what was set.
		{"override set user=42 7/1h", kit.ExitOK, "user=42 has 7/1h"},
		{"override set user=42 9/1h --rule=search", kit.ExitOK, "user=42 has 9/1h"},
		{"override remove user=42 --rule=export", kit.ExitUse, `9/1h for rule "search" and 7/1h for all rules`},
		{"override remove user=42", kit.ExitOK, `still active: 9/1h for rule "search"`},
		{"override remove user=42", kit.ExitUse, "there is no such override"},
		{"override set user=42 8/1h --policy=shop", kit.ExitDenied, "stint override remove user=42 --rule search"},
		{"override list", kit.ExitOK, "8/1h    all of shop"},
		// Callers that a policy does not limit.
		{"override set user=vip 9/1h --rule=free", kit.ExitUse, `makes the key "user=vip" unlimited`},
		{"block user=vip", kit.ExitOK, "user=vip is blocked"},
		// Each of several rules is changed, or named as left out.
		{"shadow start --for=1h --rule=search --rule=export", kit.ExitOK, `rule "search" is in shadow mode`},
		{"shadow stop --rule=serach --rule=export", kit.ExitUse, `nothing was changed for rule "export"`},
		{"shadow stop --rule=search --rule=export", kit.ExitOK, `rule "export" has left shadow mode`},
		// Times.
		{"override set user=42 1000/min", kit.ExitUse, "(1000/1m)"},
		{"block user=42 --for=4000d", kit.ExitUse, "at most 3650d"},
		{"block user=42 --for=soon", kit.ExitUse, "such as 30m"},
	} {
		kit.Expect(t, c.want, c.says, append(strings.Fields(c.args), "--admin="+n.Admin())...)
	}
	kit.Expect(t, kit.ExitUnavailable, "is this a node's admin port", "override", "list", "--admin="+n.Checks())
}

// An ambiguous or invalid key blocks nobody.
func TestUnclearCallersAreNotBlocked(t *testing.T) {
	t.Parallel()
	n := kit.StartCluster(t, 1, "--policy", kit.TempFile(t, "shop.yaml", `
name: shop
attributes: { user: { header: X-User }, team: { header: X-Team } }
rules:
  users: { key: [user], limits: 9/1h }
  teams: { key: [team], limits: 9/1h }
  addresses: { key: [ip], limits: 9/1h }
`)).Nodes[0]
	resp, err := http.Post("http://"+n.Checks()+"/v1/check", "application/json", strings.NewReader(`{"checks":[{"policy":"shop","attributes":{"path":"/","user":"42","team":"42"}}]}`))
	if err != nil {
		t.Fatal(err)
	}
	resp.Body.Close()
	admin := "--admin=" + n.Admin()
	kit.Expect(t, kit.ExitUse, `"42" is ambiguous: specify user=42 or team=42`, "block", "42", admin)
	kit.Expect(t, kit.ExitUse, "use user=42,ip=203.0.113.9", "block", "user=42 ip=203.0.113.9", admin)
	kit.Expect(t, kit.ExitUse, "use ip=203.0.113.9,user=42", "block", "ip=203.0.113.9 and user=42", admin)
	kit.Expect(t, kit.ExitOK, `user="a b=c" is blocked`, "block", "user=a b=c", admin)
	kit.Expect(t, kit.ExitOK, `user="42 ip=1" is blocked`, "block", `user="42 ip=1"`, admin)
}
