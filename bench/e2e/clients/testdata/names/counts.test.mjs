// How many requests pass under limits without a name, and what is logged. A real node counts them.

import assert from "node:assert/strict"
import { randomUUID } from "node:crypto"
import { test } from "node:test"
import express from "express"
import Fastify from "fastify"
import { Hono } from "hono"
import { Client } from "stint-limiter"
import { rateLimit as expressLimit } from "stint-limiter/express"
import { rateLimit as fastifyLimit } from "stint-limiter/fastify"
import { rateLimit as honoLimit } from "stint-limiter/hono"
import { serve } from "./generated-apps.mjs"
import { NODE, PATIENCE } from "./support.mjs"

const ok = (req, res) => res.end()
const injecting = (app) => (line) => app.inject({ method: line.split(" ")[0], url: line.split(" ")[1] })

/** Returns a function that declares limits for a new caller, and one that checks all warnings so far. */
function setUp(t, rateLimit = expressLimit) {
  const { mock } = t.mock.method(process, "emitWarning", () => {})
  const [client, caller] = [new Client([NODE], { timeout: PATIENCE }), randomUUID()]
  return {
    limit: (limits, more) => rateLimit(client, { limits, key: () => caller, ...more }),
    expectWarnings(...patterns) {
      const logged = mock.calls.map((call) => call.arguments[0])
      assert.equal(logged.length, patterns.length, logged.join("\n"))
      patterns.forEach((pattern, at) => assert.match(logged[at], pattern))
    },
  }
}

async function passed(send, lines, rounds = 8) {
  const statuses = []
  for (const line of Array(rounds).fill(lines).flat()) {
    const response = await send(line)
    statuses.push(response.statusCode ?? response.status)
  }
  assert.deepEqual(statuses.filter((status) => status !== 200 && status !== 429), [])
  return statuses.filter((status) => status === 200).length
}

test("a skipped limit keeps its counter", async (t) => {
  const { limit, expectWarnings } = setUp(t)
  const writes = limit("5/1h")
  const app = express().use((req, res, next) => (req.method === "POST" ? writes(req, res, next) : next()), limit("20/1h"), ok)
  const send = await serve(app)
  assert.deepEqual([await passed(send, ["GET /"], 6), await passed(send, ["POST /"])], [6, 5])
  expectWarnings(/^the limit 5\/1h by key at \S*counts.test.mjs:\d+:\d+ needs a name.*add name: "all \(5\/1h by key\)"$/)
})

test("a function that chooses between limits keeps them apart, or warns", async (t) => {
  const { limit, expectWarnings } = setUp(t)
  const either = (reads, writes) => (req, res, next) => (req.method === "POST" ? writes : reads)(req, res, next)
  const send = await serve(express().all("/", either(limit("20/1h"), limit("5/1h")), ok)
    .all("/twins", either(limit("9/1m"), limit("9/1m")), ok))
  assert.deepEqual([await passed(send, ["GET /"], 6), await passed(send, ["POST /"])], [6, 5])
  await passed(send, ["GET /twins", "POST /twins"], 2)
  expectWarnings(/20\/1h.* needs a name/, /5\/1h.* needs a name/, /both count as "\/twins"/)
})

test("a new hook for the whole application gets a warning that asks for a name", async (t) => {
  const { limit, expectWarnings } = setUp(t, fastifyLimit)
  const app = Fastify().addHook("onRequest", limit("100/1h")).post("/login", { onRequest: limit("5/1h") }, async () => "")
  assert.equal(await passed(injecting(app), ["POST /login"]), 5)
  expectWarnings(/5\/1h.* its route has another limit.*add name: "POST \/login #2"$/)
})

test("HEAD counts with a Fastify route for GET and POST", async (t) => {
  const { limit, expectWarnings } = setUp(t, fastifyLimit)
  const app = Fastify().route({ method: ["GET", "POST"], url: "/", onRequest: limit("5/1h"), handler: async () => "" })
  assert.equal(await passed(injecting(app), ["HEAD /", "POST /"]), 5)
  expectWarnings()
})

test("a limit spends once for a request", async (t) => {
  const twice = setUp(t).limit("4/1h")
  assert.equal(await passed(await serve(express().use(twice, twice, ok)), ["GET /"]), 4)
})

test("an application that is built twice gets no warning", async (t) => {
  const { limit, expectWarnings } = setUp(t)
  const build = () => serve(express().get("/", limit("5/1h"), ok))
  assert.deepEqual([await passed(await build(), ["GET /"], 3), await passed(await build(), ["GET /"], 3)], [3, 2])
  expectWarnings()
})

test("one name with different counts gets a warning", async (t) => {
  const { limit, expectWarnings } = setUp(t)
  const app = express()
  const rates = ["5/1h", "5/1h", "9/1m", "9/60m"]
  rates.forEach((rate, n) => app.get(`/${n}`, limit(rate, { name: "shared" }), ok))
  await passed(await serve(app), rates.map((_, n) => `GET /${n}`), 2)
  expectWarnings(/5\/1h .* 9\/60m .* share a counter/)
})

for (const [framework, rateLimit, start] of [
  ["Express", expressLimit, (limit) => serve(express().use(limit, ok))],
  ["Fastify", fastifyLimit, (limit) => injecting(Fastify().addHook("onRequest", limit).all("/", async () => ""))],
  ["Hono", honoLimit, (limit) => (line) => new Hono().use(limit, (c) => c.text("")).request("/", { method: line.split(" ")[0] })],
]) {
  test(`skip exempts a request in ${framework}`, async (t) => {
    const skip = async (request) => (request.method ?? request.req.method) === "GET"
    const send = await start(setUp(t, rateLimit).limit("2/1h", { skip }))
    const counts = [await passed(send, ["GET /"], 3), await passed(send, ["POST /"], 3), await passed(send, ["GET /"], 3)]
    assert.deepEqual(counts, [3, 2, 3])
  })
}

test("a proxy without headers gets a warning at the first denial", async (t) => {
  const { limit, expectWarnings } = setUp(t)
  const send = await serve(express().use(limit("1/1h", { key: undefined, name: randomUUID() }), ok))
  await send("GET /")
  expectWarnings()
  await passed(send, ["GET /"], 2)
  expectWarnings(/If that is a proxy.*trust proxy/)
})

test("with the narrowest limit first, one caller's denials spend nothing of a shared limit", async (t) => {
  const { limit } = setUp(t)
  const each = limit("3/1h", { name: randomUUID(), key: (req) => req.query.user })
  const send = await serve(express().use(each, limit("10/1h", { name: "everybody" }), ok))
  assert.deepEqual([await passed(send, ["GET /?user=ann"], 12), await passed(send, ["GET /?user=bob"])], [3, 3])
})
