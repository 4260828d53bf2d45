package server

import (
	"bufio"
	"fmt"
	"net"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
)

// newBareSite starts a site without a policy or an API.
func newBareSite(t *testing.T) *site { return newBareSiteWithData(t, "") }

func newBareSiteWithData(t *testing.T, data string) *site {
	t.Parallel()
	port := freeBasePort(t)
	s := start(t, Config{Port: port, RESP: true, GRPC: true, Data: data})
	t.Cleanup(func() { s.Close() })
	return &site{t: t, s: s, admin: "http://" + hostPort(DefaultBind, port+AdminOffset)}
}

func (x *site) post(path, body string) string {
	x.t.Helper()
	return x.call("POST", "http://"+hostPort(DefaultBind, x.s.c.Port)+path, body)
}

// direct sends a direct check with these fields, and checks that the response has all of want.
func (x *site) direct(fields string, want ...string) {
	x.t.Helper()
	x.has(fields, x.post("/v1/check", `{"checks":[{`+fields+`}]}`), want...)
}

// throttle returns the five numbers of CL.THROTTLE.
func (x *site) throttle(args string) (reply [5]int) {
	conn, err := net.Dial("tcp", hostPort(DefaultBind, x.s.c.Port+RESPOffset))
	if err != nil {
		x.t.Fatal(err)
	}
	defer conn.Close()
	fmt.Fprintf(conn, "CL.THROTTLE %s\r\n", args)
	if _, err := fmt.Fscanf(bufio.NewReader(conn), "*5\n:%d\n:%d\n:%d\n:%d\n:%d\n", &reply[0], &reply[1], &reply[2], &reply[3], &reply[4]); err != nil {
		x.t.Fatal(err)
	}
	return reply
}

const (
	allowedCheck = `"allowed":true`
	deniedCheck  = `"allowed":false`
	directShadow = `{"policy":"(direct)","for_ms":3600000}`
)

func TestControlsReachDirectChecksOverEveryProtocol(t *testing.T) {
	gubernator := func(fields string) func(*site) bool {
		return func(x *site) bool {
			return strings.Contains(x.post("/v1/GetRateLimits", `{"requests":[{"name":"user","unique_key":"42","hits":1,"limit":3,`+fields+`}]}`), "UNDER_LIMIT")
		}
	}
	limit, _ := bucket.Parse("3/1h")
	reused := transport.Request{Checks: []transport.Check{{Key: []byte("user_42"), Hits: 1, Limits: []transport.Limit{transport.NewLimit("", transport.Inline, limit)}}}}
	for name, protocol := range map[string]struct {
		algorithm string
		allows    func(*site) bool
	}{
		"check API": {"sliding_window", func(x *site) bool {
			return strings.Contains(x.post("/v1/check", `{"checks":[{"key":"user_42","limits":["3/1h"]}]}`), allowedCheck)
		}},
		"waiting": {"sliding_window", func(x *site) bool {
			return strings.Contains(x.post("/v1/check", `{"wait_ms":100,"checks":[{"key":"user_42","limits":["3/1h"]}]}`), allowedCheck)
		}},
		"Redis":                    {"token_bucket", func(x *site) bool { return x.throttle("user_42 2 3 3600")[0] == 0 }},
		"gubernator":               {"first_hit_window", gubernator(`"duration":3600000,"created_at":60000`)},
		"gubernator at a deadline": {"first_hit_window", gubernator(`"duration":3600000,"created_at":900000`)},
		"embedded": {"sliding_window", func(x *site) bool {
			x.s.Check(&reused)
			if by := reused.Decisions[0].By; by != 0 {
				x.t.Errorf("Decision.By = %d, want the index of the check's only limit", by)
			}
			return reused.Decisions[0].Allowed
		}},
	} {
		t.Run(name, func(t *testing.T) {
			x := newBareSite(t)
			for _, step := range []struct {
				line, body, says string
				passes           int
			}{
				{"GET /v1/steering", "", "200 ", 3},
				{"GET /v1/explain?key=user_42", "", `"allowed":false,"spent":3`, 0},
				{"PUT /v1/overrides", `{"key":"user_42","limits":["5/1h ` + protocol.algorithm + `"]}`, hasNoOtherNote, 2},
				{"GET /v1/explain?key=user_42", "", `"limit":"5/1h`, 0},
				{"PUT /v1/reset", `{"key":"user_42"}`, "200 ", 5},
				{"PUT /v1/overrides", `{"key":"user_42","limits":["99/1w","4/1d"]}`, "starts a new count", 4},
				{"PUT /v1/reset", `{"key":"user_*"}`, `"callers":1`, 4},
				{"PUT /v1/overrides", `{"key":"user_42","limits":["unlimited"]}`, "200 ", 9},
				{"DELETE /v1/overrides", `{"key":"user_42"}`, "200 ", 3},
				{"PUT /v1/shadows", `{"for_ms":3600000}`, "--direct", 0},
				{"PUT /v1/shadows", directShadow, "200 ", 9},
				{"PUT /v1/blocks", `{"key":"user_42"}`, "200 ", 0},
				{"DELETE /v1/blocks", `{"key":"user_42"}`, "200 ", 9},
				{"DELETE /v1/shadows", `{"policy":"(direct)"}`, "200 ", 0},
			} {
				x.order(step.line, step.body, step.says)
				passed := 0
				for range 9 {
					if protocol.allows(x) {
						passed++
					}
				}
				if passed != step.passes {
					t.Fatalf("after %s %s, %d of 9 checks pass, want %d", step.line, step.body, passed, step.passes)
				}
			}
		})
	}
}

