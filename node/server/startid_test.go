package server

import (
	"errors"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/internal/cluster/members"
)

// After the others have told a node of its later run, the next start has a later start ID still.
// Other errors and other nodes change nothing.
func TestStartIDsRise(t *testing.T) {
	t.Cleanup(func() { laterStarts.Delete("startid-a") })
	now := time.Unix(1000, 0)
	id, other := newStartID("startid-a", now), newStartID("startid-b", now)
	if id == other {
		t.Errorf("two nodes that start at the same time both get the start ID %d", id)
	}
	if err := recordLaterStart("startid-a", errors.New("its name is taken")); errors.Is(err, ErrStartAgain) || newStartID("startid-a", now) != id {
		t.Errorf("after %v: %d", err, newStartID("startid-a", now))
	}
	if err := recordLaterStart("startid-a", &members.LaterStartError{StartID: id + 5}); !errors.Is(err, ErrStartAgain) {
		t.Error(err)
	}
	if a, b, later := newStartID("startid-a", now), newStartID("startid-b", now), newStartID("startid-a", now.Add(time.Hour)); a != id+6 || b != other || later != id+uint64(time.Hour) {
		t.Errorf("%d, %d, %d", a-id, b-other, later-id)
	}
}
