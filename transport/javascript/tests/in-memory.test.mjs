// A client with the URL memory://.

import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import { test } from "node:test"
import { Client, Denied } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"
import { StintStore } from "stint-limiter/express-rate-limit"
import { NODE } from "./support.mjs"

test("each client has its own counters, until a reset", async (t) => {
  const { mock } = t.mock.method(process, "emitWarning", () => {})
  const [client, other] = [new Client("memory://", { onError: "local", instances: 2 }), new Client("memory://")]
  const expectTwo = async (/** @type {Client} */ one) => {
    for (const want of [true, true, false]) assert.equal((await one.allow("a", "2/1h")).allowed, want)
  }
  await expectTwo(client)
  await expectTwo(other)
  client.reset()
  await expectTwo(client)
  assert.equal((await other.allow("a", "2/1h")).allowed, false)
  assert.deepEqual(mock.calls.map((call) => /only in this process/.test(String(call.arguments[0]))), [true])
  assert.throws(() => new Client(NODE).reset(), /needs a memory/)
})

test("a steady caller gets its limit", async (t) => {
  let now = Date.now()
  t.mock.method(Date, "now", () => now)
  const client = new Client("memory://")
  for (let n = 0; n < 500; n++, now += 60_000 / 99) assert.ok((await client.allow("a", "100/1m")).allowed, `request ${n}`)
})

test("a fixed window ends with the calendar", async (t) => {
  const cases = JSON.parse(readFileSync("limits.json", "utf8")).fixed_windows
  let now = 0
  t.mock.method(Date, "now", () => now)
  t.mock.property(/** @type {any} */ (globalThis), "Temporal", undefined) // as in other runtimes
  for (const [limit, text] of Object.entries(cases.ends)) {
    now = Date.parse(cases.now)
    const [client, end, got] = [new Client("memory://"), Date.parse(text), /** @type {boolean[]} */ ([])]
    for (now of [now, end - 1000, end, end + 1000]) got.push((await client.allow("a", limit)).allowed)
    assert.deepEqual(got, [true, false, true, false], limit)
  }
})

test("it takes the time zones of a node", async () => {
  for (const zone of ["Europe/Berlin", "UTC", "Asia/Kolkata", "Europe/Bonn", "Europe", "europe/berlin", "+01"]) {
    const limit = `5/day fixed_window time_zone=${zone}`
    const statusAt = async (/** @type {string} */ url) => (await new Client(url).allow("a", limit, { hits: 0 })).status
    assert.equal(await statusAt("memory://"), await statusAt(`${NODE}?timeout=30`), zone)
  }
})

test("it decides as a node does", async () => {
  const clients = ["memory://", NODE].map((url) => new Client(`${url}?timeout=30&key_prefix=alike`))
  const steps = [
    { cost: 2 }, { hits: 0, cost: undefined, record: false },
    { hits: 0 }, { hits: 2 }, { id: "x" }, { id: "x" }, { hits: 6 }, { hits: -2 }, { id: "j", reserve: true, hits: 3 },
    { id: "j", settle: true, hits: 1 }, { hits: 4 }, { hits: 4, charge: true }, { hits: 0 },
  ]
  for (const limit of ["5/1h", "5/1h first_hit_window", "5/1d token_bucket", "5/60"]) {
    for (const step of steps) {
      const decisions = await Promise.all(clients.map((client) => client.allow(limit, limit, step)))
      const [got, want] = decisions.map((d) => [d.allowed, d.remaining, d.never, d.repeat, d.settled, d.status])
      assert.deepEqual(got, want, `${limit} ${JSON.stringify(step)}`)
    }
  }
})

test("it has slots, waiting and pauses", async () => {
  const [client, slot] = [new Client("memory://"), "1 concurrent max=1m"]
  const job = await client.acquire("a", slot)
  await assert.rejects(client.acquire("a", slot), Denied)
  const [next] = await Promise.all([client.acquire("a", slot, { wait: 30_000 }), job.settle()])
  await next.settle()
  assert.equal(await client.pause("a", 60_000), true)
  await assert.rejects(client.acquire("a", slot), /paused/)
})

test("a store's window ends although its caller keeps trying", async (t) => {
  let now = 0
  t.mock.method(Date, "now", () => now)
  const store = new StintStore(new Client("memory://"), { prefix: "api" })
  store.init({ windowMs: 1000, max: 2 })
  const counts = []
  for (; now < 1800; now += 300) counts.push((await store.increment("a")).totalHits)
  assert.deepEqual(counts, [1, 2, 3, 4, 1, 2])
})

test("it follows a fake Date, which may also go back", async (t) => {
  const client = new Client("memory://")
  let now = Date.now()
  t.mock.method(Date, "now", () => now)
  for (const limit of ["1/1m", "1/1m token_bucket", "1/1m first_hit_window"]) {
    const allowed = []
    for (const step of [0, 30_000, 40_000, -3_600_000, 70_000]) {
      now += step
      allowed.push((await client.allow(limit, limit)).allowed)
    }
    assert.deepEqual(allowed, [true, false, true, false, true], limit)
  }
})

test("what it cannot do is an error, and spends nothing", async () => {
  const client = new Client("memory://")
  assert.throws(() => rateLimit(client), /cannot apply a policy/)
  await assert.rejects(client.check({ path: "/" }), /cannot apply a policy/)
  await assert.rejects(client.allow("a", "5/1h lockout=1h"), /cannot apply a lockout/)
  await assert.rejects(client.acquire("a", "5/1h", { tenant: "acme" }), /cannot apply fair share/)
  await assert.rejects(client.batch([{ key: "a", limits: ["5/1h"] }, { key: "a", limits: ["5/1h distinct"] }]), TypeError)
  assert.equal((await client.allow("a", "5/1h")).remaining, 4)
})
