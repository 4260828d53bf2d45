package callers

import (
	"crypto/sha256"
	"encoding/binary"
	"encoding/hex"
	"fmt"
	"maps"
	"net/netip"
	"slices"
	"strconv"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/internal/engine/pattern"
	"github.com/stint-limiter/stint/transport/internal/engine/request"
)

// tableValue returns the value in the caller's row, which is empty if there is no such row. The value
// is valid until the next call.
func (l *Lookup) tableValue(s *request.Source, m *pattern.Pattern) (value []byte, unclear bool) {
	text, _, ok := l.Value(s.Attribute, m)
	if !ok {
		return nil, l.IsUnclear(s.Attribute)
	}
	var found string
	if s.Index.HasNetworks() {
		found = l.longestPrefix(s, text)
	} else {
		found = rowIn(l, s, s.Rows, text)
	}
	if found == "" && l.mayHaveRow(s) {
		return nil, true
	}
	l.cell = append(l.cell[:0], found...)
	return l.cell, false
}

// rowIn returns what rows has for a key, or zero. A table can list a secret in plain text, by the hash
// that this cluster uses, or by its plain SHA-256, which is what a customer database usually stores.
func rowIn[V any](l *Lookup, s *request.Source, rows map[string]V, key []byte) V {
	value, ok := rowOrAlias(s, rows, key)
	if ok {
		return value
	}
	v := &l.Values[s.Attribute]
	secret := l.Text[v.raw:v.From]
	if len(secret) == 0 {
		return value
	}
	// Someone who has seen a row's hash must not be able to select the row by sending that hash.
	if len(secret) != hashedLen || string(secret[:len(HashPrefix)]) != HashPrefix {
		value, ok = rows[string(secret)]
	}
	if !ok && s.Index.HasHashes && l.Hash.keyed != nil {
		sum := sha256.Sum256(secret)
		var hash [hashedLen]byte
		hex.Encode(hash[copy(hash[:], HashPrefix):], sum[:8])
		value, _ = rowOrAlias(s, rows, hash[:])
	}
	return value
}

func rowOrAlias[V any](s *request.Source, rows map[string]V, key []byte) (V, bool) {
	if value, ok := rows[string(key)]; ok {
		return value, true
	}
	value, ok := rows[s.Index.Aliases[string(key)]]
	return value, ok
}

// longestPrefix returns the value of the smallest network that contains the client's address. key
// is the caller's own network, such as its /64.
func (l *Lookup) longestPrefix(s *request.Source, key []byte) string {
	client := netip.PrefixFrom(l.address, l.address.BitLen())
	if !client.IsValid() { // an operator has named a network instead of an address
		client, _ = caller.ParseNetwork(string(key))
	}
	own, hasOwn := s.Rows[string(key)]
	ownBits := l.Attributes[s.Attribute].Sizes.Of(client.Addr())
	var buffer [64]byte
	for _, bits := range slices.Backward(s.Index.Lengths(client.Addr())) {
		if hasOwn && bits < ownBits {
			break
		}
		if bits > client.Bits() {
			continue
		}
		network, _ := client.Addr().Prefix(bits)
		if value, ok := s.Rows[string(request.AppendNetwork(buffer[:0], network))]; ok {
			return value
		}
	}
	return own
}

// RowsDigest returns the part of a policy's digest that stands for the rows of a source.
func RowsDigest(s *request.Source) uint64 {
	h := sha256.New()
	for _, key := range slices.Sorted(maps.Keys(s.Rows)) {
		fmt.Fprintf(h, "%q %q\n", key, meaningOf(s.Rows[key], s.Index))
	}
	return binary.BigEndian.Uint64(h.Sum(nil))
}

// meaningOf returns a date in the form of its only use, so that its notation is not in the digest.
func meaningOf(value string, index *request.RowIndex) string {
	if day, ok := index.Days[value]; ok && index.Times == nil {
		return strconv.Itoa(int(day))
	}
	if at, ok := index.Times[value]; ok && index.Days == nil {
		return at
	}
	return value
}
