package server

import (
	"context"
	"os"
	"path/filepath"
	"testing"
	"time"

	ratelimit "github.com/envoyproxy/go-control-plane/envoy/extensions/common/ratelimit/v3"
	rls "github.com/envoyproxy/go-control-plane/envoy/service/ratelimit/v3"
	envoytype "github.com/envoyproxy/go-control-plane/envoy/type/v3"
)

// passedDescriptors sends user=42 nine times with a limit of 3 a year, and returns how many pass.
func (x *site) passedDescriptors() (passed int) {
	ctx, cancel := context.WithTimeout(x.t.Context(), time.Minute)
	defer cancel()
	request := &rls.RateLimitRequest{Domain: "api", Descriptors: []*ratelimit.RateLimitDescriptor{{
		Entries: []*ratelimit.RateLimitDescriptor_Entry{{Key: "user", Value: "42"}},
		Limit:   &ratelimit.RateLimitDescriptor_RateLimitOverride{RequestsPerUnit: 3, Unit: envoytype.RateLimitUnit_YEAR},
	}}}
	for range 9 {
		got, err := x.s.doors.rls.ShouldRateLimit(ctx, request)
		if err != nil {
			x.t.Fatal(err)
		}
		if got.OverallCode == rls.RateLimitResponse_OK {
			passed++
		}
	}
	return passed
}

func TestControlsReachTheOwnLimitOfADescriptor(t *testing.T) {
	for name, rule := range map[string]string{
		"no rule":        "descriptor: other, limits: 100/1m",
		"another window": "descriptor: user, limits: 100/1m",
		"fixed window":   "descriptor: user, limits: 100/1h fixed_window",
		"shadow rule":    "descriptor: user, limits: 100/1m, shadow: true",
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			file := filepath.Join(t.TempDir(), "api.yaml")
			if err := os.WriteFile(file, []byte("name: api\nrules: { users: { "+rule+" } }"), 0o600); err != nil {
				t.Fatal(err)
			}
			port := freeBasePort(t)
			s := start(t, Config{Port: port, Policies: []string{file}, GRPC: true})
			defer s.Close()
			x := &site{t: t, s: s, admin: "http://" + hostPort(DefaultBind, port+AdminOffset)}
			for _, step := range []struct {
				line, body, says string
				passes           int
			}{
				{"GET /v1/steering", "", "200 ", 3},
				{"GET /v1/explain?key=user%3D42", "", `"allowed":false`, 0},
				{"PUT /v1/reset", `{"key":"user=42"}`, "200 ", 3},
				{"PUT /v1/reset", `{"key":"user=4*"}`, `"callers":1`, 3},
				{"PUT /v1/overrides", `{"key":"user=42","limits":["5/2h"]}`, "200 ", 5},
				{"PUT /v1/reset", `{"key":"user=42"}`, "200 ", 5},
				{"PUT /v1/overrides", `{"key":"user=42","limits":["unlimited"]}`, "200 ", 9},
				{"DELETE /v1/overrides", `{"key":"user=42"}`, "200 ", 3},
				{"PUT /v1/shadows", `{"for_ms":3600000}`, "--direct", 0},
				{"GET /v1/explain?key=user%3D42", "", `not "shadow":true`, 0},
				{"PUT /v1/shadows", directShadow, "200 ", 9},
				{"GET /v1/explain?key=user%3D42", "", `"shadow":true`, 9},
				{"PUT /v1/blocks", `{"key":"user=42"}`, "200 ", 0},
				{"DELETE /v1/blocks", `{"key":"user=42"}`, "200 ", 9},
				{"DELETE /v1/shadows", `{}`, "200 ", 0},
			} {
				x.order(step.line, step.body, step.says)
				if passed := x.passedDescriptors(); passed != step.passes {
					t.Errorf("after %s %s, %d of 9 calls pass, want %d", step.line, step.body, passed, step.passes)
				}
			}
		})
	}
}
