//go:build !race

package ledger

import (
	"bufio"
	"context"
	"encoding/json"
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"net/http"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/node/server"
	"github.com/stint-limiter/stint/transport/protocol/ticket"
)

// This file bills a quarter. Every few weeks the cluster runs for a minute: it serves long streams through a
// deploy, plans or names change, and the billing job runs. In between it is stopped, which saves simulating
// its timers.

var deployEvery = flag.Int("deploy-every", 3, "the `weeks` between the deploys of the billed quarter, from 1 to 3")

const billedPolicy = `name: %s
time_zone: Asia/Kolkata
client_ip: { trusted_proxies: [private] }
tables: { customers: customers.csv }
attributes:
  user: { header: X-User }
  plan: { table: customers, by: user, column: plan }
  day: { table: customers, by: user, column: day }
  subscription: { table: customers, by: user, column: subscription }
key: [user]
rules:
  %s:
    when: { plan: pro }
    limits: [90000000/month fixed_window, 50 concurrent max=5m]
    renews_on: day
    outcomes: { not: 5xx }
    cost: { default: 20000, answer: { expr: "response.tokens.input + response.tokens.output * (plan == 'pro' ? 2 : 3)" } }
  free:
    when: { plan: free }
    limits: 90000000/month fixed_window
    outcomes: { not: 5xx }
    cost: { default: 20000, answer: { json: usage.output_tokens } }
`

// terms are what the policy and its table say.
type terms struct {
	policy, proRule string
	plans           map[string]plan
}

type plan struct {
	isPro bool
	day   int
}

func (s *terms) files() []adminapi.PolicyFile {
	table := "user,plan,day,subscription\n"
	for user, p := range s.plans {
		name, day := "free", ""
		if p.isPro {
			name, day = "pro", fmt.Sprint(p.day)
		}
		table += fmt.Sprintf("%s,%s,%s,sub_%s\n", user, name, day, user)
	}
	return []adminapi.PolicyFile{{Name: "api.yaml", Text: fmt.Sprintf(billedPolicy, s.policy, s.proRule)}, {Name: "customers.csv", Text: table}}
}

// change applies what happens in a week.
func (s *terms) change(week int) {
	switch week {
	case 3:
		s.plans["upgrades"] = plan{true, 20}
	case 4:
		s.plans["moves"] = plan{true, 25}
	case 5:
		s.plans["downgrades"] = plan{}
	case 7:
		s.proRule = "paid"
	case 9:
		s.policy = "shop"
	case 10:
		s.plans["downgrades"], s.plans["moves"] = plan{true, 31}, plan{true, 3}
	}
}

// A billedRow is what one event of a billing system is about.
type billedRow struct {
	policy, rule, key string
	from, to          int64
}

var kolkata = time.FixedZone("", 5*3600+1800)

// rowAt returns the row of a request that began under some terms, and ended at a time.
func (s *terms) rowAt(user string, at time.Time) billedRow {
	p, row := s.plans[user], billedRow{policy: s.policy, rule: "free", key: "user=" + user}
	if p.isPro {
		row.rule = s.proRule
	}
	renewal := func(months int) int64 {
		year, month, _ := at.In(kolkata).Date()
		lastDay := time.Date(year, month+time.Month(months)+1, 0, 0, 0, 0, 0, kolkata).Day()
		return time.Date(year, month+time.Month(months), min(max(p.day, 1), lastDay), 0, 0, 0, 0, kolkata).Unix()
	}
	row.from, row.to = renewal(0), renewal(1)
	if at.Unix() < row.from {
		row.from, row.to = renewal(-1), renewal(0)
	}
	return row
}

type quarter struct {
	*cluster
	random *rand.Rand
	terms  terms

	mu     sync.Mutex // protects used and cluster.nodes
	used   map[billedRow]int64
	billed map[string]int64 // the hits by the ID of their row
	rows   map[billedRow]int64
}

