//go:build e2e

package gateways

import (
	"encoding/json"
	"strings"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
)

// Istio, Contour and Envoy Gateway need Kubernetes, so these functions stand for them. Each turns the
// page's manifest into the configuration that the controller sends to Envoy, following the source
// files that it names, as of August 2026. A field that a function does not know fails the test.

// decode reads a part of a manifest strictly.
func (s *setup) decode(from object, to any) {
	s.t.Helper()
	decoder := json.NewDecoder(strings.NewReader(toJSON(s.t, from)))
	decoder.DisallowUnknownFields()
	if err := decoder.Decode(to); err != nil {
		s.t.Fatalf("%v in %v", err, from)
	}
}

func (s *setup) duration(text string) string {
	s.t.Helper()
	d, err := time.ParseDuration(text)
	if err != nil {
		s.t.Fatal(err)
	}
	return toJSON(s.t, d.Seconds()) + "s"
}

// A serviceRef is a port of a Service.
type serviceRef struct {
	Name string
	Port int
}

// generated returns what the three have in common: a listener that takes the client's address from
// the connection, and a cluster of the Service's ready pods, without health checks. filter has the
// fields of ext_authz, and context the route's context extensions.
func (s *setup) generated(service serviceRef, filter object, context map[string]string) envoyConfig {
	s.t.Helper()
	port := map[serviceRef]string{{"stint", 7070}: "checks", {"stint", 7074}: "grpc"}[service]
	if port == "" {
		s.t.Fatalf("the chart has no Service port %v", service)
	}
	c := parseEnvoy(s.t, replace(s.t, testdata(s.t, "generated.yaml"), "ENDPOINTS", s.endpointsFile(port)))
	if filter["grpc_service"] == nil {
		delete(c.stint, "typed_extension_protocol_options")
	}
	merge(s.t, at(c.manager, "http_filters", 0, "typed_config"), toJSON(s.t, filter))
	if context != nil {
		c.route()["typed_per_filter_config"] = object{"envoy.filters.http.ext_authz": object{
			"@type":          "type.googleapis.com/envoy.extensions.filters.http.ext_authz.v3.ExtAuthzPerRoute",
			"check_settings": object{"context_extensions": context},
		}}
	}
	return c
}

func (c envoyConfig) route() object {
	return at(c.manager, "route_config", "virtual_hosts", 0, "routes", 0)
}

func (c envoyConfig) setBreakers(requests, pending int) {
	c.stint["circuit_breakers"] = object{"thresholds": []object{{"max_requests": requests, "max_pending_requests": pending}}}
}

const webSockets = "upgrade_configs: [{ upgrade_type: websocket }]"

func grpcService(timeout string) object {
	return object{"envoy_grpc": object{"cluster_name": "stint", "authority": "stint.default"}, "timeout": timeout}
}

// bufferSettings is Envoy's with_request_body, which accepts the controllers' field names.
type bufferSettings struct {
	MaxRequestBytes     int  `json:"maxRequestBytes"`
	AllowPartialMessage bool `json:"allowPartialMessage"`
	PackAsBytes         bool `json:"packAsBytes"`
}

// envoyGateway follows internal/xds/translator/extauth.go of Envoy Gateway 1.9, and the listeners
// and routes that its tests expect.
func envoyGateway(s *setup) proc.Spec {
	manifest := at(parse(s.t, s.block("yaml", blockEnvoyGateway)), "spec", "extAuth")
	if s.variant == forBodies {
		merge(s.t, manifest, s.advice("bodyToExtAuth: { maxRequestBytes: 1048576 }"))
	}
	var auth struct {
		FailOpen bool
		Timeout  string
		GRPC     struct {
			BackendRefs     []serviceRef
			BackendSettings struct {
				CircuitBreaker struct{ MaxParallelRequests, MaxPendingRequests int }
			}
		}
		BodyToExtAuth     *bufferSettings
		ContextExtensions []struct {
			Name, Type, Value string
			ValueRef          struct{ Group, Kind, Name, Key string }
		}
	}
	s.decode(manifest, &auth)
	context := map[string]string{}
	for _, e := range auth.ContextExtensions {
		context[e.Name] = e.Value
		if e.Type == "ValueRef" {
			context[e.Name] = string(s.Manifest.Files[e.ValueRef.Kind+"/"+e.ValueRef.Name][e.ValueRef.Key])
		}
	}
	c := s.generated(auth.GRPC.BackendRefs[0], object{
		"grpc_service":       grpcService(s.duration(auth.Timeout)),
		"failure_mode_allow": auth.FailOpen,
		"with_request_body":  auth.BodyToExtAuth,
	}, context)
	breaker := auth.GRPC.BackendSettings.CircuitBreaker
	c.setBreakers(breaker.MaxParallelRequests, breaker.MaxPendingRequests)
	merge(s.t, c.manager, `
merge_slashes: true
path_with_escaped_slashes_action: UNESCAPE_AND_REDIRECT
common_http_protocol_options: { headers_with_underscores_action: REJECT_REQUEST }`)
	merge(s.t, at(c.route(), "route"), webSockets)
	at(c.manager, "http_filters", 0)["disabled"] = true // the route's configuration enables it
	return s.runEnvoy(c)
}

