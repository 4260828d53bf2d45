package table

import (
	"crypto/sha256"
	"encoding/base64"
	"encoding/hex"
	"strings"

	"github.com/stint-limiter/stint/transport/caller"
)

// This file recognizes the SHA-256 of a secret in a cell, as databases and libraries write it.

// certainHash returns the hash in a cell that can be nothing else, in the form that keys use, or "".
func certainHash(cell string) string {
	if !strings.Contains(cell, ":") && !strings.HasPrefix(cell, `\`) {
		return ""
	}
	// PostgreSQL writes bytea as \x…, and the text format of COPY doubles the backslash.
	if digits, ok := strings.CutPrefix(strings.Replace(cell, `\\x`, `\x`, 1), `\x`); ok && len(digits) == 2*sha256.Size {
		return caller.ShortHash(caller.HashPrefix + digits)
	}
	if hash := caller.ShortHash(cell); hash != "" {
		return hash
	}
	if rest, ok := strings.CutPrefix(cell, caller.HashPrefix); ok {
		return possibleHash(rest)
	}
	return ""
}

var (
	toStandardBase64 = strings.NewReplacer("-", "+", "_", "/")
	strictBase64     = base64.RawStdEncoding.Strict()
)

// possibleHash returns the hash for a cell that has 32 bytes in hex or base64, or "". API keys look like that too.
func possibleHash(cell string) string {
	if digits := strings.TrimPrefix(cell, "0x"); len(digits) == 2*sha256.Size {
		return caller.ShortHash(caller.HashPrefix + digits)
	}
	cell = strings.TrimSuffix(cell, "=")
	if len(cell) != strictBase64.EncodedLen(sha256.Size) {
		return ""
	}
	sum, err := strictBase64.DecodeString(toStandardBase64.Replace(cell))
	if err != nil {
		return ""
	}
	return caller.ShortHash(caller.HashPrefix + hex.EncodeToString(sum))
}

// hashPair joins the two hashes of a cell that has 32 bytes, which is either a secret or the
// SHA-256 of one.
const (
	hashPair    = "+"
	hashPairLen = 2*caller.HashedLen + len(hashPair)
)

func cutHashPair(cell string) (first, second string, ok bool) {
	first, second, ok = strings.Cut(cell, hashPair)
	return first, second, ok && caller.IsHashed(first) && caller.IsHashed(second)
}
