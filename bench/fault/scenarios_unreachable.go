package fault

import (
	"net/http"
	"os"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// A new node reaches the others, but they cannot reach it, because of a wrong --advertise or a
// firewall. All keys are exhausted beforehand. The new node gets checks like any other, and must
// not admit those hits again.

// An obstacle is the reason why a new node is unreachable.
type obstacle struct {
	name, about string
	nodes       int // initial nodes; 0 means three
	firewall    Firewall
	// wrongAdvertise is true if the node advertises an address that no host has.
	wrongAdvertise bool
	port           int // offset of the blocked port from the base port; 0 means all ports
	// partial is true if messages still reach the node, so it may become ready and only has to warn.
	partial bool
	// outbound is true if the node cannot reach the others' peer ports, so it can only report that
	// it cannot decide.
	outbound bool
}

// Offsets of ports from a node's base port.
const peers, gossip = 1, 2

func obstacles() []obstacle {
	in := func(rules ...string) Firewall { return Firewall{In: rules} }
	return []obstacle{
		{name: "address", about: "--advertise names an unused address", wrongAdvertise: true},
		{name: "peers", about: "its firewall drops packets to the peer port", firewall: in("tcp dport 7071 drop"), port: peers},
		{name: "refused", about: "its firewall refuses connections to the peer port",
			firewall: in("tcp dport 7071 reject with tcp reset"), port: peers},
		{name: "alone", about: "the same as unreached-peers, of a cluster of one", nodes: 1,
			firewall: in("tcp dport 7071 drop"), port: peers},
		{name: "gossip", about: "its firewall drops packets to the gossip port",
			firewall: in("tcp dport 7072 drop", "udp dport 7072 drop"), port: gossip},
		{name: "gossip-tcp", about: "the same for TCP alone; it may become ready", firewall: in("tcp dport 7072 drop"),
			port: gossip, partial: true},
		{name: "gossip-udp", about: "the same for UDP alone; it may become ready", firewall: in("udp dport 7072 drop"),
			port: gossip, partial: true},
		{name: "late", about: "its firewall admits only established connections, for 10 s",
			firewall: in("ct state established,related accept", "drop")},
		{
			name: "outgoing", about: "it reaches no peer port, though the others reach its own",
			firewall: Firewall{Out: []string{"tcp dport 7071 drop"}},
			port:     peers, outbound: true,
		},
	}
}

const (
	// joinGrace is how long a new node may fail checks, until it learns of a member that decides.
	joinGrace = 2 * time.Second
	// readyWithin is how soon a node must be ready once it is reachable.
	readyWithin = 10 * time.Second
)

func unreached(s *Harness, h obstacle) {
	s.sleep(2 * time.Second)
	s.finish()
	host := s.row.Nodes
	try.To(s.Net.SetFirewall(s.ctx, host, h.firewall))
	at := s.Net.Hosts[host].IP
	var flags []string
	if h.wrongAdvertise {
		at = s.Net.UnusedAddress()
		flags = []string{"--bind", "0.0.0.0", "--advertise", at}
	}
	port := ":" + strconv.Itoa(hostPort+h.port)
	o := isolatedNode{mentions: at, cause: "unreachable", partial: h.partial}
	switch {
	case h.outbound: // it may name any of the others
		o.mentions, o.cause = port, ""
		s.row.Bounds.Unjudged = true
	case h.port != 0:
		o.mentions += port
	}
	n := try.Get(s.cluster.Add(flags...))
	try.To(n.Listening(s.ctx, n.Checks()))
	s.Load.Up(n.Name, n.Checks())
	s.Load.Excuse(n.Name, s.Load.Now(), s.Load.Now()+joinGrace)
	// The row also covers an equal number of unused keys.
	fresh := s.newKeys("fresh")
	s.Keys = append(s.Keys, fresh...)
	s.Load.Use(s.Keys)
	s.Load.Resume()
	o.Node = n
	s.watchIsolated(o, 0, s.Of(span(12, 10)))
	s.checkFullLimits(n, fresh)
	try.To(s.Net.SetFirewall(s.ctx, host, Firewall{}))
	if h.wrongAdvertise {
		try.To(s.Net.AddAddress(s.ctx, host, at))
	}
	s.becomesReady(n)
	s.rest(3, 2)
}

// closedLater blocks the peer port of a serving member. It must release its partitions, and the
// others must take them over soon.
func closedLater(s *Harness) {
	s.warmUp()
	host := (1 + s.Run) % s.row.Nodes
	n := s.cluster.Nodes[host]
	s.Step("nobody reaches " + n.Name)
	try.To(s.Net.SetFirewall(s.ctx, host, Firewall{In: []string{"tcp dport 7071 drop"}}))
	s.watchIsolated(isolatedNode{Node: n, mentions: n.Peers(), cause: "unreachable"}, readyWithin, s.Of(span(20, 15)))
	try.To(s.Net.SetFirewall(s.ctx, host, Firewall{}))
	s.becomesReady(n)
	s.sleep(3 * time.Second)
}

// An isolatedNode is unreachable for the others, or cannot reach them.
type isolatedNode struct {
	*proc.Node
	mentions string // what /readyz and the log must name
	cause    string // the label of stint_not_ready; "" is any
	// partial: see obstacle.
	partial bool
}

// watchIsolated polls an isolated node for d. It must not be ready after grace, and must report why
// in /readyz, in its log and in a metric.
func (s *Harness) watchIsolated(o isolatedNode, grace, d time.Duration) {
	from := s.Load.Now()
	ready, page := time.Duration(-1), ""
	for s.Load.Now()-from < d {
		s.sleep(100 * time.Millisecond)
		status, body, err := proc.Page(s.ctx, "http://"+o.Admin()+"/readyz")
		switch now := s.Load.Now() - from; {
		case err != nil: // just after the start
		case status != http.StatusOK:
			page = string(body)
		case ready < 0 && now > grace:
			ready = now
		}
	}
	s.row.failIf(!warned(o.Node, o.mentions), "no warning in its log names %s", o.mentions)
	if o.partial {
		return
	}
	if ready >= 0 {
		s.row.fail("ready after %s, though it is cut off", seconds(ready))
		return
	}
	s.row.failIf(!strings.Contains(page, o.mentions), "/readyz does not name %s: %.300q", o.mentions, page)
	why := `stint_not_ready{cause="` + o.cause + `"}`
	s.row.failIf(o.cause != "" && try.Get(o.Metrics(s.ctx))[why] != 1, "no %s in its metrics", why)
}

// checkFullLimits checks that the serving nodes admit the full limit of some keys while another
// node is isolated. A node that is not a member gets no share of a limit.
func (s *Harness) checkFullLimits(outside *proc.Node, keys []*Key) {
	s.Load.Avoid(outside.Name)
	s.finish()
	by := s.Load.Now()
	s.later(func() {
		_, n := s.Load.MissedBy(keys, by)
		most := uint64(len(keys)) // one hit per key may count twice
		s.row.failIf(n > most, "%d hits of new keys were denied by nodes that serve, "+
			"as if the newcomer were a member that is missing", n)
	})
	s.Load.Back(outside.Name)
	s.Load.Resume()
}

// becomesReady waits for a node that has just become reachable.
func (s *Harness) becomesReady(n *proc.Node) {
	if n.Ready(s.ctx) != nil { // otherwise it was ready all along
		if err := s.expectWithin("ready again", s.Load.Now(), readyWithin, func() error { return n.Ready(s.ctx) }); err != nil {
			s.Load.Avoid(n.Name) // keep it out of Finish
			return
		}
	}
	s.agree()
}

func warned(n *proc.Node, words string) bool {
	for line := range strings.Lines(string(try.Get(os.ReadFile(n.Log)))) {
		if strings.Contains(line, words) && (strings.Contains(line, `"level":"WARN"`) || strings.Contains(line, `"level":"ERROR"`)) {
			return true
		}
	}
	return false
}
