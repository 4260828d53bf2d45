//go:build !linux

package fault

import (
	"context"
	"net"
)

// Listen fails, because network namespaces need Linux.
func (n *Net) Listen(context.Context, int) (net.Listener, error) { return nil, ErrNoNet }
