package main

import (
	"maps"
	"os"
	"path/filepath"
	"reflect"
	"regexp"
	"slices"
	"strings"
	"testing"

	monitoringv1 "github.com/prometheus-operator/prometheus-operator/pkg/apis/monitoring/v1"
	"helm.sh/helm/v4/pkg/chart/common"
	"helm.sh/helm/v4/pkg/chart/v2/lint"
	"helm.sh/helm/v4/pkg/chart/v2/lint/support"
	"helm.sh/helm/v4/pkg/chart/v2/loader"
	chartutil "helm.sh/helm/v4/pkg/chart/v2/util"
	corev1 "k8s.io/api/core/v1"
)

// This is `helm lint --strict`.
func TestLint(t *testing.T) {
	for name, r := range releases(t) {
		t.Run(name, func(t *testing.T) {
			values, err := common.ReadValues([]byte(r.values))
			if err != nil {
				t.Fatal(err)
			}
			for _, message := range lint.RunAll(chartDir, values, namespace).Messages {
				if message.Severity > support.InfoSev {
					t.Error(message)
				}
			}
		})
	}
}

func TestPlainManifestIsCurrent(t *testing.T) {
	want, err := renderPlain()
	if err != nil {
		t.Fatal(err)
	}
	if readFile(t, plainManifest) != want {
		t.Errorf("%s differs from the rendered chart: run make manifest", plainManifest)
	}
}

// Kubernetes refuses a change to these fields, so they stay as in the manifests already released.
func TestPlainManifestKeepsImmutableFields(t *testing.T) {
	spec := decode(t, readFile(t, plainManifest)).set.Spec
	sameSelector := maps.Equal(spec.Selector.MatchLabels, map[string]string{"app": "stint"})
	claims := spec.VolumeClaimTemplates
	sameClaim := len(claims) == 1 && claims[0].Name == "data" && claims[0].Spec.Resources.Requests.Storage().String() == "1Gi"
	if !sameSelector || spec.ServiceName != "stint-peers" || spec.PodManagementPolicy != "Parallel" || !sameClaim {
		t.Errorf("an immutable field of the StatefulSet has changed: %+v", spec)
	}
}

// The archive of `helm package` has the current policy, alerts and dashboard of the repository.
func TestPackagedChartHasTheSharedFiles(t *testing.T) {
	chart, err := loader.Load(chartDir)
	if err != nil {
		t.Fatal(err)
	}
	archive, err := chartutil.Save(chart, t.TempDir())
	if err != nil {
		t.Fatal(err)
	}
	m := mustRender(t, release{chart: archive, values: "prometheusRule: { enabled: true }\ngrafanaDashboard: { enabled: true }"})
	for path, got := range map[string]string{
		"policy.yaml":                m.configMaps["stint-policy"].Data["policy.yaml"],
		"../prometheus/grafana.json": m.configMaps["stint-dashboard"].Data["stint.json"],
	} {
		if want := strings.Replace(readFile(t, deployDir+path), "trusted_proxies: [127.0.0.1]", "trusted_proxies: []", 1); got != want {
			t.Errorf("the ConfigMap differs from %s:\n%s", path, got)
		}
	}
	want := decodeStrictly[monitoringv1.PrometheusRuleSpec](t, []byte(readFile(t, deployDir+"../prometheus/stint.rules.yaml")))
	if len(want.Groups) == 0 || !reflect.DeepEqual(m.rules.Spec, *want) {
		t.Errorf("the PrometheusRule has\n%+v\nwant\n%+v", m.rules.Spec, *want)
	}
}

// Without core.symlinks, git checks out a symlink as a file that contains the target's path.
func TestCheckoutWithoutSymlinks(t *testing.T) {
	chart, err := loader.Load(chartDir)
	if err != nil {
		t.Fatal(err)
	}
	dir := t.TempDir()
	if err := chartutil.SaveDir(chart, dir); err != nil {
		t.Fatal(err)
	}
	dir = filepath.Join(dir, "stint")
	if err := os.WriteFile(filepath.Join(dir, "files", "policy.yaml"), []byte("../../policy.yaml"), 0o644); err != nil {
		t.Fatal(err)
	}
	if _, _, err := (release{chart: dir}).render(); err == nil || !strings.Contains(err.Error(), "core.symlinks") {
		t.Errorf("render = %v, want an error that names core.symlinks", err)
	}
}

