package server

import (
	"bytes"
	"context"
	"net"
	"slices"
	"sync/atomic"

	"github.com/valyala/fasthttp"

	"github.com/stint-limiter/stint/node"
	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/regions"
	"github.com/stint-limiter/stint/node/internal/regions/charges"
	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/inspect"
	"github.com/stint-limiter/stint/transport/server/httpserver"
)

// fillRegions checks the settings for other regions. It reads no file.
func (c *Config) fillRegions() (err error) {
	c.otherRegions, err = regions.Parse(c.Region, c.Regions)
	switch {
	case err != nil:
		return configError("%w", err)
	case len(c.otherRegions) == 0:
		return nil
	case c.NoNetwork:
		return configError("regions: cannot reach other regions with NoNetwork")
	case c.TokenFile == "":
		return configError("regions: requires --token-file with a token of the role region, " +
			"so that only other regions can charge and block callers")
	case c.RegionTokenFile == "":
		return configError("regions: requires --region-token-file; create the token with: stint token regions region --out FILE")
	}
	return nil
}

// readRegions returns the settings for other regions, or nil if there are none.
func (c *Config) readRegions() (*regions.Config, error) {
	if len(c.otherRegions) == 0 {
		// It is no error, because a region may be the first of several, or the last one left.
		if c.Region != "" || c.RegionTokenFile != "" || c.RegionCA != "" {
			c.Log.Warn("the region settings have no effect, because --regions names no other region",
				"hint", "this cluster counts its limits alone; add --regions NAME=URL to join another one")
		}
		return nil, nil
	}
	credentials, err := regions.ReadCredentials(c.RegionTokenFile, c.RegionCA)
	if err != nil {
		return nil, configError("%w", err)
	}
	if c.TLSCert == "" {
		c.Log.Warn("the check port has no TLS for other regions", "hint", "set --tls-cert, unless a load balancer terminates TLS for this node")
	}
	return &regions.Config{Region: c.Region, Others: c.otherRegions, Credentials: credentials, Data: c.Data}, nil
}

// joinRegions creates the links to other regions.
func (s *Server) joinRegions() {
	if s.regionSettings == nil {
		return
	}
	c := *s.regionSettings
	c.Node, c.Manager, c.Log = s.node, s.manager, s.logger("regions")
	c.Certificate, c.FreeBytes = s.cert.ForClient, s.stateBudget.Free
	c.IsLocal = (&localRules{policies: s.policies.All}).has
	c.SharedRules = func() map[string]string { return inspect.SharedRules(s.policies.All()) }
	c.Parts = func(withFetchedRows bool) map[string]inspect.Part {
		return inspect.Parts(s.policies.All(), withFetchedRows)
	}
	c.Unshared = func() []charges.Class { return unsharedClasses(s.policies.All(), s.node) }
	c.Uncompared = func() []string { return inspect.UncomparedQuotas(s.policies.All()) }
	c.Dial = func(ctx context.Context, address string) (net.Conn, error) {
		return new(net.Dialer).DialContext(ctx, "tcp", address)
	}
	if s.c.Network != nil {
		c.Dial = s.c.Network.Dial
	}
	s.regions = regions.New(c)
	s.manager.JoinRegions(s.regions)
}

// withRegionRoutes adds the route for other regions to the check port. links may be nil.
func withRegionRoutes(links *regions.Service, c httpserver.Config) httpserver.Config {
	if links == nil {
		return c
	}
	c.Routes[regions.Path] = links.Handle
	c.Below[regions.Path] = links.Handle // pushed policies exceed the body of an ordinary route
	screen := c.Screen
	c.Screen = func(ctx *fasthttp.RequestCtx) bool {
		return !bytes.HasPrefix(ctx.Request.Header.RequestURI(), []byte(regions.Path)) && screen(ctx)
	}
	return c
}

// beforeReady fetches what a starting node needs from other regions and from its peers.
func (s *Server) beforeReady(ctx context.Context) {
	s.sides.keepYieldedBlocks()
	if s.regions != nil {
		s.regions.AwaitRecords(ctx)
	}
	s.followFormerNames()
	s.keys.Pull(ctx)
	s.startTables(ctx)
}

// regionStatus returns nil without other regions.
func (s *Server) regionStatus() *adminapi.Regions {
	if s.regions == nil {
		return nil
	}
	return s.regions.Status()
}

// regionBytes returns the memory of the queues for other regions.
func (s *Server) regionBytes() int64 {
	if s.regions == nil {
		return 0
	}
	return s.regions.Bytes()
}

func (s *Server) reloadRegions() {
	if s.regions == nil {
		return
	}
	credentials, err := regions.ReadCredentials(s.c.RegionTokenFile, s.c.RegionCA)
	if err != nil {
		s.log.Error("region credentials not reloaded", "error", err, "hint", "the previous ones stay active")
		return
	}
	s.regions.SetCredentials(credentials)
}

// unsharedClasses implements regions.Config.Unshared.
func unsharedClasses(policies []*policy.Policy, n *node.Node) (classes []charges.Class) {
	for _, l := range inspect.UnsharedLimits(policies) {
		c := charges.Class{Window: l.Window, Algorithm: l.Algorithm}
		if l.OnlyKey != "" {
			c.Key = n.HashKey([]byte(l.OnlyKey)).Key
		}
		classes = append(classes, c)
	}
	return classes
}

// localRules knows the rules with `regions: local`. It goes by their names, so it also finds the rules
// of a program that applies one of the node's policies itself.
type localRules struct {
	policies func() []*policy.Policy
	latest   atomic.Pointer[ruleSet]
}

// A ruleSet has the local rules of some policies, by policy and rule name.
type ruleSet struct {
	of    []*policy.Policy
	rules map[[2]string]bool
}

func (l *localRules) has(policyName, rule string) bool {
	active, set := l.policies(), l.latest.Load()
	if set == nil || !slices.Equal(set.of, active) {
		set = &ruleSet{active, map[[2]string]bool{}}
		for _, p := range active {
			for _, name := range inspect.LocalRules(p) {
				set.rules[[2]string{p.Name, name}] = true
			}
		}
		l.latest.Store(set)
	}
	return set.rules[[2]string{policyName, rule}]
}
