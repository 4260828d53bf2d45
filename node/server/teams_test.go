package server

import (
	"bytes"
	"cmp"
	"context"
	"encoding/json"
	"fmt"
	"io"
	"log/slog"
	"math/rand/v2"
	"net"
	"net/http"
	"os"
	"path/filepath"
	"strings"
	"sync"
	"testing"
	"testing/synctest"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/simnet"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
)

// A company is a cluster that several teams share, on a simulated network.
type company struct {
	*testing.T
	network *simnet.Network
	configs []Config
	nodes   []*Server
}

// withCompany starts nodes with the same policy files.
func withCompany(t *testing.T, nodes int, paths []string, test func(*company)) {
	synctest.Test(t, func(t *testing.T) {
		c := &company{T: t, network: simnet.New(1), nodes: make([]*Server, nodes)}
		var addresses []string
		for i := range nodes {
			addresses = append(addresses, fmt.Sprint("192.0.2.", i+1))
		}
		for i, ip := range addresses {
			c.configs = append(c.configs, Config{
				Name: fmt.Sprint("n", i), Network: c.network.Host(ip), Bind: ip, AdminBind: ip, Join: addresses, Policies: paths,
				Data: t.TempDir(), Secret: []byte("a secret of these tests alone"), MaxLines: 1 << 16, Log: slog.New(slog.DiscardHandler),
				NoPolicyWait: true,
			})
		}
		defer time.Sleep(2 * time.Minute) // for memberlist's last probes
		defer func() {
			for _, n := range c.nodes {
				n.Close()
			}
		}()
		c.restartAll()
		test(c)
	})
}

func (c *company) restartAll() {
	var all []int
	for i := range c.nodes {
		all = append(all, i)
	}
	c.restart(all...)
}

func (c *company) restart(nodes ...int) {
	var stopping sync.WaitGroup
	for _, i := range nodes {
		if c.nodes[i] != nil {
			stopping.Go(func() { c.nodes[i].Close() })
		}
	}
	stopping.Wait()
	for _, i := range nodes {
		time.Sleep(time.Millisecond) // start IDs are times
		var err error
		if c.nodes[i], err = Start(c.configs[i]); err != nil {
			c.Fatal(err)
		}
	}
	for _, n := range c.nodes {
		if err := n.WaitReady(c.Context()); err != nil {
			c.Fatal(err)
		}
	}
	time.Sleep(5 * time.Second) // for the partitions to settle
}

// call sends `METHOD PATH` with a body to a port of a node, and decodes the response.
func (c *company) call(node, port int, line string, body, into any) (status int, text string) {
	method, path, _ := strings.Cut(line, " ")
	encoded, _ := json.Marshal(body)
	request, _ := http.NewRequest(method, fmt.Sprintf("http://%s:%d%s", c.configs[node].Bind, port, path), bytes.NewReader(encoded))
	request.Header.Set("Content-Type", "application/json")
	dial := func(ctx context.Context, _, address string) (net.Conn, error) {
		return c.configs[node].Network.Dial(ctx, address)
	}
	response, err := (&http.Transport{DialContext: dial, DisableKeepAlives: true}).RoundTrip(request)
	if err != nil {
		c.Errorf("%s: %v", line, err)
		return 0, ""
	}
	defer response.Body.Close()
	raw, _ := io.ReadAll(response.Body)
	if into != nil && response.StatusCode == http.StatusOK {
		if err := json.Unmarshal(raw, into); err != nil {
			c.Errorf("%s returned %s: %v", line, raw, err)
		}
	}
	return response.StatusCode, string(raw)
}

// order calls the admin API, and checks the status and that the response has some texts.
func (c *company) order(node int, line string, body any, want int, texts ...string) {
	c.Helper()
	status, got := c.call(node, DefaultPort+AdminOffset, line, body, nil)
	if status != want || strings.Contains(got, `"newer"`) {
		c.Errorf("%s at n%d = %d %s; want %d, and no newer change", line, node, status, got, want)
	}
	for _, text := range texts {
		if !strings.Contains(got, text) {
			c.Errorf("%s at n%d = %s; want %q in it", line, node, got, text)
		}
	}
}

// A quota is what a check has found. It is zero if the check was rejected, or no rule has applied.
type quota struct{ Limit, Remaining int }

func (c *company) spend(node int, policy, user string, hits int) quota {
	check := map[string]any{"attributes": map[string]string{"ip": "203.0.113.1", "user": user}, "hits": hits}
	if policy != "" {
		check["policy"] = policy
	}
	var response struct{ Decisions []quota }
	if status, _ := c.call(node, DefaultPort, "POST /v1/check", map[string]any{"checks": []any{check}}, &response); status != http.StatusOK {
		return quota{}
	}
	return response.Decisions[0]
}

