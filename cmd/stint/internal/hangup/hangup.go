// Package hangup takes SIGHUP from the first moments of the process on, else it would end a node
// that starts.
//
// It is a package of its own because Go initializes packages one after the other, and this one,
// which needs few others, comes before most.
package hangup

import (
	"os"
	"os/signal"
	"syscall"
)

// C gets the signal. One that comes during the start waits until the node serves, and then has it
// read its files again.
var C = make(chan os.Signal, 1)

func init() { signal.Notify(C, syscall.SIGHUP) }

// Stop gives the signal its usual effect back, for commands that run no node.
func Stop() { signal.Stop(C) }
