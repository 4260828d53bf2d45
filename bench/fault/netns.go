package fault

import (
	"bytes"
	"context"
	"errors"
	"fmt"
	"net"
	"os"
	"os/exec"
	"path/filepath"
	"slices"
	"strconv"
	"strings"
	"sync/atomic"
	"syscall"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
)

// A Net is a number of hosts, each a network namespace with one address, on a switch, which is a
// namespace with a bridge in it. This process has an address there, too, and reaches all. Any way
// from a host to another can be cut.
//
// A way is cut by the host at its end, which drops what comes. The sender hears nothing of that, as
// with a switch that has failed. If it dropped packets itself, the kernel would tell the program
// that sends them.
//
// Names are of this process: stint-PID-…; those of a process that is gone are taken away by the
// next one's NewNet. It is for one goroutine.
type Net struct {
	Hosts []Host

	pid    int
	number int    // of this process's networks
	subnet string // 10.x.y
	relay  *relay // nil: there is no distance between the hosts
}

// made is how many networks this process has made.
var made atomic.Int64

type Host struct {
	Namespace string
	IP        string

	wall Firewall
}

// A Firewall is what a host lets in and out: rules of nft, such as `tcp dport 7071 drop`. It never
// stands between the host and this process, so the load and the admin pages reach every node.
type Firewall struct {
	In, Out []string
}

// ErrNoNet says why there can be no namespaces here.
var ErrNoNet = errors.New("no network namespaces here")

// hostPort is the first port of every node: it is alone.
const hostPort = 7070

// NewNet makes a switch and so many hosts. Its error wraps ErrNoNet where this machine, or this
// user, has no namespaces.
func NewNet(ctx context.Context, hosts int) (_ *Net, err error) {
	for program, in := range map[string]string{"ip": "iproute2", "nft": "nftables"} {
		if _, err := exec.LookPath(program); err != nil {
			return nil, fmt.Errorf("%w: there is no `%s` (%s)", ErrNoNet, program, in)
		}
	}
	if os.Geteuid() != 0 {
		return nil, fmt.Errorf("%w: that takes root", ErrNoNet)
	}
	n := &Net{pid: os.Getpid(), number: int(made.Add(1))}
	defer func() {
		if err != nil {
			n.Close()
		}
	}()
	defer try.Return(&err)
	// what processes that were killed have left behind
	_ = sweep(ctx, func(pid, _ int) bool { return syscall.Kill(pid, 0) != nil })
	n.subnet = try.Get(freeSubnet(n.pid + 256*n.number))
	// The switch is in a namespace of its own, where no firewall of this machine looks at what
	// crosses a bridge.
	if err := sh(ctx, `
		ip netns add %[1]s
		ip -n %[1]s link add br0 type bridge
		ip -n %[1]s link add %[2]s type veth peer name root
		ip -n %[1]s link set br0 up
		ip -n %[1]s link set root master br0 up
		ip -n %[1]s link set %[2]s netns %[3]d
		ip address add %[4]s/24 dev %[2]s
		ip link set %[2]s up`, n.name("switch"), n.uplink(), n.pid, n.harness()); err != nil {
		return nil, fmt.Errorf("%w: %w", ErrNoNet, err)
	}
	for i := range hosts {
		h := Host{Namespace: n.name(strconv.Itoa(i)), IP: fmt.Sprintf("%s.%d", n.subnet, i+1)}
		n.Hosts = append(n.Hosts, h)
		try.To(sh(ctx, `
			ip netns add %[2]s
			ip -n %[1]s link add p%[3]d type veth peer name eth0 netns %[2]s
			ip -n %[1]s link set p%[3]d master br0 up
			ip -n %[2]s link set lo up
			ip -n %[2]s address add %[4]s/24 dev eth0
			ip -n %[2]s link set eth0 up`, n.name("switch"), h.Namespace, i, h.IP))
	}
	return n, nil
}

func (n *Net) Places() (places []proc.Place) {
	for _, h := range n.Hosts {
		places = append(places, proc.Place{Host: h.IP, Port: hostPort, Prefix: []string{"ip", "netns", "exec", h.Namespace}})
	}
	return places
}

// Cut cuts the ways from each of the hosts to each of the others, both named by their numbers; not
// the ways back.
func (n *Net) Cut(ctx context.Context, from, to []int) error {
	n.deafen(to, from)
	return n.fitAll(ctx)
}

// deafen has some hosts drop what comes from others.
func (n *Net) deafen(some, others []int) {
	for _, a := range some {
		for _, b := range others {
			n.Hosts[a].wall.In = append(n.Hosts[a].wall.In, "ip saddr "+n.Hosts[b].IP+" drop")
		}
	}
}

