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

// Newcomers that reach the others while the others do not reach them: a wrong --advertise, a
// firewall. All keys are spent before; the newcomer is asked like every node, and may grant none of
// them again.

// A hindrance is why nobody reaches a newcomer.
type hindrance struct {
	name, about string
	nodes       int // that serve; 0: three
	wall        Firewall
	// astray: it advertises an address that nobody has.
	astray bool
	port   int // that nobody reaches, as its distance from the first of the family; 0: it is all of them
	// halfway: messages reach the newcomer all the same, so it may become ready, and only has to warn.
	halfway bool
	// mute: the newcomer does not reach the others' peers' ports either, so it can only say that it
	// cannot decide.
	mute bool
}

// Ports of a family, as their distance from the first.
const peers, gossip = 1, 2

func hindrances() []hindrance {
	in := func(rules ...string) Firewall { return Firewall{In: rules} }
	return []hindrance{
		{name: "address", about: "--advertise names an address that nobody has", astray: true},
		{name: "peers", about: "its firewall drops what comes to the peers' port", wall: in("tcp dport 7071 drop"), port: peers},
		{name: "refused", about: "its firewall refuses connections to the peers' port", wall: in("tcp dport 7071 reject with tcp reset"), port: peers},
		{name: "alone", about: "the same as unreached-peers, of a cluster of one", nodes: 1, wall: in("tcp dport 7071 drop"), port: peers},
		{name: "gossip", about: "its firewall drops what comes to the gossip port", wall: in("tcp dport 7072 drop", "udp dport 7072 drop"), port: gossip},
		{name: "gossip-tcp", about: "the same for TCP alone; it may become ready", wall: in("tcp dport 7072 drop"), port: gossip, halfway: true},
		{name: "gossip-udp", about: "the same for UDP alone; it may become ready", wall: in("udp dport 7072 drop"), port: gossip, halfway: true},
		{name: "late", about: "its firewall lets in only what answers it, for 10 s", wall: in("ct state established,related accept", "drop")},
		{
			name: "outgoing", about: "it reaches no peers' port, though the others reach its own", wall: Firewall{Out: []string{"tcp dport 7071 drop"}},
			port: peers, mute: true,
		},
	}
}

const (
	// settling is how long a newcomer may fail to answer: until it has heard of a member that decides.
	settling = 2 * time.Second
	// reached is how soon a node is ready once it can be reached.
	reached = 10 * time.Second
)

func unreached(s *Stage, h hindrance) {
	s.sleep(2 * time.Second)
	s.finish()
	host := s.row.Nodes
	try.To(s.Net.Fit(s.ctx, host, h.wall))
	at := s.Net.Hosts[host].IP
	var flags []string
	if h.astray {
		at = s.Net.Nobody()
		flags = []string{"--bind", "0.0.0.0", "--advertise", at}
	}
	port := ":" + strconv.Itoa(hostPort+h.port)
	o := outsider{says: at, cause: "unreachable", halfway: h.halfway}
	switch {
	case h.mute: // it may name any of the others
		o.says, o.cause = port, ""
		s.row.Bounds.Unjudged = true
	case h.port != 0:
		o.says += port
	}
	n := try.Get(s.cluster.Add(flags...))
	try.To(n.Listening(s.ctx, n.Checks()))
	s.Load.Up(n.Name, n.Checks())
	s.Load.Excuse(n.Name, s.Load.Now(), s.Load.Now()+settling)
	// The row is about as many keys again, which nobody has asked for yet.
	fresh := s.newKeys("fresh")
	s.Keys = append(s.Keys, fresh...)
	s.Load.Use(s.Keys)
	s.Load.Resume()
	o.Node = n
	s.outside(o, 0, s.Of(span(12, 10)))
	s.whole(n, fresh)
	try.To(s.Net.Fit(s.ctx, host, Firewall{}))
	if h.astray {
		try.To(s.Net.AddAddress(s.ctx, host, at))
	}
	s.becomesReady(n)
	s.rest(3, 2)
}

// closedLater closes the peers' port of a member that serves. What it held is decided by others
// soon, and it lets go.
func closedLater(s *Stage) {
	s.begin()
	host := (1 + s.Run) % s.row.Nodes
	n := s.cluster.Nodes[host]
	s.Step("nobody reaches " + n.Name)
	try.To(s.Net.Fit(s.ctx, host, Firewall{In: []string{"tcp dport 7071 drop"}}))
	s.outside(outsider{Node: n, says: n.Peers(), cause: "unreachable"}, reached, s.Of(span(20, 15)))
	try.To(s.Net.Fit(s.ctx, host, Firewall{}))
	s.becomesReady(n)
	s.sleep(3 * time.Second)
}

// An outsider is a node that the others do not reach, or that does not reach them.
type outsider struct {
	*proc.Node
	says  string // what its page and its log name
	cause string // the label of stint_not_ready; "" is any
	// halfway: see hindrance
	halfway bool
}

// outside looks at such a node for a while. After grace it is not ready; in the end it has said
// why: on its page, in its log and by a metric.
func (s *Stage) outside(o outsider, grace, d time.Duration) {
	from := s.Load.Now()
	ready, page := time.Duration(-1), ""
	for s.Load.Now()-from < d {
		s.sleep(100 * time.Millisecond)
		status, body, err := proc.Page(s.ctx, "http://"+o.Admin()+"/readyz")
		switch now := s.Load.Now() - from; {
		case err != nil: // a moment after the start
		case status != http.StatusOK:
			page = string(body)
		case ready < 0 && now > grace:
			ready = now
		}
	}
	s.row.failIf(!warned(o.Node, o.says), "no warning in its log names %s", o.says)
	if o.halfway {
		return
	}
	if ready >= 0 {
		s.row.fail("ready after %s, though it is cut off", seconds(ready))
		return
	}
	s.row.failIf(!strings.Contains(page, o.says), "/readyz does not name %s: %.300q", o.says, page)
	why := `stint_not_ready{cause="` + o.cause + `"}`
	s.row.failIf(o.cause != "" && try.Get(o.Metrics(s.ctx))[why] != 1, "no %s in its metrics", why)
}

// whole notes whether the nodes that serve grant the whole of some keys while another is outside:
// who is no member takes no share of a limit.
func (s *Stage) whole(outside *proc.Node, keys []*Key) {
	s.Load.Avoid(outside.Name)
	s.finish()
	by := s.Load.Now()
	s.later(func() {
		_, n := s.Load.MissedBy(keys, by)
		most := uint64(len(keys)) // a hit a key may count twice
		s.row.failIf(n > most, "%d hits of new keys were denied by nodes that serve, as if the newcomer were a member that is missing", n)
	})
	s.Load.Back(outside.Name)
	s.Load.Resume()
}

// becomesReady waits for a node that can be reached now.
func (s *Stage) becomesReady(n *proc.Node) {
	if n.Ready(s.ctx) != nil { // else it is as it was before
		if err := s.soon("ready again", s.Load.Now(), reached, func() error { return n.Ready(s.ctx) }); err != nil {
			s.Load.Avoid(n.Name) // it would be asked for the last hits, too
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
