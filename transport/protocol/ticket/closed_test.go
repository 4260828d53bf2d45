package ticket

import (
	"bytes"
	"cmp"
	"encoding/json"
	"flag"
	"maps"
	"os"
	"slices"
	"strconv"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/door"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/closedroutes"
	"github.com/stint-limiter/stint/transport/policy/summary"
	"github.com/stint-limiter/stint/transport/testing/doortest"
)

var update = flag.Bool("update", false, "write "+closedFile+" anew")

const closedFile = "../../client/testdata/closed_routes.json"

// An exampleRequest is a request for /v1/begin as middleware writes it.
type exampleRequest struct {
	Method     string            `json:"method"`
	Path       string            `json:"path"`
	PathAlias  string            `json:"path_alias,omitempty"`
	Headers    map[string]string `json:"headers"`
	Peer       string            `json:"peer"`
	Attributes map[string]string `json:"attributes,omitempty"`
	Size       int               `json:"size,omitempty"`
	Form       string            `json:"form,omitempty"`
}

// requestsOf reads lines such as `POST /login host:a.test user=ann peer:10.0.0.1 alias:/api/login`. In a header
// or a body, ~ is a space. In a body, | ends a line.
func requestsOf(lines ...string) (all []exampleRequest) {
	for _, line := range lines {
		words := strings.Fields(line)
		r := exampleRequest{Method: words[0], Path: words[1], Headers: map[string]string{}, Peer: "192.0.2.1", Attributes: map[string]string{}}
		for _, word := range words[2:] {
			at := strings.IndexAny(word, ":=")
			switch name, value := word[:at], word[at+1:]; {
			case word[at] == '=':
				r.Attributes[name] = value
			case name == "peer":
				r.Peer = value
			case name == "alias":
				r.PathAlias = value
			case name == "body":
				r.Form = strings.NewReplacer("~", " ", "|", "\r\n").Replace(value)
				r.Size = cmp.Or(r.Size, len(r.Form))
			case name == "size":
				r.Size, _ = strconv.Atoi(value)
			default:
				r.Headers[name] = strings.ReplaceAll(value, "~", " ")
			}
		}
		all = append(all, r)
	}
	return all
}

// each returns a line for each word, which replaces the _ in the template.
func each(template, words string) (lines []string) {
	for word := range strings.FieldsSeq(words) {
		lines = append(lines, strings.Replace(template, "_", word, 1))
	}
	return lines
}

