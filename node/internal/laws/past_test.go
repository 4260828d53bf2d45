package laws

import (
	"flag"
	"fmt"
	"maps"
	"math/rand/v2"
	"slices"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
)

var seeds = flag.Int("seeds", 40, "how many cases to generate for each law")

// The names differ in length, so that each file has a limit of its own.
var names = []string{"cms", "shop", "store", "logins"}

// A command changes the pushed policies.
type command struct {
	Push     string // a policy, or ""
	Limit    int
	Remove   []string
	OwnFiles []string
	Rollback string
}

// asRename is the reason of a push whose removals are renames.
const asRename = "a rename"

// run reports whether the node has accepted the command.
func (c command) run(n *node) (isAccepted bool) {
	push := adminapi.Push{Remove: c.Remove, Policies: c.OwnFiles}
	if c.Push != "" && !slices.Contains(n.files, c.Push) {
		push.Reason = asRename
	}
	if c.Push != "" {
		push.Files = []adminapi.PolicyFile{{Name: c.Push + ".yaml", Text: policyText(c.Push, c.Limit)}}
	}
	switch {
	case c.Rollback != "":
		isAccepted = n.admin("POST /v1/policies/rollback", adminapi.Rollback{Policy: c.Rollback}, new(any))
	case c.OwnFiles != nil:
		isAccepted = n.admin("DELETE /v1/policies", push, new(any))
	default:
		isAccepted = n.admin("PUT /v1/policies", push, new(any))
	}
	n.Logf("%+v is accepted: %v", c, isAccepted)
	return isAccepted
}

// subject returns a policy whose rollback undoes the command.
func (c command) subject() string {
	if c.Push != "" {
		return c.Push
	}
	return slices.Concat(c.Remove, c.OwnFiles)[0]
}

type generator struct{ *rand.Rand }

func (g generator) name() string { return names[g.IntN(len(names))] }

func (g generator) settings() (s settings) {
	for _, i := range g.Perm(len(names))[:g.IntN(3)] {
		s.Files = append(s.Files, names[i])
	}
	if g.IntN(5) == 0 {
		s.DefaultPolicy = []string{g.name()}
	}
	return s
}

// command returns one that is no rollback. It may be refused.
func (g generator) command() command {
	c := command{Push: g.name(), Limit: 10 + g.IntN(1000)}
	switch g.IntN(6) {
	case 0:
		return command{Remove: []string{g.name()}}
	case 1:
		return command{OwnFiles: []string{g.name()}}
	case 2, 3:
		c.Remove = []string{g.name()}
	}
	return c
}

// wander takes random steps, between restarts with any settings. Then it gives up its files, and ends the pushes
// and the removals one at a time. A rename must end with its new name.
func (g generator) wander(n *node) {
	n.start(g.settings())
	for range 2 + g.IntN(10) {
		switch g.IntN(6) {
		case 0:
			n.start(g.settings())
		case 1:
			command{Rollback: g.name()}.run(n)
		default:
			g.command().run(n)
		}
	}
	n.start(settings{})
	var history adminapi.PushHistory
	n.admin("GET /v1/policies/history", nil, &history)
	for _, p := range history.Pushes {
		if p.Active && (p.Push > 0 || (p.Removed && p.Reason != asRename)) {
			command{OwnFiles: []string{p.Policy}}.run(n)
		}
	}
}

// detour takes some steps, and rolls each back.
func (g generator) detour(n *node) {
	var taken []command
	for range g.IntN(3) {
		if c := g.command(); c.run(n) {
			taken = append(taken, c)
		}
	}
	for _, c := range slices.Backward(taken) {
		if !(command{Rollback: c.subject()}).run(n) {
			n.Fatalf("the rollback of %+v is refused", c)
		}
	}
}

// limitsOf returns the limit of a check under each policy, and the policies that a proxy and middleware apply.
func limitsOf(n *node) map[string]string {
	limits := map[string]string{}
	for _, name := range append([]string{""}, names...) {
		limits["check of "+name] = fmt.Sprint(n.limitOf(name))
	}
	for _, p := range n.Policies() {
		limits["middleware"] += p.Name + " "
	}
	return limits
}

// The past does not decide. The same files, flags and active pushes give the same limits, whatever was pushed, undone or
// renamed before. A removal counts as an active push while it hides a file.
//
// Exception, on a node without files and flags: the default is the first push, and stays so as long as any push of its
// time is active. Otherwise one team's traffic would get another's limits. --default-policy ends that.
//
// Two nodes end with the same settings and commands. One has another past before them, and detours between them.
func TestThePastDoesNotDecide(t *testing.T) {
	for seed := range uint64(*seeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			synctest.Test(t, func(t *testing.T) {
				g := generator{rand.New(rand.NewPCG(seed, 4))}
				fresh, used, final := newNode(t), newNode(t), g.settings()
				defer time.Sleep(2 * time.Minute) // for idle connections and memberlist's last probes
				defer fresh.stop()
				defer used.stop()
				g.wander(used)
				used.start(final)
				fresh.start(final)
				compare := func() {
					if got, want := limitsOf(used), limitsOf(fresh); !maps.Equal(got, want) {
						t.Fatalf("the node with a past has %q, and a fresh one %q", got, want)
					}
				}
				compare()
				for range g.IntN(5) {
					if c := g.command(); c.run(fresh) && !c.run(used) {
						t.Fatalf("only the fresh node accepts %+v", c)
					}
					g.detour(used)
					compare()
				}
				final = g.settings()
				used.start(final)
				fresh.start(final)
				compare()
			})
		})
	}
}

// Both teams remove a policy that a rename has removed long ago, and take that back.
func TestARollbackLeavesTheHeirOfAnEarlierRenameAlone(t *testing.T) {
	synctest.Test(t, func(t *testing.T) {
		n := newNode(t)
		defer time.Sleep(2 * time.Minute) // for idle connections and memberlist's last probes
		defer n.stop()
		n.start(settings{Files: []string{"store"}})
		store := []string{"store"}
		for _, c := range []command{
			{Push: "logins", Limit: 127, Remove: store}, {Push: "cms", Limit: 424}, {Push: "logins", Limit: 375},
			{Push: "cms", Limit: 749, Remove: store}, {Push: "logins", Limit: 968, Remove: store},
			{Rollback: "logins"}, {Rollback: "cms"},
		} {
			if !c.run(n) {
				t.Fatalf("%+v is refused", c)
			}
		}
		if got := fmt.Sprint(n.limitOf("logins"), n.limitOf("cms")); got != "375 424" {
			t.Errorf("logins and cms have the limits %s, want 375 424", got)
		}
	})
}
