package proc

import (
	"cmp"
	"context"
	"fmt"
	"net"
	"slices"
	"strconv"
	"strings"

	"github.com/stint-limiter/stint/bench/try"
	"github.com/stint-limiter/stint/transport/testing/ports"
)

type ClusterConfig struct {
	Binary string   // stint's; see BuildStint
	Nodes  int      // 1 and more
	Port   int      // base port of the first node; each further node adds 10. 0 picks free ports
	Proxy  bool     // the nodes are `stint proxy`; Args and ArgsOf say where to listen, and for which API
	Args   []string // further flags, for every node
	Env    []string
	TLS    bool   // Args give the nodes a certificate, so the admin port needs TLS
	Token  string // for the admin port, if Args have --token-file

	// NoFirst starts no node with --first, as a deployment of equal replicas does.
	NoFirst bool
	// ArgsOf returns further flags for one node. It may be nil.
	ArgsOf func(name string) []string
	// Hosts has the host of each node in order, including nodes that are added later. Without it
	// all are on loopback.
	Hosts []Host
}

// A Host is a separate host for a node: an address that this process reaches, and a command prefix
// that runs a program there, such as `ip netns exec NAME`.
type Host struct {
	Host   string
	Port   int // base port; assumed to be free
	Prefix []string
}

// A Cluster is a set of stint nodes. It is not safe for concurrent use, but its processes are.
type Cluster struct {
	Nodes []*Node

	group *Group
	c     ClusterConfig
}

// A Node is one `stint serve`.
type Node struct {
	*Process
	Name string
	Host string
	Port int // the check port; the other ports follow it

	// Binary and Args override the cluster's build and flags for this node, from its next start.
	Binary string // "": the cluster's
	Args   []string

	prefix []string // see Host
	tls    bool
	token  string
}

// NodeAt returns a node that runs already, by the address of its check port. It has no Process.
func NodeAt(addr, token string) (*Node, error) {
	host, digits, _ := net.SplitHostPort(addr)
	port, err := strconv.Atoi(digits)
	if err != nil {
		return nil, fmt.Errorf("%q is not HOST:PORT", addr)
	}
	return &Node{Name: addr, Host: host, Port: port, token: token}, nil
}

// Checks, Peers, Gossip, Admin, GRPC and RESP return the node's addresses. The last two are open if
// its flags say so.
func (n *Node) Checks() string { return n.at(0) }
func (n *Node) Peers() string  { return n.at(1) }
func (n *Node) Gossip() string { return n.at(2) }
func (n *Node) Admin() string  { return n.at(3) }
func (n *Node) GRPC() string   { return n.at(4) }
func (n *Node) RESP() string   { return n.at(5) }

// AdminURL returns the base URL of the node's admin API.
func (n *Node) AdminURL() string {
	address := n.Admin()
	if n.token != "" {
		address = ":" + n.token + "@" + address // a node takes the password as the token
	}
	if n.tls {
		return "https://" + address
	}
	return "http://" + address
}

func (n *Node) at(offset int) string { return net.JoinHostPort(n.Host, strconv.Itoa(n.Port+offset)) }

// StartCluster starts c.Nodes nodes named n0, n1 and so on, the first with --first, and waits until
// they agree (see Agree). On failure it stops them, and the error includes the tails of their logs.
func (g *Group) StartCluster(ctx context.Context, c ClusterConfig) (*Cluster, error) {
	return g.launch(c, func(cl *Cluster) error { return cl.AgreeWithin(ctx, StartTimeout) })
}

// LaunchCluster is like StartCluster, but does not wait for the nodes.
func (g *Group) LaunchCluster(c ClusterConfig) (*Cluster, error) {
	return g.launch(c, func(*Cluster) error { return nil })
}

func (g *Group) launch(c ClusterConfig, wait func(*Cluster) error) (*Cluster, error) {
	if c.Nodes < 1 {
		return nil, fmt.Errorf("start a cluster of %d nodes: it takes at least one", c.Nodes)
	}
	cl := &Cluster{group: g, c: c}
	if err := try.Catch(func() {
		for range c.Nodes { // each is started with the addresses of all others
			try.Get(cl.newNode())
		}
		for i, n := range cl.Nodes {
			try.To(cl.start(n, i == 0 && !c.NoFirst))
		}
		try.To(wait(cl))
	}); err != nil {
		err = fmt.Errorf("start a cluster of %d: %w\n%s", c.Nodes, err, cl.Tails(12))
		_ = cl.Stop()
		return nil, err
	}
	return cl, nil
}

