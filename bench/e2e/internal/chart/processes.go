//go:build e2e

package chart

import (
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strings"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/fault"
	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

// maxPods is the number of hosts on the network of NewProcesses.
const maxPods = 5

type processes struct {
	t       *testing.T
	hosts   []fault.Host
	names   []string // the pod at each of the first hosts; a pod keeps its host when it restarts
	claims  string   // has a directory for each claim
	running map[string]*processPod
}

type processPod struct {
	Pod
	host    fault.Host
	root    string // the directory that the pod sees as /
	process *proc.Process
}

// NewProcesses returns a Runtime that needs root, but no container engine. Each pod is a process in
// its own network and mount namespaces. It runs as the pod's user, in a root directory that has only
// the program, /etc/hosts, /proc and the volumes. The pod's Privileges and MemoryLimit do not apply.
//
// The test, and every program that it starts, reaches a pod at the pod's own address and ports.
func NewProcesses(t *testing.T) Runtime {
	t.Helper()
	for _, program := range []string{"mount", "setpriv", "unshare"} {
		prereq.Program(t, program)
	}
	network, err := fault.NewNet(t.Context(), maxPods)
	if errors.Is(err, fault.ErrNoNet) {
		prereq.Missing(t, "%v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	t.Cleanup(func() {
		if err := network.Close(); err != nil {
			t.Error(err)
		}
	})
	return &processes{t: t, hosts: network.Hosts, claims: t.TempDir(), running: map[string]*processPod{}}
}

// HostAddress returns the IP address at which the pods of NewProcesses reach the test, and from
// which they see it connect.
func HostAddress(t *testing.T, r Runtime) string {
	t.Helper()
	// Connecting a UDP socket picks the route, and sends nothing.
	conn, err := net.Dial("udp", kit.HostPort(r.(*processes).hosts[0].IP, 9))
	if err != nil {
		t.Fatal(err)
	}
	defer conn.Close()
	return conn.LocalAddr().(*net.UDPAddr).IP.String()
}

// Process returns the process of a pod that runs in a Runtime of NewProcesses.
func (k *Kubelet) Process(i int) *proc.Process {
	k.t.Helper()
	r, ok := k.runtime.(*processes)
	if !ok {
		k.t.Fatalf("the pods of %T are not processes of this test", k.runtime)
	}
	return r.running[k.podName(i)].process
}

func (r *processes) Start(pod Pod) map[string]string {
	r.t.Helper()
	p := &processPod{Pod: pod, host: r.hostOf(pod.Name), root: r.t.TempDir()}
	p.Mounts = slices.Clone(p.Mounts)
	for i, mount := range p.Mounts {
		if mount.Claim != "" {
			p.Mounts[i].Dir = r.claim(mount.Claim, pod.User)
		}
	}
	if err := p.createRoot(); err != nil {
		r.t.Fatal(err)
	}
	r.running[pod.Name] = p
	r.publishServices()

	command := p.command(pod.Args)
	process, err := kit.NewGroup(r.t).Start(proc.Spec{Name: pod.Name, Path: command[0], Args: command[1:]})
	if err != nil {
		r.t.Fatal(err)
	}
	p.process = process
	r.t.Cleanup(func() {
		process.Kill()
		if r.t.Failed() {
			r.t.Log(process.Tail(20))
		}
	})
	addresses := map[string]string{}
	for _, port := range pod.Ports {
		if port.Protocol == "" {
			addresses[port.Name] = fmt.Sprint(p.host.IP, ":", port.ContainerPort)
		}
	}
	return addresses
}

func (r *processes) hostOf(pod string) fault.Host {
	if !slices.Contains(r.names, pod) {
		r.names = append(r.names, pod)
	}
	if len(r.names) > len(r.hosts) {
		r.t.Fatalf("the pods %v need more than the network's %d hosts; raise maxPods", r.names, len(r.hosts))
	}
	return r.hosts[slices.Index(r.names, pod)]
}

// claim returns the directory of a claim. As in Kubernetes, the pod may write through its fsGroup.
func (r *processes) claim(name string, user User) string {
	dir := filepath.Join(r.claims, name)
	if err := errors.Join(os.MkdirAll(dir, 0o770), os.Chown(dir, -1, user.FSGroup), os.Chmod(dir, 0o770|os.ModeSetgid)); err != nil {
		r.t.Fatal(err)
	}
	return dir
}

// publishServices replaces /etc/hosts in all running pods. It stands for the cluster's DNS.
func (r *processes) publishServices() {
	var hosts strings.Builder
	hosts.WriteString("127.0.0.1 localhost\n")
	for _, p := range r.running {
		fmt.Fprintln(&hosts, p.host.IP, p.Name, p.Service)
	}
	for _, p := range r.running {
		path := filepath.Join(p.root, "etc", "hosts")
		next := path + ".next"
		if err := errors.Join(os.WriteFile(next, []byte(hosts.String()), 0o644), os.Rename(next, path)); err != nil {
			r.t.Fatal(err)
		}
	}
}

func (r *processes) Stop(grace time.Duration, pods ...string) {
	var all sync.WaitGroup
	for _, name := range pods {
		process := r.running[name].process
		all.Go(func() {
			if err := process.Stop(grace); err != nil {
				r.t.Error(err)
			}
		})
		delete(r.running, name)
	}
	all.Wait()
	r.publishServices()
}

func (r *processes) Exec(pod string, args ...string) string {
	r.t.Helper()
	command := r.running[pod].command(args)
	out, err := exec.CommandContext(r.t.Context(), command[0], command[1:]...).CombinedOutput()
	if err != nil {
		r.t.Fatalf("stint %v in %s: %v\n%s", args, pod, err, out)
	}
	return string(out)
}

func (r *processes) Logs(pod string) string {
	r.t.Helper()
	text, err := os.ReadFile(r.running[pod].process.Log)
	if err != nil {
		r.t.Fatal(err)
	}
	return string(text)
}

// createRoot creates the mount points in the pod's root directory.
func (p *processPod) createRoot() error {
	errs := []error{os.Chmod(p.root, 0o755), os.WriteFile(filepath.Join(p.root, "stint"), nil, 0o755)}
	dirs := []string{"etc", "proc"}
	for _, mount := range p.Mounts {
		dirs = append(dirs, mount.Path)
	}
	for _, dir := range dirs {
		errs = append(errs, os.MkdirAll(filepath.Join(p.root, dir), 0o755))
	}
	return errors.Join(errs...)
}

// command returns a command line that runs stint in the pod. Each program replaces itself with the
// next, so a signal reaches stint, and the mounts end with it.
func (p *processPod) command(args []string) []string {
	script := []string{
		"cd " + quote(p.root),
		"echo " + quote(p.Name) + " >/proc/sys/kernel/hostname",
		"mount --bind -o ro " + quote(kit.Binary) + " stint",
		"mount -t proc proc proc",
	}
	for _, mount := range p.Mounts {
		mode := "rw"
		if mount.ReadOnly {
			mode = "ro"
		}
		script = append(script, fmt.Sprintf("mount --bind -o %s %s %s", mode, quote(mount.Dir), quote("."+mount.Path)))
	}
	// The root directory has no setpriv, so the user changes first and keeps the right to chroot.
	// Changing the user clears the signal that ends the process with the test, so it is set again.
	script = append(script, fmt.Sprintf("exec setpriv --reuid %d --regid %d --groups %d", p.User.RunAsUser, p.User.RunAsGroup, p.User.FSGroup)+
		` --inh-caps +sys_chroot --ambient-caps +sys_chroot --pdeathsig KILL "$@"`)
	return slices.Concat(
		[]string{"ip", "netns", "exec", p.host.Namespace, "unshare", "--mount", "--uts", "sh", "-ec", strings.Join(script, "\n"), "sh"},
		[]string{"env", "-i"}, p.variables(p.host.IP),
		[]string{"unshare", "--root", ".", "/stint"}, args)
}

// quote makes a text one word of a shell script.
func quote(text string) string { return "'" + strings.ReplaceAll(text, "'", `'\''`) + "'" }
