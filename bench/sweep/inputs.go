package sweep

import (
	"bufio"
	"crypto/sha256"
	"fmt"
	"io"
	"math/rand/v2"
	"os"
	"path/filepath"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bench/try"
)

// A size says how large each part of the input is.
type size struct{ rules, tableRows, callers, overrides, logLines, bodyBytes int }

var smallSize = size{rules: 10, tableRows: 10_000, callers: 1000, overrides: 20, logLines: 5000, bodyBytes: 1000}

// A Dimension is a part of the input that can grow.
type Dimension struct {
	Name string
	of   func(*size) *int
	// only names the one work that gets this part of the input, and except one that refuses so much of it. Both may be "".
	only, except string
}

// Dimensions has them all.
var Dimensions = []Dimension{
	{Name: "rules", of: func(s *size) *int { return &s.rules }},
	{Name: "table-rows", of: func(s *size) *int { return &s.tableRows }, except: "stint policy push --dry-run"},
	{Name: "callers", of: func(s *size) *int { return &s.callers }},
	{Name: "overrides", of: func(s *size) *int { return &s.overrides }},
	{Name: "log-lines", of: func(s *size) *int { return &s.logLines }, only: "stint policy replay"},
	{Name: "body-bytes", of: func(s *size) *int { return &s.bodyBytes }},
}

func (d Dimension) skips(w Work) bool {
	return (d.only != "" && w.Name != d.only) || w.Name == d.except
}

func (d Dimension) large() size {
	s := smallSize
	*d.of(&s) *= 100
	return s
}

// Sizes returns the small and the large size.
func (d Dimension) Sizes() (small, large int) {
	s, l := smallSize, d.large()
	return *d.of(&s), *d.of(&l)
}

// policyHead has plans from a table, a monthly quota, and a key in the body. Its limits deny nothing.
const policyHead = `name: api
client_ip: { trusted_proxies: [127.0.0.1] }
tables: { customers: customers.csv }
attributes:
  api_key:  { header: X-Api-Key, secret: true }
  user:     { header: X-User-Id }
  model:    { json: model }
  customer: { table: customers, by: api_key, column: customer }
  plan:     { table: customers, by: api_key, column: plan }
key: [user, ip]
exempt: [GET /stats]
rules:
  free: { when: { plan: { not: pro } }, key: [customer, ip], limits: 1000000/1h }
  pro:  { when: { plan: pro }, key: [customer], limits: [1000000/1h, 90000000/month fixed_window] }
  chat: { match: POST /api/v1/chat, key: [user+model, user], limits: 900000/1h }
`

const rulesInHead = 3

var (
	owners    = strings.Fields("account app billing build device order org project store team ticket user vendor web")
	resources = strings.Fields("alerts comments events exports files invoices keys members notes payments reports roles settings tags tasks webhooks")
)

// routeOf returns the route of the nth rule. Like those of a real API, the routes have much in common.
func routeOf(n int) (method, path string) {
	shapes := []string{"GET %s", "GET %s/{id}", "POST %s/{id}/archive", "POST %s", "GET %s/{id}/history"}
	shape, collection := shapes[n%len(shapes)], n/len(shapes)
	base := "/api/v1/" + owners[collection%len(owners)] + "s/{owner}/" + resources[collection/len(owners)]
	method, path, _ = strings.Cut(fmt.Sprintf(shape, base), " ")
	return method, path
}

// A request is one that an API's client sends.
type request struct{ method, path, user, apiKey, body string }

// nextRequest returns a request of any caller. A tenth have a body, and another tenth are for a route without a rule.
func (s size) nextRequest() request {
	caller := rand.IntN(s.callers)
	r := request{user: fmt.Sprint("u", caller), apiKey: apiKeyOf(caller % s.tableRows)}
	switch rand.IntN(10) {
	case 0:
		r.method, r.path, r.body = "POST", "/api/v1/chat", s.body()
	case 1:
		r.method, r.path = "GET", "/api/v1/"+resources[rand.IntN(len(resources))]+"/recent"
	default:
		r.method, r.path = routeOf(rand.IntN(s.rules - rulesInHead))
		r.path = strings.NewReplacer("{owner}", fmt.Sprint(caller), "{id}", fmt.Sprint(rand.IntN(1e6))).Replace(r.path)
	}
	return r
}

func (s size) body() string {
	const message = `{"role":"user","content":"Summarize the attached report, and list its \"open\" questions."},`
	return `{"messages":[` + strings.Repeat(message, s.bodyBytes/len(message)) + `{}],"model":"large"}`
}

func (r *request) headers() map[string]string {
	return map[string]string{"x-user-id": r.user, "x-api-key": r.apiKey, "content-type": "application/json"}
}

func apiKeyOf(row int) string {
	hash := sha256.Sum256(fmt.Append(nil, row))
	return fmt.Sprintf("sk_%x", hash[:16])
}

// write saves the input files in a directory.
func (s size) write(dir string) {
	try.To(os.MkdirAll(dir, 0o700))
	for name, write := range map[string]func(io.Writer){
		"api.yaml": s.writePolicy, "customers.csv": s.writeTable, "access.log": s.writeLog,
		"api.test.yaml": s.writeTests, "ratelimit.yaml": s.writeEnvoyLimits,
		"body.json": func(w io.Writer) { fmt.Fprint(w, s.body()) },
	} {
		file := try.Get(os.Create(filepath.Join(dir, name)))
		buffered := bufio.NewWriter(file)
		write(buffered)
		try.To(buffered.Flush())
		try.To(file.Close())
	}
}

func (s size) writePolicy(w io.Writer) {
	fmt.Fprint(w, policyHead)
	for n := range s.rules - rulesInHead {
		method, path := routeOf(n)
		fmt.Fprintf(w, "  route-%d: { match: \"%s %s\", limits: %d/1h }\n", n, method, path, 800_000+n)
	}
}

func (s size) writeTable(w io.Writer) {
	fmt.Fprintln(w, "api_key,customer,plan")
	for row := range s.tableRows {
		fmt.Fprintf(w, "%s,customer-%d,%s\n", apiKeyOf(row), row/2, []string{"free", "pro"}[row/2%2])
	}
}

func (s size) writeLog(w io.Writer) {
	at := time.Date(2026, time.March, 2, 9, 0, 0, 0, time.UTC)
	for range s.logLines {
		at = at.Add(20 * time.Millisecond)
		r, host := s.nextRequest(), rand.IntN(s.callers)
		fmt.Fprintf(w, "100.%d.%d.%d - - [%s] \"%s %s HTTP/1.1\" 200 512 \"-\" \"sdk/2.1\"\n",
			64+host>>16, host>>8&0xff, host&0xff, at.Format("02/Jan/2006:15:04:05 -0700"), r.method, r.path)
	}
}

// writeTests writes one for each route.
func (s size) writeTests(w io.Writer) {
	fmt.Fprintln(w, "headers: { X-User-Id: u1 }\ntests:")
	for n := range s.rules - rulesInHead {
		method, path := routeOf(n)
		path = strings.NewReplacer("{owner}", "1", "{id}", "2").Replace(path)
		fmt.Fprintf(w, "  route %d:\n    - { request: %s %s, times: 20, expect: { allowed: 20 } }\n", n, method, path)
	}
}

func (s size) writeEnvoyLimits(w io.Writer) {
	fmt.Fprintln(w, "domain: edge\ndescriptors:")
	for n := range s.rules {
		fmt.Fprintf(w, "  - { key: route, value: r%d, rate_limit: { unit: minute, requests_per_unit: %d } }\n", n, 100+n)
	}
}
