package fault

import (
	"fmt"
	"os"
	"regexp"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// Planned membership changes. No hit may be lost and no check may fail.

func calm(s *Harness) {
	s.row.Bounds.Under = 0
	s.rest(5, 2)
}

func joinLeave(s *Harness) {
	s.rest(3, 2)
	a, b := try.Get(s.cluster.Add()), try.Get(s.cluster.Add())
	took := s.serve(a, b)
	s.row.check(took <= 5*time.Second, "ready after %s", seconds(took))
	s.agree()
	s.rest(4, 2)
	s.leave(a, b)
	s.agree()
	s.rest(3, 1)
}

func rolling(s *Harness) {
	s.restartAll(func(n *proc.Node) { s.leave(n) }, func(n *proc.Node) { s.serve(n) })
}

// restartAll restarts one node after the other. stop ends a node, and ready waits until it is back.
func (s *Harness) restartAll(stop, ready func(n *proc.Node)) {
	s.sleep(2 * time.Second)
	for i := range s.row.Nodes {
		n := s.node(i)
		stop(n)
		s.restart(n)
		ready(n)
		s.agree()
		s.rest(2, 1)
	}
}

func data(s *Harness) {
	s.row.Bounds.Unjudged = true // no node runs for a while
	s.rest(5, 3)
	s.Load.Pause()
	s.leave(s.cluster.Nodes...)
	for _, n := range s.cluster.Nodes {
		s.restart(n)
	}
	s.row.check(true, "ready again after %s", seconds(s.serve(s.cluster.Nodes...)))
	s.agree()
	s.Load.Resume()
	s.rest(3, 1)
}

// Deploys in which callers keep sending to the stopping node, as behind a load balancer that
// notices late, or never, that the node is not ready.

// probeDelay is how long after SIGTERM a load balancer that polls /readyz still sends traffic to a
// node.
const probeDelay = 2 * time.Second

func rollingLate(s *Harness) {
	s.Load.UseShortConnections()
	s.restartAll(func(n *proc.Node) {
		stopped := make(chan error, 1)
		go func() { stopped <- n.Stop(proc.StopTimeout) }()
		s.sleep(probeDelay)
		s.Load.Avoid(n.Name)
		try.To(<-stopped)
	}, func(n *proc.Node) { s.serve(n) })
}

// nginxRate limits the requests per second to nginx. Each takes three connections, whose ports
// cannot be reused immediately.
const nginxRate = 300

var nginxKeeps = regexp.MustCompile(` *keepalive .*\n`)

func rollingNginx(s *Harness) {
	s.Load.Pause() // until nginx is there
	app := try.Get(proc.FreeAddr())
	nginx, addr, err := s.group.StartNginx(s.ctx, "nginx", app, s.cluster.Checks(), func(site string) string {
		if s.Run%2 == 0 {
			site = nginxKeeps.ReplaceAllString(site, "")
		}
		return site + fmt.Sprintf("server { listen %s; location / { return 200; } }\n", app)
	})
	try.To(err)
	for _, n := range s.cluster.Nodes {
		s.Load.Avoid(n.Name)
	}
	s.Load.Up("nginx", addr).proxy = true
	s.Load.Rate(min(s.Rate, nginxRate))
	s.Load.Resume()
	err = try.Catch(func() {
		s.restartAll(func(n *proc.Node) { try.To(n.Stop(proc.StopTimeout)) }, func(n *proc.Node) {
			try.To(s.within(proc.StartTimeout, func() error { return n.Ready(s.ctx) }))
		})
	})
	// The remaining hits go directly to the nodes, because nginx spends only one at a time.
	s.Load.Pause()
	s.Load.Avoid("nginx")
	for _, n := range s.cluster.Running() {
		s.Load.Up(n.Name, n.Checks())
	}
	if log, e := os.ReadFile(nginx.Log); e == nil {
		s.row.check(true, "nginx was refused %d times, and tried another node", strings.Count(string(log), "Connection refused"))
	}
	try.To(err)
}
