//go:build e2e && containers

package deploy

import (
	"testing"

	"github.com/stint-limiter/stint/bench/e2e/internal/chart"
)

// Docker adds the image, and the privileges and the memory limit of the pods.
func TestChartInDocker(t *testing.T) {
	t.Parallel()
	t.Run("ChartServes", func(t *testing.T) { testChartServes(t, chart.NewDocker) })
	t.Run("ChartProxies", func(t *testing.T) { testChartProxies(t, chart.NewDocker) })
	t.Run("ChartServesTLS", func(t *testing.T) { testChartServesTLS(t, chart.NewDocker) })
	t.Run("PlainManifest", func(t *testing.T) { testPlainManifest(t, chart.NewDocker) })
}
