//go:build e2e

package kit

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/bench/proc"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// ShopPolicyWithSearchLimit returns ShopPolicy with another limit for searches. Each node's
// decision shows the limit that it applies.
func ShopPolicyWithSearchLimit(limit int) string {
	return strings.Replace(ShopPolicy, "limits: 2/1h", fmt.Sprintf("limits: %d/1h", limit), 1)
}

const ShopPolicy = `
name: shop
attributes: { user: { header: X-User } } # stint:ignore
key: [user]
rules:
  search: { match: /search, limits: 2/1h }
  export: { match: /export, limits: [1/1h, 1/1d] }
`

// CheckAsUser checks a user's request at a node, and returns the decision.
func CheckAsUser(t *testing.T, n *proc.Node, user, path string) wire.Decision {
	t.Helper()
	d := Decide(t, n, wire.Check{Policy: "shop", Attributes: map[string]string{"path": path, "user": user}})
	if d.Via == "unavailable" {
		t.Fatalf("got %+v, want a decided check", d)
	}
	return d
}
