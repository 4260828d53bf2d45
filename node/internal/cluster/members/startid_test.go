package members

import (
	"errors"
	"testing"
	"time"
)

// A node whose clock has moved backward since its last run learns of that run, whether it left or
// crashed, and however long ago. It then restarts with a later start ID, and stays a member.
func TestClockWentBackBeforeTheStart(t *testing.T) {
	for _, goodbye := range []bool{true, false} {
		for _, away := range []time.Duration{time.Second, 10 * time.Minute} {
			simulate(t, func(w *simulation) {
				all := w.cluster(3)
				ahead := w.start("n3", 3, func(c *Config) { c.StartID = 1000 }, 0, 1)
				await(t, all[0], 5*time.Second, hasState("n3", Alive))
				if goodbye {
					ahead.Leave(time.Second)
				}
				ahead.Close()
				time.Sleep(away)
				corrected := w.start("n3", 3, nil, 0, 1)
				var later *LaterStartError
				select {
				case err := <-corrected.Fatal():
					if !errors.As(err, &later) || later.StartID != 1000 {
						t.Fatalf("goodbye %v, away %v: %v", goodbye, away, err)
					}
				case <-time.After(time.Minute):
					t.Fatalf("goodbye %v, away %v: it does not learn of its last run", goodbye, away)
				}
				corrected.Close()
				again := w.start("n3", 3, func(c *Config) { c.StartID = later.StartID + 1 }, 0, 1)
				time.Sleep(5 * time.Minute)
				if n, _ := all[0].View().Get("n3"); n.State != Alive || n.StartID != 1001 || len(again.Fatal()) > 0 {
					t.Errorf("goodbye %v, away %v: n0 sees %v", goodbye, away, n)
				}
			})
		}
	}
}