var exampleRequests = map[string][]exampleRequest{
	"routes": requestsOf(slices.Concat(
		each("GET _", `/ * /healthz /healthz/ /healthz/../login /healthz;x /login /login/ /LOGIN //login /./login /a/../login /%6cogin
			/login?a=/b /login;x /login#x /login%0A /login%0a%0A /logins /login/x /a/..;/login /a%2F..%2Flogin /a/%2e%2e/login /../login
			/admin /admin/ /admin/users /Admin/users /admin%2Fusers /admin\users /admin%5cusers /admin/../public /admin/help /org/repo
			/files /files/ /files/7 /files/7/8 /files/%zz /files/a%2Fb /docs /docs/ /docs/. /docs/a /raw /raw/a/b /reset/1.do /reset/.do
			/reset/1.DO /reset/help.do /caf%C3%A9 /CAF%C3%89 /static/a /static/../login /static/a;x /static/%2e%2e%2fx
			/login.json /Login.JSON/ /login.js /login.min.JS /login. /login.json/x /logins.json /admin.json /admin.css /docs.xml /HEALTHZ /healthz.json
			/static /Static/a /Files/7 /index.php /index.php/login /index.phplogin /INDEX.PHP/Login.json /admin/index.php/help /index.php/healthz
			/files/7.1 /files/7.json /login.1 /index.php/files/7 /index.html/login /index.php/admin/help /files/index.php
			http://api.test/pay http://u@api.test:80/pay?x http://other.test/pay http://api.test`),
		each("_ /login", "POST HEAD PUT post OPTIONS"),
		each("_ /login.js", "POST HEAD"),
		each("_ /files/7", "POST DELETE"),
		each("POST _ content-type:application/x-www-form-urlencoded body:_method=DELETE", "/files/7 /index.php/Files/7 /healthz /other"),
		each("POST /files/7 content-type:application/x-www-form-urlencoded body:_",
			"a=1 a=1&%5Fmethod=delete _method=PUT payment_method=DELETE"),
		each("POST /files/7 content-type:multipart/form-data;boundary=b "+
			`body:--b|Content-Disposition:~form-data;~name="_"||DELETE|--b--|`, "_method note"),
		each("POST /files/7 _ body:_method=DELETE", "x-other:1 content-type:application/json size:20000"),
		each("POST /files/7?_", "_method=DELETE _method=delete _method=PUT %5Fmethod=DELETE x=_method _method=A&_method=B&_method=C&_method=DELETE"),
		each("POST /files/7 _:DELETE", "x-http-method-override x-http-method x-method-override x-other"),
		each("GET /pay host:_", `api.test API.Test api.test:8080 api.test. api.test.:80 other.test a.shop.test a.b.shop.test shop.test
			.shop.test ashop.test api.test:1:2 x@api.test api.test:1@other.test [::1]:80`),
		[]string{"GET /files/7?_method=DELETE", "POST /healthz?_method=GET", "GET /x path=/login", "GET /login method=PUT", "GET /pay host=api.test"},
	)...),
	"root paths": requestsOf(
		"GET /api/login alias:/login", "GET /login alias:/api/login", "GET /api/other alias:/other", "GET /api/healthz alias:/healthz",
		"GET /api/org/repo alias:/org/repo", "GET /org/repo alias:/api/org/repo", "GET /api/ alias:/", "GET /api/api/x alias:/api/x",
		"GET /api/a/../login alias:/a/../login",
	),
	"callers": requestsOf(slices.Concat(
		each("GET / _", `user= user=ann user=Ann user=bot-7 user=bot plan=free plan=pro x-plan:free x-plan:pro x-plan:trial-1 x-api-key:a
			api_key=a authorization:Bearer~a authorization:Basic~a authorization:Bearer cookie:s_id=1 user-agent:kube-probe/1.30 user-agent:curl peer:10.1.2.3 peer:203.0.113.9 peer:2001:db8::1 peer:2001:db9::1
			peer:::ffff:203.0.113.9 ip=203.0.113.9 x-forwarded-for:203.0.113.9`),
		each("GET / cookie:_", "theme=dark theme=dark;s_id=1 s.id=1 S_ID=1 xs_id=1 s_idx=1 theme=s_id=1"),
		each("GET / peer:10.1.2.3 _", "x-forwarded-for:203.0.113.9 x-forwarded-for:192.0.2.7 x-plan:free x-plan:pro"),
		each("GET _", "/?format=pdf /?format=p%64f /?format=csv /?format=csv&format=pdf /?format= /login /healthz"),
	)...),
}

const exampleAttributes = `client_ip: { trusted_proxies: [10.0.0.0/8] }
attributes:
  user:    { application: true, lower: true }
  plan:    { header: X-Plan }
  agent:   { header: User-Agent }
  format:  { query: format }
  api_key: { header: X-Api-Key, secret: true }
  token:   { bearer: Authorization }
  session: { cookie: s_id }
  email:   { json: email }
`

const examplePatterns = `exempt: [/reset/help.do, /admin/help]
rules:
  public: { match: "GET /{org}/{repo}", limits: 9/1h }
  closed:
    match: ["GET,POST /login", /admin/, "DELETE /files/{id}", "/docs/{$}", "/raw/{rest...}", "/reset/{token}.do", /café, api.test/pay, "*.shop.test/"]
    limits: 9/1h
    failure_mode: deny
`

