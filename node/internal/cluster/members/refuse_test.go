package members

import (
	"fmt"
	"strings"
	"testing"
	"time"

	"github.com/hashicorp/memberlist"
)

func TestOtherConstants(t *testing.T) {
	for _, c := range []struct {
		change func(*Config)
		why    string
	}{
		{func(c *Config) { c.Constants = strings.Replace(testConstants, "load=1.1", "load=1.25", 1) }, "load is 1.1 here and 1.25 there"},
		{func(c *Config) { c.Constants = testConstants + " new=1" }, "new is nothing here and 1 there"},
		{func(c *Config) { c.Constants = "" }, "hash is xxh3 here and nothing there"},
		{func(c *Config) { c.HashKey = otherHashKey() }, "different hash key"},
	} {
		simulate(t, func(w *simulation) {
			all := w.cluster(2)
			other := w.start("n9", 9, c.change, 0)
			time.Sleep(time.Minute)
			if live(all[0].View()) != 2 || live(all[1].View()) != 2 || live(other.View()) != 1 || other.Admitted() {
				t.Errorf("n9 was admitted, want it rejected: %v", all[0].View().Members)
			}
			refused := all[0].View().Refused
			if len(refused) != 1 || refused[0].Name != "n9" || refused[0].Addr != at(9).String() || !strings.Contains(refused[0].Why, c.why) {
				t.Errorf("n0 refused %v, want n9 because %s", refused, c.why)
			}
			if len(other.View().Refused) == 0 {
				t.Error("the refused node does not say so")
			}
			if n := strings.Count(w.log.String(), "peer rejected"); n < 2 || n > 4 {
				t.Errorf("the refusal was logged %d times in a minute on two nodes:\n%s", n, w.log.String())
			}
		})
	}
}

func TestSecret(t *testing.T) {
	secret := func(s string) func(*Config) { return func(c *Config) { c.Secret = []byte(s) } }
	simulate(t, func(w *simulation) {
		a, b := w.start("a", 0, secret("one"), 0), w.start("b", 1, secret("one"), 0)
		await(t, a, 5*time.Second, hasState("b", Alive))
		await(t, b, 5*time.Second, hasState("a", Alive))
		other, none := w.start("c", 2, secret("two"), 0), w.start("d", 3, nil, 0)
		time.Sleep(time.Minute)
		if live(a.View()) != 2 || other.Admitted() || none.Admitted() {
			t.Errorf("a sees %v; with another secret seeded %v, without one %v", a.View().Members, other.Admitted(), none.Admitted())
		}
	})
}

// A cluster's secret is rotated node by node. No member loses another, and in the end only the new
// secret admits a node.
func TestTheSecretIsChanged(t *testing.T) {
	old, next := []byte("the old secret"), []byte("the new secret")
	secret := func(s []byte) func(*Config) { return func(c *Config) { c.Secret = s } }
	simulate(t, func(w *simulation) {
		var all []*Members
		for i, name := range []string{"a", "b", "c"} {
			all = append(all, w.start(name, i, secret(old), 0))
		}
		for _, m := range all {
			await(t, m, 20*time.Second, func(v *View) bool { return live(v) == 3 })
		}
		for _, round := range []struct{ sends, accepts []byte }{{old, next}, {next, old}, {next, nil}} {
			for _, m := range all {
				if err := m.SetSecrets(round.sends, round.accepts); err != nil {
					t.Fatal(err)
				}
				for range 20 { // with 20 s between two nodes, a member that hears nothing would be found dead
					time.Sleep(time.Second)
					for _, o := range all {
						if v := o.View(); live(v) != 3 {
							t.Fatalf("sending with %q, %s sees %v", round.sends, v.Self, v.Members)
						}
					}
				}
			}
		}
		late, later := w.start("d", 3, secret(old), 0), w.start("e", 4, secret(next), 0)
		await(t, later, 20*time.Second, func(v *View) bool { return live(v) == 4 })
		if late.Admitted() {
			t.Error("a node with the old secret was admitted, want it rejected")
		}
		if err := all[0].SetSecrets(nil, nil); err == nil {
			t.Error("a node lost its secret while it ran")
		}
	})
}

// A stray is a node of plain memberlist, with any metadata.
type stray struct {
	memberlist.Delegate
	meta []byte
}

func (s stray) NodeMeta(int) []byte             { return s.meta }
func (s stray) GetBroadcasts(int, int) [][]byte { return nil }
func (s stray) LocalState(bool) []byte          { return nil }
func (s stray) MergeRemoteState([]byte, bool)   {}
func (s stray) NotifyMsg([]byte)                {}
func (w *simulation) stray(name, label string, host int, meta []byte) *memberlist.Memberlist {
	tr, err := w.net.Listen(at(host))
	if err != nil {
		w.Fatal(err)
	}
	c := memberlist.DefaultLANConfig()
	c.Name = name
	c.Label = label
	c.Transport = tr
	c.Delegate = stray{meta: meta}
	c.LogOutput = &w.log
	ml, err := memberlist.Create(c)
	if err != nil {
		w.Fatal(err)
	}
	w.stops = append(w.stops, func() { ml.Shutdown() })
	return ml
}

