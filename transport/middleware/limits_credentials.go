package middleware

import (
	"bytes"
	"cmp"
	"encoding/json"
	"io"
	"net/http"
	"net/url"
	"regexp"
	"slices"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/caller/codelimit"
)

// Nodes keep a key only as a hash if it is a credential of its request. A user can hide most IDs by sending them as
// X-Api-Key. The counter stays the same and wildcards still apply, but a bill may lack the ID.

const (
	// minCredentialPart is the length from which a credential is not a part of the key by chance.
	minCredentialPart = 8
	maxKeptJSON       = 1 << 20
)

// signedID matches the start of express-session's s:ID.SIGNATURE. A shorter ID is rather a user's.
var signedID = regexp.MustCompile(`^s:([^.]{16,})\.`)

// guessable matches a number or an email address. A hash would not protect such a key, so only Secret hides it.
var guessable = regexp.MustCompile(`^(\d{1,10}|[\w.+'-]+@[\w.-]+\.[A-Za-z]{2,})$`)

// keyOf calls Key, and reports whether its result is a secret.
func (l *codeLimiter) keyOf(r *http.Request) (key string, isSecret bool) {
	if l.Secret != nil {
		return l.Key(r), *l.Secret
	}
	var body keptBody
	if r.Body != nil && r.Body != http.NoBody && strings.Contains(r.Header.Get("Content-Type"), "json") {
		body.ReadCloser = r.Body
		r.Body = &body
		defer body.release(r)
	}
	key = l.Key(r)
	if len(key) > codelimit.MaxValue { // it is hashed anyway, and slow to search
		return key, true
	}
	if key == "" || guessable.MatchString(key) {
		return key, false
	}
	k := keyText(key)
	return key, k.hasHeader(r) || k.hasCookie(r) || k.hasParameter(r) || k.hasField(body.fields())
}

// plainKeyOf returns what the nodes need to compare a hashed value with their wildcards, or "".
func (l *codeLimiter) plainKeyOf(value string) string {
	if l.Secret != nil {
		return ""
	}
	return string(codelimit.ValueKey(value))
}

// A keptBody keeps what Key reads of a body. A request has its parsed form, but no parsed JSON.
type keptBody struct {
	io.ReadCloser
	read       bytes.Buffer
	isReleased bool
}

func (b *keptBody) Read(p []byte) (int, error) {
	n, err := b.ReadCloser.Read(p)
	if !b.isReleased && b.read.Len() < maxKeptJSON {
		b.read.Write(p[:n])
	}
	return n, err
}

func (b *keptBody) release(r *http.Request) {
	b.isReleased = true // Key may have made b a part of a new body
	if r.Body == io.ReadCloser(b) {
		r.Body = b.ReadCloser
	}
}

func (b *keptBody) fields() (fields map[string]any) {
	if b.read.Len() > 0 {
		_ = json.NewDecoder(&b.read).Decode(&fields) // anything but an object has none
	}
	return fields
}

// A keyText is the result of Key. Its methods report whether it is or contains a credential from a part of a request.
type keyText string

func (k keyText) has(secret string) bool {
	return secret == string(k) || (len(secret) >= minCredentialPart && strings.Contains(string(k), secret))
}

func namesCredential(name string) bool {
	return caller.IsCredentialParameter(name) || caller.IsNamedAsCredential(name)
}

func (k keyText) hasHeader(r *http.Request) bool {
	for name, lines := range r.Header {
		for _, line := range lines {
			_, token, _ := strings.Cut(line, " ")
			if (k.has(line) || (name != "Cookie" && k.has(strings.TrimSpace(token)))) && namesCredential(name) {
				return true
			}
		}
	}
	user, password, _ := r.BasicAuth()
	return k.has(cmp.Or(password, user))
}

func (k keyText) hasCookie(r *http.Request) bool {
	return slices.ContainsFunc(r.Cookies(), func(cookie *http.Cookie) bool {
		decoded, _ := url.PathUnescape(cookie.Value)
		signed := signedID.FindStringSubmatch(decoded)
		isInKey := k.has(cookie.Value) || k.has(decoded) || (signed != nil && k.has(signed[1]))
		return isInKey && (caller.IsCredentialCookie(cookie.Name) || namesCredential(cookie.Name))
	})
}

func (k keyText) hasParameter(r *http.Request) bool {
	for _, form := range []url.Values{r.URL.Query(), r.PostForm} {
		for name, values := range form {
			if slices.ContainsFunc(values, k.has) && namesCredential(name) {
				return true
			}
		}
	}
	return false
}

func (k keyText) hasField(fields map[string]any) bool {
	for name, value := range fields {
		text, _ := value.(string)
		inner, _ := value.(map[string]any)
		if (k.has(text) && namesCredential(name)) || k.hasField(inner) {
			return true
		}
	}
	return false
}
