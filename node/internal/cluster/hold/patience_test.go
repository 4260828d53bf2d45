package hold_test

import (
	"slices"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/hold"
)

func TestAReleaseEndsOnlyItsSendersEarlierGrants(t *testing.T) {
	asks := func(name string, scale hold.Scale, sentAt time.Duration) step {
		return func(b *fixture) []string { return b.from(name, &hold.PatienceRequest{Scale: scale, SentAt: sentAt}) }
	}
	for name, x := range map[string]struct {
		messages step
		want     hold.Scale
	}{
		"no release":                   {asks("a", 2, 10), 2},
		"a release":                    {inTurn(asks("a", 2, 10), asks("a", 0, 20)), 0},
		"a request after it":           {inTurn(asks("a", 2, 10), asks("a", 0, 20), asks("a", 2, 30)), 2},
		"a request has overtaken it":   {inTurn(asks("a", 2, 30), asks("a", 2, 10), asks("a", 0, 20)), 2},
		"another member has asked too": {inTurn(asks("a", 2, 10), asks("c", 1, 10), asks("a", 0, 20)), 1},
		"another member releases":      {inTurn(asks("a", 2, 10), asks("c", 0, 20)), 2},
	} {
		b := newFixture(t)
		x.messages(b)
		b.wait(900 * ms)
		expect(t, name+": within a second, Scale()", b.m.Scale(), 2)
		b.wait(200 * ms)
		expect(t, name+": then Scale()", b.m.Scale(), x.want)
	}
}

func TestANodeReliesOnNoGrantThatItHasReleased(t *testing.T) {
	b := newFixture(t)
	calm := b.m.MaxTickAge()
	stall := func() (request *hold.PatienceRequest) {
		for range 3 {
			b.now += 70 * ms
			b.do(hold.Tick{})
		}
		return lastSent[*hold.PatienceRequest](b, "a")
	}
	toleratesAfterGrants := func(request *hold.PatienceRequest) bool {
		for _, name := range []string{"a", "c"} {
			b.from(name, &hold.PatienceGrant{Scale: request.Scale, RequestedAt: request.SentAt})
		}
		b.wait(20 * ms)
		return b.m.MaxTickAge() > calm
	}

	first := stall()
	expect(t, "with grants, it tolerates more", toleratesAfterGrants(first), true)
	b.wait(3 * time.Second)
	expect(t, "after the need, it asks for", lastSent[*hold.PatienceRequest](b, "a").Scale, 0)
	second := stall()
	expect(t, "with late replies to the released request, it tolerates more", toleratesAfterGrants(first), false)
	expect(t, "with new grants, it tolerates more", toleratesAfterGrants(second), true)
}

func TestANodeAsksAndReleasesOnceIfTheMemberReplies(t *testing.T) {
	b := newFixture(t)
	for range 3 {
		b.now += 70 * ms
		b.do(hold.Tick{})
	}
	request := lastSent[*hold.PatienceRequest](b, "a")
	b.from("a", &hold.PatienceGrant{Scale: request.Scale, RequestedAt: request.SentAt})
	b.from("c", &hold.PatienceRequest{Scale: 2, SentAt: 10}) // keeps the timeouts long after this node's own need
	b.wait(5 * time.Second)

	var scales []hold.Scale
	for _, s := range b.sent {
		if m, ok := s.Message.(*hold.PatienceRequest); ok && s.To == "a" {
			scales = append(scales, m.Scale)
		}
	}
	if want := []hold.Scale{request.Scale, 0}; !slices.Equal(scales, want) {
		t.Errorf("it requested the scales %v, want %v", scales, want)
	}
}
