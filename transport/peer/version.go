package peer

import "fmt"

// Versions of the peer protocol, which covers batches, control messages and queries.
//
//	version  what a member understands
//	7        everything that release cdada140 sends
//	8        also what the settlement of a reservation may refund (bucket.Refundable), and tenants
//	9        also the ID of a check that is retried or relayed (frame.CheckID), and the control
//	         messages that ask whether a member hears another
//	10       also waiters, the headroom of a fair limit, and jobs in a series (table.InSeries)
//	11       also the control messages with which a node catches up after a network partition
//	12       also control messages that are relayed through a third member, the roster of members, who
//	         renews a concurrency slot (bucket.Renewer), the control message that wakes a waiter, and when
//	         a return was sent
//	13       also lockouts that reset the counter, how late a job in a series is, and the pause of a key
//
// Each member advertises its range of versions through gossip. Two members use the newest version
// that both support. If there is none, each rejects the other and logs its name.
//
// To change the protocol, raise newestWire, add a row above, and send the new feature only to
// members that support it. Raise oldestWire when the code for a version is removed. Members that
// support nothing newer can then not join a cluster with this build.
const (
	oldestWire = 7
	newestWire = 13
)

// The first versions with a feature.
const (
	versionOfTenants       = 8
	versionOfCheckIDs      = 9
	versionOfSeek          = 9
	versionOfWaiters       = 10
	versionOfCatchUp       = 11
	versionOfRelay         = 12
	versionOfRenewers      = 12
	versionOfRoster        = 12
	versionOfWakes         = 12
	versionOfReturnTimes   = 12
	versionOfLateness      = 13
	versionOfLockoutResets = 13
	versionOfPauses        = 13
)

// KnowsSeek reports whether a member with these WireVersions can be asked whether it hears another.
func KnowsSeek(versions uint8) bool {
	_, newest := versionRange(versions)
	return newest >= versionOfSeek
}

// KnowsCatchUp reports whether a member with these WireVersions can be asked whether it has entries
// to return.
func KnowsCatchUp(versions uint8) bool {
	_, newest := versionRange(versions)
	return newest >= versionOfCatchUp
}

// KnowsRelay reports whether a member with these WireVersions can pass on a relayed control message,
// and can receive one.
func KnowsRelay(versions uint8) bool {
	_, newest := versionRange(versions)
	return newest >= versionOfRelay
}

// KnowsReturnTimes reports whether a member with these WireVersions can read when a return was sent.
func KnowsReturnTimes(versions uint8) bool {
	_, newest := versionRange(versions)
	return newest >= versionOfReturnTimes
}

// KnowsRoster reports whether a member with these WireVersions keeps a roster of the members.
func KnowsRoster(versions uint8) bool {
	_, newest := versionRange(versions)
	return newest >= versionOfRoster
}

// KnowsWakes reports whether the client's member can be told to wake a waiter.
func (c *Client) KnowsWakes() bool { return c.version.Load() >= versionOfWakes }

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
	if version < max(oldest, otherOldest) {
		return 0, fmt.Errorf("it supports peer protocol %s, and this node supports %s: "+
			"upgrade all nodes to an intermediate release first", WireVersionsText(remote), WireVersionsText(local))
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

// versionRange decodes WireVersions. A member that advertises nothing supports only version 1.
func versionRange(versions uint8) (oldest, newest int) {
	if versions == 0 {
		return 1, 1
	}
	newest = int(versions & (1<<newestBits - 1))
	return newest - int(versions>>newestBits), newest
}
