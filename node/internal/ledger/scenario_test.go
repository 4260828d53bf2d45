package ledger

import (
	"fmt"
	"slices"
	"strings"
	"time"
)

// millis is a time in a scenario file.
type millis int

func (m millis) duration() time.Duration { return time.Duration(m) * time.Millisecond }

// A scenario is the input of one run.
type scenario struct {
	Nodes   int    `json:"nodes"`
	Latency millis `json:"latency,omitempty"` // the longest one-way delay
	// Steady gives every packet that delay, so that a fault can be aimed between two messages.
	Steady bool `json:"steady,omitempty"`
	// Midnight is when the day ends, after the start of the requests. 0 means never.
	Midnight     millis        `json:"midnight,omitempty"`
	Rules        []rule        `json:"rules"`
	Requests     []request     `json:"requests"`
	Events       []event       `json:"events,omitempty"`
	MessageRules []messageRule `json:"message_rules,omitempty"`
	Sockets      []socket      `json:"sockets,omitempty"`
	// Faults are of one class, at one node, and do not overlap.
	Faults     []fault `json:"faults,omitempty"`
	FailClosed bool    `json:"fail_closed,omitempty"` // failure_mode is deny
	OnSplit    string  `json:"on_split,omitempty"`
}

// A rule limits one path. Its window outlasts the run, unless it has a Delay.
type rule struct {
	Name       string `json:"name"`
	Path       string `json:"path"`
	Key        string `json:"key"` // ip, user or everyone
	Count      int    `json:"count"`
	Distinct   bool   `json:"distinct,omitempty"` // it counts users instead of hits
	Concurrent int    `json:"concurrent,omitempty"`
	Lockout    bool   `json:"lockout,omitempty"`
	Outcome    int    `json:"outcome,omitempty"` // the only status that counts; 0: all do
	NoReserve  bool   `json:"no_reserve,omitempty"`
	Estimate   int    `json:"estimate,omitempty"` // if set, the response reports the cost
	BySize     bool   `json:"by_size,omitempty"`  // a request costs the bytes of its upload
	Delay      millis `json:"delay,omitempty"`    // if set, Count is a rate per second
	Shadow     bool   `json:"shadow,omitempty"`
	// Renews makes a slot last so briefly that a stream must renew it. Otherwise a leaked slot is still
	// there for the audit.
	Renews bool `json:"renews,omitempty"`
	// OutwaitsClient stands for `on_disconnect: wait`. The backend then ignores that its client leaves the proxy.
	OutwaitsClient bool `json:"outwaits_client,omitempty"`
	// Item is set if the rule is in no policy. Its requests then go through gubernatorDoor.
	Item *item `json:"item,omitempty"`
}

// slotTime returns the max of the rule's concurrency limit.
func (r *rule) slotTime() time.Duration {
	if r.Renews {
		return 5 * time.Second
	}
	return 10 * time.Minute
}

// A door is the way in which a request meets Stint.
type door string

const (
	proxyDoor    door = ""
	embeddedDoor door = "embedded" // the Go middleware on a node
	wrappedDoor  door = "wrapped"  // the same, behind a Checker that passes only Check on
	// clientDoor is the Go middleware on the Go client. It has its own counters, so all requests of a path
	// use it, or none.
	clientDoor     door = "client"
	ticketDoor     door = "ticket"     // middleware that calls /v1/begin and /v1/end
	envoyDoor      door = "envoy"      // Envoy's ext_proc filter
	checkDoor      door = "check"      // an application that calls /v1/check with wait_ms, and cannot settle
	gubernatorDoor door = "gubernator" // an application that calls GetRateLimits
)

// isMiddleware reports whether the backend runs in the process that reports its response.
func (d door) isMiddleware() bool {
	return d == embeddedDoor || d == wrappedDoor || d == clientDoor || d == ticketDoor
}

// rulesOf returns the rules of a path.
func (s *scenario) rulesOf(path string) (rules []*rule) {
	for i := range s.Rules {
		if s.Rules[i].Path == path {
			rules = append(rules, &s.Rules[i])
		}
	}
	return rules
}

// isStubborn reports whether the backend finishes a request even if it is canceled. A stream is left out,
// because a block cancels it, and an upload, because its client may leave before it is complete.
func (s *scenario) isStubborn(q *request) bool {
	keepsSlot := slices.ContainsFunc(s.rulesOf(q.Path), func(r *rule) bool { return r.OutwaitsClient && !r.Shadow })
	return keepsSlot && q.Door == proxyDoor && q.ClientLeaves != "" && q.Stream == 0 && !q.Uploads
}

