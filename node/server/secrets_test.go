package server

import (
	"net"
	"strconv"
	"testing"
	"time"
)

// The secret changes in three rounds. A node refuses to leave one out, because the others would
// refuse the node.
func TestSecretChangesInRounds(t *testing.T) {
	t.Parallel()
	old, next := []byte("the secret before"), []byte("the secret to come")
	a := start(t, Config{Name: "a", Port: freeFamily(t), Secret: old, NoLeases: true})
	defer a.Close()
	if err := a.SetSecrets(next, nil); err != nil {
		t.Errorf("a node alone: %v", err)
	}
	if err := a.SetSecrets(old, nil); err != nil {
		t.Errorf("a node alone: %v", err)
	}
	b := start(t, Config{Name: "b", Port: freeFamily(t), Secret: old, Join: []string{net.JoinHostPort("127.0.0.1", strconv.Itoa(a.c.Port+GossipOffset))}})
	defer b.Close()
	// Only the loop of a node is signalled when its members change, so the test looks again and again.
	for deadline := time.Now().Add(time.Minute); !a.hasPeers(); time.Sleep(5 * time.Millisecond) {
		if time.Now().After(deadline) {
			t.Fatal("a does not see b")
		}
	}
	for _, x := range []struct {
		secret, accept []byte
		refused        bool
	}{
		{next, nil, true}, {next, old, true}, {old, next, false}, {next, old, false}, {next, nil, false}, {old, nil, true},
	} {
		for _, s := range []*Server{a, b} {
			if err := s.SetSecrets(x.secret, x.accept); (err != nil) != x.refused {
				t.Errorf("%s: send with %q and accept %q: %v", s.Name(), x.secret, x.accept, err)
			}
		}
	}
}
