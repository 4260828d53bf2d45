package fault

import (
	"fmt"
	"time"

	"golang.org/x/sys/unix"
)

// openTun makes a tun device, which lasts until its descriptor is closed.
func openTun(name string) (fd int, err error) {
	request, err := unix.NewIfreq(name)
	if err != nil {
		return 0, fmt.Errorf("name a tun device %q: %w", name, err)
	}
	request.SetUint16(unix.IFF_TUN | unix.IFF_NO_PI)
	fd, err = unix.Open("/dev/net/tun", unix.O_RDWR|unix.O_NONBLOCK|unix.O_CLOEXEC, 0)
	if err != nil {
		return 0, fmt.Errorf("open /dev/net/tun: %w", err)
	}
	if err := unix.IoctlIfreq(fd, unix.TUNSETIFF, request); err != nil {
		unix.Close(fd)
		return 0, fmt.Errorf("make the tun device %s: %w", name, err)
	}
	return fd, nil
}

// readable waits until some descriptors have a packet, and returns those. Go's own timers are too
// coarse for delays of a millisecond.
func readable(fds []int, timeout time.Duration) (ready []int) {
	polled := make([]unix.PollFd, len(fds))
	for i, fd := range fds {
		polled[i] = unix.PollFd{Fd: int32(fd), Events: unix.POLLIN}
	}
	limit := unix.NsecToTimespec(timeout.Nanoseconds())
	_, _ = unix.Ppoll(polled, &limit, nil) // after a signal none is ready, and the caller polls again
	for _, p := range polled {
		if p.Revents&unix.POLLIN != 0 {
			ready = append(ready, int(p.Fd))
		}
	}
	return ready
}

// raiseThreadPriority sets the nice value of the calling thread, if the process may.
func raiseThreadPriority(nice int) { _ = unix.Setpriority(unix.PRIO_PROCESS, unix.Gettid(), nice) }
