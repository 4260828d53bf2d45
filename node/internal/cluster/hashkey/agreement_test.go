package hashkey

import (
	"fmt"
	"math/rand/v2"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket/table"
)

var (
	secret = []byte("the secret of this cluster")
	newer  = []byte("the secret that came later")
	file   = table.NewHasher([]byte("from --hash-key-file"))
)

func TestDerive(t *testing.T) {
	// Nodes of all releases must derive the same key.
	if k := fmt.Sprintf("%x", Derive(secret)); k != "c9eee1ef116523695b8181711ef34bf8" {
		t.Errorf("Derive() = %s, want the recorded key", k)
	}
	k := Derive(secret)
	if k != Derive(secret) || k == Derive(newer) || k == Public || k.Hasher() == Public.Hasher() {
		t.Errorf("the key of a secret must be always the same, another one for each secret, and not public: %x, %x", k, Derive(newer))
	}
	if Public.Hasher() != table.NewHasher(nil) {
		t.Error("the public key is not that of the first release")
	}
}

// meet lets two nodes observe each other until neither changes its proposal, as gossip does.
func meet(a, b *Agreement) {
	for a.Observe(b.Proposal()) || b.Observe(a.Proposal()) {
	}
}

// alone lets a node begin by itself. inForce does so too, and lets it meet another one of its cluster.
func alone(a *Agreement) *Agreement {
	a.Begin(a.Choice().Hasher)
	return a
}

func inForce(a *Agreement) *Agreement {
	alone(a).Confirm(a.Choice().Hasher)
	return a
}

func TestMeeting(t *testing.T) {
	lastWeek, today := time.Unix(1_700_000_000, 0), time.Unix(1_700_600_000, 0)
	for _, x := range []struct {
		name string
		a, b *Agreement
		want table.Hasher // of both; the zero Hasher: they refuse each other
	}{
		{"two that start together", FromSecret(secret, 1), FromSecret(secret, 2), Derive(secret).Hasher()},
		{"one that joins after the secret has changed", inForce(FromSecret(secret, 1)), FromSecret(newer, 2), Derive(secret).Hasher()},
		{"one that joins a node that is alone", alone(FromSecret(secret, 1)), FromSecret(newer, 2), Derive(secret).Hasher()},
		{"one with counts, one without", FromData(Public, today, 1), FromSecret(secret, 2), Public.Hasher()},
		{"counts of today and of last week", FromData(Derive(secret), today, 1), FromData(Public, lastWeek, 2), Derive(secret).Hasher()},
		{"one with old counts joins a cluster", inForce(FromSecret(secret, 1)), FromData(Public, today, 2), Derive(secret).Hasher()},
		{"one that began alone, without the counts that the others have", alone(FromSecret(secret, 2)), FromData(Public, today, 1), Public.Hasher()},
		{"one that began alone meets its cluster", alone(FromSecret(newer, 2)), inForce(FromSecret(secret, 1)), Derive(secret).Hasher()},
		{"two that began alone: the older one stays", alone(FromSecret(newer, 9)), alone(FromSecret(secret, 3)), Derive(secret).Hasher()},
		{"one that serves, and one that has stored only a key", alone(FromSecret(secret, 1)), FromEmptyData(Public, 2), Derive(secret).Hasher()},
		{"the same file", Fixed(file), Fixed(file), file},
		{"a file and none", Fixed(file), FromSecret(secret, 2), table.Hasher{}},
		{"a file, and a cluster without", Fixed(file), inForce(FromSecret(secret, 2)), table.Hasher{}},
		{"two sides that began apart: the older one stays", inForce(FromSecret(secret, 1)), inForce(FromSecret(newer, 2)), Derive(secret).Hasher()},
	} {
		t.Run(x.name, func(t *testing.T) {
			clash := x.want == table.Hasher{}
			if x.a.ConflictsWith(x.b.Proposal()) != clash || x.b.ConflictsWith(x.a.Proposal()) != clash {
				t.Fatalf("they clash: want %v", clash)
			}
			meet(x.a, x.b)
			if a, b := x.a.Choice().Hasher, x.b.Choice().Hasher; (!clash && (a != x.want || b != x.want)) || (clash && a == b) {
				t.Errorf("%+v and %+v, want the fingerprint %d", x.a.Proposal(), x.b.Proposal(), x.want.Fingerprint())
			}
		})
	}
}

// TestAllAgree has nodes that start with any keys, and observe each other in any order.
func TestAllAgree(t *testing.T) {
	for seed := range uint64(300) {
		rng := rand.New(rand.NewPCG(seed, 1))
		var nodes []*Agreement
		for i := range 2 + rng.IntN(5) {
			start := uint64(i + 1)
			k := []Key{Public, Derive(secret), Derive(newer)}[rng.IntN(3)]
			switch rng.IntN(4) {
			case 0:
				nodes = append(nodes, FromData(k, time.Unix(int64(rng.IntN(3)), 0), start))
			case 1:
				nodes = append(nodes, alone(FromData(k, time.Unix(1, 0), start)))
			default:
				nodes = append(nodes, newAgreement(Derived, 0, k, start))
			}
		}
		for range 20 {
			a, b := nodes[rng.IntN(len(nodes))], nodes[rng.IntN(len(nodes))]
			switch {
			case a == b:
			case rng.IntN(4) == 0:
				alone(a)
			case a.Proposal().Fingerprint == b.Proposal().Fingerprint && a.Proposal().Priority.decides() && b.Proposal().Priority.decides():
				a.Confirm(a.Choice().Hasher)
			default:
				a.Observe(b.Proposal())
			}
		}
		for range nodes { // and at last each hears of all
			for _, a := range nodes {
				for _, b := range nodes {
					a.Observe(b.Proposal())
				}
			}
		}
		keys := map[table.Hasher]string{}
		for i, n := range nodes {
			keys[n.Choice().Hasher] += fmt.Sprintf(" %d:%+v", i, n.Proposal())
		}
		if len(keys) != 1 {
			t.Fatalf("seed %d: keys = %v, want one for all nodes", seed, keys)
		}
	}
}

func TestBegin(t *testing.T) {
	a := FromSecret(newer, 2)
	was := a.Choice()
	if a.Proposal().Priority.decides() {
		t.Error("settled before the node has begun or met a cluster")
	}
	a.Observe(inForce(FromSecret(secret, 1)).Proposal())
	if a.Begin(was.Hasher) {
		t.Error("the node begins with a key that the cluster does not have")
	}
	if c := a.Choice(); !a.Proposal().Priority.decides() || c.Hasher == was.Hasher || !a.Begin(c.Hasher) {
		t.Errorf("%+v", c)
	}
}
