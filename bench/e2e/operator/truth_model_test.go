//go:build e2e

package operator

import (
	"cmp"
	"fmt"
	"slices"
	"strconv"
	"strings"
	"time"

	"github.com/stint-limiter/stint/transport/protocol/wire"
)

// This file is a model of docs/reference/overrides.md.

const (
	direct = "(direct)"
	login  = "code/login"
)

var values = []string{"bob", "Ann Lee", "corp-1"}

// A version is a policy with one rule that varies, and the rule export.
type version struct {
	attribute, rule string
	limit           int
}

// A name is a key or a group. The attribute is "" in direct checks.
type name struct{ attribute, value string }

func (n name) key() string {
	switch {
	case n.attribute == "":
		return n.value
	case strings.Contains(n.value, " "):
		return n.attribute + "=" + strconv.Quote(n.value)
	}
	return n.attribute + "=" + n.value
}

// A client is a caller under one rule, and has one counter.
type client struct {
	name
	rule string
}

func (c client) check() wire.Check {
	switch c.rule {
	case direct:
		return wire.Check{Key: c.key(), Limits: []string{"5/1w"}}
	case login:
		return wire.Check{Key: "\x01code\x1flogin\x1f" + c.key(), Limits: []string{"4/1w"}}
	}
	return wire.Check{Attributes: map[string]string{"method": "GET", "path": strings.TrimPrefix(c.rule, "shop"), c.attribute: c.value}}
}

// An order is a command that sets an override or a block.
type order struct {
	text, scope string
	limit       int
	lasts       time.Duration
	isBlock     bool
	exempts     bool // from the block of a group
	isOnTop     bool // its removal leaves what is beneath
}

type identity struct {
	name
	scope   string
	isBlock bool
}

type model struct {
	versions []version            // the active one last
	records  map[identity][]order // the one on top last
	shadow   *string              // its scope, or nil
	spent    map[client]int
}

func newModel() model {
	return model{versions: []version{{"user", "api", 7}}, records: map[identity][]order{}, spent: map[client]int{}}
}

func (m *model) policy() version { return m.versions[len(m.versions)-1] }

func (m *model) namesOf(text string) []name {
	if attribute, value, ok := strings.Cut(text, "="); ok {
		return []name{{attribute, value}}
	}
	return []name{{m.policy().attribute, text}, {"", text}, {"key", text}}
}

func (m *model) callersOf(texts ...string) (list []client) {
	for _, text := range texts {
		for _, n := range m.namesOf(text) {
			switch n.attribute {
			case "":
				list = append(list, client{n, direct})
			case "key":
				list = append(list, client{n, login})
			default:
				list = append(list, client{n, "shop/" + m.policy().rule}, client{n, "shop/export"})
			}
		}
	}
	return list
}

func selects(scope, rule string) bool {
	if rule == direct {
		return scope == "direct"
	}
	return scope == "" || scope == rule || strings.HasSuffix(rule, "/"+scope)
}

func (m *model) identitiesOf(o order) (list []identity) {
	for _, c := range m.callersOf(o.text) {
		id := identity{c.name, o.scope, o.isBlock}
		if c.rule == direct && o.scope == "" && !o.isBlock {
			id.scope = "direct"
		}
		if (o.isBlock || selects(id.scope, c.rule)) && !slices.Contains(list, id) {
			list = append(list, id)
		}
	}
	return list
}

// store reports whether an order has gone on top of one that lasts longer.
func (m *model) store(o order) (isOnTop bool) {
	for _, id := range m.identitiesOf(o) {
		var layers []order
		stored := o
		for _, old := range m.records[id] {
			if o.lasts > 0 && (old.lasts == 0 || old.lasts > o.lasts) {
				layers, isOnTop = append(layers, old), true
			} else if old.lasts == o.lasts {
				stored.exempts = stored.exempts || old.exempts
			}
		}
		if o.isBlock {
			layers = layers[:min(len(layers), 1)]
		}
		m.records[id] = append(layers, stored)
	}
	return isOnTop
}

func (m *model) erase(o order) (isFound bool) {
	for _, id := range m.identitiesOf(o) {
		switch layers := m.records[id]; {
		case len(layers) == 0, o.isOnTop && layers[len(layers)-1].lasts == 0:
			continue
		case o.isOnTop:
			m.records[id] = layers[:len(layers)-1]
		default:
			delete(m.records, id)
		}
		isFound = true
	}
	return isFound
}

func (m *model) expire() {
	for id, layers := range m.records {
		m.records[id] = slices.DeleteFunc(layers, func(o order) bool { return o.lasts == moment })
	}
}

// groups returns a name, and then the group that has it.
func (n name) groups() []name {
	if n.value == "corp-1" {
		return []name{n, {n.attribute, "corp-*"}}
	}
	return []name{n}
}

func (m *model) isBlocked(c client) bool {
	for _, n := range c.groups() {
		if len(m.records[identity{name: n, isBlock: true}]) > 0 {
			return true
		}
		if slices.ContainsFunc(m.records[identity{name: n}], func(o order) bool { return o.exempts }) {
			return false
		}
	}
	return false
}

func (m *model) limitOf(c client) int {
	_, rule, _ := strings.Cut(c.rule, "/")
	for _, n := range c.groups() {
		for _, scope := range []string{"direct", c.rule, rule, ""} {
			if layers := m.records[identity{name: n, scope: scope}]; len(layers) > 0 && selects(scope, c.rule) {
				return layers[len(layers)-1].limit
			}
		}
	}
	return cmp.Or(map[string]int{direct: 5, login: 4, "shop/export": 6}[c.rule], m.policy().limit)
}

func (m *model) isInShadow(c client) bool { return m.shadow != nil && selects(*m.shadow, c.rule) }

func (m *model) isOverruled(o order) bool {
	return !o.isBlock && slices.ContainsFunc(m.callersOf(o.text), func(c client) bool {
		return (o.scope == "" || selects(o.scope, c.rule)) && m.limitOf(c) != o.limit
	})
}

// limits returns what each caller has, as commands print it.
func (m *model) limits() map[client]string {
	all := map[client]string{}
	for _, c := range m.callersOf(values...) {
		all[c] = fmt.Sprint(m.limitOf(c), "/1w")
		if m.isInShadow(c) {
			all[c] += " (shadow mode)"
		}
		if m.isBlocked(c) {
			all[c] = "blocked"
		}
	}
	return all
}

func (m *model) countUnmatched() (n int) {
	for id, layers := range m.records {
		matches := func(c client) bool { return c.attribute == id.attribute && (id.isBlock || selects(id.scope, c.rule)) }
		if len(layers) > 0 && !slices.ContainsFunc(m.callersOf(id.value), matches) {
			n++
		}
	}
	return n
}