func TestAQuarterIsBilledOnce(t *testing.T) {
	t.Parallel()
	data := t.TempDir()
	synctest.Test(t, func(t *testing.T) {
		q := &quarter{
			cluster: &cluster{t: t, network: simnet.New(1), nodes: make([]*node, 3), dataOf: func(name string) string { return filepath.Join(data, name) }},
			random:  rand.New(rand.NewPCG(1, 2)),
			terms: terms{"api", "pro", map[string]plan{
				"stays": {true, 15}, "upgrades": {}, "downgrades": {true, 10}, "moves": {true, 8}, "free": {},
			}},
			used: map[billedRow]int64{}, billed: map[string]int64{}, rows: map[billedRow]int64{},
		}
		time.Sleep(9 * time.Hour)
		for week := 0; week < 13; week += *deployEvery {
			q.startAll()
			if week == 0 {
				q.pushTerms()
			}
			q.serveWeek(week)
			q.bill()
			q.stop()
			time.Sleep(time.Duration(*deployEvery) * 7 * 24 * time.Hour)
		}
		for range 2 { // until the last periods have ended
			q.startAll()
			q.bill()
			q.stop()
			time.Sleep(25 * 24 * time.Hour)
		}
		for row, want := range q.used {
			if got := q.rows[row]; got != want {
				t.Errorf("%+v is billed %d hits, want %d", row, got, want)
			}
		}
		for row, got := range q.rows {
			if _, isUsed := q.used[row]; !isUsed {
				t.Errorf("%+v is billed %d hits, want no such row", row, got)
			}
		}
		t.Logf("%d rows", len(q.rows))
	})
}

func (q *quarter) start(index int) {
	n := q.startNode(index)
	q.mu.Lock()
	defer q.mu.Unlock()
	q.nodes[index] = n
}

func (q *quarter) current() []*node {
	q.mu.Lock()
	defer q.mu.Unlock()
	return append([]*node{}, q.nodes...)
}

func (q *quarter) startAll() {
	for i := range q.nodes {
		q.start(i)
		time.Sleep(time.Second)
	}
	q.waitReady()
}

func (q *quarter) waitReady() {
	ctx, cancel := context.WithTimeout(context.Background(), time.Minute)
	defer cancel()
	for _, n := range q.nodes {
		if err := n.WaitReady(ctx); err != nil {
			q.t.Fatal(err)
		}
	}
}

func (q *quarter) pushTerms() { q.pushAt(q.nodes[0], q.terms.files()) }

// serveWeek lets streams run through a change of the terms and a deploy. Every second deploy stops all nodes at once.
func (q *quarter) serveWeek(week int) {
	var streams sync.WaitGroup
	begin := func() {
		now := terms{q.terms.policy, q.terms.proRule, maps.Clone(q.terms.plans)}
		for user := range now.plans {
			for i := range q.nodes {
				ticket, s := q.begin(i, user), stream{200, q.random.Int64N(900), q.random.Int64N(900), time.Duration(q.random.Int64N(40)) * time.Second}
				if q.random.IntN(5) == 0 {
					s.status = 503
				}
				streams.Go(func() { q.run(&now, user, ticket, s) })
			}
		}
	}
	begin()
	for since := range *deployEvery {
		q.terms.change(week - since)
	}
	q.pushTerms()
	begin()
	if week%2 == 1 {
		q.stop()
		q.startAll()
	} else {
		for i, n := range q.current() {
			n.close()
			q.start(i)
			q.waitReady()
		}
	}
	streams.Wait()
}

func (q *quarter) begin(index int, user string) string {
	var out struct{ Verdicts []ticket.Verdict }
	request := ticket.Request{Method: http.MethodPost, Path: "/v1/messages", Peer: "10.0.0.1", Headers: ticket.Headers{"X-User": {user}}}
	err := q.poster(q.nodes[index])(ticket.BeginPath, fields{"requests": []any{request}}, &out)
	if err != nil || out.Verdicts[0].Ticket == "" {
		q.t.Fatalf("begin for %s = %+v, %v; want a ticket", user, out, err)
	}
	return out.Verdicts[0].Ticket
}

type stream struct {
	status        int
	input, output int64
	lasts         time.Duration
}