func (cl *Cluster) newNode() (_ *Node, err error) {
	at := len(cl.Nodes)
	n := &Node{Name: "n" + strconv.Itoa(at), Host: "127.0.0.1", tls: cl.c.TLS, token: cl.c.Token}
	switch {
	case at < len(cl.c.Hosts):
		p := cl.c.Hosts[at]
		n.Host = p.Host
		n.Port = p.Port
		n.prefix = p.Prefix
	case cl.c.Hosts != nil:
		return nil, fmt.Errorf("start %s: there are only %d hosts", n.Name, len(cl.c.Hosts))
	case cl.c.Port != 0 && at < cl.c.Nodes:
		n.Port = cl.c.Port + 10*at
		if !ports.RangeFree(n.Port) {
			return nil, fmt.Errorf("start a node on port %d: a port from %[1]d to %d is in use; choose another --port",
				n.Port, n.Port+ports.PerNode-1)
		}
	default:
		n.Port, err = FreePort()
		if err != nil {
			return nil, err
		}
	}
	cl.Nodes = append(cl.Nodes, n)
	return n, nil
}

// Add starts one more node, which joins the others, without waiting for it (see Agree). The flags
// are its own; see Node.Args.
func (cl *Cluster) Add(flags ...string) (*Node, error) {
	n, err := cl.newNode()
	if err != nil {
		return nil, err
	}
	n.Args = flags
	if err := cl.start(n, false); err != nil {
		cl.Nodes = cl.Nodes[:len(cl.Nodes)-1]
		return nil, err
	}
	return n, nil
}

// Restart starts an exited node again with the same name and ports, without waiting for it. It
// never passes --first, because the cluster exists.
func (cl *Cluster) Restart(n *Node) error {
	if n.Running() {
		return fmt.Errorf("restart %s: it still runs", n.Name)
	}
	return cl.start(n, false)
}

func (cl *Cluster) start(n *Node, first bool) (err error) {
	args := []string{"serve", "--name", n.Name, "--bind", n.Host, "--port", strconv.Itoa(n.Port)}
	if cl.c.Proxy {
		args[0] = "proxy"
	}
	if cl.c.Hosts != nil {
		args = append(args, "--admin-bind", n.Host, "--insecure") // this process is on another host
	}
	if first {
		args = append(args, "--first")
	}
	var seeds []string
	for _, o := range cl.Nodes {
		if o != n {
			seeds = append(seeds, o.Gossip())
		}
	}
	if len(seeds) > 0 {
		args = append(args, "--join", strings.Join(seeds, ","))
	}
	args = append(args, cl.c.Args...)
	if cl.c.ArgsOf != nil {
		args = append(args, cl.c.ArgsOf(n.Name)...)
	}
	words := slices.Concat(n.prefix, []string{cmp.Or(n.Binary, cl.c.Binary)}, args, n.Args)
	n.Process, err = cl.group.Start(Spec{Name: n.Name, Path: words[0], Args: words[1:], Env: cl.c.Env})
	return err
}

// Checks returns the addresses of all nodes that run.
func (cl *Cluster) Checks() (all []string) {
	for _, n := range cl.Running() {
		all = append(all, n.Checks())
	}
	return all
}

func (cl *Cluster) Running() (all []*Node) {
	for _, n := range cl.Nodes {
		if n.Process != nil && n.Process.Running() {
			all = append(all, n)
		}
	}
	return all
}

// Tails returns the ends of all logs, n lines each.
func (cl *Cluster) Tails(n int) (all string) {
	for _, node := range cl.Nodes {
		if node.Process != nil {
			all += node.Tail(n)
		}
	}
	return all
}

// Keep blocks until ctx is done. It returns an error if a node exits first.
func (cl *Cluster) Keep(ctx context.Context) error {
	ended := make(chan *Node, len(cl.Nodes))
	for _, n := range cl.Nodes {
		go func() {
			<-n.Done()
			ended <- n
		}()
	}
	select {
	case <-ctx.Done():
		return nil
	case n := <-ended:
		return fmt.Errorf("%s has ended: %v; its log ends\n%s", n.Name, n.Err(), n.Tail(20))
	}
}

func (cl *Cluster) Kill() {
	for _, n := range cl.Running() {
		n.Process.Kill()
	}
}

// Stop ends all nodes, by SIGTERM first.
func (cl *Cluster) Stop() error {
	var procs []*Process
	for _, n := range cl.Running() {
		procs = append(procs, n.Process)
	}
	return stopAll(procs)
}

// FreePorts returns the base ports of n free port ranges. See [ports.Free].
func FreePorts(n int) ([]int, error) { return ports.Free(n) }

func FreePort() (port int, err error) {
	defer try.Return(&err)
	return try.Get(FreePorts(1))[0], nil
}

func FreeAddr() (string, error) {
	port, err := FreePort()
	return Loopback(port), err
}

// PortsFree reports whether StartCluster could start the given number of nodes from this port.
func PortsFree(first, nodes int) bool {
	for i := range nodes {
		if !ports.RangeFree(first + 10*i) {
			return false
		}
	}
	return true
}

func Loopback(port int) string { return net.JoinHostPort("127.0.0.1", strconv.Itoa(port)) }