func TestDefaults(t *testing.T) {
	m := mustRender(t, release{})
	if claims := m.set.Spec.VolumeClaimTemplates; len(claims) != 1 || m.flag("data") == "" {
		t.Errorf("the pod has the claims %v and --data=%s, want a persistent volume", claims, m.flag("data"))
	}
	if spread := m.pod().TopologySpreadConstraints; len(spread) != 1 || spread[0].TopologyKey != "topology.kubernetes.io/zone" {
		t.Errorf("the pods are spread by %+v, want by zone", spread)
	}
	if m.budget == nil || m.budget.Spec.MaxUnavailable.IntValue() != 1 {
		t.Errorf("the disruption budget is %+v, want one pod at a time", m.budget)
	}
	if m.monitor != nil || m.rules != nil {
		t.Error("the default needs the Prometheus Operator, want only Kubernetes' own kinds")
	}
}

// The flag --data=off would override a STINT_DATA in extraEnv.
func TestWithoutPersistenceOnlyTheDefaultIsOff(t *testing.T) {
	for values, want := range map[string]bool{"": false, "persistence: { enabled: false }": true} {
		m := mustRender(t, release{values: values})
		isOff := slices.Contains(m.container().Env, corev1.EnvVar{Name: "STATE_DIRECTORY", Value: "off"})
		if isOff != want || (m.flag("data") == "") != want {
			t.Errorf("with the values %q, the pod has --data=%s and %v; want the default turned off: %t", values, m.flag("data"), m.container().Env, want)
		}
	}
}

func TestValuesArriveUnchanged(t *testing.T) {
	m := mustRender(t, releases(t)["everything"])
	for _, want := range []string{
		"proxy", "--backend=http://shop:3000", "--backend=http://shop-2:3000", "--policy=/etc/stint/api.yaml",
		"--policy=/etc/stint/web.yaml", "--max-counters=12000000", "--patience=1.5", "--leases=false",
		"--allowed-hosts=a.example.com", "--allowed-hosts=b.example.com", "--resp",
	} {
		if !slices.Contains(m.container().Args, want) {
			t.Errorf("the arguments are %q, want %s among them", m.container().Args, want)
		}
	}
	if got, want := m.container().Image, "registry.example.com/stint:20270101"; got != want {
		t.Errorf("the image is %s, want %s", got, want)
	}
	files := m.configMaps["stint-policy"].Data
	if len(files) != 3 || files["customers.csv"] != "api_key,plan\r\n{{ not a template }},pro\r\n" {
		t.Errorf("the ConfigMap has %q, want two policies and the exact table", files)
	}
}

func TestTheSamplePolicyTrustsOnlyListedProxies(t *testing.T) {
	for values, want := range map[string]string{"": "[]", "trustedProxies: [10.244.7.0/24, 'fd00::/64']": `["10.244.7.0/24","fd00::/64"]`} {
		if got := mustRender(t, release{values: values}).configMaps["stint-policy"].Data["policy.yaml"]; !strings.Contains(got, "trusted_proxies: "+want+"\n") {
			t.Errorf("with the values %q, the policy is\n%s\nwant trusted_proxies: %s", values, got, want)
		}
	}
}

// The chart cannot see a gateway that it has not made, and whose clients would all count as one.
func TestAnUpgradeFromTrustInPrivateAddressesNeedsAChoice(t *testing.T) {
	installed := strings.Replace(mustRender(t, release{}).text, "trusted_proxies: []", "trusted_proxies: [private]", 1)
	if _, _, err := (release{installed: installed}).render(); err == nil || !strings.Contains(err.Error(), "set trustedProxies") {
		t.Errorf("the upgrade = %v, want an error that names trustedProxies", err)
	}
	for _, values := range []string{"trustedProxies: []", "trustedProxies: [private]", "policies: { api: text }"} {
		mustRender(t, release{values: values, installed: installed})
	}
}

func TestPodMonitor(t *testing.T) {
	m := mustRender(t, releases(t)["everything"])
	if job := m.set.Spec.Template.Labels[m.monitor.Spec.JobLabel]; job != "stint" {
		t.Errorf("the job is %q, want stint as in the alerts", job)
	}
	endpoint := m.monitor.Spec.PodMetricsEndpoints[0]
	token := endpoint.Authorization.Credentials
	if *endpoint.Port != "admin" || token.Name != "stint-token-prometheus" || m.secret(token.Name, token.Key) == "" {
		t.Errorf("Prometheus scrapes %s with the token %+v, want admin with its generated token", *endpoint.Port, token)
	}
	if got, want := *endpoint.TLSConfig.ServerName, "stint."+namespace+".svc"; got != want {
		t.Errorf("Prometheus expects the name %s, want %s", got, want)
	}
}

