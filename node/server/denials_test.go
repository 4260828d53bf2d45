package server

import (
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"net/url"
	"os"
	"path/filepath"
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/transport/client"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

// wasDenied checks the causes that explain reports for a key. Each is `COUNT RULE LIMIT KEY`.
func (x *site) wasDenied(key string, want ...string) {
	x.t.Helper()
	var e adminapi.Explanation
	body := x.order("GET /v1/explain?key="+url.QueryEscape(key), "", "200 ")
	if err := json.Unmarshal([]byte(body[len("200 "):]), &e); err != nil || e.Denials == nil {
		x.t.Fatalf("explain %s returned %s, want denials", key, body)
	}
	var got []string
	for _, c := range e.Denials.Callers {
		for _, cause := range c.Causes {
			var denied int64
			for _, span := range cause.Spans {
				denied += span.Denied
			}
			got = append(got, fmt.Sprint(denied, " ", cause.Rule.Rule, " ", cause.Limit, " ", cause.Key))
		}
	}
	if slices.Sort(got); !slices.Equal(got, want) {
		x.t.Errorf("explain %s has the denials %q, want %q", key, got, want)
	}
}

// behindPublicGateway trusts a gateway that reports no client, so that its own address counts.
const behindPublicGateway = "client_ip: { trusted_proxies: [203.0.113.9] }\n"

const addressBesideCustomers = behindPublicGateway + `attributes: { customer: { header: X-Customer } }
rules:
  quota: { key: [customer], limits: 100/1d, overrides: [{ key: { customer: vip }, limits: unlimited }] }
  address: { key: [ip], limits: [2/1h, 9/1d] }`

func TestEachKeyOfARequestHasItsDenial(t *testing.T) {
	send := func(x *site) {
		x.passes(2, 2, "GET /", "X-Customer: globex", "from 203.0.113.9")
		x.passes(0, 20, "GET /", "X-Customer: acme", "from 203.0.113.9")
		x.passes(0, 3, "GET /", "X-Customer: vip", "from 203.0.113.9")
	}
	check := func(x *site) {
		x.wasDenied("customer=acme", "20 address 2/1h ip=203.0.113.9")
		x.wasDenied("customer=vip", "3 address 2/1h ip=203.0.113.9")
		x.wasDenied("customer=globex")
		x.wasDenied("203.0.113.0/24", "23 address 2/1h ip=203.0.113.9")
		x.order("GET /v1/usage?key=customer=acme", "", "other keys have denied 20 more", `not "key":"customer=acme"`, `not "inexact"`)
		x.order("GET /v1/usage?key=ip=203.0.113.9", "", `"denied":23`, "not other keys")
		x.order("GET /v1/usage", "", "not customer=vip", "not customer=acme")
	}
	t.Run("in the node", func(t *testing.T) {
		x := newSite(t, addressBesideCustomers, "")
		send(x)
		check(x)
	})
	t.Run("over the Go client", func(t *testing.T) {
		x := newBareSite(t)
		remote := patientClient(t, x.s, client.Config{DeniedCache: -1}) // no node learns of a request that only the cache denies
		limit := middleware.New(withoutDeadlines{remote}, doortest.Policy(t, "name: api\n"+addressBesideCustomers))
		x.api = limit(http.HandlerFunc(func(http.ResponseWriter, *http.Request) {}))
		send(x)
		remote.Close() // it delivers the records
		check(x)
	})
}

func TestEachPartOfAKeyHasItsDenial(t *testing.T) {
	x := newSite(t, behindPublicGateway+"attributes: { user: { header: X-User } }\nrules: { login: { key: [user+ip], limits: 1/1h } }", "")
	x.passes(1, 3, "GET /", `X-User: Lee, "Ann"`, "from 203.0.113.9")
	const user = `user="Lee, \"Ann\""`
	for _, key := range []string{user, "ip=203.0.113.9", user + ",ip=203.0.113.9"} {
		x.wasDenied(key, "2 login 1/1h "+user+",ip=203.0.113.9")
	}
}

func TestDenialsHaveNoCredentials(t *testing.T) {
	x := newSiteWithPlans(t)
	x.passes(9, 10, "GET /", "X-Key: spare")
	x.wasDenied("spare", "1 all 9/1h customer=acme")

	x.direct(`"key":"route=a,api_key=hunter2","limits":["1/1h"]`, allowedCheck)
	x.direct(`"key":"route=a,api_key=hunter2","limits":["1/1h"]`, deniedCheck)
	x.order("PUT /v1/blocks", `{"key":"api_key=leaked"}`, "200 ")
	x.isDenied("GET /", "X-Key: leaked")
	x.explain("leaked", `"reason":"block"`, "not leaked")
	x.explain("acme", `"reason":"block"`, "not leaked")
	for batch := range x.s.denialStore.All() {
		x.has("the stored denials", fmt.Sprintf("%+v", batch), "route=a,api_key=sha256:", "not hunter2", "not leaked", "not spare")
	}
}

// startSite starts a node without a policy.
func startSite(t *testing.T, c Config) *site {
	c.Port, c.LeaveTimeout = cmp.Or(c.Port, freeBasePort(t)), 20*time.Second
	return &site{t: t, s: start(t, c), admin: "http://" + hostPort(DefaultBind, c.Port+AdminOffset)}
}

func (x *site) denyTwice(key string) {
	x.t.Helper()
	for _, want := range []string{allowedCheck, deniedCheck, deniedCheck} {
		x.direct(`"key":"`+key+`","limits":["1/1h"]`, want)
	}
}

func TestDenialsSurviveARestart(t *testing.T) {
	t.Parallel()
	c := Config{Name: "n0", Data: t.TempDir()}
	first := startSite(t, c)
	first.denyTwice("account:42")
	first.s.Close()

	second := startSite(t, c)
	second.direct(`"key":"account:42","limits":["1/1h"]`, deniedCheck)
	second.wasDenied("account:42", "3 inline 1/1h account:42")
	second.s.Close()

	// A file that is cut short costs only the denials.
	if err := os.Truncate(filepath.Join(c.Data, "n0.denials"), 20); err != nil {
		t.Fatal(err)
	}
	third := startSite(t, c)
	defer third.s.Close()
	third.wasDenied("account:42")
}

func TestDenialsCountOnceAtAnyNode(t *testing.T) {
	t.Parallel()
	ports := []int{freeBasePort(t), freeBasePort(t)}
	join := []string{hostPort(DefaultBind, ports[0]+GossipOffset), hostPort(DefaultBind, ports[1]+GossipOffset)}
	staying := startSite(t, Config{Name: "a", Port: ports[0], Join: join, First: true})
	defer staying.s.Close()
	leaves := Config{Name: "b", Port: ports[1], Join: join, Data: t.TempDir()}
	leaving := startSite(t, leaves)
	leaving.denyTwice("account:42")
	staying.direct(`"key":"account:42","limits":["1/1h"]`, deniedCheck)
	const want = "3 inline 1/1h account:42"
	staying.wasDenied("account:42", want)
	leaving.wasDenied("account:42", want)

	leaving.s.Close()
	staying.wasDenied("account:42", want)

	// Both its file and the other node have its denials now.
	returned := startSite(t, leaves)
	defer returned.s.Close()
	returned.wasDenied("account:42", want)
}

func TestExplainNamesLimitsInCodeThatHaveDeniedAnAddress(t *testing.T) {
	for _, address := range []string{"ip=203.0.113.9", "ip=2001:db8::/64"} {
		t.Run(address, func(t *testing.T) {
			x := newBareSite(t)
			x.inCode("big", "key=carol", "300/1h", allowedCheck)
			x.inCode("all", address, "1/1h", allowedCheck)
			x.explain("carol", "200 ", "not stint explain ADDRESS")
			x.inCode("all", address, "1/1h", deniedCheck)
			x.explain("carol", "by their address (code/all)", "stint explain ADDRESS")
			x.explain(address, "200 ", "not stint explain ADDRESS")
		})
	}
}