func TestStrays(t *testing.T) {
	good := meta{startID: 9, constants: testConstants, hashKey: publicHashKey}.encode()
	for _, c := range []struct {
		what, name, label string
		meta              []byte
	}{
		{"no metadata", "x", "stint", nil},
		{"garbage", "x", "stint", []byte(strings.Repeat("\xff", 512))},
		{"cut short", "x", "stint", good[:20]},
		{"a later version", "x", "stint", append([]byte{2}, good[1:]...)},
		{"no start ID", "x", "stint", meta{constants: testConstants, hashKey: publicHashKey}.encode()},
		{"a name for a terminal", "x\x1b[31m", "stint", good},
		{"a long name", strings.Repeat("x", 65), "stint", good},
		{"another program", "x", "", good},
	} {
		simulate(t, func(w *simulation) {
			all := w.cluster(2)
			s := w.stray(c.name, c.label, 9, c.meta)
			s.Join([]string{at(0).String(), at(1).String()})
			time.Sleep(30 * time.Second)
			if live(all[0].View()) != 2 || live(all[1].View()) != 2 {
				t.Errorf("%s: let in: %v", c.what, all[0].View().Members)
			}
			if n := len(all[0].View().Refused); n > 1 || (n == 0 && c.label == "stint") {
				t.Errorf("%s: refusals shown: %v", c.what, all[0].View().Refused)
			}
		})
	}
	// With good metadata and a good name the same node gets in.
	simulate(t, func(w *simulation) {
		all := w.cluster(2)
		s := w.stray("x", "stint", 9, good)
		s.Join([]string{at(0).String()})
		await(t, all[1], 5*time.Second, hasState("x", Alive))
	})
}

func TestFull(t *testing.T) {
	d := delegate{&Members{cfg: Config{Constants: testConstants}.withDefaults(), table: newTable("n"), tableChanged: make(chan struct{}, 1)}}
	good := meta{startID: 1, constants: testConstants, hashKey: publicHashKey}
	for i := range maxMembers - 1 { // and this node
		d.table.setLive(fmt.Sprint("m", i), at(i), good)
	}
	n := &memberlist.Node{Name: "late", Addr: []byte{10, 9, 9, 9}, Port: 1, Meta: good.encode()}
	if err := d.NotifyAlive(n); err == nil {
		t.Error("member 1001 was admitted, want it rejected")
	}
	d.table.setGone("m7")
	if err := d.NotifyAlive(n); err != nil {
		t.Errorf("after one member is gone, the next is refused: %v", err)
	}
}

// Members that have no peer protocol version in common reject each other, and both report why.
func TestWire(t *testing.T) {
	speaks := func(oldest, newest uint8) uint8 { return newest | (newest-oldest)<<5 } // see peer.WireVersions
	for _, c := range []struct {
		what        string
		here, there uint8
		why         [2]string // why each refuses the other; "": they join
	}{
		{"the same", speaks(1, 2), speaks(1, 2), [2]string{}},
		{"a newer one", speaks(1, 2), speaks(2, 5), [2]string{}},
		{"one that says nothing", speaks(1, 2), 0, [2]string{}},
		{"one that is too new", speaks(1, 2), speaks(3, 5), [2]string{"it supports peer protocol versions 3 to 5", "it supports peer protocol versions 1 to 2"}},
		{"one that says nothing and is too old", speaks(2, 3), 0, [2]string{"it supports peer protocol version 1,", "it supports peer protocol versions 2 to 3"}},
	} {
		simulate(t, func(w *simulation) {
			wire := func(v uint8) func(*Config) { return func(c *Config) { c.Wire = v } }
			a := w.start("a", 0, wire(c.here))
			b := w.start("b", 1, wire(c.there), 0)
			time.Sleep(time.Minute)
			for i, m := range []*Members{a, b} {
				refused := m.View().Refused
				switch {
				case c.why[i] == "" && (live(m.View()) != 2 || len(refused) != 0):
					t.Errorf("%s: %s sees %v, refused %v", c.what, m.View().Self, m.View().Members, refused)
				case c.why[i] != "" && (live(m.View()) != 1 || len(refused) != 1 || !strings.Contains(refused[0].Why, c.why[i])):
					t.Errorf("%s: %s sees %v, refused %v, want one because %s", c.what, m.View().Self, m.View().Members, refused, c.why[i])
				}
			}
			if logged := strings.Count(w.log.String(), "peer rejected"); (logged >= 2) != (c.why[0] != "") {
				t.Errorf("%s: the log says %d times that a peer was refused:\n%s", c.what, logged, w.log.String())
			}
		})
	}
}

// The node n2 has the seeds n0, which is two releases behind, and n1.
func TestAMemberThatIsTooOldBarsANewNode(t *testing.T) {
	const old, previous, current = 1, 2 | 1<<5, 2 // see peer.WireVersions
	wire := func(v uint8) func(*Config) { return func(c *Config) { c.Wire = v } }
	for _, c := range []struct {
		what     string
		second   uint8
		serving  []int
		isBarred bool
	}{
		{"the cluster is half upgraded", previous, []int{0, 1}, true},
		{"n1 is refused too", current, []int{0}, true},
		{"n0 serves beside the cluster", current, []int{0, 1}, false},
		{"n0 waits too", current, nil, false},
	} {
		simulate(t, func(w *simulation) {
			seeds := []*Members{w.start("n0", 0, wire(old)), w.start("n1", 1, wire(c.second), 0)}
			for _, i := range c.serving {
				seeds[i].SetLocal(Local{Serving: true})
			}
			time.Sleep(10 * time.Second)
			m := w.start("n2", 2, wire(current), 0, 1)
			time.Sleep(30 * time.Second)
			if got := m.View().Barred; strings.Contains(got, "upgrade all older nodes") != c.isBarred {
				t.Errorf("%s: Barred = %q, want it to ask for an upgrade: %v", c.what, got, c.isBarred)
			}
			seeds[0].Close()
			await(t, m, time.Minute, func(v *View) bool { return v.Barred == "" && live(v) == 2 })
		})
	}
}
