package server

import (
	"fmt"
	"log/slog"
	"net"
	"net/netip"
	"os"

	"github.com/stint-limiter/stint/node/access"
	"github.com/stint-limiter/stint/node/internal/sys/certificate"
	"github.com/stint-limiter/stint/node/internal/sys/ownhost"
	"github.com/stint-limiter/stint/node/internal/sys/resources"
)

// An accessSet controls access to the ports for clients and operators.
type accessSet struct {
	tokens *access.Tokens           // nil if no token is required
	guards map[string]*access.Guard // by the port's name
	open   []openPort
}

// An openPort is a warning about a port without authentication.
type openPort struct{ text, hint string }

func (c *Config) newAccess() (*accessSet, error) {
	s := &accessSet{guards: map[string]*access.Guard{}}
	if c.TokenFile != "" {
		var err error
		s.tokens, err = access.Open(c.TokenFile)
		if err != nil {
			return nil, configError("token-file: %w", err)
		}
	}
	hosts := access.NewHosts(c.hostNames()...)
	for _, p := range c.ports() {
		if p.risk == "" {
			continue
		}
		guard := access.NewGuard(s.tokens, hosts)
		s.guards[p.name] = guard
		hasCredentials := s.tokens != nil || c.TLSClientCA != ""
		switch {
		case net.ParseIP(p.bind).IsLoopback(): // a tunnel or a proxy that leads here is the operator's own
		case p.name == resources.Admin && hasCredentials, !hasCredentials && c.refusesOtherHosts():
			guard.RestrictOtherHosts()
		case !hasCredentials:
			s.open = append(s.open, openPort{fmt.Sprintf("any host that reaches %s can %s", hostPort(p.bind, c.Port+p.offset), p.risk),
				"set --token-file on the nodes, and remove --insecure"})
		}
	}
	// The advertised address does not matter, because a wildcard bind listens on all addresses.
	isLoopback := net.ParseIP(c.PeersBind).IsLoopback() && net.ParseIP(c.GossipBind).IsLoopback()
	if c.isOpen(resources.Peers) && c.Insecure && len(c.Secret) == 0 && !isLoopback {
		text := fmt.Sprintf("any host that reaches %s and %s can join the cluster and change its counters",
			hostPort(c.PeersBind, c.Port+PeersOffset), hostPort(c.GossipBind, c.Port+GossipOffset))
		s.open = append(s.open, openPort{text, "give all nodes the same --secret-file, and remove --insecure"})
	}
	return s, nil
}

// refusesOtherHosts reports whether other hosts need the secret to join, and credentials for checks and the admin API.
func (c *Config) refusesOtherHosts() bool { return !c.Insecure && c.Network == nil }

func (c *Config) hasOnlyLocalPeers() bool { return len(c.Secret) == 0 && c.refusesOtherHosts() }

// allowedPeerHosts returns members.Config.AllowsHost.
func (c *Config) allowedPeerHosts() func(netip.Addr) bool {
	if c.hasOnlyLocalPeers() {
		return ownhost.Has
	}
	return nil
}

// openCertificate returns nil without TLS.
func (c *Config) openCertificate() (*certificate.Certificate, error) {
	cert, err := certificate.Open(c.TLSCert, c.TLSKey, c.TLSClientCA, c.apiClients(), c.Log)
	if err != nil {
		return nil, configError("%w", err)
	}
	return cert, nil
}

func (c *Config) apiClients() certificate.APIClients {
	return certificate.APIClients{CA: c.ListenClientCA, Optional: c.ListenClientCertOptional}
}

// hostNames returns the hostnames of this cluster's nodes that the settings mention.
func (c *Config) hostNames() []string {
	names := append([]string{c.Name, c.Advertise}, c.AllowedHosts...)
	if host, err := os.Hostname(); err == nil {
		names = append(names, host)
	}
	for _, j := range c.Join {
		if host, _, err := net.SplitHostPort(j); err == nil {
			j = host
		}
		names = append(names, j)
	}
	return names
}

// warn logs the ports without authentication.
func (s *accessSet) warn(log *slog.Logger) {
	for _, p := range s.open {
		log.Warn("port is open without authentication", "risk", p.text, "hint", p.hint)
	}
}

// reload reads the token file again.
func (s *accessSet) reload(log *slog.Logger) {
	if s.tokens == nil {
		return
	}
	if err := s.tokens.Reload(); err != nil {
		log.Error("token reload failed", "error", err, "hint", "the previous tokens stay active")
		return
	}
	log.Info("tokens reloaded", "tokens", s.tokens.Count())
}

// describeOpen returns a sentence for each port that other hosts can reach without a token.
func (s *accessSet) describeOpen() (sentences []string) {
	for _, p := range s.open {
		sentences = append(sentences, p.text)
	}
	return sentences
}
