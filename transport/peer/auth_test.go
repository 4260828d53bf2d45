package peer

import (
	"context"
	"errors"
	"net"
	"testing"
	"testing/synctest"
)

// During secret rotation, a node seals with one secret and accepts two.
func TestTwoSecretsAreAccepted(t *testing.T) {
	old, next := NewAuth([]byte("old"), nil), NewAuth([]byte("next"), nil)
	both := NewAuth([]byte("old"), []byte("next"))
	expect := func(what string, sender, receiver *Auth, want bool) {
		t.Helper()
		message := sender.Seal(BatchRequest, nil, append(sender.AppendNonce(nil), "a frame"...), nonceSize)
		if _, _, ok := receiver.Open(BatchRequest, nil, message); ok != want {
			t.Errorf("%s: accepted = %t, want %t", what, ok, want)
		}
	}
	expect("the first secret", old, both, true)
	expect("the second secret", next, both, true)
	expect("a third secret", NewAuth([]byte("third"), nil), both, false)
	if n := both.Second(); n != 1 {
		t.Errorf("%d messages counted for the second secret, want 1", n)
	}
	expect("sealing uses the first secret", both, old, true)
	both.SetSecrets([]byte("next"), nil)
	expect("the old secret after rotation", old, both, false)
	expect("the new secret after rotation", next, both, true)
	if NewAuth(nil, nil) != nil {
		t.Error("NewAuth() with an empty secret is not nil")
	}
}

func TestWithoutTheSecretNothingIsDecided(t *testing.T) {
	secret, other := NewAuth([]byte("secret"), nil), NewAuth([]byte("other"), nil)
	type row struct {
		what           string
		client, server *Auth
		decided        bool
	}
	rows := []row{
		{"same", secret, secret, true},
		{"none", nil, nil, true},
		{"other", other, secret, false},
		{"pipe has none", nil, secret, false},
		{"server has none", secret, nil, false},
	}
	for _, x := range rows {
		synctest.Test(t, func(t *testing.T) {
			d := newCounters()
			p := newPair(t, d, func(pc *ClientConfig, sc *ServerConfig) {
				pc.Auth, sc.Auth = x.client, x.server
			})
			defer p.close()
			a := sendCheck(t, p.client, 7, 1, 10)
			_, err := p.client.Query(context.Background(), testQuery, nil)
			answered := errors.Is(err, ErrRefused) // for its kind, and not for its MAC
			if ok := a.Code == Decided && answered; ok != x.decided {
				t.Errorf("%s: code %d, query: %v", x.what, a.Code, err)
			}
			if n := d.total(7); (n == 1) != x.decided {
				t.Errorf("%s: %d spent", x.what, n)
			}
			if n := p.server.Stats().Unauthenticated.Load() + p.server.Stats().Bad.Load(); (n == 0) != x.decided {
				t.Errorf("%s: %d counted", x.what, n)
			}
		})
	}
}

// A tamper flips one bit of what comes back, far behind the HTTP head.
type tamper struct {
	net.Conn
	at int
}

func (c *tamper) Read(b []byte) (int, error) {
	n, err := c.Conn.Read(b)
	if c.at < n && c.at >= 0 {
		b[c.at] ^= 1
	}
	c.at -= n
	return n, err
}

func TestAChangedAnswerIsNotBelieved(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		d := newCounters()
		x := newPair(t, d, func(pc *ClientConfig, sc *ServerConfig) {
			pc.Auth, sc.Auth = NewAuth([]byte("s"), nil), NewAuth([]byte("s"), nil)
		})
		defer x.close()
		x.net.setFault(func(dial int, c net.Conn) (net.Conn, error) {
			if dial == 1 {
				return &tamper{c, 130}, nil
			}
			return c, nil
		})
		a := sendCheck(t, x.client, 7, 1, 10)
		if a.Code != Decided || a.Outcome.Remaining != 9 || x.client.Stats().Retries.Load() != 1 || d.total(7) != 1 {
			t.Errorf("%+v, %d retries, %d spent", a, x.client.Stats().Retries.Load(), d.total(7))
		}
	})
}
