package kubernetes

import (
	"fmt"
	"strings"
	"testing"
)

// TestUpgrade upgrades the released chart and binary, and rolls them back.
func TestUpgrade(t *testing.T) {
	t.Parallel()
	releases := newReleases(t)
	forEach(t, releases, func(t *testing.T, r *release) {
		r.chart, r.values["image"] = releasedChart, values{"repository": stintImage, "tag": "released"}
		r.replicas, r.values["replicaCount"] = 2, 2
		r.values["terminationGracePeriodSeconds"] = 40 // the handoff's timeouts grow with the patience
		r.upgrade(t)
		r.readTokens(t)
		r.awaitSettled(t)
		r.awaitService(t)
	})
	upgrade := func(t *testing.T, r *release) {
		r.chart, r.values["image"] = currentChart, values{"repository": stintImage, "tag": "current"}
		if r.values["policies"] == nil {
			r.values["trustedProxies"] = []string{} // the upgrade step of the sample policy
		}
		// With --reuse-values, the templates get none of the new chart's defaults.
		r.replacesOneAtATime(t, r.replicas, func() { r.upgrade(t, fmt.Sprint("--reuse-values=", r.mode == "proxy")) })
		r.wantImage(t, "current")
	}
	rollBack := func(t *testing.T, r *release) {
		r.replacesOneAtATime(t, r.replicas, func() { r.helm(t, "rollback", "stint", "--wait", helmTimeout) })
		r.wantImage(t, "released")
	}
	runSteps(t, releases, []step{
		{name: "upgrade", change: func(t *testing.T) { forEach(t, releases, upgrade) }},
		{name: "rollback", change: func(t *testing.T) { forEach(t, releases, rollBack) }},
	})
}

func (r *release) wantImage(t *testing.T, tag string) {
	t.Helper()
	images := r.kubectl(t, "get", "pods", "--selector=app=stint", "--output=jsonpath={.items[*].spec.containers[*].image}")
	if strings.Count(images, ":"+tag) != r.replicas {
		t.Errorf("the pods have the images %s, want the tag %s", images, tag)
	}
}
