//go:build e2e

package deploy

import (
	"encoding/json"
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
)

// This file runs the pods of a StatefulSet with Docker, in place of a kubelet. Each has the
// manifest's arguments, variables, files, privileges and memory limit. Only the image's name differs.

// A manifest has the fields of a release that the tests use.
type manifest struct {
	text  string
	files map[string]map[string][]byte // by "ConfigMap/NAME" or "Secret/NAME", then by key
	set   statefulSet
}

type statefulSet struct {
	Metadata struct{ Name string }
	Spec     struct {
		ServiceName          string
		Replicas             int
		Template             struct{ Spec podSpec }
		VolumeClaimTemplates []struct{ Metadata struct{ Name string } }
	}
}

type podSpec struct {
	TerminationGracePeriodSeconds int
	SecurityContext               struct{ RunAsUser, RunAsGroup, FSGroup int }
	Containers                    []containerSpec
	Volumes                       []struct {
		Name      string
		ConfigMap struct{ Name string }
		Secret    struct {
			SecretName  string
			DefaultMode os.FileMode
		}
	}
}

type containerSpec struct {
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct{ FieldRef struct{ FieldPath string } }
	}
	Ports []struct {
		Name, Protocol string
		ContainerPort  int
	}
	Resources       struct{ Limits struct{ Memory string } }
	SecurityContext struct {
		ReadOnlyRootFilesystem, AllowPrivilegeEscalation bool
		Capabilities                                     struct{ Drop []string }
	}
	VolumeMounts []struct {
		Name, MountPath string
		ReadOnly        bool
	}
}

func parseManifest(t *testing.T, text string) *manifest {
	t.Helper()
	m := &manifest{text: text, files: map[string]map[string][]byte{}}
	documents := yaml.NewDecoder(strings.NewReader(text))
	for {
		var doc map[string]any
		if err := documents.Decode(&doc); errors.Is(err, io.EOF) {
			return m
		} else if err != nil {
			t.Fatal(err)
		}
		name := fmt.Sprint(doc["kind"], "/", doc["metadata"].(map[string]any)["name"])
		files := map[string][]byte{}
		switch doc["kind"] {
		case "StatefulSet":
			convert(t, doc, &m.set)
		case "Secret":
			convert(t, doc["data"], &files)
			m.files[name] = files
		case "ConfigMap":
			for key, value := range doc["data"].(map[string]any) {
				files[key] = []byte(value.(string))
			}
			m.files[name] = files
		}
	}
}

// convert goes through JSON, which matches field names in any case and decodes base64.
func convert(t *testing.T, from, to any) {
	t.Helper()
	text, err := json.Marshal(from)
	if err := errors.Join(err, json.Unmarshal(text, to)); err != nil {
		t.Fatal(err)
	}
}

// A kubelet runs the pods of one release on their own Docker network.
type kubelet struct {
	t        *testing.T
	docker   *kit.Docker
	network  string
	dir      string // has a directory for each volume
	manifest *manifest
	ports    []map[string]string // for each pod, the host address of each named port
}

func startPods(t *testing.T, d *kit.Docker, network string, m *manifest) *kubelet {
	t.Helper()
	k := &kubelet{t: t, docker: d, network: network, dir: t.TempDir(), ports: make([]map[string]string, m.set.Spec.Replicas)}
	k.apply(m)
	for i := range k.ports {
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(d.Run(t, "docker", "logs", "--tail", "20", k.container(i)))
			}
			k.remove(i)
			for _, claim := range m.set.Spec.VolumeClaimTemplates {
				d.Run(t, "docker", "volume", "rm", k.container(i)+"-"+claim.Metadata.Name)
			}
		})
		k.start(i)
	}
	return k
}

func (k *kubelet) pod() podSpec           { return k.manifest.set.Spec.Template.Spec }
func (k *kubelet) podName(i int) string   { return fmt.Sprint(k.manifest.set.Metadata.Name, "-", i) }
func (k *kubelet) container(i int) string { return k.network + "-" + k.podName(i) }
func (k *kubelet) sandbox(i int) string   { return k.container(i) + "-sandbox" }
func (k *kubelet) logs(i int) string      { return k.docker.Run(k.t, "docker", "logs", k.container(i)) }

// apply updates the volumes of the running pods. Pods that start later get the new specification.
func (k *kubelet) apply(m *manifest) {
	k.t.Helper()
	k.manifest = m
	for _, v := range k.pod().Volumes {
		source, mode := "ConfigMap/"+v.ConfigMap.Name, os.FileMode(0o644)
		if v.Secret.SecretName != "" {
			source, mode = "Secret/"+v.Secret.SecretName, v.Secret.DefaultMode
		}
		if m.files[source] == nil {
			k.t.Fatalf("the volume %s needs %s, which does not exist", v.Name, source)
		}
		if err := writeVolume(filepath.Join(k.dir, v.Name), m.files[source], mode, k.pod().SecurityContext.FSGroup); err != nil {
			k.t.Fatal(err)
		}
	}
}

