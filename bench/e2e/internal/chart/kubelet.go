//go:build e2e

// Package chart renders the Helm chart and runs its pods without Kubernetes. Each pod has the
// manifest's arguments, variables, files and ports, unchanged:
//
//	m := chart.Render(t, "replicaCount: 3")
//	k := chart.Install(t, chart.NewProcesses(t), m)
//	k.AwaitCluster(m.Token("prometheus"))
//	checks := k.Address(0, "checks")
//
// With the build tag containers, NewDocker runs the same pods from the image.
package chart

import (
	"fmt"
	"os"
	"path/filepath"
	"reflect"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// A Kubelet runs the pods of one StatefulSet, which it identifies by their ordinals.
type Kubelet struct {
	Manifest *Manifest // as last applied

	t         *testing.T
	runtime   Runtime
	dir       string              // has a directory for each ConfigMap or Secret volume
	addresses []map[string]string // for each pod, what Runtime.Start has returned
}

// Install starts all pods of a manifest, and does not wait until they are ready.
func Install(t *testing.T, runtime Runtime, m *Manifest) *Kubelet {
	t.Helper()
	k := &Kubelet{t: t, runtime: runtime, dir: t.TempDir(), addresses: make([]map[string]string, m.set.Spec.Replicas)}
	k.Apply(m)
	for i := range k.Replicas() {
		k.Start(i)
	}
	return k
}

func (k *Kubelet) spec() podSpec        { return k.Manifest.set.Spec.Template.Spec }
func (k *Kubelet) podName(i int) string { return fmt.Sprint(k.Manifest.set.Metadata.Name, "-", i) }

// Replicas returns the number of pods.
func (k *Kubelet) Replicas() int { return len(k.addresses) }

// Logs returns what a pod has logged since its last start.
func (k *Kubelet) Logs(i int) string { return k.runtime.Logs(k.podName(i)) }

// Exec runs stint in a pod, as `kubectl exec` does, and returns what it has printed.
func (k *Kubelet) Exec(i int, args ...string) string { return k.runtime.Exec(k.podName(i), args...) }

// Apply updates the volumes of the running pods. Pods that start later get the new specification.
func (k *Kubelet) Apply(m *Manifest) {
	k.t.Helper()
	k.Manifest = m
	for _, v := range k.spec().Volumes {
		source, mode := "ConfigMap/"+v.ConfigMap.Name, os.FileMode(0o644)
		if v.Secret.SecretName != "" {
			source, mode = "Secret/"+v.Secret.SecretName, v.Secret.DefaultMode
		}
		if m.Files[source] == nil {
			k.t.Fatalf("the volume %s needs %s, which does not exist", v.Name, source)
		}
		if err := writeVolume(filepath.Join(k.dir, v.Name), m.Files[source], mode, k.spec().SecurityContext.FSGroup); err != nil {
			k.t.Fatal(err)
		}
	}
}

// Upgrade does what `helm upgrade` does to pods whose specification stays the same.
func (k *Kubelet) Upgrade(values string) {
	k.t.Helper()
	m := render(k.t, values, "-installed", kit.TempFile(k.t, "installed.yaml", k.Manifest.text))
	if !reflect.DeepEqual(m.set, k.Manifest.set) {
		k.t.Fatalf("the upgrade changes the StatefulSet to\n%+v\nwant no restart", m.set)
	}
	k.Apply(m)
}

// Start starts a pod that is not running.
func (k *Kubelet) Start(i int) {
	k.t.Helper()
	c := k.spec().Containers[0]
	pod := Pod{
		Name:        k.podName(i),
		Service:     k.Manifest.set.Spec.ServiceName,
		Args:        c.Args,
		Ports:       c.Ports,
		User:        k.spec().SecurityContext,
		Privileges:  c.SecurityContext,
		MemoryLimit: c.Resources.Limits.Memory,
	}
	pod.env = func(ip string) []string { return k.variables(i, ip) }
	for _, v := range c.VolumeMounts {
		mount := Mount{Path: v.MountPath, ReadOnly: v.ReadOnly, Dir: filepath.Join(k.dir, v.Name)}
		if _, err := os.Stat(mount.Dir); err != nil {
			mount.Dir, mount.Claim = "", v.Name+"-"+pod.Name
		}
		pod.Mounts = append(pod.Mounts, mount)
	}
	k.addresses[i] = k.runtime.Start(pod)
}

// variables returns the environment of a pod that has this IP address.
func (k *Kubelet) variables(i int, ip string) []string {
	fields := map[string]string{
		"metadata.name": k.podName(i),
		"status.podIP":  ip,
		"metadata.labels['topology.kubernetes.io/zone']": fmt.Sprint("zone-", i),
	}
	// The service link variables that a Service called stint sets in pods that allow them.
	env := []string{"STINT_PORT=tcp://10.96.0.1:7070", "STINT_SERVICE_PORT=7070", "STINT_PORT_7070_TCP_ADDR=10.96.0.1"}
	for _, e := range k.spec().Containers[0].Env {
		if field := e.ValueFrom.FieldRef.FieldPath; field != "" {
			e.Value = fields[field]
			if e.Value == "" {
				k.t.Fatalf("%s: the test cannot provide the field %s", e.Name, field)
			}
		}
		if secret := e.ValueFrom.SecretKeyRef; secret.Name != "" {
			value, found := k.Manifest.Files["Secret/"+secret.Name][secret.Key]
			if !found && secret.Optional {
				continue
			}
			if !found {
				k.t.Fatalf("%s needs the key %s of the Secret %s, which does not exist", e.Name, secret.Key, secret.Name)
			}
			e.Value = string(value)
		}
		env = append(env, e.Name+"="+e.Value)
	}
	return env
}

// Stop ends pods at the same time, with their grace period.
func (k *Kubelet) Stop(pods ...int) {
	k.t.Helper()
	var names []string
	for _, i := range pods {
		names = append(names, k.podName(i))
	}
	k.runtime.Stop(time.Duration(k.spec().TerminationGracePeriodSeconds)*time.Second, names...)
}

// Address returns the host and port at which the test reaches a named port of a pod. It may change
// when the pod restarts.
func (k *Kubelet) Address(i int, port string) string { return k.addresses[i][port] }

// Addresses returns a port of every pod, with a token in the form in which browsers send it.
func (k *Kubelet) Addresses(port, token string) (all []string) {
	for i := range k.Replicas() {
		all = append(all, "test:"+token+"@"+k.Address(i, port))
	}
	return all
}

// AwaitCluster waits until every pod is ready and sees all others. The token needs the role read.
func (k *Kubelet) AwaitCluster(token string) {
	k.t.Helper()
	for _, admin := range k.Addresses("admin", token) {
		kit.AwaitMembers(k.t, admin, k.Replicas())
	}
}

// AwaitLog waits until every pod has logged a text this many times.
func (k *Kubelet) AwaitLog(text string, times int) {
	k.t.Helper()
	for i := range k.Replicas() {
		kit.WaitFor(k.t, text+" in the log of "+k.podName(i), func() bool { return strings.Count(k.Logs(i), text) >= times })
	}
}
