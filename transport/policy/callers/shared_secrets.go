package callers

import (
	"slices"

	"github.com/stint-limiter/stint/transport/caller"
)

// A SharedSecret is the key of a shared rule that has a secret attribute. The rule hashes that, while a direct
// check may have the value itself.
type SharedSecret struct {
	parts  []sharedPart
	hasher caller.Hasher
}

type sharedPart struct {
	name              string
	isSecret, isLower bool
}

// SharedSecretOf returns false for a key without a secret. An attribute counts only if all its sources are secret.
// Otherwise the rule itself keeps a value and its hash apart, so that a token cannot pose as a user's ID.
func (p *Config) SharedSecretOf(key Key) (s SharedSecret, ok bool) {
	s.hasher = p.Hash
	for _, i := range key {
		a := &p.Attributes[i]
		s.parts = append(s.parts, sharedPart{a.Name, a.Secret && a.isAlwaysSecret(), a.Lower})
	}
	return s, slices.ContainsFunc(s.parts, func(part sharedPart) bool { return part.isSecret })
}

// Conceal returns a key as the rule writes it. It returns nil if the key has other attributes, or no plain secret.
func (s *SharedSecret) Conceal(key []byte) []byte {
	if !s.mayConceal(key) {
		return nil
	}
	written := slices.Collect(caller.Parts(string(key)))
	if !slices.EqualFunc(written, s.parts, func(w caller.Part, part sharedPart) bool { return w.Name == part.name }) {
		return nil
	}
	var concealed []byte
	length, hasSecret := -len(","), false
	for i, w := range written {
		length += len(",") + len(w.Text)
		if i > 0 {
			concealed = append(concealed, ',')
		}
		if !s.parts[i].isSecret || w.Value == "" || caller.IsHashed(w.Value) || w.Text == w.Name+"=?" {
			concealed = append(concealed, w.Text...)
			continue
		}
		value := (&Attribute{Lower: s.parts[i].isLower}).normalizeCase(w.Value)
		concealed = append(concealed, w.Name+"="+s.hasher.Of([]byte(value))...)
		hasSecret = true
	}
	if !hasSecret || length != len(key) {
		return nil
	}
	return concealed
}

// mayConceal rules out most keys without an allocation, above all those of the rule itself.
func (s *SharedSecret) mayConceal(key []byte) bool {
	first := s.parts[0].name
	if len(key) <= len(first) || key[len(first)] != '=' || string(key[:len(first)]) != first {
		return false
	}
	return len(s.parts) > 1 || !caller.IsKeyHash(key[len(first)+1:])
}
