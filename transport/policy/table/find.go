package table

import (
	"net/netip"
	"slices"

	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/policy/request"
)

// This file finds the row of a request. It does not allocate.

// A Key is what a request has for the attributes that select a row.
type Key struct {
	Parts []Part // in the order of Source.By
	// Address is the client's. It is invalid if an operator has named a network instead.
	Address netip.Addr
	// IsHashKeyed says that the cluster has a hash key, so that the value of a secret is not its plain SHA-256.
	IsHashKeyed bool
}

// A Part is one attribute of a [Key].
type Part struct {
	Value  []byte // for a secret, its hash
	Secret []byte // the text behind that hash, if it is known
}

// A Finder finds rows, and reuses its memory. The zero Finder is ready for use.
type Finder struct {
	text []byte // the key that is being looked up
}

// partSeparator joins the parts of a key of several columns.
const partSeparator = "\x00"

// Find returns the row for a key, or NoRow.
func (f *Finder) Find(c *Column, key *Key) int {
	if c.pending != nil {
		c.pending.readFor(key.Parts[0].Value, key.Parts[0].Secret)
	}
	f.text = f.text[:0]
	if len(key.Parts) > 1 || c.hasNetworks() {
		return f.findParts(c, key, key.Parts)
	}
	// A table can list a secret in plain text, by the hash that this cluster uses, or by its plain SHA-256,
	// which is what a customer database usually stores.
	row, secret := c.keyOrAlias(key.Parts[0].Value), key.Parts[0].Secret
	if row != NoRow || len(secret) == 0 {
		return row
	}
	// Someone who has seen a row's hash must not be able to select the row by sending that hash.
	if len(secret) != caller.HashedLen || string(secret[:len(caller.HashPrefix)]) != caller.HashPrefix {
		row = c.keys.Find(secret)
	}
	if row == NoRow && c.hasHashes && key.IsHashKeyed {
		f.text = caller.AppendPlainHash(f.text, secret)
		row = c.keyOrAlias(f.text)
	}
	return row
}

// findParts returns the row whose key is f.text followed by the last parts of a key. Such a key has
// each secret as one of its two hashes.
func (f *Finder) findParts(c *Column, key *Key, parts []Part) int {
	part, from := &parts[0], len(f.text)
	if isNetwork := len(parts) == 1 && c.sizes != (request.PrefixLengths{}); isNetwork {
		return f.longestPrefix(c, key.Address, part.Value)
	}
	f.text = append(f.text, part.Value...)
	row := f.findRest(c, key, parts[1:])
	if row == NoRow && len(part.Secret) > 0 && key.IsHashKeyed {
		f.text = caller.AppendPlainHash(f.text[:from], part.Secret)
		row = f.findRest(c, key, parts[1:])
	}
	return row
}

func (f *Finder) findRest(c *Column, key *Key, rest []Part) int {
	if len(rest) == 0 {
		return c.keys.Find(f.text)
	}
	f.text = append(f.text, partSeparator...)
	return f.findParts(c, key, rest)
}

// longestPrefix returns the row whose key is f.text followed by the smallest network that contains the
// client's address. own is the caller's own network, such as its /64.
func (f *Finder) longestPrefix(c *Column, address netip.Addr, own []byte) int {
	client := netip.PrefixFrom(address, address.BitLen())
	if !client.IsValid() { // an operator has named a network instead of an address
		client, _ = caller.ParseNetwork(string(own))
	}
	from := len(f.text)
	f.text = append(f.text, own...)
	ownRow, ownBits := c.keys.Find(f.text), c.sizes.Of(client.Addr())
	for _, bits := range slices.Backward(c.lengths[family(client.Addr())]) {
		if ownRow != NoRow && bits < ownBits {
			break
		}
		if bits > client.Bits() {
			continue
		}
		network, _ := client.Addr().Prefix(bits)
		f.text = request.AppendNetwork(f.text[:from], network)
		if row := c.keys.Find(f.text); row != NoRow {
			return row
		}
	}
	return ownRow
}
