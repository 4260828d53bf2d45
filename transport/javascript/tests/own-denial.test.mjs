// How long onDenied may take to respond. The package reads its timers once, so they are faked before it is loaded.

import assert from "node:assert/strict"
import { EventEmitter } from "node:events"
import { createRequire } from "node:module"
import { test } from "node:test"

test("onDenied may respond after more than a second, until it has once failed to", (t) => {
  t.mock.timers.enable({ apis: ["setTimeout"] })
  const requireInternal = createRequire(createRequire(import.meta.url).resolve("stint-limiter/express"))
  const { respondUnlessAnswered } = requireInternal("./own-denial.cjs")

  /** @param {number} delay of the response of onDenied */
  function getsTheDefault(delay) {
    const [res, respond] = [Object.assign(new EventEmitter(), { headersSent: false }), t.mock.fn()]
    respondUnlessAnswered(res, { warnOnce() {} }, respond)
    t.mock.timers.tick(delay)
    res.headersSent = true
    t.mock.timers.runAll()
    return respond.mock.callCount() > 0
  }
  assert.deepEqual([1500, 9999, 10_000, 999, 1000].map(getsTheDefault), [false, false, true, false, true])
})
