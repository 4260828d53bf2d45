//go:build e2e

package gateways

import (
	"slices"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

// The YAML block of envoy-ext-proc.md.
const blockFilters = 0

// The YAML blocks of envoy-controllers-ext-proc.md.
const (
	blockPatchPolicy = iota
	blockEnvoyFilter
)

func (c envoyConfig) replaceFilter(with ...any) {
	c.manager["http_filters"] = slices.Concat(with, c.manager["http_filters"].([]any)[1:])
}

func envoyExtProc(s *setup) proc.Spec {
	c := s.envoyBootstrap()
	c.replaceFilter(parse(s.t, "filters:\n"+s.block("yaml", blockFilters))["filters"].([]any)...)
	merge(s.t, c.stint, s.advice(kit.ExtProcBreakers))
	return s.runEnvoy(c)
}

// envoyGatewayExtProc adds the values of the page's two patches to a listener.
func envoyGatewayExtProc(s *setup) proc.Spec {
	text := replace(s.t, s.block("yaml", blockPatchPolicy), "stint-peers.default.svc.cluster.local", "stint-0")
	patches := at(parse(s.t, s.withPods(text)), "spec")["jsonPatches"]
	c := parseEnvoy(s.t, testdata(s.t, "generated.yaml"))
	c.replaceFilter(at(patches, 0, "operation", "value"))
	clear(c.stint)
	merge(s.t, c.stint, toJSON(s.t, at(patches, 1, "operation", "value")))
	merge(s.t, at(c.route(), "route"), webSockets)
	return s.runEnvoy(c)
}

// istioExtProc adds the page's filter to a listener. Istio has a cluster for each port of a Service.
func istioExtProc(s *setup) proc.Spec {
	c := parseEnvoy(s.t, replace(s.t, testdata(s.t, "generated.yaml"), "ENDPOINTS", s.endpointsFile("grpc")))
	c.replaceFilter(at(parse(s.t, s.block("yaml", blockEnvoyFilter)), "spec", "configPatches", 0, "patch", "value"))
	c.stint["name"] = "outbound|7074||stint.default.svc.cluster.local"
	at(c.stint, "eds_cluster_config")["service_name"] = "stint"
	merge(s.t, c.manager, webSockets)
	return s.runEnvoy(c)
}
