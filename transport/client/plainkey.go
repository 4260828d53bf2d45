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

// revealPlainKey reports whether the node has asked for the plain key. If so, it prepares the call to be sent with that.
func (k *call) revealPlainKey() bool {
	if !k.withholdsPlainKey() || !k.decisions[0].wantsPlainKey {
		return false
	}
	item := &k.items[0]
	k.buf = msgpack.AppendString(appendField(k.buf, item.from, "\xa9plain_key"), item.plainKey)
	item.to, item.plainKey = len(k.buf), ""
	k.state.Store(waiting)
	return true
}
