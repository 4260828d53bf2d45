package access

import (
	"errors"
	"fmt"
	"strings"
)

// A Role says what the owner of a token may do. The roles are no ladder: a program that spends hits
// need not read what others spend, and Prometheus need not spend. A token may have several roles.
type Role uint8

const (
	// Check spends hits and gives them back.
	Check Role = 1 << iota
	// Read reads counts, the busiest keys, members and metrics.
	Read
	// Steer changes overrides, blocks, counts and pushed policies. It may also do what Read may.
	Steer
	// Admin may do everything.
	Admin
)

// roleNames are the names in files and messages.
var roleNames = []struct {
	role Role
	name string
}{{Check, "check"}, {Read, "read"}, {Steer, "steer"}, {Admin, "admin"}}

var errRole = errors.New("want check, read, steer or admin, or a comma-separated list of them")

// ParseRole reads one role or several with commas between them, such as check,read.
func ParseRole(text string) (r Role, err error) {
	for one := range strings.SplitSeq(text, ",") {
		found := false
		for _, n := range roleNames {
			if n.name == one {
				r |= n.role
				found = true
			}
		}
		if !found {
			return 0, fmt.Errorf("role %.40q: %w", one, errRole)
		}
	}
	return r, nil
}

func (r Role) String() string {
	var names []string
	for _, n := range roleNames {
		if r&n.role != 0 {
			names = append(names, n.name)
		}
	}
	return strings.Join(names, ",")
}

// may reports whether a token with this role may do what needs another one.
func (r Role) may(need Role) bool {
	if r&Steer != 0 {
		r |= Read
	}
	return need != 0 && (r&Admin != 0 || r&need != 0)
}
