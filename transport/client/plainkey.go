package client

import (
	"slices"

	"github.com/stint-limiter/stint/transport/protocol/msgpack"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// A plain key may be a secret, so a node gets it only by asking. See wire.PlainKeysHeader.

// plainKeysHeader returns the line of wire.PlainKeysHeader, or "" if no check in flight withholds a plain key.
func (l *stream) plainKeysHeader() string {
	if !slices.ContainsFunc(l.inFlight, (*call).withholdsPlainKey) {
		return ""
	}
	var digits []byte
	for _, k := range l.inFlight {
		for range k.items {
			digit := byte('0')
			if k.withholdsPlainKey() {
				digit = '1'
			}
			digits = append(digits, digit)
		}
	}
	return wire.PlainKeysHeader + ": " + string(digits) + "\r\n"
}

func (k *call) withholdsPlainKey() bool { return len(k.items) == 1 && k.items[0].plainKey != "" }

// appendPlainKey adds the plain key to the only check of k, which is b[mapStart:].
func (k *call) appendPlainKey(b []byte, mapStart int) []byte {
	return msgpack.AppendString(appendField(b, mapStart, "\xa9plain_key"), k.items[0].plainKey)
}

// maxSize returns the bytes of the call's checks with the plain key, and without automatic IDs.
func (k *call) maxSize() int {
	if !k.withholdsPlainKey() {
		return len(k.buf)
	}
	return len(k.buf) + len("\xa9plain_key\xda\x00\x00") + len(k.items[0].plainKey)
}

// An ask holds the calls whose plain keys a node has asked for, and the state from which their failover continues.
type ask struct {
	node                  *node
	calls                 []*call
	undecidedBy, suspects []*node
	replacesUndecided     bool
}

// setAskedAside moves the calls whose plain keys n has asked for out of the flight, so that the others need not wait.
func (l *stream) setAskedAside(n *node) {
	if l.sendsPlainKeys { // a node that asks again must not cause a loop
		return
	}
	var asked []*call
	l.keepIf(func(k *call) bool {
		isAsked := k.withholdsPlainKey() && k.decisions[0].wantsPlainKey
		if isAsked {
			asked = append(asked, k)
		}
		return !isAsked
	})
	if asked != nil {
		l.asks = append(l.asks, ask{n, asked, slices.Clone(l.undecidedBy), slices.Clone(l.suspects), l.replacesUndecided})
	}
}

// repeatAsked sends the calls of the first ask to its node, with their plain keys. Those that remain in flight must be resent.
func (l *stream) repeatAsked() {
	a := l.asks[0]
	l.asks = slices.Delete(l.asks, 0, 1)
	l.inFlight = append(l.inFlight, a.calls...)
	l.undecidedBy, l.suspects, l.replacesUndecided = a.undecidedBy, a.suspects, a.replacesUndecided
	l.dropExpired()
	if len(l.inFlight) == 0 {
		return
	}
	l.sendsPlainKeys = true
	l.sendTo(a.node)
	l.sendsPlainKeys = false
}