func TestResponsesHaveTheFiguresOfAnOverride(t *testing.T) {
	x := newBareSite(t)
	x.order("PUT /v1/overrides", `{"key":"a_*","limits":["10/100s token_bucket"]}`, "200 ")
	x.direct(`"key":"a_1","limits":["3/1h"]`, `"limit":10,"remaining":9`, `"by":"10/100s token_bucket"`)
	if got, want := x.throttle("a_2 2 3 3600 4"), [5]int{0, 10, 6, -1, 40}; got != want {
		t.Errorf("CL.THROTTLE = %v, want %v", got, want)
	}
	got := x.post("/v1/GetRateLimits", `{"requests":[{"name":"a","unique_key":"3","hits":1,"limit":3,"duration":3600000,"created_at":60000}]}`)
	x.has("GetRateLimits", got, `"limit":"10","remaining":"9","reset_time":"70000"`)

	x.order("PUT /v1/overrides", `{"key":"b","limits":["9/1d fixed_window"],"keep_others":true}`, "200 ")
	x.direct(`"key":"b","limits":["3/1d fixed_window time_zone=Asia/Tokyo"]`, `"by":"9/1d fixed_window time_zone=Asia/Tokyo"`)
	x.direct(`"key":"b","limits":["50/1m"]`, `"by":"50/1m"`)
}

func TestAPlainValueSaysThatItLeavesADirectCheck(t *testing.T) {
	x := newSite(t, byUser+"rules: { all: { limits: 100/1d } }", "")
	x.direct(`"key":"job","limits":["3/1h"]`, `"by":"3/1h"`)
	x.order("PUT /v1/overrides", `{"key":"job","limits":["50/1d"]}`, "200 ", "does not change the direct check", "--direct")
	x.direct(`"key":"job","limits":["3/1h"]`, `"by":"3/1h"`)
	x.order("PUT /v1/overrides", `{"key":"job","limits":["9/1m"]}`, "400 ", "--direct to change only direct checks")
	x.order("PUT /v1/overrides", `{"key":"job","policy":"(direct)","limits":["9/1m"]}`, "200 ")
	x.direct(`"key":"job","limits":["3/1h"]`, `"by":"9/1m"`)
}

// The middleware over a client would take the denial of an override for a block.
func TestAnOverrideLeavesABlockProbeAlone(t *testing.T) {
	x := newBareSite(t)
	const probe = `"key":"a","hits":0,"limits":["999999937/1s9ms"]`
	x.order("PUT /v1/overrides", `{"key":"a","limits":["1/1h"]}`, "200 ")
	x.direct(`"key":"a","limits":["999999937/1s"]`, `"limit":1,"remaining":0`)
	x.direct(probe, allowedCheck)
	x.order("PUT /v1/blocks", `{"key":"a"}`, "200 ")
	x.direct(probe, deniedCheck)
}

