package members

import (
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"testing"
	"time"
)

func TestJoin(t *testing.T) {
	simulate(t, func(w *simulation) {
		first := w.start("n0", 0, nil, 0)
		if first.Admitted() || !first.Alone() {
			t.Errorf("with itself as the only seed: Admitted() = %v, Alone() = %v; want false, true", first.Admitted(), first.Alone())
		}
		second := w.start("n1", 1, nil, 0)
		if second.Alone() {
			t.Error("Alone() = true with another seed, want false")
		}
		for _, m := range []*Members{first, second} {
			v := await(t, m, 3*time.Second, func(v *View) bool { return live(v) == 2 })
			want := []Member{
				{Name: "n0", StartID: 1, Addr: "10.0.0.0:7072", PeerAddr: "10.0.0.0:7071", DataAddr: "10.0.0.0:7070", Version: "test", Unreached: true},
				{Name: "n1", StartID: 2, Addr: "10.0.0.1:7072", PeerAddr: "10.0.0.1:7071", DataAddr: "10.0.0.1:7070", Version: "test", Unreached: true},
			}
			want[0].ID = first.own().Node
			want[1].ID = second.own().Node
			if !slices.Equal(v.Members, want) {
				t.Errorf("%s sees %v, want %v", v.Self, v.Members, want)
			}
			if !m.Admitted() {
				t.Errorf("%s sees another member, but Admitted() = false", v.Self)
			}
		}
	})
}

// A node that starts before its seed joins soon after the seed has started.
func TestSeedComesLater(t *testing.T) {
	simulate(t, func(w *simulation) {
		m := w.start("n1", 1, nil, 0)
		time.Sleep(time.Minute)
		if m.Admitted() {
			t.Error("Admitted() = true while no member is up, want false")
		}
		if s := m.View().Seeds; len(s) != 1 || s[0].State != SeedDown {
			t.Errorf("no node listens at the seed, and the view says %v", s)
		}
		w.start("n0", 0, nil)
		await(t, m, 2*time.Second, hasState("n0", Alive))
	})
}

// A node that serves alone because it reached no member retries its seeds every second. The first
// node of a cluster retries them only every 5 s.
func TestAloneCallsOften(t *testing.T) {
	for _, alone := range []bool{true, false} {
		simulate(t, func(w *simulation) {
			m := w.start("n1", 1, nil, 0)
			m.SetLocal(Local{Serving: true, BeganAlone: alone})
			time.Sleep(time.Minute)
			var joins atomic.Int32
			w.net.Ports(func(_, to netip.AddrPort, tcp bool) bool { joins.Add(1); return true })
			time.Sleep(20 * time.Second)
			if n, want := int(joins.Load()), map[bool]int{true: 20, false: 4}[alone]; n < want-1 || n > want+1 {
				t.Errorf("alone %v: %d calls in 20 s, want %d", alone, n, want)
			}
			w.start("n0", 0, nil)
			v := await(t, m, 6*time.Second, hasState("n0", Alive))
			if meta, err := decodeMeta(m.selfMeta()); err != nil || !meta.established() || len(v.Members) != 2 {
				t.Errorf("it has met another member, and still says that it began alone: %+v", meta)
			}
		})
	}
}

func TestCrash(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(3)
		before := all[0].View()
		all[2].Close()
		await(t, all[0], 10*time.Second, hasState("n2", Suspect))
		if live(all[0].View()) != 3 {
			t.Error("a suspect does not count as live")
		}
		for _, m := range all[:2] {
			await(t, m, 20*time.Second, hasState("n2", Dead))
		}
		if got := changed(before, all[0].View()); got != "n2" {
			t.Errorf("n0 sees changes of %q, want of n2 alone", got)
		}
	})
}

// A suspect that answers again is alive again.
func TestSuspectRecovers(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(2)
		w.net.Link(func(from, to netip.AddrPort) bool { return false })
		await(t, all[0], 5*time.Second, hasState("n1", Suspect))
		w.net.Link(nil)
		await(t, all[0], 5*time.Second, hasState("n1", Alive))
	})
}

// A node that is back within 200 ms was never found dead. Only its new start ID shows the restart.
func TestQuickRestart(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(3)
		before := all[0].View()
		old, _ := before.Get("n2")
		all[2].Close()
		time.Sleep(150 * time.Millisecond)
		again := w.start("n2", 2, nil, 0, 1)
		for _, m := range all[:2] {
			v := await(t, m, 3*time.Second, func(v *View) bool { n, _ := v.Get("n2"); return n.StartID != old.StartID })
			if n, _ := v.Get("n2"); n.State != Alive || n.StartID != w.runs {
				t.Errorf("%s sees %v after the restart", v.Self, n)
			}
		}
		if got := changed(before, all[0].View()); got != "n2" {
			t.Errorf("n0 sees changes of %q, want of n2 alone", got)
		}
		await(t, again, 3*time.Second, func(v *View) bool { return live(v) == 3 })
		select {
		case err := <-again.Fatal():
			t.Errorf("the node has to stop because of its own last run: %v", err)
		default:
		}
	})
}

