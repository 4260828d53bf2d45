package jwt

import (
	"bytes"
	"crypto/sha256"
	"encoding/binary"
	"fmt"
	"net/netip"
	"slices"
	"sync/atomic"
	"time"

	"github.com/go-jose/go-jose/v4"

	"github.com/stint-limiter/stint/bucket"
	"github.com/stint-limiter/stint/transport/jwks"
)

// An Issuer is an identity provider whose tokens a policy accepts.
type Issuer struct {
	jwks.Location
	Audiences []string
	// File is the name of the key set next to the policy, or "" if the keys are at Location.
	File string
	// Source is nil until a Fetcher is attached, unless there is a File.
	Source atomic.Pointer[jwks.Source]
}

// Keys returns the issuer's current keys, or nil.
func (i *Issuer) Keys() *jwks.Set {
	if source := i.Source.Load(); source != nil {
		return source.Keys()
	}
	return nil
}

func (i *Issuer) refetch() {
	if source := i.Source.Load(); source != nil {
		source.Refetch()
	}
}

// A Verifier verifies the tokens of some issuers, and extracts a fixed list of claims. It is safe
// for concurrent use.
type Verifier struct {
	issuers []*Issuer
	claims  []string
	// id is equal for verifiers that derive the same cache entry from a token.
	id uint64
}

// NewVerifier returns a verifier. The issuers' names must be distinct.
func NewVerifier(issuers []*Issuer, claims []string) *Verifier {
	text := fmt.Appendf(nil, "%q", claims)
	for _, i := range issuers {
		text = fmt.Appendf(text, " %q %q", i.Issuer, i.Audiences)
	}
	sum := sha256.Sum256(text)
	return &Verifier{issuers: issuers, claims: claims, id: binary.BigEndian.Uint64(sum[:])}
}

// Cached returns the claims of a valid token that Verify has seen. text is the value of a header or
// cookie. Cached does not allocate, and finds only the usual spellings; if it fails, call Verify.
func (v *Verifier) Cached(cache *Cache, text []byte, now bucket.Instant) ([]Claim, bool) {
	token := text[bytes.IndexByte(text, ' ')+1:]
	scheme := text[:len(text)-len(token)]
	if len(token) > MaxToken || bytes.IndexByte(scheme, '.') >= 0 { // the first word may be another token
		return nil, false
	}
	return v.lookUp(cache, &cacheKey{v.id, sha256.Sum256(token)}, now)
}

// lookUp returns the claims of a cached token, unless it has expired or its key has been withdrawn.
func (v *Verifier) lookUp(cache *Cache, k *cacheKey, now bucket.Instant) ([]Claim, bool) {
	e := cache.get(k)
	if e == nil || e.lifetime.at(now) != Valid || !v.issuers[e.issuer].Keys().Has(&e.key) {
		return nil, false
	}
	return e.claims, true
}

// Verify returns the claims of the token in text if it is valid, in the order given to NewVerifier.
// client is the sender's address, which may be invalid.
func (v *Verifier) Verify(cache *Cache, text string, client netip.Addr, now bucket.Instant) ([]Claim, Result) {
	token, result := findToken(text)
	if result != Valid {
		return nil, result
	}
	k := &cacheKey{v.id, sha256.Sum256([]byte(token))}
	if claims, ok := v.lookUp(cache, k, now); ok {
		return claims, Valid
	}
	parser := parsers.Get()
	defer parsers.Put(parser)
	t, ok := decode(parser, token)
	if !ok {
		return nil, Malformed
	}
	index, result := v.validate(&t, now)
	if result != Valid {
		return nil, result
	}
	key, result := signingKey(cache, k, v.issuers[index].Keys(), &t, token, client)
	// a new key may have the old kid, or none
	if result == UnknownKey || result == NoKeys || result == BadSignature {
		v.issuers[index].refetch()
	}
	if result != Valid {
		return nil, result
	}
	e := &entry{issuer: index, key: key.Fingerprint, lifetime: t.lifetime, claims: extract(t.claims, v.claims)}
	cache.put(k, e, now)
	return e.claims, Valid
}

// validate checks everything that needs no key, and returns the index of the token's issuer.
func (v *Verifier) validate(t *unverified, now bucket.Instant) (issuer int, result Result) {
	name := string(t.claims.GetStringBytes("iss"))
	issuer = slices.IndexFunc(v.issuers, func(i *Issuer) bool { return i.Issuer == name })
	switch {
	case !t.isSigned:
		return 0, Unsigned
	case issuer < 0:
		return 0, WrongIssuer
	case !t.isFor(v.issuers[issuer].Audiences):
		return 0, WrongAudience
	}
	return issuer, t.lifetime.at(now)
}

// signingKey returns the key that has signed a token, within the cache's CPU budget.
func signingKey(cache *Cache, k *cacheKey, keys *jwks.Set, t *unverified, token string, client netip.Addr) (*jwks.Key, Result) {
	candidates, result := candidateKeys(keys, t)
	if result != Valid {
		return nil, result
	}
	if cache.isForgery(k, keys) {
		return nil, BadSignature
	}
	var cost time.Duration
	for _, key := range candidates {
		cost += costOf(key, len(token))
	}
	charge, ok := cache.budget.take(client, cost)
	if !ok {
		return nil, Throttled
	}
	i := slices.IndexFunc(candidates, func(key *jwks.Key) bool { return isSignedBy(key, token) })
	cache.budget.settle(charge, i >= 0)
	if i < 0 {
		cache.putForgery(k, keys)
		return nil, BadSignature
	}
	return candidates[i], Valid
}

// candidateKeys returns the keys that match a token's kid and alg.
func candidateKeys(keys *jwks.Set, t *unverified) ([]*jwks.Key, Result) {
	if keys == nil {
		return nil, NoKeys
	}
	var candidates []*jwks.Key
	hasKeyID := false
	for i := range keys.Keys {
		key := &keys.Keys[i]
		if t.keyID != "" && key.ID != "" && key.ID != t.keyID {
			continue
		}
		hasKeyID = true
		if key.Algorithm == t.algorithm {
			candidates = append(candidates, key)
		}
	}
	switch {
	case !hasKeyID:
		return nil, UnknownKey
	case len(candidates) == 0:
		return nil, WrongAlgorithm
	}
	return candidates, Valid
}

func isSignedBy(key *jwks.Key, token string) bool {
	signed, err := jose.ParseSignedCompact(token, []jose.SignatureAlgorithm{jose.SignatureAlgorithm(key.Algorithm)})
	if err != nil {
		return false
	}
	_, err = signed.Verify(key.Material)
	return err == nil
}
