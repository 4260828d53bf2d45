// Package manifests checks docs/deploy/kubernetes.yaml as an API server would: every field must
// exist, and what refers to something must find it.
package manifests

import (
	"bufio"
	"bytes"
	"io"
	"maps"
	"os"
	"regexp"
	"slices"
	"testing"

	appsv1 "k8s.io/api/apps/v1"
	corev1 "k8s.io/api/core/v1"
	networkingv1 "k8s.io/api/networking/v1"
	policyv1 "k8s.io/api/policy/v1"
	metav1 "k8s.io/apimachinery/pkg/apis/meta/v1"
	"k8s.io/apimachinery/pkg/labels"
	"k8s.io/apimachinery/pkg/util/intstr"
	utilyaml "k8s.io/apimachinery/pkg/util/yaml"
	"sigs.k8s.io/yaml"
)

const docs = "../../docs/deploy/"

// manifest is all that the file has, by its type.
type manifest struct {
	config    corev1.ConfigMap
	services  []corev1.Service
	set       appsv1.StatefulSet
	budget    policyv1.PodDisruptionBudget
	network   networkingv1.NetworkPolicy
	pod       *corev1.PodSpec
	container *corev1.Container
	labels    labels.Set
}

// decode reads one document into the type that its kind names. A field that the type does not have
// is an error.
func (m *manifest) decode(t *testing.T, doc []byte) {
	t.Helper()
	var meta metav1.TypeMeta
	if err := yaml.Unmarshal(doc, &meta); err != nil {
		t.Fatal(err)
	}
	into := map[string]any{
		"v1 ConfigMap": &m.config, "apps/v1 StatefulSet": &m.set, "policy/v1 PodDisruptionBudget": &m.budget, "networking.k8s.io/v1 NetworkPolicy": &m.network,
	}[meta.APIVersion+" "+meta.Kind]
	if meta.APIVersion == "v1" && meta.Kind == "Service" {
		m.services = append(m.services, corev1.Service{})
		into = &m.services[len(m.services)-1]
	}
	if into == nil {
		t.Fatalf("nobody checks %s %s here", meta.APIVersion, meta.Kind)
	}
	if err := yaml.UnmarshalStrict(doc, into); err != nil {
		t.Errorf("%s: %v", meta.Kind, err)
	}
}

func read(t *testing.T, file string) *manifest {
	t.Helper()
	b, err := os.ReadFile(docs + file)
	if err != nil {
		t.Fatal(err)
	}
	var m manifest
	for r := utilyaml.NewYAMLReader(bufio.NewReader(bytes.NewReader(b))); ; {
		doc, err := r.Read()
		if err == io.EOF {
			break
		}
		if err != nil {
			t.Fatal(err)
		}
		m.decode(t, doc)
	}
	m.pod = &m.set.Spec.Template.Spec
	m.labels = m.set.Spec.Template.Labels
	if len(m.pod.Containers) != 1 {
		t.Fatalf("%d containers", len(m.pod.Containers))
	}
	m.container = &m.pod.Containers[0]
	return &m
}

// port reports whether the container has a port of that name and protocol.
func (m *manifest) port(name intstr.IntOrString, protocol corev1.Protocol) bool {
	return slices.ContainsFunc(m.container.Ports, func(p corev1.ContainerPort) bool {
		return p.Name == name.StrVal && or(p.Protocol) == or(protocol)
	})
}

func or(p corev1.Protocol) corev1.Protocol {
	if p == "" {
		return corev1.ProtocolTCP
	}
	return p
}

func (m *manifest) selects(t *testing.T, what string, s *metav1.LabelSelector) {
	t.Helper()
	selector, err := metav1.LabelSelectorAsSelector(s)
	if err != nil || selector.Empty() || !selector.Matches(m.labels) {
		t.Errorf("%s does not select the pods (%v)", what, err)
	}
}

