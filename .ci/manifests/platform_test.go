package main

import (
	"fmt"
	"os/exec"
	"reflect"
	"regexp"
	"strings"
	"testing"
)

func TestPlatformValuesArrive(t *testing.T) {
	m := mustRender(t, releases(t)["platform"])
	proxy, pod, hosts := m.services["stint-proxy"].Spec, m.pod(), m.ingress.Spec.Rules
	backend := m.route.Spec.Rules[0].BackendRefs[0]
	image := "registry.example.com/stint:" + m.set.Labels["app.kubernetes.io/version"] + "@sha256:" + strings.Repeat("0123456789abcdef", 4)
	for what, c := range map[string]struct{ got, want any }{
		"the image":                {m.container().Image, image},
		"the ServiceAccount":       {pod.ServiceAccountName, m.account.Name},
		"the autoscaler's target":  {m.autoscaler.Spec.ScaleTargetRef.Name, m.set.Name},
		"the autoscaler's minimum": {*m.autoscaler.Spec.MinReplicas, 4},
		"the node port":            {proxy.Ports[0].NodePort, 30080},
		"the load balancer's IP":   {proxy.LoadBalancerIP, "192.0.2.10"},
		"its class":                {*proxy.LoadBalancerClass, "example.com/nlb"},
		"its source ranges":        {proxy.LoadBalancerSourceRanges, []string{"192.0.2.0/24"}},
		"the default path":         {hosts[0].HTTP.Paths[0].Path, "/"},
		"the given path type":      {*hosts[1].HTTP.Paths[0].PathType, "Exact"},
		"the Ingress's Service":    {hosts[0].HTTP.Paths[0].Backend.Service.Name, "stint-proxy"},
		"the Ingress's port":       {hosts[0].HTTP.Paths[0].Backend.Service.Port.Number, 8000},
		"the route's Service":      {backend.Name, "stint-proxy"},
		"the route's port":         {*backend.Port, 8000},
		"the route's timeout":      {*m.route.Spec.Rules[0].Timeouts.Request, "30s"},
		"the redirect's backends":  {len(m.route.Spec.Rules[1].BackendRefs), 0},
		"the revision limit":       {*m.set.Spec.RevisionHistoryLimit, 0},
		"the budget's minimum":     {m.budget.Spec.MinAvailable.String(), "75%"},
		"the budget's maximum":     {m.budget.Spec.MaxUnavailable == nil, true},
		"the spread's selector":    {pod.TopologySpreadConstraints[0].LabelSelector.MatchLabels, m.set.Spec.Selector.MatchLabels},
		"the probe's period":       {m.container().ReadinessProbe.PeriodSeconds, 3},
		"the probe's threshold":    {m.container().ReadinessProbe.FailureThreshold, 5},
		"the update strategy":      {m.set.Spec.UpdateStrategy.Type, "OnDelete"},
		"the sidecar":              {pod.Containers[1].Name, "sidecar"},
		"the init container":       {pod.InitContainers[0].Name, "prepare"},
		"the pods' common label":   {m.set.Spec.Template.Labels["team"], "platform"},
		"the claim's labels":       {len(m.set.Spec.VolumeClaimTemplates[0].Labels), 0}, // they are immutable
		"the extra objects":        {m.configMaps["stint-map"] != nil && m.configMaps["stint-text"] != nil, true},
	} {
		if fmt.Sprint(c.got) != fmt.Sprint(c.want) {
			t.Errorf("%s is %v, want %v", what, c.got, c.want)
		}
	}
	for _, object := range m.metadata {
		isExtra := object.Name == "stint-map" || object.Name == "stint-text"
		if !isExtra && (object.Namespace != "edge" || object.Labels["team"] == "" || object.Annotations["example.com/owner"] == "") {
			t.Errorf("%s has the metadata %+v, want the namespace and the common label and annotation", object.Kind, object.ObjectMeta)
		}
	}
}

