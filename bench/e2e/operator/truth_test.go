//go:build e2e

package operator

import (
	"flag"
	"fmt"
	"math/rand/v2"
	"net/url"
	"regexp"
	"strings"
	"testing"
	"time"

	"github.com/stint-limiter/stint/bench/e2e/internal/kit"
	"github.com/stint-limiter/stint/bench/proc"
)

var truthSeeds = flag.Int("truth-seeds", 3, "the number of random sequences in TestCommandsTellTheTruth")

// After each command of a sequence, requests get what the command has printed, what the list and explain
// show, and what the manual promises (truth_model_test.go).
func TestCommandsTellTheTruth(t *testing.T) {
	t.Parallel()
	const bob = "user=bob"
	for name, play := range map[string]func(*trial){
		"a bare value": func(x *trial) {
			x.set(order{text: "Ann Lee", isBlock: true})
			x.set(order{text: "bob", limit: 50, scope: "code/login"})
			x.reset("bob")
		},
		"a temporary change": func(x *trial) {
			x.set(order{text: bob, limit: 20})
			x.set(order{text: bob, limit: 50, lasts: time.Hour})
			x.set(order{text: bob, limit: 20})
			x.set(order{text: bob, limit: 60, lasts: moment})
		},
		"a narrower override": func(x *trial) {
			x.set(order{text: bob, limit: 8, scope: "api"})
			x.set(order{text: bob, limit: 50})
		},
		"a rename": func(x *trial) {
			x.set(order{text: bob, isBlock: true})
			x.push(version{attribute: "account", rule: "main", limit: 9})
			x.rollback()
		},
		"a wildcard before any check": func(x *trial) { x.set(order{text: "corp-*", limit: 8, scope: "direct"}) },
	} {
		t.Run(name, func(t *testing.T) { play(newTrial(t, strings.Contains(name, "wildcard"))) })
	}
	for name, play := range ordinaryWeek {
		t.Run(name, func(t *testing.T) { play(newWeek(t)) })
	}
	for seed := range uint64(*truthSeeds) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			x, random := newTrial(t, false), rand.New(rand.NewPCG(seed, 1))
			for step := range 40 {
				x.randomStep(random, 10+step)
			}
		})
	}
}

// moment is the duration of a change that expires before the next requests.
const moment = 20 * time.Millisecond

type trial struct {
	model
	t       *testing.T
	cluster *proc.Cluster
	node    *proc.Node
	// isSecret makes the policy's attribute secret.
	isSecret bool
	orders   []order
}

func newTrial(t *testing.T, isSecret bool) *trial {
	x := &trial{t: t, model: newModel(), isSecret: isSecret}
	x.cluster = kit.StartCluster(t, 1, "--policy", x.policyFile(x.policy()), "--data", t.TempDir())
	x.node = x.cluster.Nodes[0]
	return x
}

func (x *trial) policyFile(v version) string {
	return kit.TempFile(x.t, "shop.yaml", fmt.Sprintf(`name: shop
attributes:
  %[1]s: { header: X-User, secret: %[4]t }
rules:
  %[2]s: { match: /%[2]s, key: [%[1]s], limits: %[3]d/1w }
  export: { match: /export, key: [%[1]s], limits: 6/1w }
`, v.attribute, v.rule, v.limit, x.isSecret))
}

func oneOf[T any](random *rand.Rand, list ...T) T { return list[random.IntN(len(list))] }

