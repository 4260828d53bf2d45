// What the table of DNS faults in the Go tests lacks.

import assert from "node:assert/strict"
import dns from "node:dns"
import http from "node:http"
import { test } from "node:test"
import { Client } from "stint-limiter"
import { PATIENCE, fakeNode, listen } from "./support.mjs"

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

test("calls stop waiting only for lookups that have been silent for long", async (t) => {
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() })
  const client = new Client("silent.test:7070", { timeout: 50 })
  const [name] = Reflect.get(client, Symbol.for("stint.cluster")).dns.names.values()
  const silences = []
  for (const passed of [0, 50, 50, 200]) {
    t.mock.timers.tick(passed)
    await client.allow("a", "5/1m")
    silences.push(name.isSilent)
  }
  assert.deepEqual(silences, [false, false, false, true])
})

/**
 * Returns a client whose name has resolved to the fake node, and whose lookups the test controls from then on.
 * @param {import("node:test").TestContext} t
 */
async function idleClient(t) {
  const [, port] = (await fakeNode(() => ({ allowed: true, via: "holder" }))).split(":")
  const client = new Client(`dual.test:${port}`, { timeout: PATIENCE })
  await client.allow("a", "5/1m")
  const names = Reflect.get(client, Symbol.for("stint.cluster")).dns
  /** @type {(() => void)[]} */
  const lookups = []
  t.mock.method(dns, "lookup", (/** @type {string} */ _, /** @type {any} */ __, /** @type {any} */ done) => {
    lookups.push(() => done(null, [{ address: "127.0.0.1", family: 4 }]))
  })
  const allowAfterIdling = () => {
    for (const name of names.names.values()) name.startedAt -= 35_000
    return client.allow("a", "5/1m")
  }
  return { names, lookups, allowAfterIdling }
}

test("after an idle time, a call waits for the lookup", async (t) => {
  const { names, lookups, allowAfterIdling } = await idleClient(t)
  names.grace = PATIENCE
  const { mock } = t.mock.method(names, "awaitChange")
  for (const count of [1, 2]) {
    const call = allowAfterIdling()
    while (lookups.length === 0) await new Promise(setImmediate)
    assert.equal(mock.callCount(), count)
    lookups.pop()?.()
    assert.equal((await call).error, "")
  }
})

test("a slow lookup gets one grace period", async (t) => {
  const { names, lookups, allowAfterIdling } = await idleClient(t)
  const { mock } = t.mock.method(names, "awaitChange")
  for (let n = 0; n < 2; n++) {
    assert.equal((await allowAfterIdling()).error, "")
    while (names.graceLeft() > 0) await new Promise(setImmediate)
    lookups.pop()?.()
    await new Promise(setImmediate)
  }
  assert.equal(mock.callCount(), 1)
})

const LONG_TIMEOUT = 8000 // a test waits for a part of it
const OLD_IP = "127.0.0.2"

/**
 * Returns a client whose name leads to a second node, until the test changes `name.ip`.
 * @param {import("node:test").TestContext} t
 */
async function movingClient(t) {
  const [, port] = (await fakeNode(() => ({ allowed: true, via: "holder", rule: "new" }))).split(":")
  const name = { ip: OLD_IP, isOldSilent: false, oldPorts: /** @type {unknown[]} */ ([]) }
  await listen(http.createServer((req, res) => {
    name.oldPorts.push(req.socket.remotePort)
    if (!name.isOldSilent) res.setHeader("Content-Type", "application/json").end('{"decisions":[{"allowed":true,"rule":"old"}]}')
  }), OLD_IP, Number(port))
  const { mock } = t.mock.method(dns, "lookup", (/** @type {string} */ _, /** @type {any} */ __, /** @type {any} */ done) => {
    done(null, [{ address: name.ip, family: 4 }])
  })
  const client = new Client(`moving.test:${port}`, { timeout: LONG_TIMEOUT })
  return { name, mock, receiver: async () => (await client.allow("a", "5/1m")).rule }
}

test("a late lookup is repeated", async (t) => {
  const { mock, receiver } = await movingClient(t)
  mock.mockImplementationOnce(() => {})
  assert.equal(await receiver(), "old")
})

test("a failed lookup does not affect the next call", async (t) => {
  const { mock, receiver } = await movingClient(t)
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() }) // both calls begin in one millisecond
  mock.mockImplementationOnce((/** @type {any[]} */ ...args) => args[2](new Error("no such host")))
  assert.equal(await receiver(), "")
  assert.equal(await receiver(), "old")
})

test("a connection ends with its address", async (t) => {
  const { name, receiver } = await movingClient(t)
  assert.equal(await receiver(), "old")
  name.ip = "127.0.0.1"
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() + 25_000 })
  assert.equal(await receiver(), "new")
})

test("a silent connection starts a lookup", async (t) => {
  const { name, receiver } = await movingClient(t)
  assert.equal(await receiver(), "old")
  Object.assign(name, { ip: "127.0.0.1", isOldSilent: true })
  assert.equal(await receiver(), "new")
})

test("a connection is not reused after the process was frozen", async (t) => {
  const { name, receiver } = await movingClient(t)
  await receiver()
  await receiver()
  t.mock.timers.enable({ apis: ["Date"], now: Date.now() + 3_600_000 })
  await receiver()
  assert.equal(new Set(name.oldPorts).size, 2)
})
