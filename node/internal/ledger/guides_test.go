//go:build e2e && !race

package ledger

import (
	"context"
	"crypto/sha256"
	"encoding/json"
	"fmt"
	"io"
	"maps"
	"net"
	"net/http"
	"path/filepath"
	"strings"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/protocol/ticket"
	"github.com/stint-limiter/stint/transport/protocol/wire"
	"github.com/stint-limiter/stint/transport/testing/lagotest"
)

// This file invoices a quarter with the manual's policies and its billing job. It compares Lago's invoices with a ledger.

// A tariff is a policy of the manual, and what its text says that a request costs.
type tariff struct {
	page  string
	block int
	// edits tell the policy who the customer is, where the page leaves that open.
	edits []string
	// answered is the price of a whole response, and failed that of one that the API has spoiled.
	// reserved is the estimate, or 0 if the price is known at the start.
	answered, failed, reserved int64
}

const (
	prompt     = `{"model": "large"}  `
	customers  = "customers: customers.csv"
	apiKey     = "  api_key: { header: X-Api-Key }\n"
	ofCustomer = "{ table: customers, by: api_key, column: customer }"
)

var tariffs = map[string]tariff{
	"plans": {"plans.md", 1, nil, 1, 1, 0},
	"tokens": {"ai-tokens.md", 0, []string{"key: [ip]\n", "key: [api_key]\ntables: { " + customers + " }\nattributes:\n" + apiKey},
		50_300, 0, 5 + 2000},
	"money": {"ai-tokens.md", 1, []string{"prices.csv", "prices.csv, " + customers, "attributes:\n", "attributes:\n" + apiKey, "{ header: X-Customer }", ofCustomer},
		50_100*3 + 200*15, 0, 5*3 + 100_000},
}

func printed(t *testing.T, page, language string, index int) string {
	text := manual.WithExamples(t, manual.Page(t, "docs/guides/"+page))
	return strings.TrimRight(manual.CodeBlocks(text, language)[index], "\n") + "\n"
}

type invoice = lagotest.Invoice

type subscriber struct{ key, subscription string }

// A business has customers, and its own ledger.
type business struct {
	*quarter
	tariff
	policy, prices  string
	web             *http.Client
	customers       map[string]subscriber
	owed, estimates map[invoice]int64
	billers         []*biller
}

// runBusiness calls f in simulated time.
func runBusiness(t *testing.T, prices tariff, billers []*biller, f func(*business)) {
	b := &business{tariff: prices, billers: billers, customers: map[string]subscriber{}, owed: map[invoice]int64{}, estimates: map[invoice]int64{}}
	b.policy = strings.Replace(printed(t, b.page, "yaml", b.block), "\nrules:", "\n"+printed(t, "billing.md", "yaml", 0)+"rules:", 1)
	b.policy = strings.NewReplacer(b.edits...).Replace(b.policy)
	b.prices = printed(t, "ai-tokens.md", "csv", 0)
	data := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		c := &cluster{t: t, network: simnet.New(1), nodes: make([]*node, 2), hashKey: []byte("the hash key of a simulated cluster")}
		c.dataOf = func(name string) string { return filepath.Join(data, name) }
		c.maxBody = 1024
		b.quarter = &quarter{cluster: c}
		dial := func(ctx context.Context, _, address string) (net.Conn, error) {
			return c.network.Host(operatorIP).Dial(ctx, address)
		}
		b.web = &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
		defer time.Sleep(time.Minute) // until the servers' timers have ended
		f(b)
	})
}

func TestTheGuidesInvoiceAQuarter(t *testing.T) {
	for name, tariff := range tariffs {
		t.Run(name, func(t *testing.T) {
			runBusiness(t, tariff, []*biller{newBiller(t, 0), newBiller(t, 3, billEstimates)}, (*business).runQuarter)
		})
	}
}

