package kubernetes

import (
	"errors"
	"fmt"
	"io/fs"
	"log"
	"os"
	"os/exec"
	"path/filepath"
	"strings"
)

// releasedCommit is the release that the tests upgrade from, and roll back to.
const releasedCommit = "55cca6e4"

// The charts, as the container sees them, and the images on its nodes.
const (
	currentChart  = "/docs/deploy/chart"
	releasedChart = "/input/released/docs/deploy/chart"
	stintImage    = "stint-test/stint" // with the tags current and released
	podImage      = "stint-test/pod:1"
)

// programsDir outlives a run, so that the go command finds the programs up to date.
func programsDir(root string) string { return filepath.Join(root, "bin", "kubernetes") }

func emptyImage() string { return *container + ":empty" }

// build builds the programs, and writes the images and the released chart to the directory input.
func build(root, input string) error {
	log.Print("building Kubernetes and Helm (about 16 CPU-minutes the first time)")
	if err := buildPrograms(programsDir(root)); err != nil {
		return err
	}
	log.Printf("building the images of this checkout and of %s", releasedCommit)
	cmd := exec.Command("./images.sh", root, releasedCommit, input, *container)
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("build the images: %w", err)
	}
	return nil
}

func buildPrograms(dir string) error {
	version, err := exec.Command("go", "list", "-m", "-f", "{{.Version}}", "k8s.io/kubernetes").Output()
	if err != nil {
		return fmt.Errorf("find the version of Kubernetes: %w", err)
	}
	// The components compare their versions, which only the linker sets.
	minor := strings.Split(string(version), ".")[1]
	ldflags := fmt.Sprintf("-s -w -X %[1]s.gitVersion=%[2]s -X %[1]s.gitMajor=1 -X %[1]s.gitMinor=%[3]s",
		"k8s.io/component-base/version", strings.TrimSpace(string(version)), minor)
	// Optimizing would take longer than it saves.
	cmd := exec.Command("go", "build", "-buildvcs=false", "-gcflags=all=-N -l -dwarf=false", "-gcflags=std=", "-ldflags="+ldflags,
		"-o", dir+"/", "./programs/kube", "./programs/coredns", "./programs/netpol", "helm.sh/helm/v4/cmd/helm")
	cmd.Stderr = os.Stderr
	if err := cmd.Run(); err != nil {
		return fmt.Errorf("build Kubernetes: %w", err)
	}
	for _, name := range []string{"etcd", "kube-apiserver", "kube-controller-manager", "kube-scheduler", "kube-proxy", "kubelet", "kubectl"} {
		if err := os.Symlink("kube", filepath.Join(dir, name)); err != nil && !errors.Is(err, fs.ErrExist) {
			return err
		}
	}
	return nil
}
