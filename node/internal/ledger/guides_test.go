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
	"net/http/httptest"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/node/admin"
	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/private/protocol/ticket"
	"github.com/stint-limiter/stint/transport/private/testing/bubble"
	"github.com/stint-limiter/stint/transport/wire"
)

// This file invoices a quarter with the manual's policies and its billing job. The nodes run in simulated time,
// which no other process can enter. So the job runs afterward, on the reports that its command would have got.

// A tariff is a policy of the manual, and what its text says that a request costs.
type tariff struct {
	page  string
	block int
	// edits tell the policy who the customer is, where the page leaves that open.
	edits []string
	// answered is the price of a whole response, and failed that of one that the API or Stint has spoiled.
	// reserved is the estimate, or 0 if the price is known at the start.
	answered, failed, reserved int64
}

const (
	prompt     = `{"model": "large"}  `
	customers  = "customers: customers.csv"
	apiKey     = "  api_key: { header: X-Api-Key, secret: true }\n"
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
	return strings.TrimRight(manual.CodeBlocks(manual.Page(t, "docs/guides/"+page), language)[index], "\n") + "\n"
}

type invoice struct {
	subscription string
	month        time.Month
}

// A billingDay is a report for the job, and what must have been invoiced once the job has run.
type billingDay struct {
	report         []byte
	isComplete     bool
	due, estimates map[invoice]int64
}

type subscriber struct{ key, subscription string }

// A business has customers, and its own ledger.
type business struct {
	*quarter
	tariff
	policy, prices  string
	web             *http.Client
	customers       map[string]subscriber
	owed, estimates map[invoice]int64
	days            []billingDay
}

func TestTheGuidesInvoiceAQuarter(t *testing.T) {
	for name, tariff := range tariffs {
		t.Run(name, func(t *testing.T) {
			b := &business{tariff: tariff, customers: map[string]subscriber{}, owed: map[invoice]int64{}, estimates: map[invoice]int64{}}
			b.policy = strings.NewReplacer(b.edits...).Replace(printed(t, b.page, "yaml", b.block))
			b.policy = strings.Replace(b.policy, "\nrules:", "\n"+printed(t, "billing.md", "yaml", 0)+"rules:", 1)
			b.prices = printed(t, "ai-tokens.md", "csv", 0)
			data := t.TempDir()
			bubble.Test(t, func(t *testing.T) {
				c := &cluster{t: t, network: simnet.New(1), nodes: make([]*node, 2), hashKey: []byte("the hash key of a simulated cluster")}
				c.dataOf = func(name string) string { return filepath.Join(data, name) }
				b.quarter = &quarter{cluster: c}
				dial := func(ctx context.Context, _, address string) (net.Conn, error) {
					return c.network.Host(operatorIP).Dial(ctx, address)
				}
				b.web = &http.Client{Transport: &http.Transport{DialContext: dial, DisableKeepAlives: true}}
				defer time.Sleep(time.Minute) // until the servers' timers have ended
				b.runQuarter()
			})
			runJob(t, b.days, false)
			runJob(t, b.days, true)
			runBesideReleasedJob(t, b.days[0])
		})
	}
}

