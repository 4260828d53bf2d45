package policy_test

import (
	"strings"
	"testing"
)

// These are the messages about rules, limits and overrides. messages_test.go has the test that runs
// them.

func TestMessagesRules(t *testing.T) {
	byID := "name: a\nclient_ip: { trusted_proxies: [private] }\nattributes: { id: { path: id } }\nkey: [ip]\nrules:\n  all: { limits: 500/1m }\n"
	runMessages(t, []messageCase{
		{"a wildcard that the pattern lacks", byID + "  x: { match: GET /items, key: [id], limits: 5/1m }\n",
			[]string{`7:15+10 rule "x": key uses {id}, but match "GET /items" has no {id}`}},
		{"a wildcard that one of the patterns lacks", byID + "  x: { match: [\"GET /items/{id}\", GET /items], key: [id, ip], limits: 5/1m }\n",
			[]string{`7:35+10 rule "x": key uses {id}, but match "GET /items" has no {id}`}},
		{"a wildcard without a pattern", byID + "  x: { key: [id], limits: 5/1m }\n",
			[]string{`7:14+2 rule "x": key uses {id}, but the rule has no pattern with {id}`}},
		{"a wildcard in a condition", byID + "  x: { match: GET /items, when: { id: 7 }, limits: 5/1m }\n",
			[]string{`7:15+10 rule "x": when uses {id}, but match "GET /items" has no {id}`}},
		{"two shared rules on one line", top + "rules:\n" + rest + "  x: { match: /a, limits: [5/1m, 9/1h], shared: true }\n  y: { match: /b, limits: 7/1h, shared: true }\n  z: { match: /c, limits: 7/2h, shared: true }\n",
			[]string{`8:3+1 shared rules "x" and "y" have the same key, window and algorithm, so they would share one counter: merge them, or change one window`}},
		{"/{a}-{b}", top + "rules:\n" + rest + "  x: { match: \"/{a}-{b}\", limits: 5/1m }\n",
			[]string{`7:17+7 match "/{a}-{b}": a segment can have only one wildcard | /{a}`}},
		{"an exemption that would grow", top + "exempt: [GET /health*, \"/{name}.png\", /files/*]\nrules:\n" + rest,
			[]string{
				`5:21+1 exempt "GET /health*": "*" is not a supported wildcard | ["GET /health", "GET /health{id}"]`,
				`5:46+1 exempt "/files/*": "*" is not a supported wildcard | "/files/{id}" matches one segment, "/files/{rest...}" the rest of the path`,
			}},
		{"{x...}/y", top + "rules:\n" + rest + "  x: { match: \"/{x...}/y\", limits: 5/1m }\n",
			[]string{`7:17+6 match "/{x...}/y": {x...} must be at the end: it matches the rest of the path`}},
		{"{}", top + "rules:\n" + rest + "  x: { match: \"/{}\", limits: 5/1m }\n",
			[]string{`7:17+2 match "/{}": a wildcard needs a name | {id}`}},
		{"{1}", top + "rules:\n" + rest + "  x: { match: \"/{1}\", limits: 5/1m }\n",
			[]string{`7:17+3 match "/{1}": wildcard "1": must contain only letters, digits and _, and not start with a digit | {id1}`}},
		{"method FOO", top + "rules:\n" + rest + "  x: { match: FOO /a, limits: 5/1m }\n",
			[]string{`7:15+3 warning: "FOO" is not a known HTTP method`}},
		{"a misspelt method", top + "rules:\n" + rest + "  x: { match: \"GET,PSOT /a\", limits: 5/1m }\n",
			[]string{`7:20+4 warning: "PSOT" is not a known HTTP method | did you mean "POST"?`}},
		{"otherwise in a list", top + "rules:\n" + rest + "  x: { match: [otherwise, GET /a], limits: 5/1m }\n",
			[]string{`7:16+9 otherwise cannot be combined with patterns: it matches the requests that no other rule matches | move it to a separate rule`}},
		{"match without a pattern", top + "rules:\n" + rest + "  x: { match: [], limits: 5/1m }\n  y: { match: , limits: 5/1m }\n",
			[]string{`7:15+1 match: the list is empty | omit match to apply the rule to every request`, `8:8+5 match has no value`}},
		{"more limits than fit into one check", "name: a\nclient_ip: { trusted_proxies: [] }\nkey: [ip]\nrules:\n" + manyRules(5, func(int) string { return sixteenLimits }),
			[]string{`4:1+5 the rules that match every request have 80 limits in total; the maximum is 64`}},
		{"more keys than a request may have", "name: a\nclient_ip: { trusted_proxies: [] }\nattributes: { a: { header: A }, b: { header: B }, c: { header: C }, d: { header: D }, e: { header: E }, f: { header: F }, g: { header: G }, h: { header: H } }\nrules:\n  r0: { key: [ip], limits: 5/1m }\n" +
			manyRules(8, func(i int) string { return "[5/1m], key: [" + string(rune('a'+i)) + "]" }),
			[]string{`4:1+5 the rules that match every request count by 9 keys: ip, a, b, c, d, e, f, g, h; the maximum is 8`}},
	})
}

