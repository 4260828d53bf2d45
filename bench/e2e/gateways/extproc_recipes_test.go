//go:build e2e

package gateways

import (
	"maps"
	"slices"

	"github.com/stint-limiter/stint/bench/proc"
)

func (c envoyConfig) replaceFilter(with ...any) {
	c.manager["http_filters"] = slices.Concat(with, c.manager["http_filters"].([]any)[1:])
}

func envoyExtProc(s *setup) proc.Spec {
	return s.runEnvoy(parseEnvoy(s.t, s.withPods(s.block("yaml", 0))))
}

// envoyGatewayExtProc adds the values of the page's patches to a listener.
func envoyGatewayExtProc(s *setup) proc.Spec {
	text := replace(s.t, s.file("envoy-gateway-ext-proc.yaml"), "stint-peers.default.svc.cluster.local", "stint-0")
	patches := at(parse(s.t, s.withPods(text)), "spec")["jsonPatches"]
	c := parseEnvoy(s.t, testdata(s.t, "generated.yaml"))
	c.replaceFilter(at(patches, 0, "operation", "value"))
	buffer := at(patches, 2, "operation")
	c.route()[buffer["path"].(string)[1:]] = buffer["value"]
	clear(c.stint)
	merge(s.t, c.stint, toJSON(s.t, at(patches, 1, "operation", "value")))
	merge(s.t, at(c.route(), "route"), webSockets)
	return s.runEnvoy(c)
}

// istioExtProc adds the page's patches to a listener. Istio has a cluster for each port of a Service.
func istioExtProc(s *setup) proc.Spec {
	c := parseEnvoy(s.t, replace(s.t, testdata(s.t, "generated.yaml"), "ENDPOINTS", s.endpointsFile("grpc")))
	patches := at(parse(s.t, s.file("istio-ext-proc.yaml")), "spec")["configPatches"]
	c.replaceFilter(at(patches, 0, "patch", "value"))
	maps.Copy(c.route(), at(patches, 1, "patch", "value"))
	maps.Copy(c.stint, at(patches, 2, "patch", "value"))
	c.stint["name"] = "outbound|7074||stint.default.svc.cluster.local"
	at(c.stint, "eds_cluster_config")["service_name"] = "stint"
	merge(s.t, c.manager, webSockets)
	return s.runEnvoy(c)
}