var closedExamples = []struct {
	requests, policy string
	byDefault        transport.Mode
}{
	{requests: "routes", policy: examplePatterns},
	{requests: "routes", policy: "ignore_case: true\n" + examplePatterns},
	{requests: "routes", policy: "ignore_case: false\nmethod_override: false\n" + examplePatterns},
	{requests: "routes", policy: "failure_mode: deny\nexempt: [GET /healthz, /static/, OPTIONS /]\nrules: { all: { limits: 9/1h } }"},
	{requests: "routes", policy: `rules:
  files:  { match: "/files/{id}", limits: 9/1h }
  trial:  { match: /admin/, limits: 9/1h, shadow: true }
  chat:   { match: /raw, limits: 9/1h, per: message }
  status: { match: /healthz, limits: unlimited }
  rest:   { match: otherwise, limits: 9/1h, exempt: /static/, failure_mode: deny }`},
	{requests: "routes", byDefault: transport.Deny, policy: `rules:
  all:   { limits: 9/1h, failure_mode: allow }
  login: { match: /login, limits: 9/1h }
  trial: { match: /admin/, limits: 9/1h, shadow: true }`},
	{requests: "routes", policy: `failure_mode: deny
rules:
  guess: { match: /, when: 'request.path == "/login"', limits: 9/1h }
  login: { match: /login, limits: 9/1h }`},
	{requests: "routes", policy: "rules: { all: { match: /, exempt: /healthz, limits: 9/1h, failure_mode: deny } }"},
	{requests: "routes", policy: `attributes: { user: { application: true } }
rules:
  closed: { match: [/login, /admin/, /docs, /static/, /healthz, /files/7], limits: 9/1h, failure_mode: deny }
  own:    { match: [GET /admin, /login.json, /index.php/login, /Files/7, /Static/a, "/{name}"], exempt: /Static/a, limits: 9/1h }
  post:   { match: POST /index.php/Files/7, limits: 9/1h }
  erase:  { match: "DELETE /files/{id}", limits: 9/1h }
  trial:  { match: /docs.xml, limits: 9/1h, shadow: true }
  keyed:  { match: /healthz.json, key: [user], limits: 9/1h }
  ann:    { match: /HEALTHZ, when: { user: ann }, limits: 9/1h }`},
	{requests: "root paths", policy: `rules: { a: { match: [/login, "/{org}/{repo}"], limits: 9/1h, failure_mode: deny } }`},
	{requests: "root paths", policy: `rules: { a: { match: [/api/login, "/{org}/{repo}"], limits: 9/1h, failure_mode: deny } }`},
	{requests: "root paths", policy: "exempt: [/api/healthz]\n" + `rules: { a: { match: "/{org}/{repo}", limits: 9/1h, failure_mode: deny } }`},
	{requests: "root paths", policy: "exempt: [/healthz]\nrules: { a: { limits: 9/1h, failure_mode: deny } }"},
	{requests: "callers", policy: "rules: { a: { key: [user, api_key, session, email], limits: 9/1h, failure_mode: deny } }"},
	{requests: "callers", policy: "rules: { a: { when: { plan: [free, trial*] }, limits: 9/1h, failure_mode: deny } }"},
	{requests: "callers", policy: "rules: { a: { when: { plan: { not: pro } }, limits: 9/1h, failure_mode: deny } }"},
	{requests: "callers", policy: "rules: { a: { when: { format: pdf, user: ~ }, limits: 9/1h, failure_mode: deny } }"},
	{requests: "callers", policy: `exempt: [{ ip: [203.0.113.0/24, "2001:db8::/32"] }, { user: [ann, "b*-*"] }, { agent: kube-probe/* }, { plan: pro }]
rules: { a: { limits: 9/1h, failure_mode: deny } }`},
	{requests: "callers", policy: `rules:
  pro:  { when: { plan: pro }, limits: 9/1h }
  rest: { match: otherwise, limits: 9/1h, failure_mode: deny }`},
	{requests: "callers", policy: `rules:
  known: { key: [user, api_key, token, plan], limits: 9/1h, exempt: /healthz }
  rest:  { match: otherwise, limits: 9/1h, failure_mode: deny }`},
}