// istio follows pilot/pkg/security/authz/builder/extauthz.go and
// pilot/pkg/networking/core/listener_builder.go of Istio 1.32. It omits the RBAC filter that selects
// the requests to check, since the page's rule selects all.
func istio(s *setup) proc.Spec {
	provider := at(parse(s.t, s.block("yaml", blockIstioMesh)), "extensionProviders", 0)
	policy := at(parse(s.t, s.block("yaml", blockIstioPolicy)), "spec")
	if policy["action"] != "CUSTOM" || at(policy, "provider")["name"] != provider["name"] || toJSON(s.t, policy["rules"]) != "[{}]" {
		s.t.Fatalf("the AuthorizationPolicy is %v, want it to send all requests to %v", policy, provider["name"])
	}
	manifest := at(provider, "envoyExtAuthzHttp")
	if s.variant == forBodies {
		merge(s.t, manifest, s.advice("includeRequestBodyInCheck: { maxRequestBytes: 1048576, allowPartialMessage: true }"))
	}
	var auth struct {
		Service, PathPrefix, Timeout    string
		Port                            int
		FailOpen                        bool
		IncludeAdditionalHeadersInCheck map[string]string
		IncludeRequestHeadersInCheck    []string
		HeadersToDownstreamOnAllow      []string
		IncludeRequestBodyInCheck       *bufferSettings
	}
	s.decode(manifest, &auth)
	var added []object
	for name, value := range auth.IncludeAdditionalHeadersInCheck {
		added = append(added, object{"key": name, "value": value})
	}
	c := s.generated(serviceRef{strings.TrimSuffix(auth.Service, ".default.svc.cluster.local"), auth.Port}, object{
		"http_service": object{
			"server_uri":             object{"uri": "http://" + auth.Service, "cluster": "stint", "timeout": s.duration(auth.Timeout)},
			"path_prefix":            replace(s.t, auth.PathPrefix, "/v1/auth", patientPrefix),
			"authorization_request":  object{"headers_to_add": added},
			"authorization_response": object{"allowed_client_headers_on_success": istioMatcher(auth.HeadersToDownstreamOnAllow)},
		},
		"allowed_headers":    istioMatcher(auth.IncludeRequestHeadersInCheck),
		"failure_mode_allow": auth.FailOpen,
		"with_request_body":  auth.IncludeRequestBodyInCheck,
	}, nil)
	merge(s.t, c.manager, webSockets)
	return s.runEnvoy(c)
}

func istioMatcher(names []string) object {
	var patterns []object
	for _, name := range names {
		kind := "exact"
		if strings.HasSuffix(name, "*") {
			kind = "prefix"
		}
		patterns = append(patterns, object{kind: strings.TrimSuffix(name, "*"), "ignore_case": true})
	}
	return object{"patterns": patterns}
}

// contour follows listener.go, route.go and cluster.go in internal/envoy/v3 of Contour. It omits the
// TLS of the virtual host.
func contour(s *setup) proc.Spec {
	first, second, _ := strings.Cut(s.block("yaml", blockContour), "---\n")
	var extension struct {
		Protocol             string
		Services             []serviceRef
		CircuitBreakerPolicy struct{ MaxRequests, MaxPendingRequests int }
	}
	s.decode(at(parse(s.t, first), "spec"), &extension)
	if extension.Protocol != "h2c" {
		s.t.Fatalf("the ExtensionService has the protocol %q, want h2c", extension.Protocol)
	}
	proxy := at(parse(s.t, second), "spec")
	manifest := at(proxy, "virtualhost", "authorization")
	if s.variant == forBodies {
		merge(s.t, manifest, s.advice("withRequestBody: { maxRequestBytes: 1048576, allowPartialMessage: true, packAsBytes: true }"))
	}
	var auth struct {
		ExtensionRef    struct{ Name, Namespace string }
		ResponseTimeout string
		FailOpen        bool
		AuthPolicy      struct{ Context map[string]string }
		WithRequestBody *bufferSettings
	}
	s.decode(manifest, &auth)
	c := s.generated(extension.Services[0], object{
		"grpc_service":             grpcService(s.duration(auth.ResponseTimeout)),
		"failure_mode_allow":       auth.FailOpen,
		"with_request_body":        auth.WithRequestBody,
		"clear_route_cache":        true,
		"include_peer_certificate": true,
		"status_on_error":          object{"code": "Forbidden"},
	}, auth.AuthPolicy.Context)
	c.setBreakers(extension.CircuitBreakerPolicy.MaxRequests, extension.CircuitBreakerPolicy.MaxPendingRequests)
	merge(s.t, c.manager, "merge_slashes: true\nhttp_protocol_options: { accept_http_10: true, allow_chunked_length: true }")
	if at(proxy, "routes", 0)["enableWebsockets"] == true {
		merge(s.t, at(c.route(), "route"), webSockets)
	}
	return s.runEnvoy(c)
}
