package server

import (
	"errors"
	"fmt"
	"net"
	"net/netip"
	"slices"
	"strconv"
	"strings"
	"syscall"
	"time"

	"github.com/stint-limiter/stint/node/internal/sys/resources"
)

// A port is a TCP listener of this node. Gossip and Config.Proxy have their own listeners.
type port struct {
	name   string // as in package resources
	bind   string
	offset int    // from Config.Port
	risk   string // what anyone can do there if no token is required; empty for the peer port
}

// ports returns the enabled ports.
func (c *Config) ports() []port {
	return slices.DeleteFunc([]port{
		{resources.Checks, c.ChecksBind, 0, "spend and refund hits of any key"},
		{resources.GRPC, c.ChecksBind, GRPCOffset, "spend and refund hits of any key over gRPC"},
		{resources.RESP, c.ChecksBind, RESPOffset, "spend hits of any key over the Redis protocol"},
		{resources.Admin, c.AdminBind, AdminOffset, "read all counters, block callers, and change limits and policies"},
		{resources.Peers, c.PeersBind, PeersOffset, ""},
	}, func(p port) bool { return !c.isOpen(p.name) })
}

// isOpen reports whether the node has a port with this name.
func (c *Config) isOpen(name string) bool {
	closed := map[string]bool{resources.GRPC: !c.GRPC, resources.RESP: !c.RESP, resources.API: c.Proxy == nil}
	return !c.NoNetwork && !closed[name]
}

// checkBinds returns an error if the node cannot listen on the addresses, or its peers could not
// reach it there. It normalizes localhost and [::1].
func (c *Config) checkBinds() error {
	c.Advertise = strings.Trim(c.Advertise, "[]")
	for _, a := range []struct {
		name  string
		value *string
	}{
		{"bind", &c.Bind}, {"checks-bind", &c.ChecksBind}, {"peers-bind", &c.PeersBind}, {"gossip-bind", &c.GossipBind}, {"admin-bind", &c.AdminBind},
	} {
		given := *a.value
		*a.value = strings.Trim(given, "[]")
		if given == "localhost" {
			*a.value = DefaultBind
		}
		if net.ParseIP(*a.value) != nil {
			continue
		}
		if host, port, err := net.SplitHostPort(given); err == nil && net.ParseIP(host) != nil {
			return configError("%s %q: want only the IP address, %s; set the port with --port %s", a.name, given, host, port)
		}
		return configError("%s %q: want an IP address, such as 127.0.0.1 or 0.0.0.0", a.name, given)
	}
	peers, gossip := net.ParseIP(c.PeersBind), net.ParseIP(c.GossipBind)
	if c.Advertise == "" && !peers.Equal(gossip) && !peers.IsUnspecified() {
		return configError("peers-bind %s: differs from --gossip-bind %s, but other nodes use one address for both ports: bind both to the same address, or set --advertise to an address that reaches both",
			c.PeersBind, c.GossipBind)
	}
	return nil
}

// listeners has the listeners of the enabled ports, by name.
type listeners map[string]net.Listener

// listenAfterPredecessor waits briefly for the ports, because the process before this one frees its files first.
func (c *Config) listenAfterPredecessor() (listeners, error) {
	if err := c.tryProxyPort(); err != nil {
		return nil, err
	}
	for began := time.Now(); ; time.Sleep(10 * pollInterval) {
		l, err := c.listen()
		if c.Data == "" || !errors.Is(err, syscall.EADDRINUSE) || time.Since(began) >= exitGrace {
			return l, err
		}
	}
}

// listen opens all ports, or none.
func (c *Config) listen() (listeners, error) {
	l := listeners{}
	for _, p := range c.ports() {
		ln, err := c.listenTCP(hostPort(p.bind, c.Port+p.offset))
		if err != nil {
			l.close()
			hint := "choose another base port with --port"
			if errors.Is(err, syscall.EADDRINUSE) {
				hint = fmt.Sprintf("port %d is this node's %s port; stop the process that uses it, often another node, or move all of this node's ports with --port", c.Port+p.offset, p.name)
			} else if errors.Is(err, syscall.EADDRNOTAVAIL) {
				hint = "this host has no such address: bind to one of its own, or to 0.0.0.0 for all; --advertise sets the address that other nodes connect to"
			}
			return nil, fmt.Errorf("listen for %s: %w (%s)", p.name, err, hint)
		}
		l[p.name] = ln
	}
	return l, nil
}

// take returns a listener, which its server must then close.
func (l listeners) take(name string) net.Listener {
	ln := l[name]
	delete(l, name)
	return ln
}

func (l listeners) close() {
	for _, ln := range l {
		ln.Close()
	}
}

// seeds returns the addresses of the members to join, with ports, without this node's own.
func (c *Config) seeds() ([]string, error) {
	own := strconv.Itoa(c.Port + GossipOffset)
	var out []string
	for _, j := range c.Join {
		if j == "" {
			continue
		}
		host, port, err := net.SplitHostPort(j)
		if err != nil { // no port, or colons that are not an IPv6 address
			host, port = strings.Trim(j, "[]"), own
			if _, bad := netip.ParseAddr(host); bad != nil && strings.Contains(host, ":") {
				return nil, configError("join %q: want HOST or HOST:GOSSIPPORT: %w", j, err)
			}
		}
		if port == own && (host == c.GossipBind || host == c.Name) {
			continue // Advertise is not compared: copied settings may have another node's
		}
		out = append(out, net.JoinHostPort(host, port))
	}
	return out, nil
}

func hostPort(host string, port int) string { return net.JoinHostPort(host, strconv.Itoa(port)) }
