package fault

import (
	"errors"
	"fmt"
	"time"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/bench/try"
	"github.com/stint-limiter/stint/transport/wire"
)

// Limits that remember more than a count, under each kind of fault: lockouts that grow, different
// values, and hits that are forgiven. In these rows, due is how many checks had to be admitted,
// over is how many passed that had to be denied, and under is how many were denied that had to
// pass.

// errCountsOnly is why an older build of stint cannot play these scenarios.
var errCountsOnly = errors.New("this build of stint knows no such limits")

// comesIntoUse is how long it takes until all keys are asked for. So at the fault some are new, and
// others locked out for long.
const comesIntoUse = 8 * time.Second

// newMemories makes the keys of these scenarios, unless the nodes do not know their limits.
func (s *Stage) newMemories(name string) {
	for _, kind := range memoryKinds {
		if _, err := proc.Check(s.ctx, s.cluster.Nodes[0].Checks(), wire.Check{Key: "known", Limits: []string{kind.limit}, Hits: new(int64)}); err != nil {
			try.To(s.ctx.Err())
			try.To(fmt.Errorf("%w: %v", errCountsOnly, err))
		}
	}
	s.Keys = s.Load.NewMemories(fmt.Sprintf("%s/%d/", name, s.Run), s.Options.Keys, comesIntoUse)
	s.later(func() {
		for _, kind := range memoryKinds {
			var answers, wrong uint64
			for _, k := range s.Keys {
				if k.memory.memoryKind == kind {
					answers += k.memory.account.answers
					wrong += k.memory.account.over + k.memory.account.under
				}
			}
			s.row.note(wrong == 0 && answers > 0, "%s: %d of %d answers right", kind.name, answers-wrong, answers)
		}
	})
}

func memoryKill(s *Stage) {
	s.begin()
	s.rest(4, 3)
	n := s.node(1)
	held := s.held(n, s.node(2))
	s.Load.Pause() // so that no check is under way, of which nobody would know whether it was counted
	at, _ := s.kill(n)
	lost := s.unacknowledged()
	forgotten := 0
	for _, k := range s.Keys {
		if held[k.At] && k.memory.loses(at-lost) {
			forgotten++
		}
	}
	s.row.note(len(held) > 0, "%d keys held there, %d of them changed in the last %v", len(held), forgotten, lost)
	s.Load.Resume()
	s.agree()
	s.rest(14, 10)
}

func memoryJoin(s *Stage) {
	s.begin()
	n := try.Get(s.cluster.Add())
	s.serve(n)
	s.agree()
	s.rest(5, 4)
	s.settle()
	s.row.note(true, "%d keys moved there", len(s.held(n, n)))
	s.leave(n)
	s.agree()
	s.rest(10, 7)
}

func memorySplit(s *Stage) {
	s.begin()
	s.rest(4, 3)
	alone := s.Run % 3
	others := []int{(alone + 1) % 3, (alone + 2) % 3}
	where := try.Get(s.explain(s.cluster.Nodes[alone]))
	s.idle()
	try.To(s.Net.CutBoth(s.ctx, []int{alone}, others))
	name := s.cluster.Nodes[alone].Name
	side := func(node string) int {
		if node == name {
			return 1
		}
		return 0
	}
	copied := 0
	for i, k := range s.Keys {
		of, has := side(where[i].Holder), side(where[i].Backup)
		k.memory.parts(of, has != of)
		if has != of {
			copied++
		} else {
			// the other side has nothing of this key, but may have heard a denial
			k.memory.begins = s.Load.Now() + stale
		}
	}
	s.Load.target(name).side = 1
	s.Step("two sides")
	// hits that are given back just now: a node whose question has no answer does not ask again,
	// because they could count twice
	s.row.Bounds.Failed = 3
	s.Load.Resume()
	s.rest(12, 9)
	s.Load.Pause()
	healed := s.Load.Now()
	try.To(s.Net.Heal(s.ctx))
	s.agree()
	s.holders(healed, 15*time.Second)
	s.settle()
	for _, k := range s.Keys {
		k.memory.meets()
	}
	s.Load.target(name).side = 0
	s.row.note(copied > 0, "both sides knew %d of %d keys", copied, len(s.Keys))
	s.Load.Resume()
	s.rest(10, 8)
}