const sixteenLimits = "[1/1s, 2/2s, 3/3s, 4/4s, 5/5s, 6/6s, 7/7s, 8/8s, 9/9s, 10/10s, 11/11s, 12/12s, 13/13s, 14/14s, 15/15s, 16/16s]"

func manyRules(n int, limits func(int) string) string {
	var b strings.Builder
	for i := range n {
		b.WriteString("  rule-" + strings.Repeat("x", i) + ": { limits: " + limits(i) + " }\n")
	}
	return b.String()
}

func TestMessagesLimits(t *testing.T) {
	one := func(limit string) string { return top + "rules:\n" + rest + "  x: { limits: \"" + limit + "\" }\n" }
	count := "the count must be an integer from 1 to 4294967295"
	window := "the window must be from 100ms to 366d"
	runMessages(t, []messageCase{
		{"1.5/1m", one("1.5/1m"), []string{`7:17+3 limit "1.5/1m": ` + count + " | 3/2m"}},
		{"-3/1m", one("-3/1m"), []string{`7:17+2 limit "-3/1m": ` + count}},
		{"1e3/1m", one("1e3/1m"), []string{`7:17+3 limit "1e3/1m": ` + count + " | 1000/1m"}},
		{"99999999999/1m", one("99999999999/1m"), []string{`7:17+11 limit "99999999999/1m": ` + count + ` | to limit bytes, count in MB: cost: { answer: { size: MB } }`}},
		{"5/0s", one("5/0s"), []string{`7:19+2 limit "5/0s": ` + window}},
		{"5/10ms", one("5/10ms"), []string{`7:19+4 limit "5/10ms": ` + window}},
		{"5/400d", one("5/400d"), []string{`7:19+4 limit "5/400d": ` + window}},
		{"100/day", one("100/day"), []string{`7:21+3 limit "100/day": day applies only to fixed_window | 100/1d, or "100/day fixed_window" for the UTC calendar day`}},
		{"burst with another algorithm", one("5/1m burst=9"), []string{`7:22+7 limit "5/1m burst=9": burst applies only to token_bucket | 5/1m token_bucket burst=9`}},
		{"no limit", one("off"), []string{`7:17+3 limit "off": missing "/" between count and window | limits: unlimited`}},
		{"nothing passes, beside a limit", top + "rules:\n  x: { limits: [5/1m, blocked] }\n" + rest, []string{`6:23+7 limit "blocked": missing "/" between count and window | to deny every request, use limits: blocked`}},
		{"a burst of 0", one("10/1m token_bucket burst=0"), []string{`7:42+1 limit "10/1m token_bucket burst=0": a burst of 0 denies everything`}},
		{"a blank beside the slash", one("5 / 1m"), []string{`7:17+6 limit "5 / 1m": unexpected space next to the / | 5/1m`}},
		{"a misspelt algorithm", one("10/1m slidng_window"), []string{`7:23+13 limit "10/1m slidng_window": unknown algorithm "slidng_window" | known: first_hit_window, fixed_window, sliding_window, token_bucket`}},
		{"900 per 30 minutes", one("900 per 30 minutes"), []string{`7:17+3 limit "900 per 30 minutes": missing "/" between count and window | 900/30m`}},
		{"one window twice", top + "rules:\n" + rest + "  x:\n    limits: [10/1m,\n      20/60s]\n",
			[]string{`9:7+6 10/1m and 20/1m would share one counter; the first is on line 8 | keep one of them, or give them different windows`}},
		{"requests and tokens", top + "rules:\n" + rest + "  x: { limits: [60/1m requests, 100000/1m] }\n", nil},
		{"what runs at once", one("20 concurrent max=5m"), nil},
		{"one window, two algorithms", top + "rules:\n" + rest + "  x: { limits: [10/1m, 10/1m token_bucket] }\n", nil},
		{"a map", top + "rules:\n" + rest + "  x: { limits: { rate: 5 } }\n",
			[]string{`7:16+1 limits must be written as COUNT/WINDOW, not as a map | limits: [100/1m, 1000/1h]`}},
		{"an empty list", top + "rules:\n" + rest + "  x: { limits: [] }\n",
			[]string{`7:16+1 rule "x" has an empty list of limits | limits: 100/1m`}},
		{"inside one rule", top + "rules:\n" + rest + "  x: { limits: [1000/1m, 500/1h] }\n",
			[]string{`7:17+7 warning: 1000/1m never denies before 500/1h | raise 500/1h, or remove this limit`}},
		{"a quota that the rate keeps out of reach", top + "rules:\n" + rest + "  x: { limits: [10/1m, 1000/1h] }\n",
			nil},
		{"the same key and every one of its hits", top + "rules:\n" + rest + "  global: { limits: [100/1m, 10000/1d] }\n  asset-list: { match: GET /assets, limits: 100/1m }\n  other: { match: GET /other, limits: 99/1m }\n",
			nil},
		{"alike twice", top + "rules:\n" + rest + "  a: { limits: 100/1m }\n  b: { limits: 100/1m }\n",
			nil},
		{"another key", top + "rules:\n" + rest + "  global: { key: user, limits: 100/1m }\n  b: { match: /b, limits: 200/1m }\n", nil},
		{"an override may lift the other", top + "rules:\n" + rest + "  global: { limits: 100/1m, overrides: [{ key: { ip: 192.0.2.1 }, limits: unlimited }] }\n  b: { match: /b, limits: 200/1m }\n", nil},
	})
}