// A crashed node may come back at another address as soon as the others have found it dead.
func TestRestartElsewhere(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(3)
		all[2].Close()
		again := w.start("n2", 9, nil, 0, 1)
		for _, m := range all[:2] {
			await(t, m, 30*time.Second, func(v *View) bool {
				n, _ := v.Get("n2")
				return n.State == Alive && n.StartID == w.runs && n.Addr == at(9).String()
			})
		}
		await(t, again, 30*time.Second, func(v *View) bool { return live(v) == 3 })
		select {
		case err := <-again.Fatal():
			t.Errorf("the node has to stop because of its own last run: %v", err)
		default:
		}
	})
}

// After a network partition of minutes, each side has declared the other dead, and memberlist has
// forgotten it. This package's join attempts heal the partition.
func TestHealAfterSplit(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(4)
		side := func(a netip.AddrPort) bool { return a == at(0) || a == at(1) }
		w.net.Link(func(from, to netip.AddrPort) bool { return side(from) == side(to) })
		for i, m := range all {
			await(t, m, time.Minute, func(v *View) bool { return live(v) == 2 && hasState(fmt.Sprint("n", (i+2)%4), Dead)(v) })
		}
		time.Sleep(2 * time.Minute)
		w.net.Link(nil)
		for _, m := range all {
			await(t, m, 15*time.Second, func(v *View) bool { return live(v) == 4 })
		}
	})
}

// A network partition also heals if neither side has a seed on the other side.
func TestHealWithoutSeeds(t *testing.T) {
	simulate(t, func(w *simulation) {
		a := w.start("a", 0, nil)
		b := w.start("b", 1, nil, 0)
		await(t, a, 5*time.Second, hasState("b", Alive))
		c := w.start("c", 2, nil, 1)
		await(t, c, 5*time.Second, hasState("a", Alive))
		b.Leave(time.Second) // neither a nor c is a seed of the other
		w.net.Link(func(from, to netip.AddrPort) bool { return false })
		await(t, a, time.Minute, hasState("c", Dead))
		await(t, c, time.Minute, hasState("a", Dead))
		time.Sleep(5 * time.Minute)
		w.net.Link(nil)
		await(t, a, 15*time.Second, hasState("c", Alive))
		await(t, c, 15*time.Second, hasState("a", Alive))
	})
}

func TestSetLocal(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(3)
		all[0].SetLocal(Local{Serving: true, RingID: 1})
		all[0].SetLocal(Local{Serving: true, RingID: 77})
		for _, m := range all {
			await(t, m, 3*time.Second, func(v *View) bool { n, _ := v.Get("n0"); return n.Serving && n.RingID == 77 && !n.Leaving })
		}
		before := all[1].View()
		all[0].SetLocal(Local{Serving: true, Leaving: true, RingID: 78})
		await(t, all[1], 3*time.Second, func(v *View) bool { n, _ := v.Get("n0"); return n.Leaving && n.RingID == 78 })
		if got := changed(before, all[1].View()); got != "n0" {
			t.Errorf("n1 sees changes of %q, want of n0 alone", got)
		}
	})
}

// The others keep suspecting a node, and it refutes that with new incarnations. Its changed
// metadata reaches them all the same.
func TestSetLocalWhileAccused(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(3)
		cut := func(from, to netip.AddrPort) bool { return from != at(0) }
		for i := range uint64(20) {
			w.net.Link(cut)
			time.Sleep(1700 * time.Millisecond)
			w.net.Link(nil)
			all[0].SetLocal(Local{Serving: true, RingID: i + 1})
			time.Sleep(1300 * time.Millisecond)
		}
		for _, m := range all {
			await(t, m, 10*time.Second, func(v *View) bool { n, _ := v.Get("n0"); return n.State == Alive && n.RingID == 20 })
		}
	})
}

// While nothing changes, the members send only probes and a few state exchange.
func TestQuiet(t *testing.T) {
	simulate(t, func(w *simulation) {
		all := w.cluster(3)
		all[0].SetLocal(Local{Serving: true, RingID: 1})
		time.Sleep(30 * time.Second)
		var sent atomic.Int64
		w.net.Link(func(from, to netip.AddrPort) bool { sent.Add(1); return true })
		seq := all[1].View().Seq
		time.Sleep(time.Minute)
		// Each of 3 nodes probes another twice a second and is answered: 720 packets.
		if n := sent.Load(); n > 760 {
			t.Errorf("%d packets in a minute in which nothing changed", n)
		}
		if all[1].View().Seq != seq {
			t.Error("a view was published without a change, want none")
		}
	})
}