func (b *business) runQuarter() {
	for _, name := range []string{"unlucky", "rotates", "moves", "leaves"} {
		b.customers[name] = subscriber{"key of " + name, name}
	}
	b.onDay(time.January, func() {
		b.pushTable()
		b.callAll()
		for _, behavior := range []string{"overloaded", "refused", "error event", "hangs up", "breaks"} {
			b.call("unlucky", behavior, b.failed)()
		}
		b.call("unlucky", "models", b.failed)()
		b.call("unlucky", "no usage", b.failed)()
		b.estimates[b.invoiceOf("unlucky")] += b.reserved

		// The table changes and the node is deployed, under streams in the proxy and in an application.
		cut, short, handedOver := b.call("unlucky", "endless", b.failed), b.call("leaves", "", b.answered), b.beginInWorker("rotates", b.answered)
		b.customers["rotates"] = subscriber{"a new key", "rotates"}
		b.customers["moves"] = subscriber{"key of moves", "moved"}
		delete(b.customers, "leaves")
		b.pushTable()
		short()
		b.callAll()
		b.nodes[0].close()
		cut()
		if handedOver != "" {
			b.report(ticket.Report{Ticket: handedOver, Status: 200, Content: ticket.Content{Body: new(lastEvent)}})
		}
		b.start(0)
		b.waitReady()
	})
	b.onDay(time.February, func() {
		b.askForBill()
		b.customers["moves"] = subscriber{"key of moves", "moved again"}
		b.pushTable()
		b.callAll()
		b.askForBill()
		b.beginInWorker("unlucky", b.failed) // the worker is killed
		b.estimates[b.invoiceOf("unlucky")] += b.reserved
		time.Sleep(ticket.Lifetime + 5*time.Second)
	})
	b.onDay(time.March, func() {
		if b.reserved > 0 {
			b.accept(b.askForBill("unlucky"), 1)
		}
		b.askForBill()
		b.callAll()
	})
	outage := time.Now().Add(time.Minute) // all nodes are down
	b.onDay(time.April, func() {
		age := time.Since(outage).Milliseconds()
		for _, n := range b.nodes { // the first response is lost
			body := fmt.Sprintf(`{"outages":[{"id":"a","requests":109,"first_age_ms":%d,"last_age_ms":%d},`+
				`{"id":"b","requests":1,"timeouts":1,"first_age_ms":%[1]d,"last_age_ms":%[1]d}]}`, age, age-9000)
			b.send("POST", n.address(server.DefaultPort)+wire.UndecidedPath, body, nil).Body.Close()
		}
		b.accept(b.askForBill("unlucky", "rotates", "moved again"), 109)
		b.askForBill()
	})
}

// onDay runs the cluster on the second day of a month.
func (b *business) onDay(month time.Month, f func()) {
	time.Sleep(time.Until(time.Date(2000, month, 2, 9, 0, 0, 0, time.UTC)))
	b.serve(backendAddress, http.HandlerFunc(provider))
	b.startAll()
	defer b.stop()
	f()
}

func (b *business) pushTable() {
	table := "api_key,plan,customer,subscription\n"
	for name, c := range b.customers {
		table += fmt.Sprintf("sha256:%x,pro,%s,%s\n", sha256.Sum256([]byte(c.key)), name, c.subscription)
	}
	files := []admin.PolicyFile{{Name: "api.yaml", Text: b.policy}, {Name: "customers.csv", Text: table}}
	if strings.Contains(b.policy, "prices.csv") {
		files = append(files, admin.PolicyFile{Name: "prices.csv", Text: b.prices})
	}
	b.put(b.nodes[0], "/v1/policies", fields{"files": files})
}

// lastEvent has usage as LiteLLM reports it.
const lastEvent = `data: {"usage":{"prompt_tokens":50100,"completion_tokens":200,"total_tokens":50300,"cache_read_input_tokens":50000}}` + "\n\n"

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
	return invoice{b.customers[customer].subscription, time.Now().UTC().Month()}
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

// askForBill keeps today's report for the job, which must hold back last month for some subscriptions.
func (b *business) askForBill(heldBack ...string) []admin.HistoryGap {
	response := b.send("GET", b.nodes[1].address(server.DefaultPort+server.AdminOffset)+"/v1/usage?billing=last&columns=subscription", "", nil)
	defer response.Body.Close()
	text, _ := io.ReadAll(response.Body)
	var report admin.History
	if err := json.Unmarshal(text, &report); err != nil || report.Complete != (len(heldBack) == 0) {
		b.t.Fatalf("on %v the report is %s, want gaps only for %q", time.Now(), text, heldBack)
	}
	due, last := maps.Clone(b.owed), time.Now().UTC().Month()-1
	maps.DeleteFunc(due, func(i invoice, _ int64) bool {
		return i.month > last || (i.month == last && slices.Contains(heldBack, i.subscription))
	})
	b.days = append(b.days, billingDay{text, report.Complete, due, maps.Clone(b.estimates)})
	return report.Gaps
}

func (b *business) accept(gaps []admin.HistoryGap, requests int64) {
	if len(gaps) != 1 || gaps[0].Size.Requests != requests || gaps[0].To.Sub(gaps[0].From) > 10*time.Second {
		b.t.Fatalf("the gaps are %+v, want one of %d requests within 10 seconds", gaps, requests)
	}
	b.put(b.nodes[0], "/v1/usage/gaps", fields{"key": gaps[0].ID})
}

