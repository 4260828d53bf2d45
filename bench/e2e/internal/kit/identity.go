//go:build e2e

package kit

import (
	"encoding/base64"
	"fmt"
	"net/http"
	"net/http/httptest"
	"strings"
	"sync/atomic"
	"testing"
)

// An IdentityProvider serves an OpenID Connect discovery document and a key set on loopback.
type IdentityProvider struct {
	Issuer, KeysURL string
	// Requests counts all requests.
	Requests atomic.Int64

	keys   atomic.Value // string
	isDown atomic.Bool
}

// NewIdentityProvider starts a provider whose issuer has this path. It has one key that signs nothing.
func NewIdentityProvider(t *testing.T, path string) *IdentityProvider {
	p := new(IdentityProvider)
	p.Publish(`{"kty":"OKP","crv":"Ed25519","kid":"unused","x":"O2onvM62pC1io6jQKm8Nc2UyFXcd4kOmOsBIoYtZ2ik"}`)
	server := httptest.NewUnstartedServer(http.HandlerFunc(func(w http.ResponseWriter, r *http.Request) {
		p.Requests.Add(1)
		switch {
		case p.isDown.Load():
			w.WriteHeader(http.StatusServiceUnavailable)
		case r.URL.Path == strings.TrimSuffix(path, "/")+"/.well-known/openid-configuration":
			fmt.Fprintf(w, `{"issuer":%q,"jwks_uri":%q}`, p.Issuer, p.KeysURL)
		case r.URL.Path == "/keys":
			fmt.Fprint(w, p.keys.Load())
		default:
			http.NotFound(w, r)
		}
	}))
	origin := "http://" + server.Listener.Addr().String()
	p.Issuer, p.KeysURL = origin+path, origin+"/keys"
	server.Start()
	t.Cleanup(server.Close)
	return p
}

// Publish replaces the key set with these JSON Web Keys.
func (p *IdentityProvider) Publish(keys ...string) { p.keys.Store(KeySet(keys...)) }

// SetDown starts or ends an outage.
func (p *IdentityProvider) SetDown(isDown bool) { p.isDown.Store(isDown) }

// KeySet returns a JSON Web Key Set.
func KeySet(keys ...string) string { return `{"keys":[` + strings.Join(keys, ",") + `]}` }

// PolicyByClaim returns a policy that counts by the subject of an issuer's tokens for the audience api.
func PolicyByClaim(issuer string) string {
	return fmt.Sprintf(`name: api
client_ip: { trusted_proxies: [] }
jwt: [{ issuer: %q, audience: api }]
attributes: { user: { claim: sub } }
rules: { all: { key: [user, ip], limits: 100/1h } }
`, issuer)
}

// TokenWithUnknownKey returns a token for [PolicyByClaim] that makes a node fetch the issuer's keys.
func TokenWithUnknownKey(issuer string) string {
	encode := base64.RawURLEncoding.EncodeToString
	return encode([]byte(`{"alg":"EdDSA","kid":"unknown"}`)) + "." + encode(fmt.Appendf(nil, `{"iss":%q,"aud":"api"}`, issuer)) + ".AAAA"
}
