//go:build e2e

package clients

import (
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/aiapi"
	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

func TestAISDKsThroughTheProxy(t *testing.T) {
	t.Parallel()
	python, api := frameworks(t).Python(), aiapi.NewAPI(t)
	address, node := kit.StartProxy(t, api.URL, "--patience", "5", "--policy", kit.TempFile(t, "ai.yaml", aiapi.Policy(t)))
	kit.BecomesReady(t, node)
	aiapi.RunSDKs(t, python, "http://"+address, api, node, aiapi.ReadsOn)
	aiapi.RunParallel(t, python, "http://"+address, api, node)

	// Broken streams are estimates too, but only the stream without usage will be one every time.
	if n := kit.Metric(t, node, `stint_rule_unknown_usage_total{policy="ai",rule="tokens"}`); n != 1 {
		t.Errorf("stint_rule_unknown_usage_total is %v, want 1", n)
	}
	kit.Expect(t, kit.ExitOK, "warning: ai-usage: Rule ai/tokens has charged an estimate", "health", "--admin", node.Admin())
}

func TestAISDKsThroughExtProc(t *testing.T) {
	t.Parallel()
	python, api := frameworks(t).Python(), aiapi.NewAPI(t)
	nodes := kit.StartCluster(t, 2, "--grpc", "--patience", "5", "--policy", kit.TempFile(t, "ai.yaml", aiapi.Policy(t))).Nodes
	url, _ := kit.StartExtProc(t, api.URL, []string{nodes[0].GRPC(), nodes[1].GRPC()})
	aiapi.RunSDKs(t, python, url, api, nodes[0], aiapi.Cancels)
	aiapi.RunParallel(t, python, url, api, nodes[0])
}
