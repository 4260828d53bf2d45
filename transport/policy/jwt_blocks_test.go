package policy_test

import (
	"fmt"
	"strings"
	"testing"

	"github.com/stint-limiter/stint/transport"
	. "github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/request"
	"github.com/stint-limiter/stint/transport/testing/policytest"
)

// A keyBlock blocks one key.
type keyBlock string

func (b keyBlock) Attributes() map[string][][]string {
	var names []string
	for part := range strings.SplitSeq(string(b), ",") {
		name, _, _ := strings.Cut(part, "=")
		names = append(names, name)
	}
	return map[string][][]string{names[0]: {names}}
}

func (b keyBlock) Blocked(key []byte) bool { return string(key) == string(b) }

// The API may read the valid token and ignore the other one.
func TestASecondTokenDoesNotLiftABlock(t *testing.T) {
	p := policytest.ParseWithKeys(t, `name: api
jwt:
  - { issuer: id, audience: api, jwks_file: jwks.json }
  - { issuer: id, audience: api, jwks_file: jwks.json, cookie: session }
attributes: { user: { claim: sub, lower: true } }
rules: { all: { key: [user, ip], limits: 9/1m } }
`)
	p.SetBlocks(keyBlock("user=ann"))
	ann, bob := policytest.SignedToken(t, policytest.IssuersKey, "k1", `{"sub":"Ann"}`), policytest.SignedToken(t, policytest.IssuersKey, "k1", `{"sub":"bob"}`)
	forged := policytest.SignedToken(t, policytest.ForgersKey, "k1", `{"sub":"ann"}`)
	unknownKey := policytest.SignedToken(t, policytest.ForgersKey, "k2", `{}`)
	const bearer = "Authorization: Bearer "
	for name, c := range map[string]struct {
		request *request.Request
		blocked bool
	}{
		"a second header":  {policytest.NewRequest(t, "GET /", bearer+ann, bearer+"junk"), true},
		"a first header":   {policytest.NewRequest(t, "GET /", bearer+bob, bearer+ann), true},
		"a second word":    {policytest.NewRequest(t, "GET /", bearer+ann+" a.b.c"), true},
		"a second cookie":  {policytest.NewRequest(t, "GET /", "Cookie: session="+ann+"; session=junk"), true},
		"an unknown key":   {policytest.NewRequest(t, "GET /", bearer+ann, bearer+"junk", "Cookie: session="+unknownKey), true},
		"a check":          {&request.Request{Attributes: map[string]string{"ip": "192.0.2.1", "authorization": ann + ", a.b.c"}}, true},
		"beside a header":  {policytest.NewRequest(t, "GET /", bearer+bob, "Cookie: session="+ann), true},
		"a split token":    {policytest.NewRequest(t, "GET /", bearer+ann[:len(ann)-9]+" "+ann[len(ann)-9:], bearer+"junk"), true},
		"another user":     {policytest.NewRequest(t, "GET /", bearer+bob, bearer+"junk"), false},
		"a forged token":   {policytest.NewRequest(t, "GET /", bearer+forged, bearer+"junk"), false},
		"a foreign header": {policytest.NewRequest(t, "GET /", bearer+bob, bearer+"junk", "X-Other: "+ann), false},
	} {
		t.Run(name, func(t *testing.T) {
			var plan Plan
			if err := p.Plan(c.request, policytest.Now, &plan); err != nil || len(plan.Checks) != 1 {
				t.Fatalf("planned %s (%v), want one check", policytest.PlanText(&plan), err)
			}
			if address := string(plan.Checks[0].Address); (address == "user=ann") != c.blocked {
				t.Errorf("the check has the address %q, want blocked = %t", address, c.blocked)
			}
		})
	}
}

const groupsPolicy = `name: api
jwt:
  - { issuer: id, audience: api, jwks_file: jwks.json }
  - { issuer: id, audience: api, jwks_file: jwks.json, cookie: session }
attributes:
  user:   { claim: sub }
  groups: { claim: groups, lower: true }
  scope:  { claim: scope }
  domain: { expr: 'user.split("@")[1]' }
rules: { all: { key: [groups, ip], limits: 9/1m } }
`

func TestBlocksMatchItemsAndEveryToken(t *testing.T) {
	ann := policytest.BearerWith(t, `{"sub":"ann@a.example","groups":["Contractors","former staff"],"scope":"read write"}`)
	bob := "Cookie: session=" + policytest.SignedToken(t, policytest.IssuersKey, "k1", `{"sub":"bob@b.example","groups":["guests","x"]}`)
	for key, want := range map[string]bool{
		"groups=contractors":             true,
		`groups="former staff"`:          true,
		"groups=staff":                   false,
		"groups=contractors,scope=write": true,
		"groups=contractors,scope=admin": false,
		"groups=guests":                  true,
		"domain=b.example":               true,
		"groups=guests,scope=write":      false, // no single token has both
	} {
		p := policytest.ParseWithKeys(t, groupsPolicy)
		p.SetBlocks(keyBlock(key))
		var plan Plan
		r := policytest.NewRequest(t, "GET /", ann, bob)
		if err := p.Plan(r, policytest.Now, &plan); err != nil {
			t.Fatal(err)
		}
		if got := string(plan.Checks[0].Address) == key; got != want {
			t.Errorf("a block of %s applies: %t, want %t", key, got, want)
		}
		if got := plan.Record(r).Attributes; got["domain"] != "a.example" || got["groups"] != "contractors former%20staff" {
			t.Errorf("after a block of %s, the recorded attributes are %v, want those of the first token", key, got)
		}
	}
}

func TestOperatorsOverridesAndViewsMatchItems(t *testing.T) {
	p := policytest.ParseWithKeys(t, groupsPolicy)
	p.SetBlocks(keyBlock("groups=guests"))
	p.SetOverrides(func(c *transport.Check) {
		if string(c.Key) == "groups=staff" {
			limit := c.Limits[0]
			limit.Count = 99
			c.Limits = []transport.Limit{limit}
		}
	})
	for groups, want := range map[string]uint32{`["a","staff"]`: 99, `["a","former staff"]`: 9} {
		var plan Plan
		if err := p.Plan(policytest.NewRequest(t, "GET /", policytest.BearerWith(t, `{"groups":`+groups+`}`)), policytest.Now, &plan); err != nil {
			t.Fatal(err)
		}
		key := string(plan.Checks[0].Key)
		if got := plan.Checks[0].Limits[0].Count; got != want || !strings.HasPrefix(key, `groups="a `) {
			t.Errorf("the groups %s have the key %s and the limit %d, want the whole list and %d", groups, key, got, want)
		}
		if got := Callers([]*Policy{p}, key, policytest.Now)[0].Own[0].Limits[0].Count; got != want {
			t.Errorf("the view of %s has the limit %d, want %d", key, got, want)
		}
	}
	if got := Callers([]*Policy{p}, `groups="a guests"`, policytest.Now)[0].BlockedBy; got != "groups=guests" {
		t.Errorf("the view of a list with a blocked item is blocked by %q, want groups=guests", got)
	}
}

func TestAClaimForBlocksIsNoWarning(t *testing.T) {
	_, problems := policytest.ParseAllWithKeys(groupsPolicy, policytest.KeySetOf(policytest.IssuersKey))
	if text := fmt.Sprint(problems); strings.Contains(text, "not used by any key") {
		t.Errorf("the problems are %s, want none about the unused claims", text)
	}
}
