package node

import (
	"fmt"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport"
)

// job returns a check of a job.
func job(key string, op bucket.Op, id string, hits int64, limits ...transport.Limit) transport.Check {
	c := check(key, hits, limits...)
	c.Op, c.Job = op, bucket.NewJobID([]byte(id))
	return c
}

// A settlement is sent through one node after another. The holder crashes after the first. It
// counts once.
func TestASettlementCountsOnce(t *testing.T) {
	inSim(t, func(s *sim) {
		l := limit(t, "100000/1h")
		for i := range 5 {
			key := fmt.Sprint("key", i)
			other, _ := s.otherAndHolder(key)
			if d := s.request(other, job(key, bucket.Reserve, "job-7", 300, l))[0]; !d.Allowed || d.Remaining != 99_700 {
				t.Fatalf("reserve: %+v; want allowed with 99,700 remaining", d)
			}
			_, holder := s.otherAndHolder(key) // the first check may have had a node take over
			for _, n := range s.live() {
				if x := n.Explain([]byte(key), []transport.Check{{Limits: []transport.Limit{l}}}).Limits[0]; x.Reserved != 300 || x.Spent != 300 {
					t.Errorf("%s explains: %+v; want 300 spent and reserved", n.cfg.Name, x)
				}
			}
			for k := range 5 {
				x := s.live()[k%len(s.live())]
				if d := s.request(x, job(key, bucket.Settle, "job-7", 812, l))[0]; !d.Settled || d.Repeat != (k > 0) || d.Remaining != 99_188 {
					t.Errorf("%s: settled for the %d. time: %+v; want settled once, with 99,188 remaining", key, k+1, d)
				}
				if k == 0 && i == 0 {
					time.Sleep(time.Second) // a replica is made every 50 ms
					s.crash(holder, false)
				}
			}
			if d := s.request(other, job(key, bucket.Reserve, "job-7", 300, l))[0]; !d.Allowed || !d.Repeat || d.Remaining != 99_188 {
				t.Errorf("%s: a late copy of the reservation: %+v; want a repeat with 99,188 remaining", key, d)
			}
		}
	})
}

// A job's record has only 12 bits of the forwarded check that wrote it. Among thousands of repeats, some share them by chance.
func TestEveryForwardedRepeatIsReported(t *testing.T) {
	inSimOfThree(t, func(s *sim, a, b, _ *simNode) {
		checks := make([]transport.Check, 1000)
		for i := range checks {
			checks[i] = job(fmt.Sprint("user", i), bucket.Once, fmt.Sprint("job", i), 1, limit(s.t, "10/1h"))
		}
		s.request(a, checks...)
		for round := range 60 {
			s.rng.Shuffle(len(checks), func(i, j int) { checks[i], checks[j] = checks[j], checks[i] }) // the bits depend on the position
			for i, d := range s.request([]*simNode{a, b}[round%2], checks...) {
				if !d.Repeat {
					s.t.Fatalf("round %d: the repeat of job %d got %+v, want Repeat", round, i, d)
				}
			}
		}
	})
}