// wantLimits checks the limit of each policy at all nodes. "" stands for a check that names none.
func (c *company) wantLimits(when string, want map[string]int) {
	c.Helper()
	for node := range c.nodes {
		for policy, limit := range want {
			if got := c.spend(node, policy, "ann", 0).Limit; got != limit {
				c.Errorf("%s, the policy %q has the limit %d at n%d, want %d", when, policy, got, node, limit)
			}
		}
	}
}

// teamFiles returns a policy whose rule applies only with its own table. All teams use the same file names.
func teamFiles(name string, limit int) []adminapi.PolicyFile {
	const text = `name: %s
tables: { users: users.csv }
attributes: { user: { header: X-User }, plan: { table: users, by: user, column: plan } }
rules: { all: { when: { plan: %[1]s%[2]d }, key: [user], limits: %[2]d/month fixed_window } }
`
	return []adminapi.PolicyFile{
		{Name: "policy.yaml", Text: fmt.Sprintf(text, name, limit)},
		{Name: "users.csv", Text: fmt.Sprintf("user,plan\nann,%[1]s%[2]d\nvip,%[1]s%[2]d\n", name, limit)},
	}
}

// writeTeamFiles returns the path of the policy.
func writeTeamFiles(t *testing.T, dir, name string, limit int) string {
	for _, f := range teamFiles(name, limit) {
		if err := os.WriteFile(filepath.Join(dir, f.Name), []byte(f.Text), 0o600); err != nil {
			t.Fatal(err)
		}
	}
	return filepath.Join(dir, "policy.yaml")
}

func (c *company) push(node int, name string, limit int, texts ...string) {
	c.Helper()
	c.order(node, "PUT /v1/policies", adminapi.Push{Files: teamFiles(name, limit)}, http.StatusOK, texts...)
}

// A team is the model of one policy. Only the team's own steps change it.
type team struct {
	name, dir string
	fileLimit int // 0: the nodes have no file of it
	active    *teamVersion
	changes   int // how often active was replaced
	spent     int
	vipLimit  int // of an override, or 0
}

type teamVersion struct {
	limit      int          // 0: the policy follows its file
	previous   *teamVersion // where a rollback leads, or nil
	replacedAt int          // team.changes when it was replaced
	fileLimit  int          // of the file at that time
}

func (m *team) limit() int { return cmp.Or(m.active.limit, m.fileLimit) }

func (m *team) activate(next *teamVersion) {
	m.changes++
	m.active.replacedAt, m.active.fileLimit = m.changes, m.fileLimit
	m.active = next
}

func (m *team) push(c *company, node, limit int) {
	c.push(node, m.name, limit)
	m.activate(&teamVersion{limit: limit, previous: m.active})
}

func (m *team) rollBack(c *company, node int) {
	target := m.active.previous
	if target == nil || m.changes-target.replacedAt >= pushes.MaxPastPushes || (target.limit == 0 && target.fileLimit != m.fileLimit) {
		c.order(node, "POST /v1/policies/rollback", adminapi.Rollback{Policy: m.name}, http.StatusConflict)
		return
	}
	c.order(node, "POST /v1/policies/rollback", adminapi.Rollback{Policy: m.name}, http.StatusOK)
	m.activate(&teamVersion{limit: target.limit, previous: target.previous})
}

// renameAndRollBack lets the other team push between a rename and its rollback, which takes either name.
func (m *team) renameAndRollBack(c *company, rng *rand.Rand, other *team, limit int) {
	renamed := fmt.Sprint(m.name, limit)
	c.rename(rng.IntN(len(c.nodes)), m.name, renamed, limit)
	other.push(c, rng.IntN(len(c.nodes)), limit+1)
	c.wantLimits("after a rename", map[string]int{m.name: 0, renamed: limit, other.name: limit + 1})
	c.rollBack([]string{m.name, renamed}[rng.IntN(2)])
	c.wantLimits("after its rollback", map[string]int{renamed: 0})
	before := m.active
	m.activate(&teamVersion{}) // the removal
	m.activate(&teamVersion{limit: before.limit, previous: before.previous})
}