func TestReferences(t *testing.T) {
	m := read(t, "kubernetes.yaml")
	m.selects(t, "the StatefulSet", m.set.Spec.Selector)
	m.selects(t, "the PodDisruptionBudget", m.budget.Spec.Selector)
	m.selects(t, "the NetworkPolicy", &m.network.Spec.PodSelector)

	headless := ""
	for _, s := range m.services {
		m.selects(t, "Service "+s.Name, &metav1.LabelSelector{MatchLabels: s.Spec.Selector})
		for _, p := range s.Spec.Ports {
			if !m.port(p.TargetPort, p.Protocol) {
				t.Errorf("Service %s: no port %s %s in the container", s.Name, p.TargetPort.StrVal, p.Protocol)
			}
		}
		if s.Spec.ClusterIP == corev1.ClusterIPNone {
			headless = s.Name
			if !s.Spec.PublishNotReadyAddresses {
				t.Errorf("Service %s lists only pods that are ready, and none ever becomes ready", s.Name)
			}
		}
	}
	if headless == "" || m.set.Spec.ServiceName != headless || m.env("STINT_JOIN") != headless {
		t.Errorf("the pods join %q; the headless Service is %q", m.env("STINT_JOIN"), headless)
	}

	for _, rule := range m.network.Spec.Ingress {
		for _, p := range rule.Ports {
			protocol := corev1.ProtocolTCP
			if p.Protocol != nil {
				protocol = *p.Protocol
			}
			if !m.port(*p.Port, protocol) {
				t.Errorf("the NetworkPolicy has port %s %s, the container has not", p.Port.StrVal, protocol)
			}
		}
	}
	for path, probe := range map[string]*corev1.Probe{"/readyz": m.container.ReadinessProbe, "/livez": m.container.LivenessProbe} {
		if probe.HTTPGet.Path != path || !m.port(probe.HTTPGet.Port, "") {
			t.Errorf("probe of %s: %+v", path, probe.HTTPGet)
		}
	}
	for _, mount := range m.container.VolumeMounts {
		if !slices.ContainsFunc(m.pod.Volumes, func(v corev1.Volume) bool { return v.Name == mount.Name }) {
			t.Errorf("there is no volume %s", mount.Name)
		}
	}
}

// Callers find both ports at the Service, under the numbers that the docs have. The one for gRPC is
// open, and proxies know that it speaks HTTP/2 without TLS.
func TestPortsForCallers(t *testing.T) {
	m := read(t, "kubernetes.yaml")
	at := slices.IndexFunc(m.services, func(s corev1.Service) bool { return s.Name == "stint" })
	if at < 0 {
		t.Fatal("there is no Service stint")
	}
	got := map[string]int32{}
	for _, p := range m.services[at].Spec.Ports {
		got[p.Name] = p.Port
		if inPod := slices.IndexFunc(m.container.Ports, func(c corev1.ContainerPort) bool { return c.Name == p.TargetPort.StrVal && c.ContainerPort == p.Port }); inPod < 0 {
			t.Errorf("the container does not have port %s as %d", p.TargetPort.StrVal, p.Port)
		}
		if p.Name == "grpc" && (p.AppProtocol == nil || *p.AppProtocol != "kubernetes.io/h2c") {
			t.Error("proxies do not know that the port for gRPC speaks HTTP/2")
		}
	}
	if want := map[string]int32{"checks": 7070, "grpc": 7074}; !maps.Equal(got, want) || m.env("STINT_GRPC") != "true" {
		t.Errorf("the Service has %v, want %v; STINT_GRPC is %q", got, want, m.env("STINT_GRPC"))
	}
}

// The pod has no more rights than Kubernetes' "restricted" standard allows, a file system that it
// cannot write, and a secret that not everybody in it may read.
func TestRights(t *testing.T) {
	m := read(t, "kubernetes.yaml")
	pod, own := m.pod.SecurityContext, m.container.SecurityContext
	for what, ok := range map[string]bool{
		"runs as root":                   *pod.RunAsNonRoot && *pod.RunAsUser != 0,
		"has every system call":          pod.SeccompProfile.Type == corev1.SeccompProfileTypeRuntimeDefault,
		"may gain rights":                !*own.AllowPrivilegeEscalation && own.Privileged == nil,
		"writes to its file system":      *own.ReadOnlyRootFilesystem,
		"has capabilities":               slices.Equal(own.Capabilities.Drop, []corev1.Capability{"ALL"}) && len(own.Capabilities.Add) == 0,
		"has a token for the API server": !*m.pod.AutomountServiceAccountToken,
		"shares something with its host": !m.pod.HostNetwork && !m.pod.HostPID && !m.pod.HostIPC,
	} {
		if !ok {
			t.Error("the pod", what)
		}
	}
	at := slices.IndexFunc(m.pod.Volumes, func(v corev1.Volume) bool { return v.Secret != nil })
	if at < 0 {
		t.Fatal("there is no secret")
	}
	if mode := m.pod.Volumes[at].Secret.DefaultMode; mode == nil || *mode&0o007 != 0 {
		t.Error("everybody may read the secret")
	}
	mounted := slices.IndexFunc(m.container.VolumeMounts, func(v corev1.VolumeMount) bool { return v.Name == m.pod.Volumes[at].Name })
	if mounted < 0 || m.env("STINT_SECRET_FILE") != m.container.VolumeMounts[mounted].MountPath+"/secret" {
		t.Error("the node does not read the secret")
	}
}