func TestSuspendedDirectChecksKeepPausesAndJobs(t *testing.T) {
	for line, body := range map[string]string{"PUT /v1/shadows": directShadow, "PUT /v1/overrides": `{"key":"k","limits":["unlimited"]}`} {
		t.Run(line, func(t *testing.T) {
			x := newBareSite(t)
			const job = `"key":"k","limits":["1 concurrent max=1m","100/1h"],`
			x.order(line, body, "200 ")
			x.direct(job+`"id":"a","reserve":true,"hits":90`, allowedCheck, `"remaining":`)
			x.direct(job+`"id":"b","reserve":true,"hits":90`, allowedCheck, "not guard")
			x.direct(job+`"id":"b","renew":true`, allowedCheck)
			x.direct(job+`"id":"a","settle":true,"hits":5`, `"settled":true`)
			x.direct(job+`"id":"b","settle":true,"hits":7`, `"settled":true`)
			x.order("GET /v1/usage?key=k", "", `"allowed":2,"denied":0,"hits":12,`)

			x.direct(`"key":"k","pause_ms":100`, `"paused":true`)
			x.has("a waiting check", x.post("/v1/check", `{"wait_ms":9000,"checks":[{"key":"k","limits":["1/1h"]}]}`), allowedCheck)
			x.direct(`"key":"k","pause_ms":60000`, `"paused":true`)
			x.direct(`"key":"k","limits":["1/1h"]`, deniedCheck, `"paused":true`, "not guard")
		})
	}
}

func TestTheEndOfAPauseKeepsDirectChecksPaced(t *testing.T) {
	x := newBareSite(t)
	const check = `"key":"openai","limits":["5/1h"]`
	x.direct(check, `"remaining":4`)
	x.direct(`"key":"openai","pause_ms":60000`)
	x.order("PUT /v1/reset", `{"key":"openai"}`, "has ended", "still counts")
	x.direct(check, `"remaining":3`)
	x.order("PUT /v1/reset", `{"key":"openai"}`, "200 ")
	x.direct(check, `"remaining":4`)
}

func TestAJobIsBilledAcrossAnOverride(t *testing.T) {
	x := newBareSiteWithData(t, t.TempDir())
	const job = `"key":"k","limits":["100/1h"],`
	x.direct(job+`"id":"before","reserve":true,"hits":90`, allowedCheck)
	x.order("PUT /v1/overrides", `{"key":"k","limits":["500/1d"]}`, "200 ")
	x.direct(job+`"id":"before","settle":true,"hits":5`, `"settled":true`, `"by":"500/1d"`)
	x.direct(job+`"id":"during","reserve":true,"hits":200`, allowedCheck)
	x.order("DELETE /v1/overrides", `{"key":"k"}`, "200 ")
	x.direct(job+`"id":"during","settle":true,"hits":7`, `"settled":true`, `"remaining":95`)
	x.order("GET /v1/usage?key=k", "", `"hits":12,`, `"complete":true`)
}

func TestChangesForRulesLeaveDirectChecksAndSaySo(t *testing.T) {
	x := newSite(t, byUser+"rules: { all: { limits: 1/1h } }", "")
	const check = `"key":"user=a","limits":["1/1d"]`
	x.direct(check, allowedCheck)
	x.order("PUT /v1/overrides", `{"key":"user=a","limits":["2/1h"]}`, "200 ", "--direct")
	x.order("PUT /v1/reset", `{"key":"user=a"}`, "200 ", "--direct")
	x.order("PUT /v1/shadows", `{"for_ms":3600000}`, "200 ", "--direct")
	x.order("PUT /v1/overrides", `{"key":"user=other","policy":"(direct)","limits":["9/1d"]}`, "200 ")
	x.direct(check, deniedCheck)
	x.order("DELETE /v1/shadows", `{}`, "200 ")

	x.order("PUT /v1/overrides", `{"key":"user=a","policy":"(direct)","limits":["9/1d"]}`, "200 ")
	x.direct(check, `"remaining":7`)
	x.order("PUT /v1/shadows", directShadow, "200 ", "leaves out the rules")
	x.passes(2, 5, "GET /", "X-User: a")
	x.order("PUT /v1/reset", `{"key":"user=a","policy":"(direct)"}`, "200 ")
	x.direct(check, `"remaining":8`)
	x.passes(0, 1, "GET /", "X-User: a")
	x.order("DELETE /v1/overrides", `{"key":"user=a"}`, `"remains":true`, "9/1d for direct checks")

	// A bare value that was not seen may be either.
	x.order("PUT /v1/overrides", `{"key":"b","limits":["3/1h"]}`, "200 ")
	x.direct(`"key":"b","limits":["1/1h"]`, `"limit":3`)
	x.passes(3, 5, "GET /", "X-User: b")
	x.order("PUT /v1/overrides", `{"key":"job:7","limits":["3/1h"]}`, "200 ")
	x.direct(`"key":"job:7","limits":["1/1h"]`, `"limit":3`)
	x.order("DELETE /v1/overrides", `{"key":"job:7"}`, "200 ")
	x.order("GET /v1/steering", "", "not job:7")
}