func (b *business) runQuarter() {
	b.onDay(time.January, func() {
		b.signUp("unlucky", "rotates", "moves", "leaves")
		b.callAll()
		for _, behavior := range []string{"overloaded", "refused", "error event", "hangs up", "breaks"} {
			b.call("unlucky", behavior, b.failed)()
		}
		b.call("unlucky", "models", b.failed)()
		b.call("unlucky", "no usage", b.failed)()
		b.estimates[b.invoiceOf("unlucky")] += b.reserved

		// The table changes and the node is deployed, under streams in the proxy and in an application.
		long, short, handedOver := b.call("unlucky", "long", b.answered), b.call("leaves", "", b.answered), b.beginInWorker("rotates", b.answered)
		b.customers["rotates"] = subscriber{"a new key", "rotates"}
		b.subscribe("moves", "moved")
		delete(b.customers, "leaves")
		b.pushTable()
		short()
		b.callAll()
		b.nodes[0].close()
		long()
		if handedOver != "" {
			b.report(ticket.Report{Ticket: handedOver, Status: 200, Content: ticket.Content{Body: new(lastEvent)}})
		}
		b.start(0)
		b.waitReady()
		b.bill()
		b.terminate("leaves", "moves")
	})
	b.onDay(time.February, func() {
		b.subscribe("moves", "moved again")
		b.terminate("moved")
		b.pushTable()
		b.callAll()
		b.bill()
		b.beginInWorker("unlucky", b.failed) // the worker is killed
		b.estimates[b.invoiceOf("unlucky")] += b.reserved
		time.Sleep(ticket.Lifetime + 5*time.Second)
		if b.reserved > 0 {
			b.bill("incomplete: ")
		} else {
			b.bill()
		}
	})
	b.onDay(time.March, func() {
		if b.reserved > 0 {
			b.acceptGap(1)
		}
		b.callAll()
		b.bill()
	})
	outage := time.Now().Add(time.Minute) // all nodes are down
	b.onDay(time.April, func() {
		age := time.Since(outage).Milliseconds()
		for _, n := range b.nodes { // the first response is lost
			body := fmt.Sprintf(`{"outages":[{"id":"a","requests":109,"first_age_ms":%d,"last_age_ms":%d},`+
				`{"id":"b","requests":1,"timeouts":1,"first_age_ms":%[1]d,"last_age_ms":%[1]d}]}`, age, age-9000)
			b.send("POST", n.address(server.DefaultPort)+wire.UndecidedPath, body, nil).Body.Close()
		}
		b.bill("no node responded")
		b.acceptGap(109)
		b.bill()
	})
}

// onDay runs the cluster on the second day of a month.
func (b *business) onDay(month time.Month, f func()) {
	b.at(time.Date(2000, month, 2, 9, 0, 0, 0, time.UTC), f)
}

func (b *business) at(when time.Time, f func()) {
	time.Sleep(time.Until(when))
	b.serve(backendAddress, http.HandlerFunc(provider))
	b.startAll()
	defer b.stop()
	time.Sleep(10 * time.Second) // until each node has heard that the other's last run has ended
	f()
}

func (b *business) pushTable() {
	table := "api_key,plan,customer,subscription\n"
	for name, c := range b.customers {
		table += fmt.Sprintf("sha256:%x,pro,%s,%s\n", sha256.Sum256([]byte(c.key)), name, c.subscription)
	}
	files := []adminapi.PolicyFile{{Name: "api.yaml", Text: b.policy}, {Name: "customers.csv", Text: table}}
	if strings.Contains(b.policy, "prices.csv") {
		files = append(files, adminapi.PolicyFile{Name: "prices.csv", Text: b.prices})
	}
	b.put(b.nodes[0], "/v1/policies", fields{"files": files})
}

// lastEvent has usage as LiteLLM reports it.
const lastEvent = `data: {"usage":{"prompt_tokens":50100,"completion_tokens":200,"total_tokens":50300,"cache_read_input_tokens":50000}}` + "\n\n"

var partialUsage = map[string]string{
	"only a total":     `"total_tokens":50300`,
	"null input":       `"prompt_tokens":null,"completion_tokens":200`,
	"output and total": `"completion_tokens":200,"total_tokens":50300`,
}