// randomStep runs one command. No other has this limit, so a response shows which one has decided.
func (x *trial) randomStep(random *rand.Rand, limit int) {
	v := x.policy()
	prefix := oneOf(random, "", "", v.attribute+"=", "key=")
	o := order{text: prefix + oneOf(random, "bob", "bob", "Ann Lee", "corp-1", "corp-*"), limit: limit, isBlock: random.IntN(5) == 0}
	scopes := map[string][]string{"": {"", "direct", "code/login", v.rule}, "key=": {"", "code/login"}, v.attribute + "=": {"", v.rule, "shop/export"}}
	if !o.isBlock {
		o.scope = oneOf(random, scopes[prefix]...)
		o.exempts = o.scope == "" && limit%2 == 0
	}
	earlier := o
	if len(x.orders) > 0 {
		earlier = oneOf(random, x.orders...)
	}
	switch random.IntN(13) {
	case 12:
		kit.RestartAll(x.t, x.cluster)
		x.verify()
	case 0, 1, 2, 3:
		o.lasts = oneOf(random, 0, 0, time.Hour, moment)
		x.set(o)
	case 4, 5, 6:
		earlier.limit, earlier.lasts, earlier.isOnTop = limit, oneOf(random, time.Hour, moment), random.IntN(3) > 0
		x.set(earlier)
	case 7, 8:
		x.remove(earlier)
	case 9:
		x.reset(prefix + oneOf(random, values...))
	case 10:
		x.switchShadow(oneOf(random, "", "direct", "code/login"))
	case 11:
		x.orders = nil // their names may be gone
		if len(x.versions) > 1 && random.IntN(2) == 0 {
			x.rollback()
		} else {
			x.push(version{oneOf(random, "user", "account"), oneOf(random, "api", "main"), limit})
		}
	}
}

func (x *trial) run(want int, args ...string) string {
	x.t.Helper()
	out, code := kit.Stint(x.t, append(args, "--admin="+x.node.Admin())...)
	x.t.Logf("stint %q\n%s", args, out)
	if code != want {
		x.t.Fatalf("exit status %d, want %d", code, want)
	}
	return out
}

func (x *trial) says(out, text string, want bool) {
	x.t.Helper()
	if strings.Contains(out, text) != want {
		x.t.Fatalf("the output has %q: %v, want %v", text, !want, want)
	}
}

func scopeFlags(scope string) []string {
	switch scope {
	case "":
		return nil
	case "direct":
		return []string{"--direct"}
	}
	return []string{"--rule=" + scope}
}

var limitLine = regexp.MustCompile(`(?m)^  (\S+): (.*) -> (.*)$`)

// checkLimitLines compares the limits that a command has printed with those before and after it.
func (x *trial) checkLimitLines(out, text string, before map[client]string) {
	x.t.Helper()
	if strings.Contains(text, "*") {
		return
	}
	printed := map[string][2]string{}
	for _, line := range limitLine.FindAllStringSubmatch(out, -1) {
		printed[line[1]] = [2]string{line[2], line[3]}
	}
	after := x.limits()
	for _, c := range x.callersOf(text) {
		got, isPrinted := printed[c.rule]
		isDue := before[c] != after[c] && (x.spent[c] > 0 || strings.HasPrefix(c.rule, "shop/"))
		if want := [2]string{before[c], after[c]}; (isPrinted || isDue) && got != want {
			x.t.Fatalf("the command says %q of %v, want %q", got, c, want)
		}
	}
}

func (x *trial) set(o order) {
	args := append([]string{"override", "set", o.text, fmt.Sprint(o.limit, "/1w")}, scopeFlags(o.scope)...)
	if o.isBlock {
		args = []string{"block", o.text}
	}
	if o.exempts {
		args = append(args, "--despite-blocks")
	}
	if o.lasts > 0 {
		args = append(args, "--for="+o.lasts.String())
	}
	before := x.limits()
	isOnTop := x.store(o)
	status := kit.ExitOK
	if x.isOverruled(o) {
		status = kit.ExitDenied
	}
	outputs := []string{x.run(status, append(args, "--dry-run")...), x.run(status, args...)}
	for _, out := range outputs {
		x.says(out, "applies again", isOnTop)
		x.says(out, "another override wins", status != kit.ExitOK)
		x.checkLimitLines(out, o.text, before)
	}
	if o.lasts == moment {
		time.Sleep(2 * moment)
		x.expire()
	}
	x.orders = append(x.orders, o)
	x.verify()
}

func (x *trial) remove(o order) {
	args := append([]string{"override", "remove", o.text, fmt.Sprint("--on-top=", o.isOnTop)}, scopeFlags(o.scope)...)
	if o.isBlock {
		args, o.isOnTop = []string{"unblock", o.text}, false
	}
	before := x.limits()
	if x.erase(o) {
		x.checkLimitLines(x.run(kit.ExitOK, args...), o.text, before)
	}
	x.verify()
}