// The tests of the Python and JavaScript middleware apply each description in closedFile to its requests. They must
// agree with the engine, whose answers are in the field closed.
func TestClosedRoutes(t *testing.T) {
	var examples []string
	for _, x := range closedExamples {
		text := "name: api\nkey: [ip]\n" + x.policy
		if x.requests == "callers" {
			text += "\n" + exampleAttributes
		}
		p := doortest.Policy(t, text)
		callers := callersOf([]*policy.Policy{p})
		callers.Closed = closedRoutesOf([]*policy.Policy{p}, x.byDefault)
		callers.ClosedVersion = "1"
		closed := ""
		for _, r := range exampleRequests[x.requests] {
			closed += map[bool]string{false: "0", true: "1"}[failsClosed(t, p, x.byDefault, r)]
		}
		if !strings.Contains(closed, "0") || !strings.Contains(closed, "1") {
			t.Errorf("all requests get the same answer under:\n%s", text)
		}
		examples = append(examples, jsonOf(t, map[string]any{"policy": x.policy, "requests": x.requests, "closed": closed, "callers": callers}))
	}
	var lists []string
	for _, name := range slices.Sorted(maps.Keys(exampleRequests)) {
		var lines []string
		for _, r := range exampleRequests[name] {
			lines = append(lines, jsonOf(t, r))
		}
		lists = append(lists, jsonOf(t, name)+": [\n"+strings.Join(lines, ",\n")+"\n]")
	}
	const about = `"about": "Generated by go test ./transport/protocol/ticket -run TestClosedRoutes -update. Do not edit."`
	want := []byte("{" + about + ",\n\"requests\": {\n" + strings.Join(lists, ",\n") + "},\n\"examples\": [\n" + strings.Join(examples, ",\n") + "\n]}\n")
	if *update {
		if err := os.WriteFile(closedFile, want, 0o644); err != nil {
			t.Fatal(err)
		}
	}
	if got, _ := os.ReadFile(closedFile); !bytes.Equal(got, want) {
		t.Errorf("%s is stale: run this test with -update, and then those of the packages", closedFile)
	}
}

func jsonOf(t *testing.T, value any) string {
	text, err := json.Marshal(value)
	if err != nil {
		t.Fatal(err)
	}
	return string(text)
}

// failsClosed reports whether a node that cannot decide the checks of a request would deny it.
func failsClosed(t *testing.T, p *policy.Policy, byDefault transport.Mode, example exampleRequest) bool {
	var r Request
	if err := cmp.Or(json.Unmarshal([]byte(jsonOf(t, example)), &r), r.validate()); err != nil {
		t.Fatalf("%+v is invalid: %v", example, err)
	}
	request := new(Door).requestOf(&r, []*policy.Policy{p})
	request.Body = []byte(example.Form + strings.Repeat("&", example.Size-len(example.Form)))
	plan := policy.Plan{Job: 1}
	if err := p.Plan(&request, 0, &plan); err != nil {
		t.Fatalf("cannot plan %+v: %v", example, err)
	}
	return slices.ContainsFunc(plan.Checks, func(k transport.Check) bool { return cmp.Or(k.Unavailable, byDefault) == transport.Deny })
}

func doorWith(t *testing.T, text string) (*Door, *policy.Policy) {
	policies := doortest.Policies(t, "name: api\nkey: [ip]\n"+text)
	return New(Config{Config: door.Config{Checker: doortest.New(), Policies: policies}}), policies()[0]
}

func ask(t *testing.T, d *Door, entry string) Verdict {
	r := get("/")
	r.Headers[callersEntry] = []string{entry}
	return (&cluster{t: t}).begin(d, r)
}

func TestClosedRoutesAreSentWhenTheyChange(t *testing.T) {
	d, p := doorWith(t, "rules: { login: { match: /login, limits: 9/1h, failure_mode: deny } }")
	isInShadow := false
	p.SetShadows(func(*transport.Limit) bool { return isInShadow })
	if got := ask(t, d, "1").Callers; got.Closed != nil {
		t.Errorf("middleware that has not asked for them got %+v, want no closed routes", got)
	}
	first := ask(t, d, closedPrefix).Callers
	if again := ask(t, d, closedPrefix+first.ClosedVersion).Callers; len(first.Closed) != 1 || again.Closed != nil {
		t.Errorf("two calls got %+v and %+v, want the policy only in the first", first, again)
	}
	isInShadow = true
	if got := ask(t, d, closedPrefix+first.ClosedVersion).Callers; got.Closed == nil || len(got.Closed) > 0 {
		t.Errorf("in shadow mode, the callers are %+v, want an empty list of closed routes", got)
	}
}

func TestTheVersionOfClosedRoutesDependsOnlyOnThem(t *testing.T) {
	versionOf := func(path, limit string) string {
		d, _ := doorWith(t, "rules: { login: { match: "+path+", limits: "+limit+", failure_mode: deny } }")
		return ask(t, d, closedPrefix).Callers.ClosedVersion
	}
	first, same, other := versionOf("/login", "9/1h"), versionOf("/login", "5/1h"), versionOf("/signup", "9/1h")
	if first != same || first == other {
		t.Errorf("the versions are %s, %s with another limit, and %s with another route; want only the last to differ", first, same, other)
	}
}

