package peer

import "fmt"

// Versions of the peer protocol, which covers batches, control messages and queries.
//
//	version  what a member understands
//	18       everything that release 0.12.0 sends
//	19       everything that release 0.13.0 sends
//
// Each member advertises its range of versions through gossip. Two members use the newest version
// that both support. If there is none, each rejects the other and logs its name.
//
// To change the protocol, raise newestWire, add a row above, and send the new feature only to
// members that support it (members.Member.Wire). A release works only with the one before it (docs/guides/upgrading.md).
// So after a release, raise oldestWire to its version, and delete what only older ones need.
//
// Each release needs a version of its own, even if no message has changed.
const (
	oldestWire = 18
	newestWire = 19

	// oldestRelease is the oldest release that this one works with.
	oldestRelease = "0.12.0"
)

// WireVersions encodes the versions that this build supports. The low five bits are the newest
// version, and the high three bits the number of older ones.
const WireVersions uint8 = newestWire | (newestWire-oldestWire)<<newestBits

const newestBits = 5

// CommonWireVersion returns the version that two members use with each other, given their
// WireVersions. The error is for the operator of the local member. It starts with "it", which
// refers to the remote one.
func CommonWireVersion(local, remote uint8) (version int, err error) {
	oldest, newest := versionRange(local)
	otherOldest, otherNewest := versionRange(remote)
	version = min(newest, otherNewest)
	if version >= max(oldest, otherOldest) {
		return version, nil
	}
	remedy := "upgrade all nodes to an intermediate release first"
	if otherNewest < oldest {
		remedy = "upgrade all older nodes to " + oldestRelease + " first, or stop all nodes and start this release with the same --data"
	}
	return 0, fmt.Errorf("it supports peer protocol %s, and this node supports %s: %s",
		WireVersionsText(remote), WireVersionsText(local), remedy)
}

// ReadsPushVersions reports whether a member with these WireVersions applies the pushes that this release stores.
func ReadsPushVersions(versions uint8) bool {
	_, newest := versionRange(versions)
	return newest >= 19
}

// NamesCountersByHash reports whether a member with these WireVersions gives a secret and its hash one counter.
func NamesCountersByHash(versions uint8) bool {
	_, newest := versionRange(versions)
	return newest >= 19
}

// CountsUnsettled reports whether a member with these WireVersions responds to QueryUnsettled.
func CountsUnsettled(versions uint8) bool {
	_, newest := versionRange(versions)
	return newest >= 19
}

// WireVersionsText returns a member's versions in words: "version 1", "versions 1 to 3".
func WireVersionsText(versions uint8) string {
	oldest, newest := versionRange(versions)
	if oldest == newest {
		return fmt.Sprint("version ", newest)
	}
	return fmt.Sprintf("versions %d to %d", oldest, newest)
}

// versionRange decodes WireVersions. A member that advertises nothing supports only version 1.
func versionRange(versions uint8) (oldest, newest int) {
	if versions == 0 {
		return 1, 1
	}
	newest = int(versions & (1<<newestBits - 1))
	return newest - int(versions>>newestBits), newest
}
