package policy

import "testing"

// A userBlock blocks one key of the attribute user.
type userBlock string

func (userBlock) Attributes() map[string][][]string { return map[string][][]string{"user": {{"user"}}} }
func (b userBlock) Blocked(key []byte) bool         { return string(key) == string(b) }

// The API may read the valid token and ignore the other one.
func TestASecondTokenDoesNotLiftABlock(t *testing.T) {
	p := mustParseWithKeys(t, `name: api
jwt:
  - { issuer: id, audience: api, jwks_file: jwks.json }
  - { issuer: id, audience: api, jwks_file: jwks.json, cookie: session }
attributes: { user: { claim: sub, lower: true } }
rules: { all: { key: [user, ip], limits: 9/1m } }
`)
	p.SetBlocks(userBlock("user=ann"))
	ann, bob := signedToken(t, issuersKey, "k1", `{"sub":"Ann"}`), signedToken(t, issuersKey, "k1", `{"sub":"bob"}`)
	forged := signedToken(t, forgersKey, "k1", `{"sub":"ann"}`)
	unknownKey := signedToken(t, forgersKey, "k2", `{}`)
	const bearer = "Authorization: Bearer "
	for name, c := range map[string]struct {
		request *Request
		blocked bool
	}{
		"a second header":  {newRequest(t, "GET /", bearer+ann, bearer+"junk"), true},
		"a first header":   {newRequest(t, "GET /", bearer+bob, bearer+ann), true},
		"a second word":    {newRequest(t, "GET /", bearer+ann+" a.b.c"), true},
		"a second cookie":  {newRequest(t, "GET /", "Cookie: session="+ann+"; session=junk"), true},
		"an unknown key":   {newRequest(t, "GET /", bearer+ann, bearer+"junk", "Cookie: session="+unknownKey), true},
		"a check":          {&Request{Attributes: map[string]string{"ip": "192.0.2.1", "authorization": ann + ", a.b.c"}}, true},
		"another user":     {newRequest(t, "GET /", bearer+bob, bearer+"junk"), false},
		"a forged token":   {newRequest(t, "GET /", bearer+forged, bearer+"junk"), false},
		"a foreign header": {newRequest(t, "GET /", bearer+bob, bearer+"junk", "X-Other: "+ann), false},
	} {
		t.Run(name, func(t *testing.T) {
			var plan Plan
			if err := p.Plan(c.request, t0, &plan); err != nil || len(plan.Checks) != 1 {
				t.Fatalf("planned %s (%v), want one check", planText(&plan), err)
			}
			if address := string(plan.Checks[0].Address); (address == "user=ann") != c.blocked {
				t.Errorf("the check has the address %q, want blocked = %t", address, c.blocked)
			}
		})
	}
}
