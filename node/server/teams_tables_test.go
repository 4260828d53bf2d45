package server

import (
	"fmt"
	"math/rand/v2"
	"net/http"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/node/admin/adminapi"
)

// largePush returns teamFiles with more rows, each of about 100 bytes.
func largePush(name string, limit, rows int) adminapi.Push {
	files, random := teamFiles(name, limit), rand.New(rand.NewPCG(1, uint64(limit)))
	var more strings.Builder
	for range rows {
		fmt.Fprintf(&more, "%090x,%s%d\n", random.Uint64(), name, limit)
	}
	files[1].Text += more.String()
	return adminapi.Push{Files: files}
}

func TestTeamsPushLargeTables(t *testing.T) {
	withCompany(t, 2, nil, func(c *company) {
		c.order(0, "PUT /v1/policies", largePush("shop", 10, 100_000), http.StatusOK)
		c.order(1, "PUT /v1/policies", largePush("cms", 20, 10_000), http.StatusOK) // which is no shrunken shop
		c.order(1, "PUT /v1/policies", largePush("shop", 11, 100_000), http.StatusOK)
		c.wantLimits("after the pushes", map[string]int{"shop": 11, "cms": 20})

		c.order(0, "POST /v1/policies/rollback", map[string]string{"policy": "shop"}, http.StatusOK)
		c.order(0, "PUT /v1/policies", largePush("shop", 12, 350_000), http.StatusBadRequest, "the maximum is 33554432")
		renamed := largePush("store", 13, 10)
		renamed.Remove = []string{"shop"}
		c.order(0, "PUT /v1/policies", renamed, http.StatusConflict, "--accept-shrink")
		c.restartAll()
		c.wantLimits("after a rollback, two refusals and a restart", map[string]int{"shop": 10, "cms": 20, "store": 0})
	})
}