// verify compares the team's limits, its override and its usage with the model.
func (m *team) verify(c *company) {
	var want, wantOfVIP quota
	if m.limit() > 0 {
		want = quota{m.limit(), m.limit() - m.spent}
		wantOfVIP.Limit = cmp.Or(m.vipLimit, m.limit())
	}
	for node := range c.nodes {
		if got := c.spend(node, m.name, "ann", 0); got != want {
			c.Fatalf("at n%d, ann has %+v of %s, want %+v", node, got, m.name, want)
		}
		if got := c.spend(node, m.name, "vip", 0); got.Limit != wantOfVIP.Limit {
			c.Fatalf("at n%d, vip has %+v of %s, want the limit %d", node, got, m.name, wantOfVIP.Limit)
		}
	}
	var report struct {
		Periods []struct{ Entries []struct{ Hits int } }
	}
	c.call(0, DefaultPort+AdminOffset, "GET /v1/usage?policy="+m.name, nil, &report)
	hits := 0
	for _, period := range report.Periods {
		for _, e := range period.Entries {
			hits += e.Hits
		}
	}
	if hits != m.spent {
		c.Fatalf("the usage of %s has %d hits, want %d", m.name, hits, m.spent)
	}
}

func TestTwoTeamsNeverChangeEachOther(t *testing.T) {
	for seed := range uint64(2) {
		t.Run(fmt.Sprint("seed ", seed), func(t *testing.T) {
			t.Parallel()
			shop := &team{name: "shop", dir: t.TempDir(), fileLimit: 1000, active: &teamVersion{}}
			cms := &team{name: "cms", dir: t.TempDir(), active: &teamVersion{}}
			paths := []string{writeTeamFiles(t, shop.dir, shop.name, shop.fileLimit)}
			if seed%2 == 0 { // otherwise cms is only ever pushed
				cms.fileLimit = 2000
				paths = append(paths, writeTeamFiles(t, cms.dir, cms.name, cms.fileLimit))
			}
			withCompany(t, 3, paths[:1], func(c *company) {
				if len(paths) > 1 {
					for i := range c.configs {
						c.configs[i].Policies, c.configs[i].DefaultPolicies = paths, []string{shop.name}
					}
					c.restartAll()
				}
				rng := rand.New(rand.NewPCG(seed, 0))
				for step := 1; step <= 50 && !c.Failed(); step++ {
					teams := []*team{shop, cms}
					rng.Shuffle(2, func(i, j int) { teams[i], teams[j] = teams[j], teams[i] })
					takeStep(c, rng, teams[0], teams[1], 3000+2*step)
					time.Sleep(2 * time.Second) // for the nodes to compare their records
					shop.verify(c)
					cms.verify(c)
					c.wantLimits("for a check without a policy", map[string]int{"": shop.limit()})
				}
			})
		})
	}
}

// takeStep lets a team do something at random. limit and limit+1 are new.
func takeStep(c *company, rng *rand.Rand, m, other *team, limit int) {
	node := rng.IntN(len(c.nodes))
	steps := []string{"push", "push", "push at once", "roll back", "roll back", "own files", "reload", "restart", "restart all", "override", "rename"}
	step := steps[rng.IntN(len(steps))]
	c.Logf("%s at n%d: %s", m.name, node, step)
	switch {
	case step == "push":
		m.push(c, node, limit)
	case step == "push at once":
		var both sync.WaitGroup
		both.Go(func() { m.push(c, node, limit) })
		both.Go(func() { other.push(c, (node+1)%len(c.nodes), limit+1) })
		both.Wait()
	case step == "roll back":
		m.rollBack(c, node)
	case step == "rename" && m.limit() > 0:
		m.renameAndRollBack(c, rng, other, limit)
	case step == "own files" && m.active.limit > 0:
		c.order(node, "DELETE /v1/policies", adminapi.Push{Policies: []string{m.name}}, http.StatusOK)
		m.activate(&teamVersion{previous: m.active})
	case step == "reload" && m.fileLimit > 0:
		m.fileLimit = limit
		writeTeamFiles(c.T, m.dir, m.name, limit)
		for _, n := range c.nodes {
			n.Reload()
		}
	case step == "restart":
		c.restart(node)
	case step == "restart all":
		c.restartAll()
	case step == "override" && m.limit() > 0:
		m.vipLimit = limit
		change := adminapi.ChangeRequest{Key: "user=vip", Policy: m.name, Limits: []string{fmt.Sprint(limit, "/month fixed_window")}}
		c.order(node, "PUT /v1/overrides", change, http.StatusOK)
	}
	if m.limit() > 0 {
		c.spend(node, m.name, "ann", 3)
		m.spent += 3
	}
}

