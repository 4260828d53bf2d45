package kubernetes

import (
	"strings"
	"testing"
)

const packagedPolicy = `
name: api
key: [ip]
rules:
  packaged: { limits: 10/1m }
`

// TestPackagedChart follows the first example of the Kubernetes guide with the archive of
// `helm package`. The chart's symlinks lead into the checkout, so the archive must have their targets.
func TestPackagedChart(t *testing.T) {
	t.Parallel()
	r := newReleaseWithoutClient(t, "serve")
	dir := strings.TrimSpace(run(t, "", "mktemp", "-d"))
	run(t, packagedPolicy, "tee", dir+"/api.yaml")
	run(t, "", "helm", "package", currentChart, "--destination", dir)
	r.chart = strings.TrimSpace(run(t, "", "find", dir, "-name", "stint-*.tgz"))
	if listing := run(t, "", "tar", "-tvf", r.chart); strings.Contains(listing, " -> ") {
		t.Fatalf("the archive has\n%swant no symlinks", listing)
	}

	r.values["grafanaDashboard"] = values{"enabled": true} // its file is behind a symlink
	r.upgrade(t, "--set-file=policies.api="+dir+"/api.yaml")
	if out := r.helm(t, "test", "stint", "--logs", helmTimeout); !strings.Contains(out, "the limit holds on 3 of 3 nodes") {
		t.Errorf("helm test prints\n%swant that the limit holds on 3 nodes", out)
	}
	if out := r.kubectl(t, "exec", "stint-0", "--", "stint", "members"); !strings.Contains(out, "stint-2") {
		t.Errorf("stint members prints\n%swant three pods", out)
	}
	configMaps := r.kubectl(t, "get", "configmaps", "--output=yaml")
	for _, want := range []string{"packaged: { limits: 10/1m }", `"panels"`} {
		if !strings.Contains(configMaps, want) {
			t.Errorf("no ConfigMap has %s", want)
		}
	}
}
