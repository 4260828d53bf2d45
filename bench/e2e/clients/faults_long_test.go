//go:build e2e && long

package clients

import "testing"

func TestFaultsInOtherLayouts(t *testing.T) {
	p := newLimiterProject(t)
	limiters, nodes := p.startEveryKind(), p.startNodes()
	for _, way := range []topology{listed, behindName, behindBalancer} {
		for _, scheme := range []string{"stint", "stints"} {
			p.runFaults(limiters, nodes, way, scheme)
		}
	}
}

func TestFaultsOfDNSForEveryKind(t *testing.T) {
	p := newLimiterProject(t)
	p.runDNSFaults(p.startEveryKind())
}
