package kubernetes

import (
	"bufio"
	"context"
	"errors"
	"flag"
	"fmt"
	"log"
	"os"
	"os/exec"
	"os/signal"
	"path/filepath"
	"strings"
	"syscall"
	"testing"
)

var (
	container = flag.String("container", "", "use the cluster in this `container`, which a run with -hold has started")
	modes     = flag.String("modes", "serve,proxy", "the `modes` of TestLifecycle and TestUpgrade, which run side by side")
	hold      = flag.Bool("hold", false, "keep the cluster after the tests, until Ctrl-C")
)

func TestMain(m *testing.M) {
	flag.Parse()
	log.SetFlags(log.Ltime)
	os.Setenv("PATH", os.Getenv("PATH")+":/usr/sbin")
	if *container != "" {
		os.Exit(m.Run())
	}
	code, err := runInNewCluster(m)
	if err != nil {
		fmt.Fprintln(os.Stderr, err)
		code = 1
	}
	os.Exit(code)
}

func runInNewCluster(m *testing.M) (code int, err error) {
	if needs := missingRequirements(); len(needs) > 0 {
		return 0, errors.New("make kubernetes needs:\n  " + strings.Join(needs, "\n  "))
	}
	root, err := filepath.Abs("../..")
	if err != nil {
		return 0, err
	}
	input, err := os.MkdirTemp("", "stint-kubernetes-")
	if err != nil {
		return 0, err
	}
	defer os.RemoveAll(input)
	*container = filepath.Base(input)
	if err := build(root, input); err != nil {
		return 0, err
	}
	remove, err := startCluster(root, input)
	if err != nil {
		return 0, err
	}
	defer remove()
	code = m.Run()
	if *hold {
		log.Printf("the cluster runs until Ctrl-C. For kubectl and helm: docker exec -it %s bash", *container)
		ctx, stop := signal.NotifyContext(context.Background(), os.Interrupt, syscall.SIGTERM)
		defer stop()
		<-ctx.Done()
	}
	return code, nil
}

// missingRequirements says what this machine lacks.
func missingRequirements() (needs []string) {
	if os.Geteuid() != 0 {
		needs = append(needs, "root")
	}
	if exec.Command("docker", "info").Run() != nil {
		needs = append(needs, "Docker with a running daemon on this machine, or Podman through .ci/engine")
	}
	if _, err := os.Stat("/sys/fs/cgroup/freezer"); err != nil {
		needs = append(needs, "Linux with cgroup v1: boot with systemd.unified_cgroup_hierarchy=0")
	}
	var packages []string
	for _, p := range []struct{ program, name string }{
		{"containerd", "containerd"}, {"runc", "runc"}, {"/usr/lib/cni/ptp", "containernetworking-plugins"}, {"conntrack", "conntrack"},
		{"ip", "iproute2"}, {"ipset", "ipset"}, {"iptables", "iptables"}, {"openssl", "openssl"}, {"git", "git"},
		{"curl", "curl"},
	} {
		if _, err := exec.LookPath(p.program); err != nil {
			packages = append(packages, p.name)
		}
	}
	if len(packages) > 0 {
		needs = append(needs, "packages of Debian: apt-get install "+strings.Join(packages, " "))
	}
	return needs
}

// startCluster starts the container, and waits until the nodes are ready.
func startCluster(root, input string) (remove func(), err error) {
	log.Print("starting the cluster")
	logs := filepath.Join(root, "out", "kubernetes")
	if err := errors.Join(os.RemoveAll(logs), os.MkdirAll(logs, 0o755)); err != nil {
		return nil, err
	}
	// The container is not privileged. That keeps the kubelets from changing the machine's settings.
	cmd := exec.Command("docker", "run", "--rm", "--interactive", "--sig-proxy=false", "--name", *container, "--network", "none",
		"--cap-add", "SYS_ADMIN", "--cap-add", "NET_ADMIN", "--cap-add", "SYS_PTRACE", "--cap-add", "DAC_READ_SEARCH",
		"--security-opt", "seccomp=unconfined", "--cgroupns", "private", "--memory", "6g",
		"--volume", "/usr:/usr:ro", "--volume", programsDir(root)+":/programs:ro", "--volume", input+":/input:ro",
		"--volume", filepath.Join(root, ".ci", "kubernetes", "container")+":/container:ro",
		"--volume", filepath.Join(root, "docs")+":/docs:ro", "--volume", logs+":/logs", "--volume", "/state", "--tmpfs", "/run:exec",
		"--env", "PATH=/programs:/usr/sbin:/usr/bin", "--env", "KUBECONFIG=/state/kubeconfig", "--env", "HOME=/root",
		"--env", "GOMAXPROCS=1", "--env", "GOGC=300", // dozens of Go programs share a few cores
		emptyImage(), "/container/cluster.sh")
	cmd.Stderr = os.Stderr
	stdin, inErr := cmd.StdinPipe()
	stdout, outErr := cmd.StdoutPipe()
	if err := errors.Join(inErr, outErr, cmd.Start()); err != nil {
		return nil, err
	}
	remove = func() {
		log.Print("removing the cluster")
		stdin.Close()
		cmd.Wait()
		exec.Command("docker", "rmi", emptyImage()).Run()
	}
	if line, _ := bufio.NewReader(stdout).ReadString('\n'); line != "ready\n" {
		remove()
		return nil, fmt.Errorf("the cluster did not start: see the logs in %s", logs)
	}
	return remove, nil
}
