package peer

import (
	"bytes"
	"context"
	"errors"
	"net"
	"sync"
	"testing"
	"testing/synctest"
)

// A sealed message is read by members alone, as what it was sent for, and only as it was sent.
func TestASealedMessageFitsOnePurpose(t *testing.T) {
	secret, next := []byte("secret"), []byte("next")
	auth := NewAuth(secret, nil)
	payload, nonce := []byte("a frame that nobody else reads"), []byte("the mark of a request...")
	message := func() []byte {
		b := auth.AppendNonce(nil)
		return auth.Seal(BatchResponse, nonce, append(b, payload...), len(b))
	}
	sealed := message()
	if len(sealed) != len(payload)+Overhead || bytes.Contains(sealed, payload[:8]) || bytes.Equal(sealed[:nonceSize], message()[:nonceSize]) {
		t.Errorf("%d bytes, %q", len(sealed), sealed)
	}
	open := func(a *Auth, d Domain, answers, body []byte) bool {
		got, _, ok := a.Open(d, answers, bytes.Clone(body))
		return ok && bytes.Equal(got, payload)
	}
	both := NewAuth(next, secret)
	if !open(auth, BatchResponse, nonce, sealed) || !open(both, BatchResponse, nonce, sealed) || both.Second() != 1 {
		t.Error("a member cannot read it")
	}
	for what, ok := range map[string]bool{
		"another secret":        open(NewAuth(next, nil), BatchResponse, nonce, sealed),
		"another domain":        open(auth, ControlResponse, nonce, sealed),
		"the answer to another": open(auth, BatchResponse, sealed[:nonceSize], sealed),
		"a request":             open(auth, BatchResponse, nil, sealed),
		"cut off":               open(auth, BatchResponse, nonce, sealed[:len(sealed)-1]),
		"only a nonce":          open(auth, BatchResponse, nonce, sealed[:nonceSize]),
		"less than a nonce":     open(auth, BatchResponse, nonce, sealed[:5]),
		"nothing":               open(auth, BatchResponse, nonce, nil),
	} {
		if ok {
			t.Errorf("%s is accepted", what)
		}
	}
	for i := range sealed {
		changed := bytes.Clone(sealed)
		changed[i] ^= 1
		if open(auth, BatchResponse, nonce, changed) {
			t.Errorf("it is accepted with byte %d changed", i)
		}
	}
}

// With a secret, nothing readable crosses the wire.
func TestAPipeSeals(t *testing.T) {
	for _, secret := range []string{"", "secret"} {
		testSealing(t, secret)
	}
}

func testSealing(t *testing.T, secret string) {
	sealed := secret != ""
	synctest.Test(t, func(t *testing.T) {
		d := newCounters()
		const packet = "a packet that can be read"
		var mu sync.Mutex
		var all []*recording
		var next string
		var delivered int
		x := newPair(t, d, func(pc *ClientConfig, sc *ServerConfig) {
			pc.Auth, sc.Auth = NewAuth([]byte(secret), nil), NewAuth([]byte(secret), nil)
			dial := pc.Dial
			pc.Dial = func(ctx context.Context, addr string) (net.Conn, error) {
				c, err := dial(ctx, addr)
				r := &recording{Conn: c}
				mu.Lock()
				defer mu.Unlock()
				all = append(all, r)
				return r, err
			}
			pc.NextPacket = func(stream ControlStream, dst []byte) []byte {
				mu.Lock()
				defer mu.Unlock()
				if stream == ControlUrgent {
					dst, next = append(dst, next...), ""
				}
				return dst
			}
			sc.HandlePacket = func(_ Member, b []byte) error {
				if string(b) == packet {
					delivered++
				}
				return nil
			}
		})
		defer x.close()
		key := []byte{0xa1, 0xa2, 0xa3, 0xa4, 0xa5, 0xa6, 0xa7, 0}
		for round := range 2 {
			mu.Lock()
			next = packet
			for _, r := range all {
				r.sent, r.answered = nil, nil
			}
			mu.Unlock()
			x.client.ControlReady(ControlUrgent)
			if a := sendCheck(t, x.client, 0x00a7a6a5a4a3a2a1, 1, 10); a.Code != Decided || a.Outcome.Remaining != uint32(9-round) {
				t.Errorf("sealed %v: %+v", sealed, a)
			}
			// for its kind
			if _, err := x.client.Query(t.Context(), testQuery, []byte("a question")); !errors.Is(err, ErrRefused) {
				t.Errorf("sealed %v: %v", sealed, err)
			}
			synctest.Wait()
			if delivered != round+1 {
				t.Errorf("sealed %v: %d packets delivered", sealed, delivered)
			}
			readable := 0
			for _, r := range all {
				for _, text := range []string{packet, string(key), "a question", "Spa", "unknown kind"} {
					readable += bytes.Count(append(bytes.Clone(r.sent), r.answered...), []byte(text))
				}
			}
			if (readable == 0) != sealed {
				t.Errorf("sealed %v: %d texts can be read on the wire", sealed, readable)
			}
		}
		if n := x.server.Stats().Bad.Load() + x.server.Stats().Unauthenticated.Load(); n != 0 {
			t.Errorf("%d requests refused", n)
		}
	})
}
