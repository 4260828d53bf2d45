// What the table of DNS faults in the Go tests lacks.

import assert from "node:assert/strict"
import dns from "node:dns"
import { test } from "node:test"
import { Client } from "stint-limiter"
import { PATIENCE, fakeNode } from "./support.mjs"

// The name dual.test has two families, of which the node listens on the second. silent.test never resolves.
const { lookup } = dns
Object.assign(dns, {
  lookup: (/** @type {string} */ name, /** @type {any} */ options, /** @type {any} */ done) => {
    if (name === "dual.test") done(null, [{ address: "::1", family: 6 }, { address: "127.0.0.1", family: 4 }])
    else if (name === "unknown.test") done(new Error("no such host"))
    else if (name !== "silent.test") lookup(name, options, done)
  },
})

/** @param {string[]} hosts */
async function errorWith(hosts, timeout = PATIENCE) {
  const [, port] = (await fakeNode(() => ({ allowed: true, via: "holder" }))).split(":")
  return (await new Client(hosts.map((host) => `${host}:${port}`), { timeout }).allow("a", "5/1m")).error
}

test("one address in each family is one node", async (t) => {
  const { mock } = t.mock.method(process, "emitWarning", () => {})
  assert.deepEqual([await errorWith(["dual.test"]), mock.callCount()], ["", 0])
})

test("a name holds up no other", async () => {
  assert.equal(await errorWith(["silent.test", "unknown.test", "dual.test"]), "")
})

test("the error says what the lookup did", async () => {
  assert.match(await errorWith(["unknown.test"]), /no such host/)
  assert.match(await errorWith(["silent.test"], 50), /not resolved in time/)
})