func provider(w http.ResponseWriter, r *http.Request) {
	io.Copy(io.Discard, r.Body)
	w.Header().Set("Content-Type", "text/event-stream")
	send := func(text string) {
		fmt.Fprintf(w, `data: {"choices":[{"delta":{"content":%q}}]}`+"\n\n", text)
		http.NewResponseController(w).Flush()
		time.Sleep(time.Second)
	}
	switch r.Header.Get("X-Behavior") {
	case "overloaded":
		w.WriteHeader(529)
	case "refused":
		w.WriteHeader(http.StatusTooManyRequests)
	case "error event":
		fmt.Fprint(w, `data: {"error":{"type":"overloaded_error"}}`+"\n\n")
	case "hangs up":
		panic(http.ErrAbortHandler)
	case "breaks":
		send("")
		panic(http.ErrAbortHandler)
	case "models", "no usage":
		fmt.Fprint(w, "{}")
	case "only a total", "null input", "output and total":
		send("Hello")
		fmt.Fprintf(w, "data: {\"usage\":{%s}}\n\n", partialUsage[r.Header.Get("X-Behavior")])
	case "long":
		for range 40 {
			send("more")
		}
		fmt.Fprint(w, lastEvent)
	case "endless":
		for r.Context().Err() == nil {
			send("more")
		}
	default:
		send("Hello")
		fmt.Fprint(w, lastEvent)
	}
}

func (b *business) send(method, target, body string, header http.Header) *http.Response {
	request, _ := http.NewRequest(method, "http://"+target, strings.NewReader(body))
	maps.Copy(request.Header, header)
	response, err := b.web.Do(request)
	if err != nil {
		b.t.Fatal(err)
	}
	return response
}

func (b *business) invoiceOf(customer string) invoice {
	return invoice{Subscription: b.customers[customer].subscription, Month: time.Now().UTC().Month()}
}

// call starts a request through the proxy, and enters its price in the ledger.
func (b *business) call(customer, behavior string, price int64) (finish func()) {
	b.owed[b.invoiceOf(customer)] += price
	method, path := "POST", "/v1/chat/completions"
	if behavior == "models" {
		method, path = "GET", "/v1/models"
	}
	header := http.Header{"X-Api-Key": {b.customers[customer].key}, "X-Behavior": {behavior}, "Content-Type": {"application/json"}}
	response := b.send(method, b.nodes[0].address(ports[proxyDoor])+path, prompt, header)
	return func() {
		io.Copy(io.Discard, response.Body)
		response.Body.Close()
	}
}

func (b *business) callAll() {
	for name := range b.customers {
		defer b.call(name, "", b.answered)()
	}
}

// beginInWorker is like call, for middleware. It returns the ticket, if there is one.
func (b *business) beginInWorker(customer string, price int64) string {
	b.owed[b.invoiceOf(customer)] += price
	headers := fields{"X-Api-Key": b.customers[customer].key, "Content-Type": "application/json", "Content-Length": fmt.Sprint(len(prompt))}
	request := fields{"method": "POST", "path": "/v1/chat/completions", "peer": "10.0.0.1", "headers": headers, "body": prompt}
	var out struct{ Verdicts []ticket.Verdict }
	if err := b.poster(b.nodes[0])(ticket.BeginPath, fields{"requests": []any{request}}, &out); err != nil || !out.Verdicts[0].Allowed {
		b.t.Fatalf("begin for %s = %+v, %v; want it allowed", customer, out, err)
	}
	return out.Verdicts[0].Ticket
}

// usage returns the response of /v1/usage, as one line.
func (b *business) usage(query string) []byte {
	response := b.send("GET", b.nodes[0].address(server.DefaultPort+server.AdminOffset)+"/v1/usage?"+query, "", nil)
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	if response.StatusCode != http.StatusOK {
		b.t.Fatalf("the report for %s is %s", query, text)
	}
	return text
}

// acceptGap accepts the only gap of the last billing period.
func (b *business) acceptGap(requests int64) {
	var report adminapi.History
	json.Unmarshal(b.usage("billing=last"), &report)
	gaps := report.Gaps
	if len(gaps) != 1 || gaps[0].Size.Requests != requests || gaps[0].To.Sub(gaps[0].From) > 10*time.Second {
		b.t.Fatalf("the gaps are %+v, want one of %d requests within 10 seconds", gaps, requests)
	}
	b.put(b.nodes[0], "/v1/usage/gaps", fields{"key": gaps[0].ID})
}