// CutBoth cuts all links between some hosts and others.
func (n *Net) CutBoth(ctx context.Context, some, others []int) error {
	n.deafen(some, others)
	return n.Cut(ctx, some, others)
}

// Heal lets everything pass again.
func (n *Net) Heal(ctx context.Context) error {
	for i := range n.Hosts {
		n.Hosts[i].wall = Firewall{}
	}
	return n.fitAll(ctx)
}

// Fit puts a firewall on a host in place of the one that it has. The zero Firewall lets everything
// pass.
func (n *Net) Fit(ctx context.Context, host int, f Firewall) error {
	n.Hosts[host].wall = f
	return n.fit(ctx, host)
}

// fitAll does it to all hosts at the same time, so that a split is one moment, as near as can be.
func (n *Net) fitAll(ctx context.Context) error {
	return together(len(n.Hosts), func(i int) error { return n.fit(ctx, i) })
}

// fit tells a host what it has to drop. In one transaction: no packet meets half of it. The first
// line is there because only a table that exists can be deleted.
func (n *Net) fit(ctx context.Context, host int) error {
	h := &n.Hosts[host]
	if err := sh(ctx, `ip netns exec %s nft -f - <<'END'
		add table ip stint
		delete table ip stint
		table ip stint {
			chain in { type filter hook input priority 0; ip saddr %[2]s accept; %[3]s; }
			chain out { type filter hook output priority 0; ip daddr %[2]s accept; %[4]s; }
		}
END`, h.Namespace, n.harness(), strings.Join(h.wall.In, ";"), strings.Join(h.wall.Out, ";")); err != nil {
		return fmt.Errorf("%w: %w", ErrNoNet, err)
	}
	return nil
}

func (n *Net) AddAddress(ctx context.Context, host int, address string) error {
	return sh(ctx, "ip -n %s address add %s/24 dev eth0", n.Hosts[host].Namespace, address)
}

// Nobody is an address on the hosts' switch that no host has.
func (n *Net) Nobody() string { return n.subnet + ".200" }

// Close takes all of it away. Processes in it have to be gone; it may be called twice.
func (n *Net) Close() error {
	// Not with a context: this is what has to be done when it has ended.
	ctx := context.Background()
	if n.relay != nil {
		n.relay.stop()
		n.relay = nil
	}
	// Links go with the namespace that they end in, but some time after; the next Net wants the
	// name at once. There may be no such link yet.
	_ = sh(ctx, "ip link delete %s", n.uplink())
	n.Hosts = nil
	return sweep(ctx, func(pid, number int) bool { return pid == n.pid && number == n.number })
}

// sweep takes away the namespaces of some networks.
func sweep(ctx context.Context, of func(pid, number int) bool) (err error) {
	names, _ := filepath.Glob("/run/netns/stint-*")
	for _, name := range names {
		var pid, number int
		if _, e := fmt.Sscanf(filepath.Base(name), "stint-%d-%d-", &pid, &number); e == nil && of(pid, number) {
			err = errors.Join(err, sh(ctx, "ip netns delete %s", filepath.Base(name)))
		}
	}
	return err
}

func (n *Net) harness() string         { return n.subnet + ".254" }
func (n *Net) name(what string) string { return fmt.Sprintf("stint-%d-%d-%s", n.pid, n.number, what) }

// uplink is this process's end of its link to the switch. Names of links have at most 15 bytes.
func (n *Net) uplink() string { return fmt.Sprintf("st%d-%d", n.pid, n.number) }

// freeSubnet returns a /24 below 10.200.0.0/13 in which this machine has no address.
func freeSubnet(pid int) (string, error) {
	addrs, err := net.InterfaceAddrs()
	if err != nil {
		return "", fmt.Errorf("look at this machine's addresses: %w", err)
	}
	for i := range 2048 {
		k := (pid + i) % 2048
		at := net.IPv4(10, byte(200+k/256), byte(k%256), 1)
		if !slices.ContainsFunc(addrs, func(a net.Addr) bool { w, ok := a.(*net.IPNet); return ok && w.Contains(at) }) {
			return fmt.Sprintf("10.%d.%d", 200+k/256, k%256), nil
		}
	}
	return "", errors.New("find a subnet for the hosts: all of 10.200.0.0/13 is in use")
}

func sh(ctx context.Context, script string, args ...any) error {
	script = fmt.Sprintf(script, args...)
	if out, err := exec.CommandContext(ctx, "sh", "-e", "-c", script).CombinedOutput(); err != nil {
		return fmt.Errorf("%s: %w: %s", strings.TrimSpace(script), err, bytes.TrimSpace(out))
	}
	return nil
}
