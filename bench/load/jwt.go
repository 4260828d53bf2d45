package load

import (
	"crypto/hmac"
	"crypto/sha256"
	"encoding/base64"
	"fmt"
	"strings"
	"sync"
)

// TokenSecret signs the tokens of [APIWithToken]. A cached token costs the same whatever its
// algorithm, and HS256 lets the load generator sign one for each key quickly.
const TokenSecret = "a secret for benchmarks, which protects nothing"

// APIWithToken is [API] with a JSON Web Token whose subject is the key. The token has the size of a
// typical RS256 access token, about 850 bytes.
var APIWithToken = Protocol{
	name: "an API with tokens", maxBatch: 1, plain: true, dial: dialHTTP, read: readStatus,
	check: func(key string, t Terms) []byte {
		request := get(t.path(), key, "")
		return request[:len(request)-len("\r\n")]
	},
	finish: func(request []byte, prefix string, key uint32) []byte {
		return append(request, authorization(prefix, key)...)
	},
}

type subject struct {
	prefix string
	key    uint32
}

// authorizations keeps signing out of the measurement.
var authorizations sync.Map // subject → string

// authorization returns the last header of a request, and the empty line after it.
func authorization(prefix string, key uint32) string {
	if header, ok := authorizations.Load(subject{prefix, key}); ok {
		return header.(string)
	}
	encode := base64.RawURLEncoding.EncodeToString
	claims := fmt.Appendf(nil, `{"iss":"bench","aud":"api","exp":4102444800,"sub":"%s%08d","padding":"%s"}`,
		prefix, key, strings.Repeat("x", 490))
	signed := encode([]byte(`{"alg":"HS256","typ":"JWT"}`)) + "." + encode(claims)
	mac := hmac.New(sha256.New, []byte(TokenSecret))
	mac.Write([]byte(signed))
	header := "Authorization: Bearer " + signed + "." + encode(mac.Sum(nil)) + "\r\n\r\n"
	authorizations.Store(subject{prefix, key}, header)
	return header
}

// TokenPolicy is [Policy], but takes the key from the token. secretFile must have [TokenSecret].
func TokenPolicy(secretFile string) string {
	byClaim := strings.Replace(Policy(), "{ header: X-Api-Key }", "{ claim: sub }", 1)
	return byClaim + fmt.Sprintf("jwt: [{ issuer: bench, audience: api, secret_file: %q }]\n", secretFile)
}
