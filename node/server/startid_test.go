package server

import (
	"errors"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
)

// Once its peers have reported a later run of a node, its next start ID is higher than that. Other
// errors and other nodes are not affected.
func TestStartIDsRise(t *testing.T) {
	t.Cleanup(func() { laterStarts.Delete("startid-a") })
	now := time.Unix(1000, 0)
	id, other := newStartID("startid-a", now), newStartID("startid-b", now)
	if id == other {
		t.Errorf("two nodes that start at the same time both get the start ID %d", id)
	}
	if err := recordLaterStart("startid-a", errors.New("its name is taken")); errors.Is(err, ErrStartAgain) || newStartID("startid-a", now) != id {
		t.Errorf("after %v: start ID %d; want it unchanged, and no ErrStartAgain", err, newStartID("startid-a", now))
	}
	if err := recordLaterStart("startid-a", &members.LaterStartError{StartID: id + 5}); !errors.Is(err, ErrStartAgain) {
		t.Error(err)
	}
	if a, b, later := newStartID("startid-a", now), newStartID("startid-b", now), newStartID("startid-a", now.Add(time.Hour)); a != id+6 || b != other || later != id+uint64(time.Hour) {
		t.Errorf("the start IDs rose by %d, %d and %d; want 6, 0 and an hour", a-id, b-other, later-id)
	}
}
