package server

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"net/netip"
	"strings"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/acceptqueue"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
	"github.com/stint-limiter/stint/node/internal/sys/wait"
	"github.com/stint-limiter/stint/transport/middleware"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/proxy"
)

// fillProxy sets the defaults of Config.Proxy, and returns an error if the proxy could not start.
func (c *Config) fillProxy() error {
	if c.Proxy == nil {
		return nil
	}
	if c.NoNetwork {
		return configError("listen: cannot run the reverse proxy with NoNetwork; use package transport/middleware")
	}
	own := *c.Proxy
	own.ClientCerts = c.ListenClientCA != ""
	if err := own.Fill(); err != nil {
		return configError("%w", err)
	}
	c.Proxy = &own
	return c.checkProxyPort()
}

// checkProxyPort returns an error if the proxy's port is invalid, or is one of the node's other ports.
func (c *Config) checkProxyPort() error {
	host, service, _ := net.SplitHostPort(c.Proxy.Listen) // Fill has checked the form
	number, err := net.LookupPort("tcp", service)
	if err != nil {
		return configError("listen %q: want a port up to 65535, such as :8080", c.Proxy.Listen)
	}
	if host == "localhost" {
		host = DefaultBind
	}
	own := net.ParseIP(cmp.Or(host, "::"))
	for _, p := range append(c.ports(), port{name: resources.Gossip, bind: c.GossipBind, offset: GossipOffset}) {
		other := net.ParseIP(p.bind)
		if number == c.Port+p.offset && (own.Equal(other) || own.IsUnspecified() || other.IsUnspecified()) {
			return configError("listen %q: this is the node's %s port; choose another, or move the node's ports with --port", c.Proxy.Listen, p.name)
		}
	}
	return nil
}

// tryProxyPort makes a conflict show before the node joins the cluster. The port opens much later.
func (c *Config) tryProxyPort() error {
	if c.Proxy == nil {
		return nil
	}
	l, err := c.listenForAPI()
	if err != nil {
		return err
	}
	return l.Close()
}

func (c *Config) listenForAPI() (net.Listener, error) {
	l, err := c.listenTCP(c.Proxy.Listen)
	if err != nil {
		return nil, fmt.Errorf("listen for proxy clients: %w (choose another port with --listen)", err)
	}
	return l, nil
}

// openProxy starts the proxy, whose port opens once the node can decide. Until then the node is not
// ready.
func (s *Server) openProxy() {
	if s.c.Proxy == nil {
		return
	}
	own := *s.c.Proxy
	own.Shares = proxy.Shares{
		Connections: s.budgets.Of(resources.API, resources.Connections),
		Requests:    s.budgets.Of(resources.API, resources.Requests),
		Messages:    s.budgets.Of(resources.API, resources.Messages),
		Reserve:     s.budgets.Of(resources.API, resources.Reserve),
		Buffers:     s.budgets.Of(resources.API, resources.Buffers),
	}
	if s.doors.portal != nil {
		own.Intercept = s.doors.portal.Intercept
	}
	if s.telemetry.accessLog != nil {
		own.AccessLog = s.telemetry.accessLog
	}
	s.clients.proxy = proxy.New(own, s.telemetry.instrument("proxy", middleware.Config{
		Checker:     s.outbox,
		Policies:    s.policies.OfProxy,
		Clock:       s.clock,
		FailureMode: s.c.FailureMode,
		Log:         s.logger("proxy"),
		Bodies:      s.budgets.Of(resources.API, resources.Messages),
		MaxBody:     s.c.MaxBody,
	}))
	s.node.SetOpening(true)
	s.serve("the proxy", func() error {
		if !s.canDecide() {
			return nil // the node was stopped first
		}
		l, err := s.c.listenForAPI()
		if err != nil {
			return err
		}
		s.node.SetOpening(false)
		s.c.warnOfTrust(s.policies.OfProxy(), l.Addr())
		_, names := s.policies.DefaultNames()
		s.log.Info("proxy listening", "listen", l.Addr().String(), "backends", s.c.Proxy.Backends, "policies", names)
		return s.clients.proxy.Serve(acceptqueue.Listen(l, s.cert != nil), s.cert.Settings(resources.API))
	})
}

// warnOfUnseenAttributes warns of the attributes that the proxy cannot read, or does not believe.
func (c *Config) warnOfUnseenAttributes(p *policy.Policy) {
	if header := p.Unbelieved(); header != "" {
		c.Log.Warn("untrusted header selects limits", "policy", p.Name, "header", header,
			"hint", "it cannot raise a caller's limits until the gateway that sets it is listed in client_ip.trusted_proxies")
	}
	if p.ReadsCertificate() && c.ListenClientCA == "" {
		c.Log.Warn("proxy does not ask for client certificates", "policy", p.Name,
			"hint", "the policy's certificate attributes are absent at the proxy until you set --listen-client-ca")
	}
	if names := p.ApplicationAttributes(); len(names) > 0 {
		c.Log.Warn("proxy cannot see an application's attributes", "policy", p.Name, "attributes", strings.Join(names, ","),
			"hint", "they are absent at the proxy; use the middleware, or take them from a token or a header")
	}
}

// samplePrivateAddress is an address that `private` trusts, and that no policy names by itself.
var samplePrivateAddress = netip.MustParseAddr("172.31.254.253")

// warnOfTrust warns if clients on a private network, or behind NAT, can spoof their IP address. It
// also warns if a header that selects limits has no trusted source.
func (c *Config) warnOfTrust(policies []*policy.Policy, at net.Addr) {
	tcp, ok := at.(*net.TCPAddr)
	for _, p := range policies {
		c.warnOfUnseenAttributes(p)
		if ok && !tcp.IP.IsLoopback() && p.TrustsPeer(samplePrivateAddress) {
			c.Log.Warn("policy trusts all private addresses as proxies",
				"policy", p.Name, "listen", at.String(),
				"hint", "clients on a private network can spoof their IP address; list your proxies in client_ip.trusted_proxies, or set it to [] if there are none")
		}
	}
}

// maxReadyWait is how long the proxy waits for a node that has started but is not ready. Such a
// node can decide by forwarding checks.
const maxReadyWait = 5 * time.Second

// canDecide waits until the node can decide. It returns false if the node is stopped first.
func (s *Server) canDecide() bool {
	wait.Until(s.tasks.Running, pollInterval, s.hasStarted)
	ready, cancel := context.WithTimeout(s.tasks.Running, maxReadyWait)
	defer cancel()
	wait.Until(ready, pollInterval, s.node.MayOpen)
	return s.tasks.Running.Err() == nil
}
