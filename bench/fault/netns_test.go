//go:build e2e

package fault

import (
	"errors"
	"fmt"
	"os"
	"path/filepath"
	"strconv"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/internal/prereq"
	"github.com/stint-limiter/stint/bench/proc"
)

func TestNetCutsOneWay(t *testing.T) {
	n, err := NewNet(t.Context(), 3)
	if errors.Is(err, ErrNoNet) {
		prereq.Missing(t, "%v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	defer func() {
		if err := n.Close(); err != nil {
			t.Error(err)
		}
		if left, _ := filepath.Glob(fmt.Sprintf("/run/netns/stint-%d-*", os.Getpid())); len(left) > 0 {
			t.Errorf("namespaces are left: %v", left)
		}
	}()
	g, err := proc.NewGroup()
	if err != nil {
		t.Fatal(err)
	}
	defer g.Close()
	var addr []string
	for _, p := range n.ClusterHosts() {
		a := p.Host + ":" + strconv.Itoa(p.Port)
		addr = append(addr, a)
		c, err := g.Start(proc.Spec{Name: p.Host, Path: p.Prefix[0], Args: append(p.Prefix[1:], os.Args[0], "host", a)})
		if err != nil {
			t.Fatal(err)
		}
		if err := c.Listening(t.Context(), a); err != nil {
			t.Fatal(err)
		}
	}
	send := func(from, to int, what string) {
		if got := page(t, "http://"+addr[from]+"/send?to="+addr[to]+"&what="+what); got != "<nil>" {
			t.Errorf("send from %d to %d = %s, want no error even across a cut", from, to, got)
		}
	}
	heard := func(at int, what string) bool {
		return page(t, "http://"+addr[at]+"/heard?what="+what) == "true"
	}
	// hears reports whether a datagram from one host arrives at another. A later datagram from a
	// third host that has arrived is taken as evidence that it will not.
	sent := 0
	hears := func(from, to int) bool {
		sent++
		what := strconv.Itoa(sent)
		send(from, to, what)
		for deadline := time.Now().Add(5 * time.Second); time.Now().Before(deadline); {
			sign := what + "-sign"
			send(3-from-to, to, sign)
			if heard(to, what) {
				return true
			}
			if heard(to, sign) {
				return heard(to, what)
			}
		}
		t.Fatalf("%d hears nobody", to)
		return false
	}
	expect := func(when string, from, to int, want bool) {
		t.Helper()
		if hears(from, to) != want {
			t.Errorf("%s: %d hears %d: %v", when, to, from, !want)
		}
	}
	expect("whole", 0, 1, true)
	expect("whole", 1, 0, true)
	if err := n.Cut(t.Context(), []int{0}, []int{1}); err != nil {
		t.Fatal(err)
	}
	expect("cut one way", 0, 1, false)
	expect("cut one way", 1, 0, true)
	if err := n.Heal(t.Context()); err != nil {
		t.Fatal(err)
	}
	expect("healed", 0, 1, true)
	if err := n.CutBoth(t.Context(), []int{0}, []int{2}); err != nil {
		t.Fatal(err)
	}
	expect("cut both ways", 0, 2, false)
	expect("cut both ways", 2, 0, false)
	expect("cut elsewhere", 1, 2, true)
	if err := n.Heal(t.Context()); err != nil {
		t.Fatal(err)
	}
	expect("healed again", 2, 0, true)
	err = n.SetFirewall(t.Context(), 1, Firewall{In: []string{"ip saddr " + n.Hosts[0].IP + " udp dport 7070 drop"}})
	if errors.Is(err, ErrNoNet) {
		prereq.Missing(t, "%v", err)
	}
	if err != nil {
		t.Fatal(err)
	}
	expect("behind a firewall", 0, 1, false)
	expect("behind a firewall", 1, 0, true)
	if err := n.SetFirewall(t.Context(), 1, Firewall{}); err != nil {
		t.Fatal(err)
	}
	expect("without it", 0, 1, true)
}

// A process can have several networks, and closing one leaves the others intact.
func TestNetBesideNet(t *testing.T) {
	var nets []*Net
	for range 2 {
		n, err := NewNet(t.Context(), 1)
		if errors.Is(err, ErrNoNet) {
			prereq.Missing(t, "%v", err)
		}
		if err != nil {
			t.Fatal(err)
		}
		defer n.Close()
		nets = append(nets, n)
	}
	for range 2 {
		if err := nets[0].Close(); err != nil { // also twice
			t.Fatal(err)
		}
	}
	if err := sh(t.Context(), "ip netns exec %s true", nets[1].Hosts[0].Namespace); err != nil {
		t.Error(err)
	}
}
