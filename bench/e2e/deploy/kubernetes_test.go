//go:build e2e

package deploy

import (
	"errors"
	"fmt"
	"io"
	"os"
	"path/filepath"
	"regexp"
	"strings"
	"testing"

	"go.yaml.in/yaml/v4"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/docs/manual"
	"github.com/stint-limiter/stint/node/server"
)

// Docker runs the pods of docs/deploy/kubernetes.yaml as Kubernetes would: with the same image,
// arguments, variables, files and privileges. They find each other by a DNS name that resolves to
// all pods, ready or not, like the headless Service. A rolling restart with new addresses loses no
// counter.
func TestPods(t *testing.T) {
	t.Parallel()
	d := kit.NewDocker(t)
	pod := podOf(t, deployFile(t, "kubernetes.yaml"))
	dir := t.TempDir()
	policies, secrets := filepath.Join(dir, "policy"), filepath.Join(dir, "secret")
	if err := errors.Join(os.Mkdir(policies, 0o755), os.WriteFile(filepath.Join(policies, "policy.yaml"), []byte(deployFile(t, "policy.yaml")), 0o644),
		os.Mkdir(secrets, 0o755), os.Rename(kit.ContainerSecret(t), filepath.Join(secrets, "secret"))); err != nil {
		t.Fatal(err)
	}
	tokens := writePodTokens(t, filepath.Join(secrets, "tokens"))
	project := fmt.Sprintf("stintpods%d", os.Getpid())
	d.Run(t, "docker", "network", "create", project)
	t.Cleanup(func() { d.Run(t, "docker", "network", "rm", project) })
	ports, err := proc.FreePorts(3)
	if err != nil {
		t.Fatal(err)
	}
	var checks, admins []string
	for _, p := range ports {
		checks, admins = append(checks, "api:"+tokens["api"]+"@"+kit.Loopback(p)), append(admins, "prometheus:"+tokens["prometheus"]+"@"+kit.Loopback(p+server.AdminOffset))
	}
	start := func(i int) {
		name := fmt.Sprint("stint-", i)
		args := []string{"run", "-d", "--name", project + "-" + name, "--hostname", name, "--network", project, "--network-alias", pod.env("STINT_JOIN"),
			"-p", fmt.Sprint("127.0.0.1:", ports[i], ":7070"), "-p", fmt.Sprint("127.0.0.1:", ports[i]+server.AdminOffset, ":7073"),
			"--user", "65534:65534", "--read-only", "--cap-drop", "ALL", "--security-opt", "no-new-privileges", "--memory", "512m",
			// The service link variables that a Service called stint sets in pods.
			"-e", "STINT_PORT=tcp://10.96.0.1:7070", "-e", "STINT_SERVICE_HOST=10.96.0.1", "-e", "STINT_SERVICE_PORT=7070", "-e", "STINT_PORT_7070_TCP_ADDR=10.96.0.1"}
		for _, m := range pod.VolumeMounts {
			args = append(args, "-v", filepath.Join(dir, m.Name)+":"+m.MountPath+":ro")
		}
		for _, e := range pod.Env {
			switch e.ValueFrom.FieldRef.FieldPath {
			case "":
				args = append(args, "-e", e.Name+"="+e.Value)
			case "metadata.name":
				args = append(args, "-e", e.Name+"="+name)
			case "status.podIP": // docker assigns the address when the container starts, and the node detects it
			default:
				t.Fatalf("%s: the test cannot provide the field %s", e.Name, e.ValueFrom.FieldRef.FieldPath)
			}
		}
		d.Run(t, "docker", append(append(args, kit.Image), pod.Args...)...)
	}
	remove := func(i int) { d.Run(t, "docker", "rm", "-f", fmt.Sprint(project, "-stint-", i)) }
	agree := func() {
		t.Helper()
		for _, a := range admins {
			awaitThreeMembers(t, a)
		}
	}
	for i := range ports {
		start(i)
		t.Cleanup(func() {
			if t.Failed() {
				t.Log(d.Run(t, "docker", "logs", "--tail", "20", fmt.Sprint(project, "-stint-", i)))
			}
			remove(i)
		})
	}
	agree()
	checkSharedLimit(t, checks)
	for token, refusal := range map[string]string{"": "a token is required", tokens["prometheus"]: "the role steer is required"} {
		args := []string{"block", "192.0.2.1", "--admin", kit.Loopback(ports[0] + server.AdminOffset)}
		if token != "" {
			args = append(args, "--token-from", kit.TempFile(t, "token", token))
		}
		kit.Expect(t, kit.ExitUnavailable, refusal, args...)
	}
	checkNoSecretWarning(t, d.Run(t, "docker", "logs", project+"-stint-0"))
	for i := range ports {
		d.Run(t, "docker", "stop", "-t", fmt.Sprint(pod.grace), fmt.Sprint(project, "-stint-", i))
		remove(i)
		start(i)
		agree()
	}
	for _, c := range checks {
		got, err := kit.NewChecker(t, c, false).Check([]string{"account:42"}, "5/1h")
		if err != nil {
			t.Fatal(err)
		}
		if got.Decisions[0].Allowed {
			t.Errorf("%s allows a sixth hit after the rolling restart, want a denial", c)
		}
	}
}

// writePodTokens creates the tokens that the manual names for Kubernetes, and returns them by name.
func writePodTokens(t *testing.T, path string) map[string]string {
	t.Helper()
	section := manual.Section(t, "docs/deploy/README.md", "Kubernetes")
	tokens, lines := map[string]string{}, ""
	for _, m := range regexp.MustCompile(`stint token (\w+) (\w+)`).FindAllStringSubmatch(section, -1) {
		out := filepath.Join(t.TempDir(), "token")
		line, _ := kit.Stint(t, "token", m[1], m[2], "--out", out)
		token, err := os.ReadFile(out)
		if err != nil {
			t.Fatal(err)
		}
		tokens[m[1]] = strings.TrimSpace(string(token))
		lines += line
	}
	if err := os.WriteFile(path, []byte(lines), 0o644); err != nil {
		t.Fatal(err)
	}
	return tokens
}

// A podSpec has the fields of the StatefulSet's container that the test uses.
type podSpec struct {
	Args []string
	Env  []struct {
		Name, Value string
		ValueFrom   struct {
			FieldRef struct {
				FieldPath string `yaml:"fieldPath"`
			} `yaml:"fieldRef"`
		} `yaml:"valueFrom"`
	}
	VolumeMounts []struct {
		Name      string
		MountPath string `yaml:"mountPath"`
	} `yaml:"volumeMounts"`

	grace int
}

func podOf(t *testing.T, manifest string) podSpec {
	t.Helper()
	for docs := yaml.NewDecoder(strings.NewReader(manifest)); ; {
		var doc struct {
			Kind string
			Spec struct {
				Template struct {
					Spec struct {
						Grace      int `yaml:"terminationGracePeriodSeconds"`
						Containers []podSpec
					}
				}
			}
		}
		switch err := docs.Decode(&doc); {
		case err == io.EOF:
			t.Fatal("there is no StatefulSet")
		case err != nil:
			// The other documents have different types for the same fields.
			var mismatch *yaml.LoadErrors
			if !errors.As(err, &mismatch) {
				t.Fatal(err)
			}
		case doc.Kind == "StatefulSet":
			spec := doc.Spec.Template.Spec
			spec.Containers[0].grace = spec.Grace
			return spec.Containers[0]
		}
	}
}

func (p *podSpec) env(name string) string {
	for _, e := range p.Env {
		if e.Name == name {
			return e.Value
		}
	}
	return ""
}
