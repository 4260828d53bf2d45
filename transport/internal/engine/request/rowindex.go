package request

import (
	"net/netip"
	"slices"
)

// A RowIndex finds the rows of a table whose keys are not exactly the value of the attribute.
type RowIndex struct {
	// lengths has the prefix lengths of the rows that are wider or narrower than one caller, in
	// ascending order: first for IPv4, then for IPv6.
	lengths [2][]int
	// HasHashes reports that a row has the hash of a secret.
	HasHashes bool
	// Aliases maps hashes to the keys of rows that have 64 hex digits without a prefix.
	Aliases map[string]string
	// Numbers has the number of each row in File, by its key. It is nil unless the keys are secrets.
	Numbers map[string]int32
	File    string
	// Days has the billing day of each value that is a date in another notation than renews_on takes,
	// and Times each date as timestamp() takes it. Each is nil unless the policy has that use.
	Days  map[string]uint8
	Times map[string]string
}

// AddLength records the prefix length of a row.
func (x *RowIndex) AddLength(network netip.Prefix) {
	lengths := &x.lengths[family(network.Addr())]
	if at, found := slices.BinarySearch(*lengths, network.Bits()); !found {
		*lengths = slices.Insert(*lengths, at, network.Bits())
	}
}

// Lengths returns the recorded prefix lengths for the family of an address, in ascending order.
func (x *RowIndex) Lengths(ip netip.Addr) []int { return x.lengths[family(ip)] }

// HasNetworks reports whether any prefix length is recorded.
func (x *RowIndex) HasNetworks() bool { return len(x.lengths[0])+len(x.lengths[1]) > 0 }

// AddAlias makes a hash find the row with a key.
func (x *RowIndex) AddAlias(hash, key string) {
	if x.Aliases == nil {
		x.Aliases = map[string]string{}
	}
	x.Aliases[hash] = key
	x.HasHashes = true
}

func family(ip netip.Addr) int {
	if ip.Is4() {
		return 0
	}
	return 1
}
