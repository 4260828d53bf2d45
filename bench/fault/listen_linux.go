package fault

import (
	"context"
	"fmt"
	"net"
	"os"
	"runtime"

	"golang.org/x/sys/unix"
)

// Listen opens a free TCP port on a host, which this process can then serve.
func (n *Net) Listen(ctx context.Context, host int) (net.Listener, error) {
	namespace, err := os.Open("/var/run/netns/" + n.Hosts[host].Namespace)
	if err != nil {
		return nil, err
	}
	defer namespace.Close()
	runtime.LockOSThread()
	defer runtime.UnlockOSThread()
	return listenIn(ctx, namespace, n.Hosts[host].IP+":0")
}

// listenIn moves the locked thread into a namespace and back. The thread must not end instead, because
// child processes die with the thread that has started them.
func listenIn(ctx context.Context, namespace *os.File, address string) (net.Listener, error) {
	own, err := os.Open("/proc/thread-self/ns/net")
	if err != nil {
		return nil, err
	}
	defer own.Close()
	if err := unix.Setns(int(namespace.Fd()), unix.CLONE_NEWNET); err != nil {
		return nil, fmt.Errorf("enter %s: %w", namespace.Name(), err)
	}
	defer func() {
		if err := unix.Setns(int(own.Fd()), unix.CLONE_NEWNET); err != nil {
			panic(fmt.Errorf("leave %s: %w", namespace.Name(), err))
		}
	}()
	return new(net.ListenConfig).Listen(ctx, "tcp", address)
}