// Only the nodes reach the nodes' ports, and only Prometheus reaches admin.
func TestWhoReachesWhichPort(t *testing.T) {
	m := read(t, "kubernetes.yaml")
	same, monitoring := map[string]string(nil), map[string]string{"kubernetes.io/metadata.name": "monitoring"}
	callers := []struct {
		who             string
		namespace, pods map[string]string
		want            []string
	}{
		{"a node", same, m.labels, []string{"checks", "grpc", "peers", "gossip", "gossip-udp"}},
		{"another pod of the namespace", same, map[string]string{"app": "shop"}, []string{"checks", "grpc"}},
		{"Prometheus", monitoring, map[string]string{"app.kubernetes.io/name": "prometheus"}, []string{"admin"}},
		{"another pod beside Prometheus", monitoring, map[string]string{"app.kubernetes.io/name": "grafana"}, nil},
		{"a pod of another namespace", map[string]string{"kubernetes.io/metadata.name": "web"}, m.labels, nil},
	}
	for _, c := range callers {
		var got []string
		for _, rule := range m.network.Spec.Ingress {
			if len(rule.From) == 0 {
				t.Fatal("a rule is for everybody")
			}
			if !slices.ContainsFunc(rule.From, func(p networkingv1.NetworkPolicyPeer) bool { return admits(t, p, c.namespace, c.pods) }) {
				continue
			}
			for _, p := range rule.Ports {
				got = append(got, p.Port.StrVal)
			}
		}
		if !slices.Equal(got, c.want) {
			t.Errorf("%s reaches %v, want %v", c.who, got, c.want)
		}
	}
}

// admits reports whether a peer of a rule is a pod with these labels. namespace has the labels of
// its namespace; nil: it is that of the nodes.
func admits(t *testing.T, p networkingv1.NetworkPolicyPeer, namespace, pods map[string]string) bool {
	t.Helper()
	matches := func(s *metav1.LabelSelector, of map[string]string) bool {
		selector, err := metav1.LabelSelectorAsSelector(s)
		if err != nil {
			t.Fatal(err)
		}
		return selector.Matches(labels.Set(of))
	}
	if p.IPBlock != nil || (p.NamespaceSelector == nil) != (namespace == nil) {
		return p.IPBlock != nil
	}
	return (namespace == nil || matches(p.NamespaceSelector, namespace)) && (p.PodSelector == nil || matches(p.PodSelector, pods))
}

func (m *manifest) env(name string) string {
	for _, e := range m.container.Env {
		if e.Name == name {
			return e.Value
		}
	}
	return ""
}

// The policy of the ConfigMap is the one that has a file of its own, and is where the node looks
// for it.
func TestPolicy(t *testing.T) {
	m := read(t, "kubernetes.yaml")
	want, err := os.ReadFile(docs + "policy.yaml")
	if err != nil {
		t.Fatal(err)
	}
	if got := m.config.Data["policy.yaml"]; got != string(want) {
		t.Errorf("the ConfigMap has\n%s\npolicy.yaml has\n%s", got, want)
	}
	if path := m.env("STINT_POLICY"); path != m.container.VolumeMounts[0].MountPath+"/policy.yaml" || m.container.VolumeMounts[0].Name != "policy" {
		t.Errorf("the node reads %s", path)
	}
}

// Parts of manifests in the README have fields that exist, too.
func TestSnippets(t *testing.T) {
	readme, err := os.ReadFile(docs + "README.md")
	if err != nil {
		t.Fatal(err)
	}
	snippets := regexp.MustCompile("(?s)```yaml\n(.*?)```").FindAllSubmatch(readme, -1)
	if len(snippets) == 0 {
		t.Fatal("none was found")
	}
	for _, s := range snippets {
		new(manifest).decode(t, s[1])
	}
}