// A lago adds up events. Like the real one, it drops a repeated ID only within one subscription.
type lago struct {
	mu       sync.Mutex
	seen     map[[2]string]bool
	invoices map[invoice]int64
}

type lagoEvent struct {
	ID           string `json:"transaction_id"`
	Subscription string `json:"external_subscription_id"`
	Code         string
	Timestamp    int64
	Properties   struct{ Hits int64 }
}

// ServeHTTP takes one event, or a batch. Lago inserts a batch in one transaction, which a duplicate rolls back.
func (l *lago) ServeHTTP(w http.ResponseWriter, r *http.Request) {
	l.mu.Lock()
	defer l.mu.Unlock()
	var body struct {
		Event  lagoEvent
		Events []lagoEvent
	}
	json.NewDecoder(r.Body).Decode(&body)
	if r.URL.Path != "/api/v1/events/batch" {
		body.Events = []lagoEvent{body.Event}
	}
	if slices.ContainsFunc(body.Events, func(e lagoEvent) bool { return l.seen[[2]string{e.Subscription, e.ID}] }) {
		http.Error(w, `{"error_details":{"transaction_id":["value_already_exist"]}}`, http.StatusUnprocessableEntity)
		return
	}
	for _, e := range body.Events {
		if e.Code != "requests" { // that rule has no price
			l.seen[[2]string{e.Subscription, e.ID}] = true
			l.invoices[invoice{e.Subscription, time.Unix(e.Timestamp, 0).UTC().Month()}] += e.Properties.Hits
		}
	}
}

func newLago() *lago { return &lago{seen: map[[2]string]bool{}, invoices: map[invoice]int64{}} }

// run runs a job on the day's report.
func (day billingDay) run(t *testing.T, script, lagoURL string) ([]byte, error) {
	const stint = `stint() { [ "$*" = "usage --billing last --column subscription --json --strict" ] && cat report && $IS_COMPLETE; }`
	job := exec.Command("sh", "-c", stint+"\n"+script)
	job.Dir = t.TempDir()
	job.Env = append(job.Environ(), "LAGO_URL="+lagoURL, fmt.Sprint("IS_COMPLETE=", day.isComplete))
	os.WriteFile(filepath.Join(job.Dir, "report"), day.report, 0o600)
	return job.CombinedOutput()
}

// runBesideReleasedJob sends a period with the jobs of both manuals. One of its customers has had two subscriptions.
func runBesideReleasedJob(t *testing.T, day billingDay) {
	released, err := os.ReadFile("testdata/billing-job-0.6.0.sh")
	if err != nil {
		t.Fatal(err)
	}
	current := printed(t, "billing.md", "sh", 0)
	for first, jobs := range map[string][]string{"released": {string(released), current}, "current": {current, string(released)}} {
		receiver := newLago()
		api := httptest.NewServer(receiver)
		t.Cleanup(api.Close)
		var after []map[invoice]int64
		for _, job := range jobs {
			if out, err := day.run(t, job, api.URL); err != nil {
				t.Fatalf("with the %s job first, a job returns %v and prints %q", first, err, out)
			}
			after = append(after, maps.Clone(receiver.invoices))
		}
		if len(after[0]) == 0 || !maps.Equal(after[0], after[1]) {
			t.Errorf("the %s job invoices %v, and the other makes that %v; want no change", first, after[0], after[1])
		}
	}
}

func runJob(t *testing.T, days []billingDay, billsEstimates bool) {
	receiver := newLago()
	api := httptest.NewServer(receiver)
	defer api.Close()
	script := strings.Replace(printed(t, "billing.md", "sh", 0), "bill_estimates=false", fmt.Sprint("bill_estimates=", billsEstimates), 1)
	for i, day := range days {
		out, err := day.run(t, script, api.URL)
		if (err == nil) != day.isComplete || strings.Contains(string(out), "held back") == day.isComplete {
			t.Errorf("run %d returns %v and prints %q, want it to hold back rows and fail: %v", i, err, out, !day.isComplete)
		}
		want := maps.Clone(day.due)
		for invoice := range want {
			if billsEstimates {
				want[invoice] += day.estimates[invoice]
			}
		}
		if !maps.Equal(receiver.invoices, want) {
			t.Fatalf("after run %d with estimates %v, the invoices are\n%v, want\n%v\nThe report is %s", i, billsEstimates, receiver.invoices, want, day.report)
		}
	}
}
