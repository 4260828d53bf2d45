package server

import (
	"archive/zip"
	"bytes"
	"cmp"
	"encoding/json"
	"fmt"
	"net/http"
	"sync"
	"testing"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/pushes"
)

func (c *company) rename(node int, from, to string, limit int) {
	c.Helper()
	c.order(node, "PUT /v1/policies", adminapi.Push{Files: teamFiles(to, limit), Remove: []string{from}}, http.StatusOK)
}

func (c *company) rollBack(name string, texts ...string) {
	c.Helper()
	c.order(0, "POST /v1/policies/rollback", adminapi.Rollback{Policy: name}, http.StatusOK, texts...)
}

// pushWhole gives a node the records that releases up to 0.11.0 have stored for a push.
func (c *company) pushWhole(name string, limit int) {
	type object = map[string]any
	n, now := c.nodes[0], time.Now().UnixMilli()
	snapshot := n.manager.Pushes()
	last := cmp.Or(snapshot.Whole, new(pushes.Version))
	past := object{"push": last.Push, "stamp": last.Step.Stamp, "names": last.FileNames()}
	if last.Parent != nil {
		var packed bytes.Buffer
		archive := zip.NewWriter(&packed)
		files, _ := snapshot.FilesOf(last)
		for _, f := range files {
			w, _ := archive.Create(f.Name)
			w.Write(f.Text)
		}
		archive.Close()
		past["archive"], past["lineage"] = packed.Bytes(), object{"previous_ms": last.Parent.Stamp}
	}
	var files []object
	for _, f := range teamFiles(name, limit) {
		files = append(files, object{"name": f.Name, "text": []byte(f.Text)})
	}
	lineage := object{"previous_ms": last.Step.Stamp, "seen_files": []string{n.policies.Node().Sums[""]}}
	for _, record := range []object{
		{"kind": "past-policies", "key": fmt.Sprint(last.Push), "past": past, "stamp": now},
		{"kind": "policies", "key": "policies", "push": last.Push + 1, "files": files, "lineage": lineage, "stamp": now},
	} {
		raw, _ := json.Marshal(record)
		if _, err := n.manager.State().Merge(time.Now(), []json.RawMessage{raw}); err != nil {
			c.Fatal(err)
		}
	}
	n.policies.Follow(n.manager.Pushes)
	time.Sleep(time.Second)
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

func TestTheTrafficOfARemovedFirstPushGoesToNoOtherTeam(t *testing.T) {
	t.Parallel()
	withCompany(t, 1, nil, func(c *company) {
		c.push(0, "shop", 10)
		c.push(0, "cms", 20)
		c.order(0, "PUT /v1/policies", adminapi.Push{Remove: []string{"shop"}}, http.StatusOK, "name no policy are rejected")
		c.push(0, "cms", 21)
		c.wantLimits("without shop", map[string]int{"": 0, "cms": 21})
		c.push(0, "shop", 11)
		c.wantLimits("after its next push", map[string]int{"": 11})
	})
}

func TestARenameMayFollowTheRemoval(t *testing.T) {
	t.Parallel()
	withCompany(t, 1, []string{writeTeamFiles(t, t.TempDir(), "shop", 10)}, func(c *company) {
		c.order(0, "PUT /v1/policies", adminapi.Push{Remove: []string{"shop"}}, http.StatusOK)
		c.push(0, "store", 20, "name no policy are rejected")
		c.rename(0, "shop", "store", 21)
		c.wantLimits("after the rename", map[string]int{"": 21, "shop": 0})
	})
}

func TestARenameEndsWithItsPush(t *testing.T) {
	t.Parallel()
	dir := t.TempDir()
	withCompany(t, 1, []string{writeTeamFiles(t, dir, "shop", 10)}, func(c *company) {
		c.rename(0, "shop", "store", 20)
		writeTeamFiles(c.T, dir, "store", 21)
		c.restartAll()
		c.order(0, "DELETE /v1/policies", adminapi.Push{Policies: []string{"store"}}, http.StatusOK)
		c.wantLimits("with the renamed file", map[string]int{"": 21, "shop": 0})
		writeTeamFiles(c.T, dir, "shop", 11)
		c.restartAll()
		c.wantLimits("with the old name in the file", map[string]int{"": 11, "store": 0})
		c.rollBack("store")
		c.wantLimits("after a rollback of --own-files", map[string]int{"": 20, "shop": 0})
	})
}

func TestARollbackAfterConcurrentPushesReturnsToTheVersionBefore(t *testing.T) {
	t.Parallel()
	withCompany(t, 3, nil, func(c *company) {
		for round := range 6 {
			before := 100 * (round + 1)
			c.push(0, "shop", before)
			var all sync.WaitGroup
			for node := range c.nodes {
				all.Go(func() {
					c.call(node, DefaultPort+AdminOffset, "PUT /v1/policies", adminapi.Push{Files: teamFiles("shop", before+1+node)}, nil)
				})
			}
			all.Wait()
			time.Sleep(3 * time.Second)
			// A push that was stored after another has arrived follows that one.
			for step := 0; step < len(c.nodes) && c.spend(0, "shop", "ann", 0).Limit > before; step++ {
				c.rollBack("shop")
			}
			c.wantLimits("after the rollback", map[string]int{"shop": before})
		}
	})
}
