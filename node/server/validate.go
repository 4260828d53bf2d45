package server

import (
	"slices"
	"strings"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
	"github.com/stint-limiter/stint/node/internal/policies/policyset"
	"github.com/stint-limiter/stint/node/internal/sys/certificate"
	"github.com/stint-limiter/stint/transport"
)

// Validate checks the settings and the policy files, and returns the error that [Start] would
// return for them. It opens no port, leaves Config.Data alone, and reads no token or certificate file.
// Only one check depends on the machine: without a secret, the seeds must be on this host.
// It also returns the names of the policies in the files.
func Validate(c Config) (policyNames []string, err error) {
	isHTTPS := func(backend string) bool { return strings.HasPrefix(strings.ToLower(backend), "https://") }
	if c.Proxy != nil && slices.ContainsFunc(c.Proxy.Backends, isHTTPS) {
		withoutCA := *c.Proxy
		withoutCA.BackendCA = "" // fill would read it; without such a backend, fill rejects it first
		c.Proxy = &withoutCA
	}
	if err := c.fill(); err != nil {
		return nil, err
	}
	if err := c.validateGossip(); err != nil {
		return nil, err
	}
	if err := certificate.CheckSettings(c.TLSCert, c.TLSKey, c.TLSClientCA, c.apiClients()); err != nil {
		return nil, configError("%w", err)
	}
	noOverride := func(*transport.Check) {}
	policies, err := policyset.New(c.Policies, c.HashKey, noOverride, nil, c.Proxy != nil, c.Log, c.InlinePolicies...)
	if err != nil {
		return nil, err
	}
	policies.SetDefaults(c.DefaultPolicies)
	for _, p := range policies.OfProxy() {
		c.warnOfUnseenAttributes(p)
	}
	return policies.Names(), nil
}

func (c *Config) validateGossip() error {
	seeds, err := c.seeds()
	if err != nil || c.NoNetwork {
		return err
	}
	const anyStartID = 1
	return members.Validate(members.Config{
		Name:          c.Name,
		StartID:       anyStartID,
		BindPort:      uint16(c.Port + GossipOffset),
		AdvertiseAddr: c.Advertise,
		Seeds:         seeds,
		AllowsHost:    c.allowedPeerHosts(),
	})
}
