package server

import (
	"testing"
)

func TestExplainSaysWhatTheTableHas(t *testing.T) {
	x := newSite(t, `tables: { customers: customers.csv }
attributes:
  api_key: { header: X-Key, secret: true }
  customer: { table: customers, by: api_key, column: customer }
  plan: { table: customers, by: api_key, column: plan }
key: [customer]
rules:
  pro: { when: { plan: pro }, limits: 9/1h }
  free: { when: { plan: { not: pro } }, limits: 1/1h }`, "api_key,customer,plan\nk1,globex,pro\nk2,acme,Pro\nk3,acme,Pro\n")
	for key, row := range map[string]string{"customer=acme": "3", "acme": "3", "k3": "4"} {
		because := `"because":"plan=Pro (customers.csv, row ` + row + ")"
		x.explain(key, `"rule":"free","applies":true,`+because, `"rule":"pro","applies":false,`+because+", but the rule requires that")
	}
	x.explain("api_key=unknown", "plan is absent (no row in customers.csv)")

	x.order("PUT /v1/blocks", `{"key":"k3"}`, "200 ")
	x.explain("customer=acme", `"partly_blocked":[{"kind":"block","key":"api_key=sha256:`, "not k3")
	x.explain("customer=globex", "not partly_blocked")

	x.order("PUT /v1/blocks", `{"key":"customer=Globex"}`, "did you mean customer=globex?")
	x.order("PUT /v1/blocks", `{"key":"customer=globex"}`, "200 ", "not did you mean")
}