func TestRequestsWithoutAPolicyKeepTheFirstPush(t *testing.T) {
	t.Parallel()
	withCompany(t, 2, nil, func(c *company) {
		c.push(0, "shop", 10)
		c.push(1, "admin", 20, "requests that name no policy keep shop")
		c.push(1, "shop", 11)
		c.restartAll()
		c.wantLimits("after a restart", map[string]int{"": 11, "admin": 20})
		c.order(1, "GET /v1/policies", nil, http.StatusOK, `"name":"shop","push":3,"default_for":["middleware","gateways"]`, `"name":"admin","push":2,"since_ms"`)

		file := writeTeamFiles(c.T, c.TempDir(), "blog", 30)
		c.configs[0].Policies, c.configs[1].Policies = []string{file}, []string{file}
		c.restartAll()
		c.wantLimits("with a file", map[string]int{"": 30, "shop": 11})
		c.configs[0].Policies, c.configs[1].Policies = nil, nil
		c.restartAll()

		rename := adminapi.Push{Files: teamFiles("store", 12), Remove: []string{"shop"}}
		c.order(0, "PUT /v1/policies", rename, http.StatusOK, "requests that name no policy now get store")
		c.wantLimits("after a rename", map[string]int{"": 12, "shop": 0, "admin": 20})

		c.configs[0].DefaultPolicies, c.configs[1].DefaultPolicies = []string{"admin"}, []string{"admin"}
		c.restartAll()
		c.wantLimits("with --default-policy", map[string]int{"": 20})
	})
}

func TestACommandWithoutANameDoesNotChooseBetweenTeams(t *testing.T) {
	t.Parallel()
	withCompany(t, 1, []string{writeTeamFiles(t, t.TempDir(), "shop", 10)}, func(c *company) {
		c.push(0, "shop", 11)
		c.push(0, "shop", 12)
		for limit := range 2 * pushes.MaxPastPushes {
			c.push(0, "cms", 20+limit)
		}
		c.order(0, "POST /v1/policies/rollback", adminapi.Rollback{}, http.StatusConflict, "cms, shop were not pushed together")
		c.order(0, "DELETE /v1/policies", adminapi.Push{}, http.StatusBadRequest, "cms, shop were not pushed together")
		c.order(0, "POST /v1/policies/rollback", adminapi.Rollback{Policy: "cms", To: 1}, http.StatusConflict, "the history of cms has no push 1")
		c.order(0, "POST /v1/policies/rollback", adminapi.Rollback{To: 1}, http.StatusOK)
		c.wantLimits("after a rollback by number", map[string]int{"shop": 11, "cms": 39})
	})
}

func TestARemovalOutlastsTheFileUntilItIsUndone(t *testing.T) {
	t.Parallel()
	paths := []string{writeTeamFiles(t, t.TempDir(), "shop", 10), writeTeamFiles(t, t.TempDir(), "cms", 20)}
	withCompany(t, 1, paths, func(c *company) {
		c.order(0, "PUT /v1/policies", adminapi.Push{Remove: []string{"blog"}}, http.StatusBadRequest, "there is no policy")
		c.order(0, "PUT /v1/policies", adminapi.Push{Remove: []string{"cms"}}, http.StatusOK, "checks that name the policy cms are now rejected")
		c.nodes[0].manager.State().Prune(time.Now().AddDate(1, 0, 0))
		c.restartAll()
		c.wantLimits("a year after the removal", map[string]int{"shop": 10, "cms": 0})
		c.order(0, "POST /v1/policies/rollback", adminapi.Rollback{Policy: "cms"}, http.StatusOK)
		c.wantLimits("after its rollback", map[string]int{"shop": 10, "cms": 20})
	})
}

// A whole push has replaced the node's file with a policy of another name.
func TestWhatAWholePushHasReplacedStaysReplaced(t *testing.T) {
	t.Parallel()
	withCompany(t, 1, []string{writeTeamFiles(t, t.TempDir(), "api", 10)}, func(c *company) {
		c.pushWhole("shop", 20)
		c.wantLimits("after the upgrade", map[string]int{"": 20, "api": 0})
		c.push(0, "shop", 21)
		c.wantLimits("after the next push", map[string]int{"": 21, "api": 0})
		if got := c.nodes[0].policies.IgnoredEdit(); got != "" {
			c.Errorf("with the file that the push has replaced, IgnoredEdit() = %q, want none", got)
		}
		c.order(0, "POST /v1/policies/rollback", adminapi.Rollback{}, http.StatusOK)
		c.wantLimits("after a rollback", map[string]int{"": 20, "api": 0})
		c.order(0, "POST /v1/policies/rollback", adminapi.Rollback{}, http.StatusOK)
		c.wantLimits("after another", map[string]int{"": 10, "shop": 0})
	})
}

