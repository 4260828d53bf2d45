// Package hangup catches SIGHUP as early as possible, so that the signal cannot kill a node that is
// still starting.
//
// It is a separate package with few imports, so that Go initializes it before most others.
package hangup

import (
	"os"
	"os/signal"
	"syscall"
)

// C receives the signal. A signal during startup stays buffered, and triggers a reload once the
// node is serving.
var C = make(chan os.Signal, 1)

func init() { signal.Notify(C, syscall.SIGHUP) }

// Stop restores the signal's default behavior, for commands that run no node.
func Stop() { signal.Stop(C) }
