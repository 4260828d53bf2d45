package peer

import "fmt"

// Versions of the wire. The wire is everything that members send to each other's peers' port:
// batches, mail and queries.
//
//	version | what a member of it understands
//	--------+------------------------------------------------------------------------------------------
//	      7 | everything that cdada140 sends
//	      8 | also what the settlement of a reservation may refund (bucket.Refundable)
//
// Each member says in its gossip which versions it speaks, from the oldest to the newest. Two
// members use the newest version that both speak. If there is none, each keeps the other one out,
// and names it in its log.
//
// To change the wire, raise newestWire, add a row above, and send what is new only to members whose
// common version has it. Raise oldestWire when the code for a version is removed. Members that
// speak no newer version can then not be in one cluster with this build.
const (
	oldestWire = 7
	newestWire = 8

	// wireVersionMemory is the first version with limits that need more than a count.
	wireVersionMemory = 7
	// wireVersionRefundable is the first version with bucket.Refundable.
	wireVersionRefundable = 8
)

// knowsRefundable reports whether a member that says this of its versions understands
// bucket.Refundable.
func knowsRefundable(versions uint8) bool {
	_, newest := versionRange(versions)
	return newest >= wireVersionRefundable
}

// WireVersions is what this build says of its versions. The lower five bits have the newest one.
// The upper three bits say how many older ones it speaks.
const WireVersions uint8 = newestWire | (newestWire-oldestWire)<<newestBits

const newestBits = 5

// CommonWireVersion returns the version that two members use with each other. here and there are
// what each says of its versions. The error is for the operator of the member that said here. It
// begins with "it", which is the other member.
func CommonWireVersion(local, remote uint8) (version int, err error) {
	oldest, newest := versionRange(local)
	otherOldest, otherNewest := versionRange(remote)
	version = min(newest, otherNewest)
	if version < max(oldest, otherOldest) {
		return 0, fmt.Errorf("it supports peer protocol %s, and this node supports %s: upgrade all nodes to an intermediate release first", WireVersionsText(remote), WireVersionsText(local))
	}
	return version, nil
}

// WireVersionsText returns a member's versions in words: "version 1", "versions 1 to 3".
func WireVersionsText(versions uint8) string {
	oldest, newest := versionRange(versions)
	if oldest == newest {
		return fmt.Sprint("version ", newest)
	}
	return fmt.Sprintf("versions %d to %d", oldest, newest)
}

// versionRange returns the versions that a member speaks. A member that says nothing speaks version
// 1 only.
func versionRange(versions uint8) (oldest, newest int) {
	if versions == 0 {
		return 1, 1
	}
	newest = int(versions & (1<<newestBits - 1))
	return newest - int(versions>>newestBits), newest
}
