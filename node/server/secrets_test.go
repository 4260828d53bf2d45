package server

import (
	"net"
	"strconv"
	"testing"
	"time"
)

// Secret rotation takes three rounds. A node refuses to skip one, because its peers would then
// reject it.
func TestSecretChangesInRounds(t *testing.T) {
	t.Parallel()
	old, next := []byte("the secret before"), []byte("the secret to come")
	a := start(t, Config{Name: "a", Port: freeBasePort(t), Secret: old, NoLeases: true})
	defer a.Close()
	if err := a.SetSecrets(next, nil); err != nil {
		t.Errorf("SetSecrets() without peers = %v; want nil", err)
	}
	if err := a.SetSecrets(old, nil); err != nil {
		t.Errorf("SetSecrets() without peers = %v; want nil", err)
	}
	b := start(t, Config{Name: "b", Port: freeBasePort(t), Secret: old, Join: []string{net.JoinHostPort("127.0.0.1", strconv.Itoa(a.c.Port+GossipOffset))}})
	defer b.Close()
	// Only the node's loop is notified of membership changes, so the test polls.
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
				t.Errorf("%s: SetSecrets(%q, %q) = %v; want an error: %v", s.Name(), x.secret, x.accept, err, x.refused)
			}
		}
	}
}
