package server

import (
	"net/http"
	"testing"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/overrides"
)

func (c *company) rename(node int, from, to string, limit int) {
	c.Helper()
	c.order(node, "PUT /v1/policies", adminapi.Push{Files: teamFiles(to, limit), Remove: []string{from}}, http.StatusOK)
}

func (c *company) rollBack(name string, texts ...string) {
	c.Helper()
	c.order(0, "POST /v1/policies/rollback", adminapi.Rollback{Policy: name}, http.StatusOK, texts...)
}

// pushWhole stores a push as release 0.11.0 does.
func (c *company) pushWhole(name string, limit int) {
	n := c.nodes[0]
	last := n.manager.Policies().Whole()
	history, _ := n.manager.Table().Archive(last)
	lineage := &overrides.Lineage{Previous: &last.Stamp, SeenFiles: []string{n.policies.OwnSum()}}
	whole := overrides.Record{Kind: overrides.Policies, Key: overrides.PoliciesKey, Lineage: lineage}
	for _, f := range teamFiles(name, limit) {
		whole.Files = append(whole.Files, overrides.File{Name: f.Name, Text: []byte(f.Text)})
	}
	for _, r := range append(history, whole) {
		if _, err := n.manager.Put(r); err != nil {
			c.Fatal(err)
		}
	}
}

func TestARollbackUndoesTheWholeRename(t *testing.T) {
	for name, test := range map[string]func(*company){
		"by the new name": func(c *company) {
			c.rename(0, "shop", "store", 30)
			c.rollBack("store", "now get shop")
		},
		"by the old name": func(c *company) {
			c.rename(0, "shop", "store", 30)
			c.rollBack("shop", "now get shop")
		},
		"after a later push": func(c *company) {
			c.rename(0, "shop", "store", 30)
			c.push(0, "store", 31)
			c.rollBack("store")
			c.wantLimits("after the first rollback", map[string]int{"": 30, "shop": 0})
			c.rollBack("store")
		},
		"to a policy that was active": func(c *company) {
			c.push(0, "store", 30)
			c.rename(0, "shop", "store", 31)
			c.rollBack("store")
			c.wantLimits("after the first rollback", map[string]int{"": 10, "store": 30})
			c.rollBack("store")
		},
		"of a policy that is not the default": func(c *company) {
			c.rename(0, "cms", "store", 30)
			c.rollBack("store", "keep shop")
		},
		"of a removal alone": func(c *company) {
			c.order(0, "PUT /v1/policies", adminapi.Push{Remove: []string{"shop"}}, http.StatusOK, "name no policy are rejected")
			c.push(0, "cms", 20)
			c.wantLimits("without shop", map[string]int{"": 0, "cms": 20})
			c.rollBack("shop")
		},
	} {
		t.Run(name, func(t *testing.T) {
			t.Parallel()
			withCompany(t, 1, []string{writeTeamFiles(t, t.TempDir(), "shop", 10)}, func(c *company) {
				c.push(0, "cms", 20)
				test(c)
				c.restartAll()
				c.wantLimits("in the end", map[string]int{"": 10, "shop": 10, "cms": 20, "store": 0})
			})
		})
	}
}

func TestARollbackUndoesTheRenameOfAWholePush(t *testing.T) {
	t.Parallel()
	withCompany(t, 1, []string{writeTeamFiles(t, t.TempDir(), "api", 10)}, func(c *company) {
		c.pushWhole("shop", 20)
		c.pushWhole("shop", 21)
		c.push(0, "cms", 30)
		c.rollBack("shop")
		c.wantLimits("after a rollback", map[string]int{"": 20, "api": 0, "cms": 30})
		c.rollBack("shop")
		c.wantLimits("after another", map[string]int{"": 10, "shop": 0, "cms": 30})
	})
}

func TestARollbackOfANewPolicyRevivesNothingThatAWholePushHasReplaced(t *testing.T) {
	t.Parallel()
	withCompany(t, 1, []string{writeTeamFiles(t, t.TempDir(), "api", 10)}, func(c *company) {
		c.pushWhole("web", 20)
		cms := adminapi.PolicyFile{Name: "cms.yaml", Text: "name: cms\nrules: { all: { key: [ip], limits: 30/1h } }"}
		c.order(0, "PUT /v1/policies", adminapi.Push{Files: append(teamFiles("web", 21), cms)}, http.StatusOK)
		c.rollBack("")
		c.wantLimits("after a rollback", map[string]int{"": 20, "web": 20, "api": 0, "cms": 0})
		c.rollBack("")
		c.wantLimits("after another", map[string]int{"": 10, "web": 0, "api": 10, "cms": 0})
	})
}

func TestAnUndoneFirstPushLeavesNoDefault(t *testing.T) {
	t.Parallel()
	withCompany(t, 1, nil, func(c *company) {
		c.push(0, "shop", 10)
		c.push(0, "cms", 20)
		c.rollBack("shop", "name no policy are rejected")
		c.push(0, "cms", 21)
		c.wantLimits("without shop", map[string]int{"": 0, "cms": 21})
		c.push(0, "shop", 11)
		c.wantLimits("after its next push", map[string]int{"": 11})
	})
}
