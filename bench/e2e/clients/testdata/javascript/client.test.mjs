// The client. These tests run with the copied file and with the installed package.

import assert from "node:assert/strict"
import { randomUUID } from "node:crypto"
import { EventEmitter, once } from "node:events"
import net from "node:net"
import { test } from "node:test"
import { Client, Denied } from "stint-limiter"
import { NODE, PATIENCE, fakeNode, listen, refusingNode } from "./support.mjs"

const limiter = new Client([NODE], { timeout: PATIENCE })

test("a policy check renders its response", async () => {
  const login = () => limiter.check({ method: "POST", path: "/login", ip: "203.0.113.77" }, { render: true })
  for (const remaining of ["4", "3", "2", "1", "0"]) assert.equal((await login()).headers["X-RateLimit-Remaining"], remaining)
  const { status, headers, body } = (await login()).answer()
  assert.equal(status, 429)
  assert.ok(Number(headers["Retry-After"]) > 0)
  assert.match(body, /429/)
})

test("a charge exceeds the limit", async () => {
  const { allowed, remaining } = await limiter.allow(randomUUID(), "10/1h", { hits: 11, charge: true })
  assert.deepEqual([allowed, remaining], [true, 0])
})

test("concurrent calls share a client", async () => {
  const key = randomUUID()
  const decisions = await Promise.all(Array.from({ length: 200 }, () => limiter.allow(key, "100/1h")))
  assert.equal(decisions.filter((d) => d.allowed).length, 100)
})

test("a job waits for a slot", async () => {
  const key = randomUUID()
  const limit = "1 concurrent max=5m"
  const first = await limiter.acquire(key, limit)
  await assert.rejects(limiter.acquire(key, limit), (error) => error instanceof Denied && error.decision.retryAfter === 1)
  setTimeout(() => first.settle(), 100)
  const second = await limiter.acquire(key, limit, { wait: PATIENCE })
  assert.equal((await second.settle()).settled, true)
})

test("a check that can never pass is denied without waiting", async () => {
  const wait = 3_600_000
  assert.equal((await limiter.allow("k".repeat(513), "1/1m", { wait })).answer().status, 400)
  assert.equal((await limiter.allow("\udcff", "1/1m", { wait })).answer().status, 400)
  assert.equal((await limiter.allow(randomUUID(), "1/1m", { hits: 2, wait })).allowed, false)
})

test("a batch is decided in order", async () => {
  const check = { key: `${randomUUID()}'; "é\n\0`, limits: ["1/1m"] }
  assert.deepEqual((await limiter.batch([check, check])).map((d) => d.allowed), [true, false])
  assert.deepEqual(await limiter.batch([]), [])
})

test("the client fails over", async () => {
  const addresses = [await refusingNode(), await fakeNode(() => undefined), NODE]
  for (let i = 0; i < 10; i++) {
    const client = new Client(addresses, { timeout: PATIENCE }) // each client has its own order of nodes
    assert.equal((await client.allow(randomUUID(), "1/1h")).via, "holder")
  }
})

test("without nodes, the client fails open or closed, and then fast", async () => {
  let connections = 0
  const failing = [await refusingNode(), await listen(net.createServer(() => connections++))]
  const closed = new Client(failing, { timeout: 100, onError: "deny" })
  for (let i = 0; i < 20; i++) {
    const decision = await closed.allow("a", "1/1m")
    assert.deepEqual([decision.answer().status, decision.remaining], [503, 0])
    assert.match(decision.error, /failed/)
  }
  assert.ok(connections < 12, `${connections} calls waited for the silent node, want fewer than 12`)
  assert.equal((await new Client(failing, { timeout: 100 }).allow("a", "1/1m")).allowed, true)
})

test("a refund is sent once, with the token", async () => {
  /** @type {unknown[]} */
  const tokens = []
  const node = await fakeNode((_, req) => void tokens.push(req.headers["stint-token"]))
  await new Client([node, node], { token: "s3cret", timeout: PATIENCE }).allow("a", "1/1m", { hits: -1 })
  assert.deepEqual(tokens, ["s3cret"])
})

test("a connection that the node has closed is not reused", async () => {
  /** @type {net.Socket[]} */
  const sockets = []
  const node = await fakeNode((_, req) => {
    sockets.push(req.socket)
    return { allowed: true, via: "holder", new: 1 }
  })
  const client = new Client([node], { timeout: PATIENCE })
  for (let i = 0; i < 3; i++) {
    assert.equal((await client.allow("a", "1/1m", { hits: -1 })).via, "holder") // a refund is never retried
    await once(sockets[i].ref().end(), "close") // the client has closed its side too
  }
})

test("a settlement is retried", async () => {
  const settlements = new EventEmitter()
  let count = 0
  const node = await fakeNode((check) => {
    if (check.settle) settlements.emit(`number ${++count}`, check)
    return { allowed: true, via: check.settle && count === 1 ? "unavailable" : "holder" }
  })
  const both = Promise.all([once(settlements, "number 1"), once(settlements, "number 2")])
  const job = await new Client([node], { timeout: PATIENCE }).acquire("a", "100/1m", { hits: 30 })
  assert.equal((await job.settle(8)).via, "unavailable")
  const keepAlive = setTimeout(() => {}, PATIENCE) // the retry does not keep the process alive
  const [[first], [second]] = await both
  clearTimeout(keepAlive)
  assert.deepEqual(second, first)
  assert.equal(first.hits, 8)
})
