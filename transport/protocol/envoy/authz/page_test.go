//go:build e2e

package authz

import (
	"encoding/json"
	"fmt"
	"os"
	"strings"
	"testing"

	bootstrap "github.com/envoyproxy/go-control-plane/envoy/config/bootstrap/v3"
	route "github.com/envoyproxy/go-control-plane/envoy/config/route/v3"
	filter "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/ext_authz/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/http/router/v3" // the page uses these types by name
	manager "github.com/envoyproxy/go-control-plane/envoy/extensions/filters/network/http_connection_manager/v3"
	_ "github.com/envoyproxy/go-control-plane/envoy/extensions/upstreams/http/v3"
	"go.yaml.in/yaml/v4"
	"google.golang.org/protobuf/encoding/protojson"
	"google.golang.org/protobuf/proto"
	"google.golang.org/protobuf/types/known/anypb"
)

// Envoy's own types validate the configurations in the manual. They are slow to compile, hence the build tag.
func TestConfigurationsOfThePage(t *testing.T) {
	page, err := os.ReadFile("../../../../docs/guides/envoy.md")
	if err != nil {
		t.Fatal(err)
	}
	var blocks []string
	for i, part := range strings.Split(string(page), "```yaml\n") {
		if i > 0 {
			blocks = append(blocks, strings.Split(part, "```")[0])
		}
	}
	read := func(block string, to interface {
		proto.Message
		ValidateAll() error
	}) {
		t.Helper()
		var tree any
		if err := yaml.Unmarshal([]byte(block), &tree); err != nil {
			t.Fatal(err)
		}
		text, err := json.Marshal(tree)
		if err != nil {
			t.Fatal(err)
		}
		if err := protojson.Unmarshal(text, to); err != nil {
			t.Fatal(err)
		}
		if err := to.ValidateAll(); err != nil {
			t.Error(err)
		}
	}
	var all bootstrap.Bootstrap
	read(blocks[0], &all)
	var connections manager.HttpConnectionManager
	unpack(t, all.StaticResources.Listeners[0].FilterChains[0].Filters[0].GetTypedConfig(), &connections)
	var grpc filter.ExtAuthz
	unpack(t, connections.HttpFilters[0].GetTypedConfig(), &grpc)
	if err := grpc.ValidateAll(); err != nil || grpc.GetGrpcService().Timeout.AsDuration() != defaultEnvoyTimeout {
		t.Errorf("ValidateAll() = %v for %v, want a valid filter with the default timeout", &grpc, err)
	}

	var r route.Route
	read(fmt.Sprintf("match: { prefix: / }\nroute: { cluster: app }\ntyped_per_filter_config:\n  %s", strings.ReplaceAll(blocks[1], "\n", "\n  ")), &r)
	var own filter.ExtAuthzPerRoute
	unpack(t, r.TypedPerFilterConfig["envoy.filters.http.ext_authz"], &own)
	if own.GetCheckSettings().ContextExtensions[policyExtension] == "" {
		t.Errorf("route settings = %v, want a policy name", &own)
	}

	overHTTP, err := os.ReadFile("../../../../docs/integrations/envoy-http-filter.yaml")
	if err != nil {
		t.Fatal(err)
	}
	var f manager.HttpFilter
	read(string(overHTTP), &f)
	var http filter.ExtAuthz
	unpack(t, f.GetTypedConfig(), &http)
	if err := http.ValidateAll(); err != nil || http.GetHttpService().PathPrefix != "/v1/auth" {
		t.Errorf("ValidateAll() = %v for %v, want a valid filter with the prefix /v1/auth", &http, err)
	}
}

func unpack(t *testing.T, from *anypb.Any, to proto.Message) {
	t.Helper()
	if err := from.UnmarshalTo(to); err != nil {
		t.Fatal(err)
	}
}