func TestAnotherTeamsEditIsNoWarning(t *testing.T) {
	t.Parallel()
	shop, cms := t.TempDir(), t.TempDir()
	withCompany(t, 1, []string{writeTeamFiles(t, shop, "shop", 10), writeTeamFiles(t, cms, "cms", 20)}, func(c *company) {
		c.push(0, "shop", 11)
		writeTeamFiles(c.T, cms, "cms", 21)
		c.nodes[0].Reload()
		if got := c.nodes[0].policies.IgnoredEdit(); got != "" {
			c.Errorf("after an edit of cms, IgnoredEdit() = %q, want none", got)
		}
		writeTeamFiles(c.T, shop, "shop", 12)
		c.nodes[0].Reload()
		if got := c.nodes[0].policies.IgnoredEdit(); !strings.Contains(got, "--own-files shop") {
			c.Errorf("after an edit of shop, IgnoredEdit() = %q, want a warning", got)
		}
	})
}

func TestAPushCannotTakeAnotherPolicysDomain(t *testing.T) {
	x := newSite(t, "domain: edge\nrules: { all: { key: [ip], limits: 1/1h } }", "")
	x.push([]adminapi.PolicyFile{{Name: "cms.yaml", Text: "name: cms\ndomain: edge\nrules: { all: { key: [ip], limits: 9/1h } }"}}, "409 ", "already used by the policy api")
}

func TestACommandWithoutANameSparesTheOnlyPush(t *testing.T) {
	t.Parallel()
	withCompany(t, 1, []string{writeTeamFiles(t, t.TempDir(), "shop", 10)}, func(c *company) {
		c.push(0, "cms", 20)
		c.order(0, "POST /v1/policies/rollback", adminapi.Rollback{}, http.StatusConflict, "cms, shop were not pushed together")
		c.order(0, "DELETE /v1/policies", adminapi.Push{}, http.StatusBadRequest, "cms, shop were not pushed together")
		c.wantLimits("after both", map[string]int{"shop": 10, "cms": 20})
	})
}

func TestOneTeamNeedsNoNameAfterARename(t *testing.T) {
	t.Parallel()
	withCompany(t, 1, []string{writeTeamFiles(t, t.TempDir(), "api", 10)}, func(c *company) {
		c.rename(0, "api", "shop", 20)
		c.push(0, "shop", 21)
		c.rollBack("")
		c.wantLimits("after a rollback", map[string]int{"": 20, "api": 0})
		c.rollBack("")
		c.wantLimits("after another", map[string]int{"": 10, "shop": 0})
		c.rename(0, "api", "shop", 20)
		c.push(0, "shop", 21)
		c.order(0, "DELETE /v1/policies", adminapi.Push{}, http.StatusOK)
		c.wantLimits("with the own files", map[string]int{"": 10, "shop": 0})
	})
}

func TestAFileThatAWholePushHidesIsReportedUntilItIsActive(t *testing.T) {
	t.Parallel()
	withCompany(t, 1, []string{writeTeamFiles(t, t.TempDir(), "shop", 10)}, func(c *company) {
		c.pushWhole("shop", 11)
		c.configs[0].Policies = append(c.configs[0].Policies, writeTeamFiles(c.T, c.TempDir(), "cms", 20))
		for limit := 12; limit < 14; limit++ {
			c.restartAll()
			c.push(0, "shop", limit, "--own-files cms")
			if got := c.nodes[0].policies.IgnoredEdit(); !strings.Contains(got, "--own-files cms") {
				c.Errorf("IgnoredEdit() = %q, want how to activate cms", got)
			}
		}
		c.order(0, "DELETE /v1/policies", adminapi.Push{Policies: []string{"cms"}}, http.StatusOK)
		c.wantLimits("in the end", map[string]int{"shop": 13, "cms": 20})
		if got := c.nodes[0].policies.IgnoredEdit(); got != "" {
			c.Errorf("in the end, IgnoredEdit() = %q, want none", got)
		}
	})
}

func TestASecondFileNeverTakesAGatewaysPolicy(t *testing.T) {
	t.Parallel()
	paths := []string{writeTeamFiles(t, t.TempDir(), "cms", 20), writeTeamFiles(t, t.TempDir(), "shop", 10)}
	withCompany(t, 1, paths, func(c *company) {
		c.wantLimits("with two files", map[string]int{"": 0, "shop": 10, "cms": 20})
		c.push(0, "cms", 21, "ext_authz reject them")
		c.wantLimits("after a push", map[string]int{"": 0})
		c.order(0, "GET /v1/policies", nil, http.StatusOK, `"name":"cms","push":1,"default_for":["middleware"]`)
		c.configs[0].DefaultPolicies = []string{"shop"}
		c.restartAll()
		c.wantLimits("with --default-policy", map[string]int{"": 10})
	})
}