func (x *trial) reset(text string) {
	x.verify() // the nodes know a limit in code once it has had a request
	x.run(kit.ExitOK, "reset", text)
	for _, c := range x.callersOf(text) {
		delete(x.spent, c)
	}
	x.verify()
}

func (x *trial) switchShadow(scope string) {
	if x.shadow != nil {
		x.run(kit.ExitOK, "shadow", "stop")
		x.shadow = nil
	} else {
		x.run(kit.ExitOK, append([]string{"shadow", "start", "--for=1h"}, scopeFlags(scope)...)...)
		x.shadow = &scope
	}
	x.verify()
}

func (x *trial) push(v version) {
	x.changePolicy(append(x.versions, v), "policy", "push", x.policyFile(v))
}

func (x *trial) rollback() { x.changePolicy(x.versions[:len(x.versions)-1], "policy", "rollback") }

func (x *trial) changePolicy(versions []version, args ...string) {
	old := x.policy()
	preview := x.run(kit.ExitOK, append(args, "--dry-run")...)
	x.verify()
	x.versions = versions
	v := x.policy()
	for _, out := range []string{preview, x.run(kit.ExitOK, args...)} {
		_, continued, _ := strings.Cut(out, "these counters continue")
		continued, _, _ = strings.Cut(continued, "\n")
		isRollback := args[1] == "rollback"
		for rule, hasOtherCounter := range map[string]bool{v.rule: v.attribute != old.attribute || v.rule != old.rule, "export": v.attribute != old.attribute} {
			x.says(out, "of shop/"+rule+", because", hasOtherCounter && !isRollback)
			x.says(continued, "of shop/"+rule, hasOtherCounter && isRollback)
		}
		x.checkUnmatched(out)
	}
	x.verify()
}

func (x *trial) checkUnmatched(out string) {
	x.t.Helper()
	if got, want := strings.Count(out, "matches nothing: "), x.countUnmatched(); got != want {
		x.t.Fatalf("%d records are said to match nothing, want %d", got, want)
	}
}

// verify sends a request of each caller.
func (x *trial) verify() {
	x.t.Helper()
	for _, c := range x.callersOf(values...) {
		x.verifyCaller(c)
	}
	list := x.run(kit.ExitOK, "override", "list")
	x.checkUnmatched(list)
	for id, layers := range x.records {
		for _, o := range layers {
			row := regexp.QuoteMeta(id.key()) + fmt.Sprintf(" +%d/1w", o.limit)
			if o.isBlock {
				row = regexp.QuoteMeta(id.key()) + " +blocked"
			}
			if !regexp.MustCompile("(?m)^" + row).MatchString(list) {
				x.t.Fatalf("the list lacks %s", row)
			}
		}
	}
	_, health := kit.AdminPage(x.t, x.node, "/readyz?verbose")
	x.says(health, "unmatched: ", x.countUnmatched() > 0)
}

func (x *trial) verifyCaller(c client) {
	x.t.Helper()
	limit, isBlocked := x.limitOf(c), x.isBlocked(c)
	hasRoom := !isBlocked && x.spent[c] < limit
	isExplained := x.spent[c] == 0
	for _, l := range kit.Explain(x.t, x.node, "key="+url.QueryEscape(c.value)).Limits {
		if name := l.Policy + "/" + l.Rule; name != c.rule && (c.rule != direct || l.Policy != "") {
			continue
		}
		isExplained = true
		hasFigures := l.Limit == fmt.Sprint(limit, "/1w") && l.Shadow == x.isInShadow(c)
		if l.Allowed != hasRoom || int(l.Spent) != x.spent[c] || (!isBlocked && !hasFigures) {
			x.t.Fatalf("explain has %+v for %v, want %d of %d spent, blocked: %v", l, c, x.spent[c], limit, isBlocked)
		}
	}
	if !isExplained {
		x.t.Fatalf("explain lacks %v", c)
	}
	d := kit.Decide(x.t, x.node, c.check())
	isEnforced := !isBlocked && !x.isInShadow(c)
	if want := hasRoom || (!isBlocked && !isEnforced); d.Allowed != want || (isEnforced && int(d.Limit) != limit) {
		x.t.Fatalf("%v gets %+v, want allowed: %v under a limit of %d", c, d, want, limit)
	}
	if hasRoom {
		x.spent[c]++
	}
}