func TestADirectOverrideStoresNoSecret(t *testing.T) {
	x := newSite(t, "attributes: { token: { header: X-Token, secret: true } }\nrules: { all: { key: [token], limits: 1/1h } }", "")
	for _, key := range []string{"hunter2", "token=hunter3"} {
		x.order("PUT /v1/overrides", `{"key":"`+key+`","policy":"(direct)","limits":["9/1h"]}`, "200 ", "not hunter")
		x.direct(`"key":"`+key+`","limits":["1/1h"]`, `"limit":9`)
		x.order("DELETE /v1/overrides", `{"key":"`+key+`","policy":"(direct)"}`, "200 ")
		x.direct(`"key":"`+key+`","limits":["1/1h"]`, deniedCheck)
	}
}

func TestCommandsEndTheLockoutOfADirectCheck(t *testing.T) {
	for line, body := range map[string]string{"DELETE /v1/blocks": `{"key":"k"}`, "PUT /v1/reset": `{"key":"k"}`, "PUT /v1/overrides": `{"key":"k","limits":["5/1h"]}`} {
		t.Run(line, func(t *testing.T) {
			x := newBareSite(t)
			x.direct(`"key":"k","limits":["1/1h lockout=1d"]`, allowedCheck)
			x.direct(`"key":"k","limits":["1/1h lockout=1d"]`, deniedCheck)
			x.explain("k", "locked_out")
			x.order(line, body, "200 ")
			x.explain("k", "not locked_out")
		})
	}
}

func TestExplainSaysWhenItCannotTellTheLimit(t *testing.T) {
	x := newBareSite(t)
	x.direct(`"key":"pro","limits":["100/1h"]`)
	x.direct(`"key":"idle","limits":["3/1h"],"record":false`)
	x.explain("pro", `"100/1h"`, `not "3/1h"`, "not conditional")
	x.explain("idle", `"100/1h"`, `"3/1h"`, `"conditional":true`)
	x.order("PUT /v1/reset", `{"key":"idle"}`, "200 ")
	x.order("PUT /v1/reset", `{"key":"idle"}`, "400 ", "has spent nothing")
}

func TestControlsReachAnIdleCallerOfAProgramsRule(t *testing.T) {
	x := newBareSite(t)
	remaining := func(rule, key string, want uint32) {
		t.Helper()
		parsed, _ := bucket.Parse("5/1h")
		limit := transport.NewLimit("code", rule, parsed)
		limit.Share()
		whole := caller.AppendOfRule(nil, "code", rule, []byte(key))
		check := transport.Check{Key: whole, Caller: uint16(len(whole) - len(key)), Hits: 1, Limits: []transport.Limit{limit}}
		r := transport.Request{Checks: []transport.Check{check}, Unrecorded: true, Deadline: time.Now().Add(time.Minute)}
		if x.s.Check(&r); r.Decisions[0].Remaining != want {
			t.Errorf("%s has %d hits left under %s, want %d", key, r.Decisions[0].Remaining, rule, want)
		}
	}
	for typed, key := range map[string]string{"2001:db8::1": "ip=2001:db8::/64", "key=org:7": "key=org:7"} {
		remaining("POST /login", key, 4)
		x.order("PUT /v1/overrides", `{"key":"`+typed+`","rule":"login","limits":["50/1h"]}`, "200 ", "no node knows", "POST /login")
		x.order("PUT /v1/overrides", `{"key":"`+typed+`","rule":"POST /login","limits":["50/1h"]}`, "200 ")
		remaining("POST /login", key, 48)
		remaining("all", key, 4)
		x.order("PUT /v1/reset", `{"key":"`+typed+`"}`, "200 ")
		remaining("POST /login", key, 49)
	}
	x.order("PUT /v1/overrides", `{"key":"user=42","rule":"all","limits":["50/1h"]}`, "400 ", "specify key=42", "stint top")
	x.order("PUT /v1/overrides", `{"key":"42","limits":["50/1h"]}`, "200 ")
	remaining("all", "key=42", 49)
}

