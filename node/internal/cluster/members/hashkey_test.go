package members

import (
	"strings"
	"testing"
	"time"

	counters "github.com/stint-limiter/stint/bucket/table"
	"github.com/stint-limiter/stint/node/internal/cluster/hashkey"
)

var publicHashKey = hashkey.Fixed(hashkey.Public.Hasher()).Proposal()

// otherHashKey is that of a node with a --hash-key-file.
func otherHashKey() *hashkey.Agreement {
	return hashkey.Fixed(counters.NewHasher([]byte("another hash key")))
}

// fromSecret gives a node the hash key of this secret. Gossip of the test has no secret: a
// cluster's may have changed.
func fromSecret(secret string) func(*Config) {
	return func(c *Config) { c.HashKey = hashkey.FromSecret([]byte(secret), c.StartID) }
}

// sharesHashKey waits until the node sees so many live members, and checks that it has the key of
// this secret.
func sharesHashKey(t testing.TB, m *Members, members int, secret string) {
	t.Helper()
	want := hashkey.Derive([]byte(secret)).Hasher()
	v := await(t, m, 10*time.Second, func(v *View) bool { return live(v) == members && v.HashKey.Hasher == want })
	if v.HashKey.IsExposed() {
		t.Error("the key is public")
	}
}

// begin does what a node does when it begins to decide, with others around it or alone.
func begin(m *Members, alone bool) {
	h := m.View().HashKey.Hasher
	m.cfg.HashKey.Begin(h)
	if !alone {
		m.cfg.HashKey.Confirm(h)
	}
	m.SetLocal(Local{Serving: true})
}

func TestNewcomersTakeTheHashKey(t *testing.T) {
	simulate(t, func(w *simulation) {
		n0, n1 := w.start("n0", 0, fromSecret("one"), 0, 1), w.start("n1", 1, fromSecret("one"), 0, 1)
		for _, m := range []*Members{n0, n1} {
			sharesHashKey(t, m, 2, "one")
			begin(m, false)
		}
		began := time.Now()
		n2 := w.start("n2", 2, fromSecret("two"), 0)
		for _, m := range []*Members{n0, n1, n2} {
			sharesHashKey(t, m, 3, "one")
		}
		if took := time.Since(began); took > time.Second {
			t.Errorf("n2 was a member after %v", took)
		}
		if log := w.log.String(); strings.Contains(log, "refused") {
			t.Error(log)
		}
	})
}

// A node that could not reach its cluster starts with the key of its own secret.
func TestOneThatBeganAloneTakesTheHashKey(t *testing.T) {
	simulate(t, func(w *simulation) {
		lone := w.start("n2", 2, fromSecret("two"), 0)
		begin(lone, true)
		decides := func(c *Config) {
			fromSecret("one")(c)
			c.HashKey.Confirm(c.HashKey.Choice().Hasher) // before the lone node can reach it
		}
		for _, m := range []*Members{w.start("n0", 0, decides, 1), w.start("n1", 1, decides, 0), lone} {
			sharesHashKey(t, m, 3, "one")
		}
	})
}

// Several nodes that began together, while they could not reach the others, take the key of the
// older side.
func TestTwoSidesTakeOneHashKey(t *testing.T) {
	simulate(t, func(w *simulation) {
		older := []*Members{w.start("n0", 0, fromSecret("one"), 1), w.start("n1", 1, fromSecret("one"), 0)}
		newer := []*Members{w.start("n2", 2, fromSecret("two"), 3), w.start("n3", 3, fromSecret("two"), 2)}
		for _, m := range older {
			sharesHashKey(t, m, 2, "one")
			begin(m, false)
		}
		for _, m := range newer {
			sharesHashKey(t, m, 2, "two")
			begin(m, false)
		}
		joiner := w.start("n4", 4, fromSecret("two"), 3, 0)
		for _, m := range append(append(older, newer...), joiner) {
			sharesHashKey(t, m, 5, "one")
		}
	})
}
