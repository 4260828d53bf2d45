package client

import (
	"slices"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/protocol/msgpack"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// This file tells the nodes which rule a check is for. transport/protocol/native/rule.go has the format.

// appendRuleKey appends the key under which the limits of a rule are counted.
func appendRuleKey(b []byte, l *transport.Limit, key []byte) []byte {
	if l.Shared || caller.IsDirect(l) {
		return append(b, key...)
	}
	return caller.AppendOfRule(b, l.Policy, l.Rule, key)
}

// isBlock also recognizes a block that a program has made itself.
func isBlock(l *transport.Limit) bool {
	return l.IsBlock() || transport.RoleOfText(l.Text) == transport.RoleBlock
}

// maxRuleBytes is an upper bound on what appendRule appends.
const maxRuleBytes = 2*transport.MaxID + 40

// appendRule appends the field "rule" to the check that starts at b[mapStart], if a node would otherwise have to guess.
func appendRule(b []byte, mapStart int, limits []transport.Limit, hits int64) []byte {
	l := &limits[0]
	origin := l.Origin
	if l.Policy == "" || origin == transport.FromCode {
		return b
	}
	hasNameInKey := !l.Shared || origin == transport.FromClientRule
	needsNames := !hasNameInKey && transport.ValidID(l.Policy) == nil && transport.ValidID(l.Rule) == nil
	needsRole := len(limits) == 1 && isBlock(l) && transport.LooksLikeBlock(&l.Limit, hits)
	if !needsNames && !needsRole {
		return b
	}
	b = appendField(b, mapStart, "\xa4rule")
	ruleStart := len(b)
	b = msgpack.AppendMap(b, 0)
	if needsRole {
		b = msgpack.AppendBool(appendField(b, ruleStart, "\xa7blocked"), true)
	}
	if needsNames {
		b = msgpack.AppendString(appendField(b, ruleStart, "\xa6shared\x82\xa6policy"), l.Policy)
		b = msgpack.AppendString(append(b, "\xa4rule"...), l.Rule)
	}
	return b
}

// modesHeader returns the line of wire.ModesHeader, or "" if all checks in flight leave that to the node.
func (l *stream) modesHeader() string {
	hasModes := func(it item) bool { return it.mode != transport.ByDefault || it.onSplit != transport.SplitDefault }
	if !slices.ContainsFunc(l.inFlight, func(k *call) bool { return slices.ContainsFunc(k.items, hasModes) }) {
		return ""
	}
	var digits []byte
	for _, k := range l.inFlight {
		for i := range k.items {
			digits = append(digits, byte(wire.DigitOf(k.items[i].mode, k.items[i].onSplit)))
		}
	}
	return wire.ModesHeader + ": " + string(digits) + "\r\n"
}
