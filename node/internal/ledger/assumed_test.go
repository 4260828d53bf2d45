//go:build e2e && !race

package ledger

import (
	"fmt"
	"io"
	"maps"
	"net/http"
	"slices"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/protocol/ticket/tickettest"
)

// This file tests one law at each integration: every hit is invoiced correctly, or the job names it with its reason.

// byHeader is the budget in money, whose customers are in a header as the guide prints it.
var byHeader = tariff{
	page: "ai-tokens.md", block: 1, answered: tariffs["money"].answered,
	edits: []string{"prices.csv", "prices.csv, " + customers, "[127.0.0.1]", "[192.0.2.0/24]", "by: api_key", "by: customer"},
}

// An order is a kind of request, and what the guide says of it.
type order struct {
	path, contentType, body, behavior string
	due                               int64
	// reason is what the job must say if Stint sees the response, and cannot know what is due.
	reason string
}

const (
	chatPath, asJSON = "/v1/chat/completions", "application/json"
	asForm           = "multipart/form-data; boundary=b"
	smallInForm      = "--b\r\nContent-Disposition: form-data; name=\"model\"\r\n\r\nsmall\r\n--b--\r\n"
	atSmallPrices    = 50_100*0.25 + 200*1.25
)

var orders = map[string]order{
	"priced":     {chatPath, asJSON, `{"model":"small"}`, "", atSmallPrices, ""},
	"form":       {"/v1/audio/transcriptions", asForm, smallInForm, "", atSmallPrices, ""},
	"dated":      {chatPath, asJSON, `{"model":"small-0125"}`, "", atSmallPrices, `model "small-0125" in the table prices`},
	"ambiguous":  {chatPath, asJSON, `{"model":"small","Model":"large"}`, "", atSmallPrices, "price"},
	"nameless":   {chatPath, asJSON, `{}`, "", atSmallPrices, "price"},
	"by-default": {chatPath, asJSON, `{"model":"premium"}`, "", byHeader.answered, ""},
	"uncounted":  {chatPath, asJSON, `{"model":"small"}`, "no usage", atSmallPrices, "has reported their cost"},
	"total":      {chatPath, asJSON, `{"model":"small"}`, "only a total", atSmallPrices, "lacks a count"},
	"no-input":   {chatPath, asJSON, `{"model":"small"}`, "null input", atSmallPrices, "lacks a count"},
	"derived":    {chatPath, asJSON, `{"model":"small"}`, "output and total", atSmallPrices, ""},
	"moderation": {"/v1/moderations", asJSON, `{"model":"small"}`, "no usage", 0, ""},
	"upload":     {"/v1/files", asForm, smallInForm, "no usage", 0, ""},
}

// A shopDoor is an integration in front of the provider.
type shopDoor struct {
	address      string
	seesResponse bool
}

func (b *business) proxyAddress() string { return b.nodes[0].address(ports[proxyDoor]) }

func (b *business) openDoors() map[string]shopDoor {
	n, api := b.nodes[0], http.HandlerFunc(provider)
	doors := map[string]shopDoor{"proxy": {b.proxyAddress(), true}}
	open := func(name string, seesResponse bool, application http.Handler) {
		doors[name] = shopDoor{n.address(9000 + len(doors)), seesResponse}
		b.serve(doors[name].address, application)
	}
	limited := func(checker transport.Checker) http.Handler {
		return middleware.With(middleware.Config{Checker: checker, Policies: n.Policies, Log: logOf(n.ip)})(api)
	}
	open("embedded", true, limited(n.Server))
	open("client", true, limited(b.newClient(&scenario{Nodes: len(b.nodes)}, 0)))
	open("ticket", true, tickettest.Middleware(b.poster(n), b.poster(n), api))
	open("envoy", true, b.processed(n, api))
	open("nginx", false, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		header := r.Header.Clone()
		header.Set("X-Original-Method", r.Method)
		header.Set("X-Original-URI", r.RequestURI)
		header.Set("X-Forwarded-For", operatorIP)
		response := b.send("GET", n.address(server.DefaultPort)+"/v1/auth", "", header)
		response.Body.Close()
		w.WriteHeader(response.StatusCode)
	}))
	open("check", false, http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		attributes := fields{"method": r.Method, "path": r.URL.Path, "ip": operatorIP, "customer": r.Header.Get("X-Customer")}
		if err := b.poster(n)("/v1/check", fields{"checks": []any{fields{"policy": "budget", "attributes": attributes}}}, new(any)); err != nil {
			b.t.Error(err)
		}
	}))
	return doors
}

// place starts a request, which must be allowed.
func (b *business) place(address, customer string, o order) (finish func()) {
	response := b.send("POST", address+o.path, o.body, http.Header{"X-Customer": {customer}, "X-Behavior": {o.behavior}, "Content-Type": {o.contentType}})
	if response.StatusCode/100 != 2 {
		b.t.Errorf("the request of %s has the status %d, want it allowed", customer, response.StatusCode)
	}
	return func() {
		io.Copy(io.Discard, response.Body)
		response.Body.Close()
	}
}

// linesWith returns the lines of an output that have a text.
func linesWith(output, text string) (lines string) {
	for line := range strings.Lines(output) {
		if strings.Contains(line, text) {
			lines += line
		}
	}
	return lines
}