func TestMessagesOverrides(t *testing.T) {
	head := strings.NewReplacer("key: [ip]", "key: [user, token, ip]", "bearer: Authorization", "cookie: sid").Replace(top) +
		"rules:\n  used: { key: [ip], limits: 5/1m }\n  x:\n    limits: [50/1m, 1000/1h, 10000/1d]\n    overrides:\n"
	runMessages(t, []messageCase{
		{"another window", head + "      - { key: { user: 42 }, limits: 500/2m }\n",
			[]string{`10:38+6 warning: override 500/2m: the rule has 1m, 1h, 1d; with another window, the override lifts all of those limits | use one of those windows, so that the other limits stay`}},
		{"another algorithm", head + "      - { key: { user: 42 }, limits: 500/1m token_bucket }\n",
			[]string{`10:38+19 warning: override 500/1m token_bucket: the rule has 1m, 1h, 1d; a different algorithm starts a new counter`}},
		{"only without a user", head + "      - { key: { ip: 203.0.113.0/24 }, limits: unlimited }\n",
			[]string{`10:11+3 warning: this override only applies to callers without user; all others are counted by that key | to exempt every request from an address, use exempt: [{ ip: … }]`}},
		{"ended", head + "      - { key: { user: 42 }, limits: 500/1m, until: 2026-06-30 }\n",
			[]string{`10:53+10 warning: this override expired on 2026-06-30`}},
		{"the last day counts", head + "      - { key: { user: 42 }, limits: 500/1m, until: 2026-11-22 }\n", nil},
		{"an instant that has passed", head + "      - { key: { user: 42 }, limits: 500/1m, until: 2026-11-22T11:00:00Z }\n",
			[]string{`10:53+20 warning: this override expired on 2026-11-22T11:00:00Z`}},
		{"no date", head + "      - { key: { user: 42 }, limits: 500/1m, until: soon }\n", []string{`10:53+4 until: "soon" is not a date | until: 2027-06-30`}},
		{"a secret in clear", head + "      - { key: { token: abcdefgh }, limits: unlimited }\n",
			[]string{`10:25+8 token is secret: use its hash (stint policy key FILE -H …)`}},
		{"a secret's hash", head + "      - { key: { token: \"sha256:5994471abb01112a\" }, limits: unlimited }\n", nil},
		{"half a hash", head + "      - { key: { token: \"sha256:5994\" }, limits: unlimited }\n",
			[]string{`10:26+11 token is secret: use its hash (stint policy key FILE -H …)`}},
		{"an address", head + "      - { key: { ip: 10.0.0.256 }, limits: unlimited }\n      - { key: { ip: 10.0.0.0/8 }, limits: unlimited }\n      - { key: { ip: \"2001:db8::1\" }, limits: unlimited }\n",
			[]string{`10:22+10 ip: "10.0.0.256" is not an address or a CIDR`}},
		{"shape", head + "      - { limits: unlimited }\n      - { key: {}, limits: 5/1m }\n      - { key: { usr: 4 } }\n      - { key: { user: 4 }, limits: none, rate: 5 }\n",
			[]string{
				`10:11+6 the override is missing key, which selects its callers | key: { user: 42 }`,
				`11:16+1 an override's key must be a map of attributes to values | key: { user: 42 }`,
				`12:11+3 the override is missing limits | limits: 1000/1m, or limits: unlimited`,
				`12:18+3 key: unknown attribute "usr" | did you mean "user"?`,
				`13:37+4 limit "none": missing "/" between count and window | limits: unlimited`,
				`13:43+4 unknown field "rate" | did you mean "limits"?`}},
		{"not a list", top + "rules:\n" + rest + "  x: { limits: 5/1m, overrides: { key: { user: 4 } } }\n",
			[]string{`7:33+1 overrides must be a list of maps with the fields: key, limits, until | - key: { user: 42 }`}},
	})
}

