package native

import (
	"errors"
	"fmt"

	"github.com/stint-limiter/stint/transport"
	"github.com/stint-limiter/stint/transport/caller"
	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// This file decodes the role and the origin of a check, which all later code reads from its limits.
//
// A program that applies a rule itself puts the rule's name before the key (caller.AppendOfRule). It adds the field
// "rule" where that is not enough:
//
//	"rule": {"shared": {"policy": "shop", "rule": "exports"}}   the key must be that of a direct check
//	"rule": {"blocked": true}                                   2 hits under a limit of 1 are a block, not a real cost

// A statedRule is the field "rule" of a check. The zero value stands for a check without it.
type statedRule struct {
	isBlock bool
	// policy and name are nil unless the rule is shared.
	policy, name []byte
}

func (r *statedRule) read(s source) error {
	return readObject(s, func(field []byte) (err error) {
		switch string(field) {
		case "shared":
			err = r.readNames(s)
		case "blocked":
			r.isBlock, err = s.boolean()
		default:
			err = errors.New("unknown field; a rule has shared and blocked")
		}
		return err
	})
}

func (r *statedRule) readNames(s source) error {
	err := readObject(s, func(field []byte) (err error) {
		switch string(field) {
		case "policy":
			r.policy, err = s.text()
		case "rule":
			r.name, err = s.text()
		default:
			err = errUnknownField
		}
		return err
	})
	if err == nil && (transport.ValidID(r.policy) != nil || transport.ValidID(r.name) != nil) {
		return fmt.Errorf("it needs policy and rule, each of 1 to %d bytes", transport.MaxID)
	}
	return err
}

// roleOf returns the role of a check under a program's rule.
func (r *statedRule) roleOf(check *transport.Check) transport.Role {
	if r.isBlock && len(check.Limits) == 1 && transport.LooksLikeBlock(&check.Limits[0].Limit, check.Hits) {
		return transport.RoleBlock
	}
	return transport.RoleOrdinary
}

// attributeToRule gives the limits of a program's check their names, role and origin. Any other check stays direct.
func (c *call) attributeToRule(check *transport.Check, stated *statedRule) {
	policy, name, at := caller.CutRule(check.Key)
	isShared := at == 0 && stated.policy != nil
	if isShared {
		policy, name = stated.policy, stated.name
	} else if at == 0 {
		return
	}
	check.Caller = uint16(at)
	role := stated.roleOf(check)
	limits := check.Limits
	if role != transport.RoleOrdinary || isShared {
		c.statedLimits = append(c.statedLimits[:0], check.Limits...)
		limits = c.statedLimits
		for i := range limits {
			limits[i].Role = role
			if isShared {
				limits[i].Origin = transport.FromSharedClientRule
			}
		}
	}
	if labeled := c.door.SentRules.Label(policy, name, limits, c.sender); labeled != nil {
		check.Limits = labeled
	}
}

// applyModes gives the checks the failure_mode and the on_split that a program has sent for its rules. A check
// with attributes keeps those of the node's policy.
func (c *call) applyModes() {
	for i := range min(len(c.modes), len(c.items)) {
		if it := &c.items[i]; it.policy == nil && it.n == 1 {
			check := &c.round.Checks[it.first]
			check.Unavailable, check.OnSplit = wire.ModeDigit(c.modes[i]).Modes()
		}
	}
}
