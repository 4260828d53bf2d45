package command

import (
	"cmp"
	"errors"
	"fmt"
	"slices"
	"time"

	"github.com/stint-limiter/stint/node/admin/adminapi"
	"github.com/stint-limiter/stint/node/internal/state/facts"
	"github.com/stint-limiter/stint/node/internal/usage/usagehistory"
)

const (
	// defaultLinkTTL is the default lifetime of a portal link, and maxLinkTTL the longest.
	defaultLinkTTL, maxLinkTTL = 30 * 24 * time.Hour, 400 * 24 * time.Hour
)

// PlanLink returns the key and the end of a link that shows a customer their limits and usage.
func (st *State) PlanLink(body adminapi.ChangeRequest) (key string, until time.Time, err error) {
	o, s, unresolved := st.resolve(body)
	several := fmt.Errorf("%s matches several callers, but a customer page shows only one: specify a single caller", o.Key)
	if s.Group {
		return "", until, several
	}
	key, err = st.soleKey(s, unresolved, usagehistory.Query{From: st.Now().Add(-rememberedUsage), To: st.Now()})
	if s.ofPolicy && s.place == anywhere && len(s.Own) > 0 && key == s.text && hasHash(s.Keys[0]) {
		key = s.Keys[0] // its usage in plain text is from before the attribute became secret, and will not grow
	}
	hasOtherSpellings := func(r subject) bool {
		spellings := slices.Concat(r.Keys, r.PlainKeys)
		return len(spellings) > 1 && slices.Contains(spellings, key)
	}
	lasts := time.Duration(cmp.Or(o.ForMS, defaultLinkTTL.Milliseconds())) * time.Millisecond
	switch {
	case err != nil:
	case slices.ContainsFunc(s.readings, hasOtherSpellings):
		err = several
	case lasts > maxLinkTTL:
		err = fmt.Errorf("for_ms %d: a link can be valid for at most %d ms (400 days)", o.ForMS, maxLinkTTL.Milliseconds())
	}
	return key, st.Now().Add(lasts), err
}

// RevokeLinks revokes all portal links of a customer, on all nodes. The record lasts as long as any of
// the links could.
func (x *Executor) RevokeLinks(body adminapi.ChangeRequest) (*adminapi.Revoked, error) {
	o, s, err := x.resolve(body)
	if unclear := ambiguous(""); errors.As(err, &unclear) {
		return nil, err
	}
	if s.Group {
		return nil, fmt.Errorf("%s matches several callers, but a link is for only one: revoke the links of each caller, "+
			"or rotate the cluster secret to end all links", o.Key)
	}
	response := &adminapi.Revoked{Key: o.Key}
	if s.ofPolicy && s.place == anywhere {
		response.Key = s.Keys[0]
	}
	for _, key := range x.keysToRevoke(s) {
		result, err := x.Writer.Write(facts.NewRevocation(key, facts.Order{Author: o.Author, Reason: o.Reason}, x.Now().Add(maxLinkTTL)))
		if err != nil {
			return nil, err
		}
		response.Missed = append([]string{}, result.Missed...)
		response.Note = result.Caveat
	}
	if none := uncounted(""); errors.As(err, &none) {
		response.Note = cmp.Or(response.Note, err.Error()+": check its spelling, because only links with exactly this key are revoked")
	} else if nobody := unlisted(""); errors.As(err, &nobody) {
		return nil, fmt.Errorf("%w (any links with exactly this value are revoked)", err)
	} else if err != nil {
		return nil, fmt.Errorf("%w (only links with exactly the key that you gave are revoked)", err)
	}
	return response, nil
}

// keysToRevoke returns every key that a link for a subject can have. The policies and their tables may have
// changed since it was created, so that includes the literal text, and a customer whose row is gone.
// The text may be a secret, so a key is hashed unless a policy has it in plain text.
func (st *State) keysToRevoke(s *subject) (keys []string) {
	isPlain := func(key string) bool {
		return slices.ContainsFunc(s.readings, func(r subject) bool {
			return r.ofPolicy && slices.Contains(r.Keys, key) && (r.Secret || !s.mayBeSecret)
		})
	}
	for _, key := range append(st.keysEverCounted(s), s.text) {
		if !isPlain(key) {
			key = st.Hash(key)
		}
		if !slices.Contains(keys, key) {
			keys = append(keys, key)
		}
	}
	return keys
}