// writeVolume updates a volume as the kubelet does. Each file is a symlink through ..data, which is a
// symlink to the current version's directory. One rename replaces all files.
func writeVolume(dir string, files map[string][]byte, mode os.FileMode, group int) error {
	if err := os.MkdirAll(dir, 0o755); err != nil {
		return err
	}
	version, err := os.MkdirTemp(dir, "..version")
	if err != nil {
		return err
	}
	errs := []error{os.Chmod(version, 0o755)}
	for name, text := range files {
		path := filepath.Join(version, name)
		errs = append(errs, os.WriteFile(path, text, mode))
		if os.Chown(path, -1, group) != nil {
			errs = append(errs, os.Chmod(path, 0o444)) // only root may give a file to any group
		}
	}
	data := filepath.Join(dir, "..data")
	previous, _ := os.Readlink(data)
	errs = append(errs, os.Symlink(filepath.Base(version), data+"_tmp"), os.Rename(data+"_tmp", data))
	for name := range files {
		if err := os.Symlink("..data/"+name, filepath.Join(dir, name)); !errors.Is(err, os.ErrExist) {
			errs = append(errs, err)
		}
	}
	if previous != "" {
		errs = append(errs, os.RemoveAll(filepath.Join(dir, previous)))
	}
	return errors.Join(errs...)
}

// startSandbox creates a pod's network namespace, so that its address is known before the node starts.
// The name of the headless Service resolves to all sandboxes, ready or not.
func (k *kubelet) startSandbox(i int) (ip string) {
	args := []string{"run", "-d", "-i", "--name", k.sandbox(i), "--hostname", k.podName(i),
		"--network", k.network, "--network-alias", k.manifest.set.Spec.ServiceName}
	ports := k.pod().Containers[0].Ports
	for _, p := range ports {
		if p.Protocol == "" {
			args = append(args, "-p", fmt.Sprint("127.0.0.1::", p.ContainerPort))
		}
	}
	// The image has no other program. This command waits for its input to end.
	k.docker.Run(k.t, "docker", append(args, kit.Image, "version", "--config", "/dev/stdin")...)

	var settings struct {
		Ports    map[string][]struct{ HostPort string }
		Networks map[string]struct{ IPAddress string }
	}
	text := k.docker.Run(k.t, "docker", "inspect", "-f", "{{json .NetworkSettings}}", k.sandbox(i))
	if err := json.Unmarshal([]byte(text), &settings); err != nil {
		k.t.Fatal(err)
	}
	k.ports[i] = map[string]string{}
	for _, p := range ports {
		for _, published := range settings.Ports[fmt.Sprint(p.ContainerPort, "/tcp")] {
			k.ports[i][p.Name] = "127.0.0.1:" + published.HostPort
		}
	}
	return settings.Networks[k.network].IPAddress
}

func (k *kubelet) start(i int) {
	k.t.Helper()
	fields := map[string]string{
		"metadata.name": k.podName(i),
		"status.podIP":  k.startSandbox(i),
		"metadata.labels['topology.kubernetes.io/zone']": fmt.Sprint("zone-", i),
	}
	user, c := k.pod().SecurityContext, k.pod().Containers[0]
	args := []string{"run", "-d", "--name", k.container(i), "--network", "container:" + k.sandbox(i),
		fmt.Sprintf("--user=%d:%d", user.RunAsUser, user.RunAsGroup),
		fmt.Sprint("--group-add=", user.FSGroup),
		fmt.Sprint("--read-only=", c.SecurityContext.ReadOnlyRootFilesystem),
		fmt.Sprint("--security-opt=no-new-privileges=", !c.SecurityContext.AllowPrivilegeEscalation),
		"--memory=" + strings.TrimSuffix(c.Resources.Limits.Memory, "i"),
		// The service link variables that a Service called stint sets in pods that allow them.
		"-e", "STINT_PORT=tcp://10.96.0.1:7070", "-e", "STINT_SERVICE_PORT=7070", "-e", "STINT_PORT_7070_TCP_ADDR=10.96.0.1",
	}
	for _, capability := range c.SecurityContext.Capabilities.Drop {
		args = append(args, "--cap-drop", capability)
	}
	for _, mount := range c.VolumeMounts {
		source := filepath.Join(k.dir, mount.Name)
		if _, err := os.Stat(source); err != nil {
			source = k.container(i) + "-" + mount.Name // a claim: a Docker volume that outlives the container
		}
		if mount.ReadOnly {
			mount.MountPath += ":ro"
		}
		args = append(args, "-v", source+":"+mount.MountPath)
	}
	for _, e := range c.Env {
		if field := e.ValueFrom.FieldRef.FieldPath; field != "" {
			e.Value = fields[field]
			if e.Value == "" {
				k.t.Fatalf("%s: the test cannot provide the field %s", e.Name, field)
			}
		}
		args = append(args, "-e", e.Name+"="+e.Value)
	}
	k.docker.Run(k.t, "docker", append(append(args, kit.Image), c.Args...)...)
}

// stop ends pods at the same time, with their grace period.
func (k *kubelet) stop(pods ...int) {
	args := []string{"stop", "-t", fmt.Sprint(k.pod().TerminationGracePeriodSeconds)}
	for _, i := range pods {
		args = append(args, k.container(i))
	}
	k.docker.Run(k.t, "docker", args...)
	for _, i := range pods {
		k.remove(i)
	}
}

func (k *kubelet) remove(i int) {
	k.docker.Run(k.t, "docker", "rm", "-f", k.container(i), k.sandbox(i))
}

// addresses returns a port of every pod, with a token in the form in which browsers send it.
func (k *kubelet) addresses(port, token string) (all []string) {
	for _, ports := range k.ports {
		all = append(all, "test:"+token+"@"+ports[port])
	}
	return all
}

func (k *kubelet) awaitCluster(token string) {
	k.t.Helper()
	for _, admin := range k.addresses("admin", token) {
		awaitThreeMembers(k.t, admin)
	}
}