// run reports the body of a response in two parts, which split a number. Only a status of 503 comes late.
func (q *quarter) run(began *terms, user, text string, s stream) {
	body := fmt.Sprintf("data: {\"message\":{\"usage\":{\"input_tokens\":%d,\"output_tokens\":1}}}\n\n"+
		"data: {\"usage\":{\"output_tokens\":%d}}\n\n", s.input, s.output+10)
	first := len(body) - len("0}}\n\n")
	if s.status == 200 {
		q.report(ticket.Report{Ticket: text, Running: true, Status: 200, Content: ticket.Content{Body: new(body[:first])}})
	}
	time.Sleep(s.lasts)
	last := ticket.Report{Ticket: text, Status: s.status}
	if s.status == 200 {
		last.Body, last.Offset = new(body[first:]), int64(first)
	}
	q.report(last)
	hits := s.output + 10
	if began.plans[user].isPro {
		hits = s.input + 2*hits
	}
	if s.status != 200 {
		hits = 0
	}
	q.mu.Lock()
	defer q.mu.Unlock()
	q.used[began.rowAt(user, time.Now())] += hits
}

// report tries each node in turn for a minute, as middleware does.
func (q *quarter) report(r ticket.Report) {
	var out struct{ Results []ticket.Result }
	for until := time.Now().Add(time.Minute); time.Now().Before(until); time.Sleep(time.Second) {
		for _, n := range q.current() {
			err := q.poster(n)(ticket.EndPath, fields{"reports": []any{r}}, &out)
			if err == nil && (out.Results[0].State == ticket.Running || out.Results[0].State == ticket.Ended) {
				return
			}
			if err == nil && out.Results[0].State != ticket.Unavailable {
				q.t.Errorf("a report at %s is %s", n.Name(), out.Results[0].State)
				return
			}
		}
	}
	q.t.Errorf("no node has taken a report: %+v", out)
}

// bill is the billing job. It sends each row that has a new ID.
func (q *quarter) bill() {
	address := q.nodes[q.random.IntN(len(q.nodes))].address(server.DefaultPort + server.AdminOffset)
	conn, err := q.network.Host(operatorIP).Dial(context.Background(), address)
	if err != nil {
		q.t.Fatal(err)
	}
	defer conn.Close()
	request, _ := http.NewRequest(http.MethodGet, "http://"+address+"/v1/usage?billing=last&columns=subscription", nil)
	request.Write(conn)
	response, err := http.ReadResponse(bufio.NewReader(conn), request)
	if err != nil {
		q.t.Fatal(err)
	}
	var report struct {
		Complete, Inexact bool
		Gaps              []struct{ ID, Reason string }
		Warnings          []any
		Periods           []struct {
			From, To time.Time
			Entries  []struct {
				ID, Policy, Rule, Key string
				Hits                  int64
				Columns               map[string]string
			}
		}
	}
	err = json.NewDecoder(response.Body).Decode(&report)
	isBeforeFirstStart := len(report.Gaps) == 1 && strings.HasPrefix(report.Gaps[0].ID, "no-history@0-")
	if err != nil || (!report.Complete && !isBeforeFirstStart) || report.Inexact || len(report.Warnings) > 0 {
		q.t.Fatalf("on %v the report is %+v, %v; want it complete and exact", time.Now(), report, err)
	}
	for _, p := range report.Periods {
		for _, e := range p.Entries {
			row := billedRow{e.Policy, e.Rule, e.Key, p.From.Unix(), p.To.Unix()}
			if want := strings.Replace(e.Key, "user=", "sub_", 1); e.Columns["subscription"] != want || e.ID == "" {
				q.t.Errorf("%+v has the ID %q and the columns %v, want the subscription %s", row, e.ID, e.Columns, want)
			}
			switch hits, isSent := q.billed[e.ID]; {
			case !isSent:
				q.billed[e.ID] = e.Hits
				q.rows[row] += e.Hits
			case hits != e.Hits:
				q.t.Errorf("the closed row %+v has changed from %d to %d hits", row, hits, e.Hits)
			}
		}
	}
}