func (b *business) expectCostWarnings() {
	response := b.send("GET", b.nodes[0].address(server.DefaultPort+server.AdminOffset)+"/readyz?verbose", "", nil)
	defer response.Body.Close()
	health, _ := io.ReadAll(response.Body)
	for _, want := range []string{"sees no response", "has found no price for"} {
		if !strings.Contains(linesWith(string(health), "ai-usage: Rule budget/spend"), want) {
			b.t.Errorf("at %v the node's health is %q, want a warning with %q", time.Now(), health, want)
		}
	}
}

func TestEveryHitIsInvoicedOrNamed(t *testing.T) {
	x := newBiller(t, 0)
	runBusiness(t, byHeader, []*biller{x}, func(b *business) {
		b.prices += "premium,,\n" // its real prices are the defaults
		ledger := map[string]order{}
		b.onDay(time.January, func() {
			doors := b.openDoors()
			for door := range doors {
				for name := range orders {
					b.subscribe(door+"-"+name, door+"-"+name)
				}
			}
			b.signUp("deployed")
			for door, at := range doors {
				for name, o := range orders {
					b.place(at.address, door+"-"+name, o)()
					if !at.seesResponse && o.due > 0 {
						o.reason = "sees no response"
					}
					ledger[door+"-"+name] = o
				}
			}
			b.place(b.proxyAddress(), "", orders["priced"])()

			time.Sleep(10 * time.Second) // until the usage is booked
			b.expectCostWarnings()

			ledger["deployed"] = order{chatPath, asJSON, prompt, "endless", 1, "has reported their cost"}
			defer b.place(b.proxyAddress(), "deployed", ledger["deployed"])()
			b.nodes[0].close()
		})
		for _, later := range []time.Duration{0, 2 * time.Hour} { // after each restart, and after the hour is summed
			b.at(time.Now().Add(later), func() {
				time.Sleep(time.Minute)
				b.expectCostWarnings()
				x.SetTime(time.Now())
				out, err := b.runJob(x)
				if err == nil {
					t.Errorf("the job succeeds although prices are missing")
				}
				if want := fmt.Sprint("no customer: ", atSmallPrices, " hits"); !strings.Contains(out, want) {
					t.Errorf("the job does not print %q", want)
				}
				for customer, o := range ledger {
					invoiced, said := x.Invoices()[inJanuary(customer)], linesWith(out, `"customer=`+customer+`"`)
					if o.reason == "" && (invoiced != o.due || said != "") {
						t.Errorf("%s is invoiced %d, and the job says %q; want %d and nothing", customer, invoiced, said, o.due)
					}
					if o.reason != "" && (invoiced != 0 || !strings.Contains(said, o.reason)) {
						t.Errorf("%s is invoiced %d, and the job says %q; want 0 and %q", customer, invoiced, said, o.reason)
					}
				}
			})
		}
	})
}

func TestACostOfTheRequestIsInvoicedOrNamed(t *testing.T) {
	const rules = `
rules:
  spend: { key: [customer], limits: 9000/1h, cost: { expr: 'double(output_price.orValue("15")) * 100' } }
  tokens: { key: [customer], limits: 9000/1h, cost: 3, outcomes: 2xx }
  pro: { key: [customer], limits: 9000/1h, cost: 3 }
`
	x := newBiller(t, 0, billEstimates)
	runBusiness(t, byHeader, []*biller{x}, func(b *business) {
		head, _, _ := strings.Cut(b.policy, "\nrules:")
		b.policy = head + rules
		b.onDay(time.January, func() {
			doors := b.openDoors()
			b.signUp(slices.Collect(maps.Keys(doors))...)
			var complaints []string
			for door, at := range doors {
				if at.seesResponse {
					b.place(at.address, door, orders["priced"])()
					b.place(at.address, door, orders["dated"])()
					b.owed[inJanuary(door)] = 125 + 4*3
					complaints = append(complaints, `1500 hits of "customer=`+door+`" under spend: there was no price for model "small-0125"`)
				}
			}
			b.place(doors["nginx"].address, "nginx", orders["priced"])()
			b.owed[inJanuary("nginx")] = 3 // under pro, which shares its check with tokens
			time.Sleep(10 * time.Second)   // until the usage is booked
			b.bill(append(complaints, `1500 hits of "customer=nginx" under spend: the request's body decides the cost`,
				`3 hits of "customer=nginx" under tokens: the rule has outcomes`)...)
		})
	})
}

func TestARuleThatAnUnseenBodyHasChosenIsNamed(t *testing.T) {
	const rules = `
rules:
  tokens: { key: [customer], match: POST /v1/chat/completions, when: { model: large }, limits: 9000/1h, cost: 15 }
  spend: { key: [customer], match: POST /v1/chat/completions, when: { model: { not: large } }, limits: 9000/1h }
  pro: { key: [customer], limits: 9000/1h }
`
	runBusiness(t, byHeader, []*biller{newBiller(t, 0)}, func(b *business) {
		head, _, _ := strings.Cut(b.policy, "\nrules:")
		b.policy = head + rules
		b.onDay(time.January, func() {
			doors := b.openDoors()
			b.signUp("proxy", "nginx")
			for door := range b.customers {
				b.place(doors[door].address, door, order{path: chatPath, contentType: asJSON, body: prompt})()
			}
			b.owed[inJanuary("proxy")] = 15 + 1
			b.owed[inJanuary("nginx")] = 1 // under pro, which shares its check with spend
			b.bill(`held back: 1 hits of "customer=nginx" under spend: the request's body decides`)
		})
	})
}