func TestAGuessDoesNotCloseEveryPath(t *testing.T) {
	const expression = `when: 'request.path != "/healthz"'`
	for rule, isOmitted := range map[string]bool{
		expression:                             true,
		"match: /, " + expression:              true,
		"match: [/a, GET /], " + expression:    true,
		`match: "/{rest...}", ` + expression:   true,
		"when: { kind: write }":                true,
		"match: /, when: { kind: write }":      true,
		"match: /reports/, " + expression:      false,
		`match: "/{$}", ` + expression:         false,
		"match: /a, when: { kind: write }":     false,
		"match: /, when: { format: pdf }":      false,
		"match: /, when: { ip: 192.0.2.0/24 }": false,
		"match: /, exempt: /healthz":           false,
		"match: /":                             false,
	} {
		_, p := doorWith(t, `attributes:
  format: { query: format }
  kind:   { expr: 'request.method == "POST" ? "write" : "read"' }
rules: { a: { limits: 9/1h, failure_mode: deny, `+rule+" } }")
		if got := summary.Of(p); strings.Contains(got, "fails closed, but open in Python and JavaScript") != isOmitted {
			t.Errorf("with %s, the summary is %s, want it to say that middleware leaves the rule open: %v", rule, got, isOmitted)
		}
		if got := closedroutes.Of(p, transport.Deny); (len(got.Omitted) == 1) != isOmitted || (len(got.Rules) == 1) == isOmitted {
			t.Errorf("with %s, the closed routes are %+v, want omitted to be %v", rule, got, isOmitted)
		}
	}
}

func TestMiddlewareIsWarnedOfCallersThatAnOutageDeniesInDoubt(t *testing.T) {
	const open, closed = "open: { limits: 9/1h }, ", "limits: 9/1h, failure_mode: deny"
	for rules, wantsWarning := range map[string]bool{
		open + "a: { when: { model: large }, " + closed + " }":                                              true,
		open + "a: { when: { email: a@b.test }, " + closed + " }":                                           true,
		"a: { exempt: [{ model: small }], " + closed + " }":                                                 true,
		`up: { when: 'request.path == "/up"', limits: unlimited }, a: { ` + closed + " }":                   true,
		open + "a: { key: [model], " + closed + " }":                                                        true,
		open + "a: { key: [api_key], " + closed + " }":                                                      false,
		open + "a: { match: /chat, when: { model: large }, " + closed + " }":                                false,
		open + "a: { when: { format: pdf, user: ann, ip: 10.0.0.0/8 }, " + closed + " }":                    false,
		open + "a: { when: { model: large }, limits: 9/1h }":                                                false,
		"a: { when: { model: large }, " + closed + " }, b: { " + closed + " }":                              false,
		`a: { match: /api/, when: 'request.path.endsWith(".pdf")', ` + closed + " }":                        true,
		`a: { match: /api/pdf, when: 'request.path.endsWith(".pdf")', ` + closed + " }":                     false,
		`a: { match: /api/, when: 'request.path.endsWith(".pdf")', ` + closed + " }, b: { " + closed + " }": false,
		open + "a: { match: /api/, when: { model: large }, " + closed + " }":                                true,
		open + "a: { match: /api/, " + closed + " }":                                                        false,
		"b: { key: [session], limits: 9/1h }, a: { match: otherwise, " + closed + " }":                      true,
		"b: { key: [session, ip], limits: 9/1h }, a: { match: otherwise, " + closed + " }":                  false,
		"b: { key: [token], limits: 9/1h }, a: { match: otherwise, " + closed + " }":                        false,
		"a: { exempt: /up, " + closed + " }":                                                                false,
	} {
		d, _ := doorWith(t, exampleAttributes+"  model: { json: model }\nrules: { "+rules+" }")
		first := ask(t, d, closedPrefix)
		hasWarning := slices.ContainsFunc(first.Warnings, func(w string) bool { return strings.HasPrefix(w, "the rule a of policy api fails") })
		if hasWarning != wantsWarning {
			t.Errorf("with %s, the warnings are %q, want one for the rule a: %v", rules, first.Warnings, wantsWarning)
		}
	}
}
