package policytest

import (
	"crypto/ed25519"
	"encoding/base64"
	"encoding/json"
	"maps"
	"testing"
	"time"

	"github.com/stint-limiter/stint/transport/policy"
	"github.com/stint-limiter/stint/transport/policy/jwt"
	"github.com/stint-limiter/stint/transport/policy/yamlfile"
)

// These sign and encode tokens. Only IssuersKey is in the key set of ParseWithKeys.
var (
	IssuersKey = ed25519.NewKeyFromSeed([]byte("the issuer's seed of 32 bytes..."))
	ForgersKey = ed25519.NewKeyFromSeed([]byte("the forger's seed of 32 bytes..."))
	Base64URL  = base64.RawURLEncoding.EncodeToString
)

// Issuer is the `jwt` section that accepts the tokens of SignedToken.
const Issuer = "jwt: [{ issuer: id, audience: api, jwks_file: jwks.json }]\n"

// KeySetOf returns a JSON Web Key Set with one key, whose ID is k1.
func KeySetOf(key ed25519.PrivateKey) string {
	return `{"keys":[{"kty":"OKP","crv":"Ed25519","kid":"k1","x":"` + Base64URL(key.Public().(ed25519.PublicKey)) + `"}]}`
}

// ParseAllWithKeys parses a policy beside a file jwks.json.
func ParseAllWithKeys(src, keySet string) ([]*policy.Policy, yamlfile.Problems) {
	return policy.ParseAll(time.UnixMicro(int64(Now)), []yamlfile.File{{Name: "p.yaml", Src: []byte(src)}, {Name: "jwks.json", Src: []byte(keySet)}})
}

// ParseWithKeys is like Parse, for a policy with Issuer. The policy has a token cache of its own.
func ParseWithKeys(t testing.TB, src string) *policy.Policy {
	t.Helper()
	policies, problems := ParseAllWithKeys(src, KeySetOf(IssuersKey))
	if problems.Err() {
		t.Fatalf("want no errors, got %v", problems)
	}
	policies[0].SetTokenCache(new(jwt.Cache))
	return policies[0]
}

// SignedToken returns a token that expires an hour after Now, with claims from a JSON object.
func SignedToken(t testing.TB, key ed25519.PrivateKey, keyID, claims string) string {
	t.Helper()
	all := map[string]any{"iss": "id", "aud": "api", "exp": Now/1e6 + 3600}
	var own map[string]any
	if err := json.Unmarshal([]byte(claims), &own); err != nil {
		t.Fatal(err)
	}
	maps.Copy(all, own)
	payload, _ := json.Marshal(all)
	signed := Base64URL([]byte(`{"alg":"EdDSA","kid":"`+keyID+`"}`)) + "." + Base64URL(payload)
	return signed + "." + Base64URL(ed25519.Sign(key, []byte(signed)))
}

// BearerWith returns a header line with a valid token that has these claims.
func BearerWith(t testing.TB, claims string) string {
	t.Helper()
	return "Authorization: Bearer " + SignedToken(t, IssuersKey, "k1", claims)
}