func TestInvalidValues(t *testing.T) {
	for values, want := range map[string]string{
		"replicas: 3":                    "'replicas' not allowed",
		"persistence: { enable: false }": "'enable' not allowed",
		"mode: server":                   "/mode",
		"mode: proxy":                    "proxy.backends is empty",
		"proxy: { backends: [http://shop:3000] }": "no effect with mode serve",
		"proxy: { backends: [shop:3000] }":        "/proxy/backends/0",
		"image: { tag: 1.10 }":                    "/image/tag",
		"policies: { api: { name: api } }":        "/policies/api",
		"tables: { policy.yaml: text }":           "has the file name of a policy",
		"settings: { port: 8000 }":                "settings.port is set by the chart",
		"settings: { backend: http://shop }":      "use the value proxy.backends",
		"auth: { tokens: { ann: root } }":         "/auth/tokens/ann",
		"auth: { execToken: ann }":                "auth.tokens has no such token",
		"settings: { validate: true }":            "settings.validate is set by the chart",
		"image: { digest: abc }":                  "/image/digest",
		"readinessProbe: { period: 2 }":           "'period' not allowed",
		"terminationGracePeriodSeconds: 2":        "/terminationGracePeriodSeconds",
		"ingress: { enabled: true }":              "ingress.hosts is empty",
		"httpRoute: { enabled: true }":            "httpRoute.parentRefs is empty",
		"proxy: { service: { nodePort: 30080 } }": "no effect with the type ClusterIP",

		"autoscaling: { enabled: true, maxReplicas: 2 }":                 "more than maxReplicas",
		"proxy: { service: { loadBalancerSourceRanges: [10.0.0.0/8] } }": "set proxy.service.type to LoadBalancer",

		`auth: { tokens: { api: "", ops: "", prometheus: "" } }`:                  "auth.tokens is empty",
		"ingress: { enabled: true, hosts: [{ host: api.example.com }] }":          "set trustedProxies",
		"httpRoute: { enabled: true, parentRefs: [{ name: public }] }":            "set trustedProxies",
		"{ trustedProxies: [10.0.0.7], policies: { api: text } }":                 "trustedProxies has no effect",
		"{ existingConfigMap: { name: mine }, policies: { api: text } }":          "no effect with existingConfigMap",
		"{ podMonitor: { enabled: true }, auth: { existingSecret: mine } }":       "set podMonitor.tokenSecret",
		`{ podMonitor: { enabled: true }, auth: { tokens: { prometheus: "" } } }`: "set podMonitor.tokenSecret",
	} {
		t.Run(values, func(t *testing.T) {
			if _, _, err := (release{values: values}).render(); err == nil || !strings.Contains(err.Error(), want) {
				t.Errorf("render = %v, want an error with %q", err, want)
			}
		})
	}
}

// The notes name only Secrets and Services that exist.
func TestNotes(t *testing.T) {
	for name, r := range releases(t) {
		t.Run(name, func(t *testing.T) {
			objects, notes, err := r.render()
			if err != nil {
				t.Fatal(err)
			}
			m := decode(t, objects)
			names := regexp.MustCompile(`get secret (\S+)|://([\w-]+)\.`).FindAllStringSubmatch(notes, -1)
			if len(names) == 0 {
				t.Fatalf("the notes name no object:\n%s", notes)
			}
			for _, n := range names {
				if m.secrets[n[1]] == nil && m.services[n[2]] == nil {
					t.Errorf("the notes have %q, which the release lacks", n[0])
				}
			}
		})
	}
}

// Each YAML block of the manual page is a valid values file or part of a manifest.
func TestManualSnippets(t *testing.T) {
	snippets := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllStringSubmatch(readFile(t, "../../docs/guides/kubernetes.md"), -1)
	if len(snippets) == 0 {
		t.Fatal("the page has no YAML block")
	}
	for _, s := range snippets {
		if strings.Contains(s[1], "apiVersion:") {
			decode(t, s[1])
		} else {
			mustRender(t, release{values: s[1]})
		}
	}
}