// A request is what one client sends, and how the client and the backend behave.
type request struct {
	At   millis `json:"at"`
	Node int    `json:"node"`
	Door door   `json:"door,omitempty"`
	// SignedIn makes the application supply the user to its middleware, beside a forged header.
	SignedIn bool   `json:"signed_in,omitempty"`
	Waits    millis `json:"waits,omitempty"` // the wait_ms of checkDoor
	Path     string `json:"path"`
	IP       string `json:"ip"`
	User     string `json:"user"`
	Uploads  bool   `json:"uploads,omitempty"` // it has a chunked body of uploadSize

	Status int    `json:"status"`
	Cost   int    `json:"cost,omitempty"`
	Think  millis `json:"think,omitempty"`  // before the response starts
	Stream millis `json:"stream,omitempty"` // from then until it ends

	ClientLeaves moment `json:"client_leaves,omitempty"`
	LeavesAfter  millis `json:"leaves_after,omitempty"` // with atAnyTime
	BackendFails moment `json:"backend_fails,omitempty"`
}

// An upload is longer than what nodes read of a body, so its size is settled.
const uploadSize, maxBody = 100, 32

// A moment is a point in the life of a request. The empty moment never comes.
type moment string

const (
	beforeResponse moment = "before the response" // once the backend has the request
	duringResponse moment = "during the response"
	atAnyTime      moment = "at any time"
)

// An event is something that happens beside the requests.
type event struct {
	At   millis `json:"at"`
	Verb verb   `json:"verb"`
	Node int    `json:"node,omitempty"`
	User string `json:"user,omitempty"`
	For  millis `json:"for,omitempty"`
	// Slots makes a reset free the concurrency slots too.
	Slots bool `json:"slots,omitempty"`
}

type verb string

const (
	reset       verb = "reset"
	block       verb = "block"
	push        verb = "push" // a new version of the policy, with the same rules
	backendDown verb = "backend down"
	shadow      verb = "shadow"    // of the whole policy
	unlimited   verb = "unlimited" // an override of one user
)

// keyOf returns the key by which the rule counts a request.
func (r *rule) keyOf(q *request) string {
	switch r.Key {
	case "ip":
		return "ip=" + q.IP
	case "user":
		return "user=" + q.User
	}
	return "everyone"
}

// policy returns the policy file. Each version differs in a rule that matches no request. That rule
// also makes every user a key that an operator can reset.
func (s *scenario) policy(version int) string {
	var b strings.Builder
	b.WriteString("name: ledger\nclient_ip: { trusted_proxies: [192.0.2.0/24, 198.51.100.0/24] }\nattributes: { user: { header: X-User } }\nrules:\n")
	fmt.Fprintf(&b, "  unused: { match: /unused, key: [user], limits: %d/1h }\n", version+1)
	for _, r := range s.Rules {
		if r.Item == nil {
			fmt.Fprintf(&b, "  %s: { %s }\n", r.Name, strings.Join(r.fields(s), ", "))
		}
	}
	s.writeMessageRules(&b)
	return b.String()
}

func (r *rule) fields(s *scenario) []string {
	limits := fmt.Sprintf("%d/1h", r.Count)
	if r.Distinct {
		limits += " distinct user"
	}
	if r.Delay > 0 {
		limits = fmt.Sprintf("%d/1s token_bucket", r.Count)
	}
	if r.Concurrent > 0 {
		limits += fmt.Sprintf(", %d concurrent max=%ds", r.Concurrent, r.slotTime()/time.Second)
	}
	fields := []string{"match: " + r.Path, "key: [" + r.Key + "]", "limits: [" + limits + "]"}
	add := func(applies bool, field string) {
		if applies {
			fields = append(fields, field)
		}
	}
	add(r.Lockout, "lockout: 1h")
	add(r.Outcome != 0 && !r.NoReserve, fmt.Sprintf("outcomes: %d", r.Outcome))
	add(r.NoReserve, fmt.Sprintf("outcomes: { count: %d, reserve: false }", r.Outcome))
	add(r.Estimate > 0, fmt.Sprintf("cost: { default: %d, answer: { header: X-Cost } }", r.Estimate))
	add(r.BySize, "cost: { expr: request.size }")
	add(r.Delay > 0, fmt.Sprintf("delay: %v", r.Delay.duration()))
	add(r.OutwaitsClient, "on_disconnect: wait")
	add(r.Shadow, "shadow: true")
	add(s.FailClosed, "failure_mode: deny")
	add(s.OnSplit != "", "on_split: "+s.OnSplit)
	return fields
}
