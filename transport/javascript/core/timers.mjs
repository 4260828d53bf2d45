// The timers for I/O. They are read once, so that a test's fake timers neither stop a request nor time it out.

import nodeTimers from "node:timers"

export const inNextTurn = nodeTimers.setImmediate
export const startTimer = nodeTimers.setTimeout
export const stopTimer = nodeTimers.clearTimeout

// A timeout counts this many timers, each of which takes a turn of the event loop.
export const TICKS = 20