func TestRoutesLeadToChecksInModeServe(t *testing.T) {
	m := mustRender(t, release{values: "trustedProxies: [10.244.7.0/24]\nhttpRoute: { enabled: true, parentRefs: [{ name: public }] }"})
	if backend := m.route.Spec.Rules[0].BackendRefs[0]; backend.Name != "stint" || *backend.Port != 7070 {
		t.Errorf("the route leads to %s:%d, want stint:7070", backend.Name, *backend.Port)
	}
}

func TestProbeCanBeReplacedOrDisabled(t *testing.T) {
	c := mustRender(t, release{values: "{ livenessProbe: { enabled: false }, readinessProbe: { tcpSocket: { port: checks } } }"}).container()
	if c.LivenessProbe != nil || c.ReadinessProbe.HTTPGet != nil || c.ReadinessProbe.TCPSocket == nil {
		t.Errorf("the probes are %v and %v, want none and one with only a TCP socket", c.LivenessProbe, c.ReadinessProbe)
	}
}

func TestUpgradeKeepsReplicasThatOthersManage(t *testing.T) {
	scaled := mustRender(t, release{values: "replicaCount: 7"}).text
	for _, values := range []string{"replicaCount: null", "autoscaling: { enabled: true }"} {
		if got := mustRender(t, release{values: values}).set.Spec.Replicas; got != nil {
			t.Errorf("with %q, an installation has %d replicas, want no number", values, *got)
		}
		if got := mustRender(t, release{values: values, installed: scaled}).set.Spec.Replicas; got == nil || *got != 7 {
			t.Errorf("with %q, an upgrade has the replicas %v, want the current 7", values, got)
		}
	}
}

func TestGracePeriod(t *testing.T) {
	const asProxy = "mode: proxy\nproxy: { backends: [http://api:3000] }\n"
	for values, want := range map[string]struct {
		grace int64
		leave string
	}{
		"":                                   {30, "28s"},
		"terminationGracePeriodSeconds: 120": {120, "118s"},
		asProxy:                              {630, ""},
		asProxy + "terminationGracePeriodSeconds: 30": {30, "28s"},
	} {
		m := mustRender(t, release{values: values})
		if grace, leave := *m.pod().TerminationGracePeriodSeconds, m.flag("leave-timeout"); grace != want.grace || leave != want.leave {
			t.Errorf("with %q, the grace period is %d and --leave-timeout %s, want %+v", values, grace, leave, want)
		}
	}
}

// releasedDefaults returns the values.yaml of the last release.
func releasedDefaults(t *testing.T) string {
	released := regexp.MustCompile(`Released = "(\w+)"`).FindStringSubmatch(readFile(t, "../../bench/proc/build.go"))
	if released == nil {
		t.Fatal("bench/proc/build.go does not name the released commit")
	}
	text, err := exec.CommandContext(t.Context(), "git", "show", released[1]+":docs/deploy/chart/values.yaml").Output()
	if err != nil {
		t.Fatalf("git show: %v; this test needs the repository's history", err)
	}
	return string(text)
}

// With --reuse-values, the values that the released chart lacks have no defaults.
func TestDefaultsOfTheReleasedChartGiveTheSameObjects(t *testing.T) {
	defaults := releasedDefaults(t)
	for name, r := range releases(t) {
		t.Run(name, func(t *testing.T) {
			r.values = strings.Replace(r.values, "namespaceOverride: edge", "", 1) // the fake cluster has one namespace
			r.installed = mustRender(t, r).text                                    // for the same secrets
			want := mustRender(t, r)
			r.defaults = defaults
			got := mustRender(t, r)
			if want.validation != nil { // its name has a hash of the values
				got.text = strings.ReplaceAll(got.text, got.validation.Name, want.validation.Name)
			}
			if !reflect.DeepEqual(decode(t, got.text), want) {
				t.Errorf("the old defaults give\n%s\nwant\n%s", got.text, want.text)
			}
		})
	}
}
