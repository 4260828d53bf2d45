//go:build e2e

package chart

import "time"

// A Runtime runs pods on a network of their own, and removes them when the test ends. Its methods
// fail the test on an error, and are not safe for concurrent use.
type Runtime interface {
	// Start starts a pod. It returns the address at which the test reaches each named TCP port.
	Start(Pod) (addresses map[string]string)
	// Stop sends SIGTERM to pods at the same time, and removes them. Their claims remain.
	Stop(grace time.Duration, pods ...string)
	// Exec runs stint in a pod, and returns what it has printed. The command must succeed.
	Exec(pod string, args ...string) string
	// Logs returns what a pod has printed since its last start.
	Logs(pod string) string
}

// A Pod runs the stint program once.
type Pod struct {
	Name        string
	Service     string // a name that resolves to all running pods that have it, ready or not
	Args        []string
	Ports       []Port
	Mounts      []Mount
	User        User
	Privileges  Privileges
	MemoryLimit string // such as 512Mi; "": none

	env func(ip string) []string // nil: no variables
}

// variables returns the environment of the pod, which can depend on its IP address.
func (p Pod) variables(ip string) []string {
	if p.env == nil {
		return nil
	}
	return p.env(ip)
}

// A Port is a port of a container. An empty Protocol means TCP.
type Port struct {
	Name, Protocol string
	ContainerPort  int
}

// A Mount puts either a directory of this machine or a claim into a pod.
type Mount struct {
	Path     string
	ReadOnly bool
	Dir      string
	Claim    string // names a volume that starts empty and outlives the pod
}

// A User is the security context of a pod.
type User struct{ RunAsUser, RunAsGroup, FSGroup int }

// ImageUser is the user that the Dockerfile sets.
var ImageUser = User{RunAsUser: 65534, RunAsGroup: 65534, FSGroup: 65534}

// Privileges are the security context of a container.
type Privileges struct {
	ReadOnlyRootFilesystem, AllowPrivilegeEscalation bool
	Capabilities                                     struct{ Drop []string }
}
