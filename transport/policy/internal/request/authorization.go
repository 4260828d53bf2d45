package request

import (
	"bytes"
	"encoding/base64"
	"slices"
	"strings"
	"unicode/utf8"

	"github.com/stint-limiter/stint/transport/policy/internal/pattern"
)

// This file reads the header Authorization: a scheme, blanks, and credentials (RFC 9110, 11.4).
//
//	Authorization: Token abc
//	Authorization: Basic YW5uOnNlY3JldA==
//
// Applications take a scheme in any case, and cut any number of blanks off. So neither may make a
// new caller.

// whitespace separate a scheme from its credentials for some application.
const whitespace = " \t\n\v\f\r\x1c\x1d\x1e\x1f"

// trimWhitespace cuts off what Python's str.strip does, which has two more blanks.
func trimWhitespace(s string) string {
	const all = whitespace + "\x85\xa0"
	for s != "" && strings.IndexByte(all, s[0]) >= 0 {
		s = s[1:]
	}
	for s != "" && strings.IndexByte(all, s[len(s)-1]) >= 0 {
		s = s[:len(s)-1]
	}
	return s
}

// CutScheme splits a value such as `Token abc`. A value without a blank has no scheme: it is a key
// that stands alone.
func CutScheme(line string) (scheme, credentials string) {
	line = trimWhitespace(line)
	if i := strings.IndexAny(line, whitespace); i >= 0 {
		return line[:i], trimWhitespace(line[i:])
	}
	return "", line
}

// WantedScheme returns the scheme whose credentials a source reads. "": it reads whole headers.
func (s *Source) WantedScheme() string {
	switch s.Kind {
	case FromBearer:
		return "Bearer"
	case FromBasic:
		return "Basic"
	}
	return s.Scheme
}

// credentials returns the scheme of a header, and what follows it. A plain header has no scheme. ok
// is false if there is no line, or if two differ.
func credentials(lines []string, plain bool) (scheme, token string, ok bool) {
	for i, line := range lines {
		s, t := "", strings.Trim(line, " \t")
		if !plain {
			s, t = CutScheme(line)
		}
		if i > 0 && (t != token || !strings.EqualFold(s, scheme)) {
			return "", "", false
		} else if i == 0 {
			scheme, token = s, t
		}
	}
	return scheme, token, len(lines) > 0
}

// appendUser appends the user name of the scheme Basic (RFC 7617).
func appendUser(dst []byte, token string) ([]byte, bool) {
	from := len(dst)
	// Node reads - and _ as letters of the other alphabet, and Python skips them. So a token with
	// one of them has no clear name.
	dst, err := base64.RawStdEncoding.AppendDecode(dst, []byte(strings.TrimRight(token, "=")))
	if err != nil {
		return dst[:from], false
	}
	if i := bytes.IndexByte(dst[from:], ':'); i >= 0 {
		dst = dst[:from+i]
	}
	if !utf8.Valid(dst[from:]) { // then applications read it as Latin-1
		name := string(dst[from:])
		dst = dst[:from]
		for i := range len(name) {
			dst = utf8.AppendRune(dst, rune(name[i]))
		}
	}
	return dst, true
}

// irregularSchemes are schemes that are not written like Bearer or Api-Key.
var irregularSchemes = []string{"ApiKey", "AWS", "AWS4-HMAC-SHA256", "DeepL-Auth-Key", "DPoP", "GenieKey", "GNAP", "HMAC", "HOBA", "JWT", "Klaviyo-API-Key", "MAC", "NTLM", "OAuth",
	"SCRAM-SHA-1", "SCRAM-SHA-256", "SharedAccessSignature", "SharedKey", "SharedKeyLite", "SSWS", "sso-key", "vapid", "WSSE", "Zoho-oauthtoken"}

// canonicalScheme returns a scheme as most clients write it. So the hash in such a client's key is
// mostly that of what it sends.
func canonicalScheme(scheme string) string {
	if i := slices.IndexFunc(irregularSchemes, func(usual string) bool { return strings.EqualFold(scheme, usual) }); i >= 0 {
		return irregularSchemes[i]
	}
	return pattern.CanonicalHeader(scheme)
}

// IsAuthorization reports whether a header has a scheme and credentials. name is canonical.
func IsAuthorization(name string) bool {
	return name == "Authorization" || name == "Proxy-Authorization"
}
