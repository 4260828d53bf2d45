//go:build e2e && long

package soak

import (
	"crypto/x509"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/node/access"
)

const homeRegion, remoteRegion = "home", "remote"

// A regionSetup has the certificate, the tokens and the addresses that join the two regions.
type regionSetup struct {
	nodeFlags    []string // for every node, besides --region
	commandFlags []string // for stint commands
	adminToken   string
	roots        *x509.CertPool // verifies every port of the nodes
}

// newRegionSetup takes the base ports of each region's nodes.
func newRegionSetup(t *testing.T, homePorts, remotePorts []int) *regionSetup {
	authority := kit.NewCA(t, "ca")
	cert, key, err := authority.Sign("node", time.Now().Add(365*24*time.Hour))
	if err != nil {
		t.Fatal(err)
	}
	regionToken, regionLine, err := access.New("regions", access.Region)
	if err != nil {
		t.Fatal(err)
	}
	adminToken, adminLine, err := access.New("soak", access.Admin)
	if err != nil {
		t.Fatal(err)
	}
	flags := []string{
		"--tls-cert", cert, "--tls-key", key, "--region-ca", authority.CA(),
		"--token-file", kit.TempFile(t, "tokens", regionLine+"\n"+adminLine+"\n"),
		"--region-token-file", kit.TempFile(t, "region.token", regionToken),
		"--secret-file", kit.TempFile(t, "secret", "the cluster secret of both regions"),
		"--hash-key-file", kit.TempFile(t, "hash-key", "the hash key of both regions"),
	}
	for _, port := range homePorts {
		flags = append(flags, "--regions", homeRegion+"=https://"+kit.Loopback(port))
	}
	for _, port := range remotePorts {
		flags = append(flags, "--regions", remoteRegion+"=https://"+kit.Loopback(port))
	}
	return &regionSetup{
		nodeFlags:    flags,
		commandFlags: []string{"--tls-ca", authority.CA(), "--token-from", kit.TempFile(t, "admin.token", adminToken)},
		adminToken:   adminToken,
		roots:        authority.Pool(),
	}
}