func TestMessagesAnswers(t *testing.T) {
	ok := top + "rules:\n" + rest
	runMessages(t, []messageCase{
		{"template without }", ok + "headers:\n  X-A: ${limit\n  X-B: \"${}\"\n",
			[]string{`8:8+7 "${" without "}" | ${limit}`, `9:9+3 "${" without "}" | a value is ${limit}, ${remaining}, …; a literal "${" is written "$${"`}},
		{"unknown values", ok + "headers:\n  X-A: a ${epoch} b ${retry}\n",
			[]string{`8:10+8 unknown value ${epoch} | did you mean "reset_unix"?`, `8:21+8 unknown value ${retry} | did you mean "retry_after"?`}},
		{"a header with a line break", ok + "headers:\n  X-A: \"a\\nb\"\n  X-B: |\n    a\n",
			[]string{`8:10+2 header "X-A": a line break is not allowed in a header`, `10:6+1 header "X-B": a line break is not allowed in a header | put the value on the same line as the name, without | or >`}},
		{"a control character", ok + "headers:\n  X-A: \"a\\x00b\"\n", []string{`8:10+4 header "X-A": a control character is not allowed in a header`}},
		{"framing", ok + "headers:\n  Content-Length: 5\ndenied:\n  headers: { transfer-encoding: chunked, Connection: close }\n",
			[]string{`8:3+14 Content-Length is managed by the HTTP server and cannot be set`, `10:14+17 transfer-encoding is managed by the HTTP server and cannot be set`, `10:42+10 Connection is managed by the HTTP server and cannot be set`}},
		{"header names", ok + "headers:\n  X-É: a\n  \"\": b\n  x-a: 1\n  X-A: 2\n  X-B:\n  X-C: ~\n",
			[]string{
				`8:5+1 header name "X-É": "É" is not allowed in a header name`,
				`9:4+1 header name "": must not be empty`,
				`11:3+3 duplicate header "X-A"; first defined on line 10`,
				`12:3+3 header "X-B" has no value | use ~ to remove a header`}},
		{"a long value", ok + "headers: { X-A: " + strings.Repeat("a", 1025) + " }\n",
			[]string{`7:17+1025 header "X-A": the value is 1025 bytes; the maximum is 1024`}},
		{"body over 8 KiB", ok + "denied:\n  body: \"" + strings.Repeat("a", 9213) + "\"\n", []string{`8:3+4 the body is 9213 bytes; the maximum is 8192`}},
		{"a body of 8 KiB", ok + "denied:\n  body: \"" + strings.Repeat("a", 8192) + "\"\n", nil},
		{"status", ok + "denied: { status: abc }\n", []string{`7:19+3 status abc: must be from 400 to 599, or a redirect: 302, 303 or 307 | 429 is the standard status`}},
		{"a comma too many", ok + "denied:\n  body: |\n    {\n      \"a\": 1,\n    }\n",
			[]string{`11:5+1 body: invalid JSON after substituting values: invalid character '}' looking for beginning of object key string | remove the trailing comma`}},
		{"a time without quotes", ok + "denied:\n  body: '{\"at\": ${reset_time}}'\n",
			[]string{`8:17+13 body: invalid JSON after substituting values: ${reset_time} is a string | quote it in JSON: "${reset_time}"`}},
		{"a structured field in JSON", ok + "denied:\n  body: '{\"at\": \"${ratelimit}\"}'\n",
			[]string{`8:18+12 body: invalid JSON after substituting values: ${ratelimit} contains quotes, so it can only be used in a header`}},
		{"a list that is never closed", ok + "denied:\n  body: '[1, 2'\n", []string{`8:15+1 body: invalid JSON after substituting values: the list that starts here is never closed`}},
		{"a string that is never closed", ok + "denied:\n  body: '{\"a'\n", []string{`8:13+1 body: invalid JSON after substituting values: the string that starts here is never closed`}},
		{"text that only begins like an object, and says so", ok + "denied:\n  headers: { Content-Type: text/x-braces }\n  body: '{ not JSON'\n", nil},
		{"JSON that is none, and says so", ok + "denied:\n  headers: { content-type: application/json }\n  body: sorry\n",
			[]string{`9:9+1 body: invalid JSON after substituting values: invalid character 's' looking for beginning of value`}},
		{"a rule's own denial", ok + "  x: { limits: 5/1m, denied: { status: 200, body: \"{\", code: 3 } }\n",
			[]string{
				`7:40+3 status 200: must be from 400 to 599, or a redirect: 302, 303 or 307 | 429 is the standard status; for gRPC clients add headers: { grpc-status: 8 }`,
				`7:53+1 body: invalid JSON after substituting values: the object that starts here is never closed`,
				`7:56+4 unknown field "code" | did you mean "status"?`}},
		{"current without count_denied", ok + "denied:\n  body: 'you made ${current}'\n", nil},
		{"current with count_denied", ok + "count_denied: true\ndenied:\n  body: 'you made ${current}'\n", nil},
	})
}

// Syntax from other tools gets a hint with the equivalent.
func TestMessagesNameTheRepair(t *testing.T) {
	runMessages(t, []messageCase{
		{"a word of YAML 1.1", top + "rules:\n" + rest + "  x: { match: /a, limits: 5/1m, shadow: off }\n", []string{`7:41+3 shadow: "off" is not true or false | false`}},
		{"a word for is", top + "rules:\n" + rest + "  x: { match: /a, limits: 5/1m, when: { user: { is: pro } } }\n", []string{`7:49+2 unknown field "is" | user: pro`}},
		{"a word for one of", top + "rules:\n" + rest + "  x: { match: /a, limits: 5/1m, when: { user: { in: [a, b] } } }\n", []string{`7:49+2 unknown field "in" | user: [a, b]`}},
		{"statuses in one text", top + "rules:\n" + rest + "  x: { match: /a, limits: 5/1m, outcomes: \"401,403\" }\n",
			[]string{`7:44+7 outcomes: "401,403" is not a status from 200 to 599 or a class from 2xx to 5xx | [401, 403]`}},
	})
}
