package codekey

import (
	"bytes"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
)

// A program sends the hash of a value if a request has it as a credential, and otherwise the value itself. So one
// caller can have both keys.

// MaxCounterName is enough room for AppendCounterName, unless the rule has a long key_prefix.
const MaxCounterName = 128

var checkPrefix = bytes.TrimSuffix(caller.AppendOfRule(nil, Policy, "", nil), []byte{'\x1f'})

// HasPlainValue reports whether the whole key of a check is that of a limit in code, with a value that is not hashed.
func HasPlainValue(whole []byte) bool {
	if !bytes.HasPrefix(whole, checkPrefix) {
		return false
	}
	_, _, at := caller.CutRule(whole)
	value, isValue := bytes.CutPrefix(whole[at:], []byte(Prefix))
	return isValue && !caller.IsKeyHash(value)
}

// AppendCounterName appends the name of the counters of a key for which HasPlainValue holds. It is the key that the
// check would have if its value were a credential.
func AppendCounterName(dst, whole []byte) []byte {
	_, _, at := caller.CutRule(whole)
	return appendHashed(append(dst, whole[:at]...), whole[at:])
}

// CounterName returns the name of the counters of any check's whole key.
func CounterName(whole []byte) []byte {
	if HasPlainValue(whole) {
		return AppendCounterName(nil, whole)
	}
	return whole
}

// Hashed returns the other key of the caller key=VALUE, or "" for any other key.
func Hashed(key string) string {
	if !strings.HasPrefix(key, Prefix) || IsHashed(key) {
		return ""
	}
	return string(appendHashed(nil, []byte(key)))
}

// IsHashed reports whether a key is that of a credential.
func IsHashed(key string) bool {
	value, isValue := strings.CutPrefix(key, Prefix)
	return isValue && len(value) == caller.HashedLen && caller.IsKeyHash([]byte(value))
}

func appendHashed(dst, key []byte) []byte {
	value := key[len(Prefix):]
	if bytes.HasPrefix(value, []byte(`"`)) {
		if plain, rest, isQuoted := caller.Unquote(string(value)); isQuoted && rest == "" {
			value = []byte(plain)
		}
	}
	return caller.AppendPlainHash(append(dst, Prefix...), value)
}