func TestAResetOfDirectChecksLeavesUsersOfTheSameName(t *testing.T) {
	x := newSite(t, "attributes: { user: { header: X-User } }\nrules: { all: { key: [user], limits: 1/1h } }", "")
	x.direct(`"key":"job-1","limits":["1/1h"]`, allowedCheck)
	x.order("PUT /v1/reset", `{"key":"job-*"}`, `"key":"job-*"`, `"callers":1`, `"limits":1`)
	x.direct(`"key":"job-1","limits":["1/1h"]`, allowedCheck)
}

func TestChangesNameTheBlockThatStillDenies(t *testing.T) {
	x := newSite(t, "attributes: { user: { header: X-User } }\nrules: { all: { key: [user], limits: 1/1h } }", "")
	x.order("PUT /v1/blocks", `{"key":"user=a*"}`, "200 ")
	x.order("PUT /v1/reset", `{"key":"user=ann"}`, "still blocked by user=a*")
	x.order("PUT /v1/overrides", `{"key":"user=ann","rule":"all","limits":["9/1h"]}`, "still blocked by user=a*")
	x.order("PUT /v1/overrides", `{"key":"user=ann","limits":["9/1h"]}`, "still blocked by user=a*", "--despite-blocks")
	x.order("PUT /v1/overrides", `{"key":"user=ann","limits":["9/1h"],"despite_blocks":true}`, "200 ", "not still blocked")
}

func TestAResetAfterARestartFindsDirectChecks(t *testing.T) {
	t.Parallel()
	c := Config{Port: freeBasePort(t), Data: t.TempDir(), LeaveTimeout: time.Minute}
	x := &site{t: t, s: start(t, c), admin: "http://" + hostPort(DefaultBind, c.Port+AdminOffset)}
	x.direct(`"key":"k","limits":["1/1d"]`, allowedCheck)
	x.s.Close()
	x.s = start(t, c)
	defer x.s.Close()
	x.order("PUT /v1/reset", `{"key":"k"}`, "200 ", "a window of 1d")
	x.direct(`"key":"k","limits":["9/1h"]`, allowedCheck)
	x.order("PUT /v1/reset", `{"key":"k"}`, "200 ", "a window of 1h: add --limit")
	x.order("PUT /v1/reset", `{"key":"k"}`, "400 ", "specify those limits")
	x.direct(`"key":"k","limits":["1/1d"]`, allowedCheck)
	x.order("PUT /v1/reset", `{"key":"k","limits":["1/1d"]}`, "200 ", "not --limit")
	x.direct(`"key":"k","limits":["1/1d"]`, allowedCheck)
}

func TestAResetOfAnIdleBareValueSaysThatItWasForARule(t *testing.T) {
	x := newSite(t, "attributes: { user: { header: X-User } }\nrules: { all: { key: [user], limits: 1/1h } }", "")
	x.order("PUT /v1/reset", `{"key":"job:7"}`, "200 ", "no counter of a direct check was reset")
	x.order("PUT /v1/reset", `{"key":"user=7"}`, "200 ", "not direct check")
}

func TestABlockOfAnAddressSaysThatItMissesKeysFromCode(t *testing.T) {
	x := newBareSite(t)
	x.order("PUT /v1/blocks", `{"key":"203.0.113.8"}`, "200 ", "not limits in code")
	x.direct(`"key":"\u0001code\u001flogin\u001fkey=ann","limits":["5/1h"]`, allowedCheck)
	for _, address := range []string{"203.0.113.9", "ip=198.51.100.0/24"} {
		x.order("PUT /v1/blocks", `{"key":"`+address+`"}`, "200 ", "this block misses their requests")
	}
	x.order("PUT /v1/blocks", `{"key":"key=ann"}`, "200 ", "not limits in code")
}
