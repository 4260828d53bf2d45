package native

import (
	"fmt"

	"github.com/stint-limiter/stint/transport"
)

// A wildcardChecker is a Checker that compares callers with wildcards, which cannot match a hash.
type wildcardChecker interface {
	NeedsPlainKey(*transport.Check) bool
}

// lacksPlainKey reports whether the check of the next item must be repeated with its plain key. See wire.PlainKeysHeader.
func (c *call) lacksPlainKey(check *transport.Check) bool {
	if at := len(c.items); at >= len(c.plainKeys) || c.plainKeys[at] != '1' || check.PlainKey != "" {
		return false
	}
	checker, ok := c.door.gate.Checker.(wildcardChecker)
	return ok && checker.NeedsPlainKey(check)
}

// readPlainKey reads the field "plain_key". Its errors do not quote the text, which may be a secret.
func readPlainKey(s source) (string, error) {
	key, err := s.text()
	if len(key) > transport.MaxKey {
		return "", fmt.Errorf("it has more than %d bytes", transport.MaxKey)
	}
	return string(key), err
}
