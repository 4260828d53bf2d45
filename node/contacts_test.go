//go:build !race

package node

import (
	"testing"
	"time"
)

// Each pod has a new name. A node keeps contacts only for those that gossip remembers, and for
// those that its routes lead to.
func TestContactsGoWithTheirMembers(t *testing.T) {
	inSim(t, func(s *sim) {
		x, holder := s.live()[0], s.live()[1]
		s.comeAndGo(x, 130)
		contacts := 0
		for range x.contacts.byName.Range {
			contacts++
		}
		if remembered := len(x.members.View().Members); contacts > remembered || remembered >= 130 {
			t.Errorf("%d contacts for %d members; want no more contacts than members, and fewer than 130 members", contacts, remembered)
		}

		// A route may name a holder before gossip does. The link that opens then must be that of
		// the route's contact.
		early := x.contacts.get("early")
		was := x.routes[0].Swap(&route{holder: early})
		x.callInLoop(time.Second, (*loop).dropContacts)
		x.routes[0].Store(was)
		if x.contacts.get("early") != early {
			t.Error("the contact of a route was dropped")
		}
		if d := s.request(x, check(s.keyHeldBy(holder, "key"), 1, limit(t, "1/1h")))[0]; !d.Allowed || d.Holder != holder.name {
			t.Errorf("a forwarded check: %+v; want allowed by the holder", d)
		}
	})
}
