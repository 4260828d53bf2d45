package jwt

import (
	"encoding/base64"
	"math"
	"slices"
	"strings"
	"time"

	"github.com/valyala/fastjson"

	"github.com/stint-limiter/stint/bucket"
)

// This file reads a token before its signature is verified. The JOSE library is too slow for that,
// because any client can send any number of tokens. Its time is limited by budget.go.

// findToken returns the token in the value of a header or cookie, in its canonical form.
//
// It accepts whatever an API might: any scheme, further words, and any spelling of the base64.
// Otherwise a caller could respell a valid token to be served without being identified. Each token
// has one canonical form, so its spellings share one cache entry.
func findToken(text string) (token string, result Result) {
	for word := range strings.FieldsFuncSeq(text, isSeparator) {
		if strings.Count(word, ".") < 2 {
			continue
		}
		if len(word) > MaxToken || (token != "" && token != word) {
			return "", Unreadable
		}
		token = word
	}
	if token == "" {
		return "", Malformed
	}
	header, rest, _ := strings.Cut(token, ".")
	payload, signature, _ := strings.Cut(rest, ".")
	parts := []string{header, payload, strings.Map(toBase64URL, signature)}
	for i, part := range parts { // encoding a part again clears its spare bits, which go-jose ignores
		decoded, err := base64.RawURLEncoding.DecodeString(part)
		if err != nil {
			return "", Malformed
		}
		parts[i] = base64.RawURLEncoding.EncodeToString(decoded)
	}
	return strings.Join(parts, "."), Valid
}

func isSeparator(r rune) bool { return r <= ' ' || r == ',' || r == 0x85 || r == 0xa0 }

// Candidates returns the first words in the lines of a header that may be tokens, at most limit.
// The header may be Cookie.
func Candidates(lines []string, limit int) (tokens []string) {
	endsWord := func(r rune) bool { return isSeparator(r) || r == ';' || r == '=' || r == '"' }
	for _, line := range lines {
		for word := range strings.FieldsFuncSeq(line, endsWord) {
			if len(tokens) == limit {
				return tokens
			}
			if strings.Count(word, ".") >= 2 {
				tokens = append(tokens, word)
			}
		}
	}
	return tokens
}

// toBase64URL maps standard base64 to base64url, and drops padding and all other characters.
func toBase64URL(r rune) rune {
	switch {
	case r == '+':
		return '-'
	case r == '/':
		return '_'
	case r == '-', r == '_', '0' <= r && r <= '9', 'a' <= r && r <= 'z', 'A' <= r && r <= 'Z':
		return r
	}
	return -1
}

var parsers fastjson.ParserPool

// parseObject decodes one part of a token. It returns nil unless that is a JSON object. The result
// is valid until p is used again.
func parseObject(p *fastjson.Parser, part string) *fastjson.Value {
	text, err := base64.RawURLEncoding.DecodeString(part)
	if err != nil {
		return nil
	}
	v, err := p.ParseBytes(text)
	if err != nil || v.Type() != fastjson.TypeObject {
		return nil
	}
	return v
}

// An unverified is a token whose parts have been decoded.
type unverified struct {
	algorithm, keyID string
	isSigned         bool
	claims           *fastjson.Value
	lifetime         lifetime
}

// decode decodes a token in canonical form. The claims are valid until p is used again.
func decode(p *fastjson.Parser, token string) (t unverified, ok bool) {
	parts := strings.Split(token, ".")
	header := parseObject(p, parts[0])
	if header == nil {
		return t, false
	}
	t.algorithm = string(header.GetStringBytes("alg"))
	t.keyID = string(header.GetStringBytes("kid"))
	t.isSigned = parts[2] != "" && !strings.EqualFold(t.algorithm, "none")
	t.claims = parseObject(p, parts[1])
	if t.claims == nil {
		return t, false
	}
	notBefore, hasStart := numericDate(t.claims.Get("nbf"), -maxSeconds)
	expires, hasEnd := numericDate(t.claims.Get("exp"), maxSeconds)
	t.lifetime = lifetime{notBefore.Add(-notBeforeLeeway), expires}
	return t, hasStart && hasEnd
}

// maxSeconds is a time that stands for never, and that still fits an Instant.
const maxSeconds = 1 << 40

// numericDate converts seconds since 1970. A missing claim has the value otherwise.
func numericDate(claim *fastjson.Value, otherwise float64) (at bucket.Instant, ok bool) {
	seconds := otherwise
	if claim != nil {
		var err error
		seconds, err = claim.Float64()
		if err != nil || math.IsNaN(seconds) {
			return 0, false
		}
	}
	const microsecondsPerSecond = float64(time.Second / time.Microsecond)
	return bucket.Instant(min(max(seconds, -maxSeconds), maxSeconds) * microsecondsPerSecond), true
}

// A lifetime is the period in which a token is valid. It excludes until.
type lifetime struct{ from, until bucket.Instant }

func (l lifetime) at(now bucket.Instant) Result {
	switch {
	case now >= l.until:
		return Expired
	case now < l.from:
		return NotYetValid
	}
	return Valid
}

// AnyAudience is the audience that accepts all tokens.
const AnyAudience = "*"

// isFor reports whether the token is for one of the audiences. Amazon Cognito's access tokens have
// client_id instead of aud.
func (t *unverified) isFor(audiences []string) bool {
	if slices.Contains(audiences, AnyAudience) {
		return true
	}
	claim := t.claims.Get("aud")
	if claim == nil {
		claim = t.claims.Get("client_id")
	}
	isListed := func(v *fastjson.Value) bool { return slices.Contains(audiences, string(v.GetStringBytes())) }
	return isListed(claim) || slices.ContainsFunc(claim.GetArray(), isListed)
}
