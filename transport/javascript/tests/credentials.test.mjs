// Nodes get a credential that a key function returns only as a hash.

import assert from "node:assert/strict"
import { createHash } from "node:crypto"
import { readFileSync } from "node:fs"
import http from "node:http"
import { test } from "node:test"
import express from "express"
import { rateLimit as libraryLimit } from "express-rate-limit"
import Fastify from "fastify"
import { Hono } from "hono"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"
import { StintStore } from "stint-limiter/express-rate-limit"
import { rateLimit as fastifyLimit } from "stint-limiter/fastify"
import { rateLimit as honoLimit } from "stint-limiter/hono"
import { PATIENCE, fakeNode, listen } from "./support.mjs"

const SECRET = "sk_live_0123456789"
const CASES = JSON.parse(readFileSync("callers.json", "utf8"))
const hashed = (text = SECRET) => `key=sha256:${createHash("sha256").update(text).digest("hex").slice(0, 16)}`

let caller = ""
const node = await fakeNode(({ key }) => {
  caller = key.split("\x1f")[2]
  return { allowed: true, via: "holder", limit: 5, remaining: 4 }
})
const limiter = new Client([node], { timeout: PATIENCE })
const options = { limits: "5/1m", name: "api" }

/**
 * @param {any} middleware
 * @param {RequestInit} [init]
 */
async function through(middleware, query = "", init) {
  const app = express().use(express.json(), middleware, (req, res) => void res.end())
  caller = ""
  await fetch(`http://${await listen(http.createServer(app))}/?${query}`, init)
  return caller
}

/** @type {Record<string, (own: { key: () => string, secret?: boolean }, query?: string, headers?: any) => Promise<string>>} */
const integrations = {
  Express: (own, query, headers) => through(rateLimit(limiter, { ...options, ...own }), query, { headers }),
  async Fastify(own, query = "", headers = {}) {
    const app = Fastify().addHook("onRequest", fastifyLimit(limiter, { ...options, ...own }))
    await app.get("/", async () => "").inject({ url: `/?${query}`, headers })
    return caller
  },
  async Hono(own, query = "", headers = {}) {
    await new Hono().use(honoLimit(limiter, { ...options, ...own })).request(`/?${query}`, { headers })
    return caller
  },
  "express-rate-limit"({ key, secret }, query, headers) {
    const store = new StintStore(limiter, { prefix: "api", secret })
    return through(libraryLimit({ keyGenerator: async () => key(), store }), query, { headers })
  },
}

for (const [name, callerOf] of Object.entries(integrations)) {
  test(`the shared cases in ${name}`, async (t) => {
    for (const { name, key, hidden, query, headers } of CASES.credentials) {
      const keyFunction = t.mock.fn(() => key)
      assert.equal(await callerOf({ key: keyFunction }, query, headers), hidden ? hashed(key) : `key=${key}`, name)
      assert.equal(keyFunction.mock.callCount(), 1, name)
    }
  })

  test(`the option secret settles it in ${name}`, async () => {
    assert.equal(await callerOf({ key: () => SECRET, secret: true }), hashed())
    assert.equal(await callerOf({ key: () => "42", secret: true }), hashed("42"))
    assert.equal(await callerOf({ key: () => SECRET, secret: false }, `api_key=${SECRET}`), `key=${SECRET}`)
  })
}

test("only a node that asks gets a plain key", async () => {
  /** @type {unknown[]} */
  const sent = []
  let hasWildcard = false // a node of 0.12.0 never asks
  const asking = await fakeNode(({ plain_key }, req) => {
    sent.push(plain_key)
    const asks = hasWildcard && !plain_key && req.headers["stint-plain-keys"] === "1"
    return asks ? { allowed: false, send_plain_key: true } : { allowed: true, via: "holder" }
  })
  const client = new Client([asking], { timeout: PATIENCE })
  for (const secret of [undefined, true]) {
    const [key, store] = [() => SECRET, new StintStore(client, { prefix: "api", secret })]
    for (const limit of [rateLimit(client, { ...options, key, secret }), libraryLimit({ keyGenerator: key, store })]) {
      for (hasWildcard of [true, false, true]) {
        await through(limit, `api_key=${SECRET}`)
        assert.deepEqual(sent.splice(0), hasWildcard && !secret ? [undefined, `key=${SECRET}`] : [undefined])
      }
    }
  }
})

test("a plain key does not follow a failover", async () => {
  let calls = 0
  /** @type {Parameters<typeof fakeNode>[0]} */
  const decide = ({ key, plain_key }) => {
    if (key !== "k") return { allowed: true, via: "holder" } // a probe
    return [{ allowed: false, send_plain_key: true }, undefined, { allowed: !plain_key, via: "holder" }][Math.min(calls++, 2)]
  }
  const client = new Client([await fakeNode(decide), await fakeNode(decide)], { timeout: PATIENCE })
  const check = { key: "k", limits: ["5/1m"], plain_key: "key=ann" }
  const [{ allowed, via }] = await client.batch([check])
  assert.deepEqual([allowed, via, calls], [true, "holder", 3])
})

const ASKING = { allowed: false, send_plain_key: true }
const DECIDED = { allowed: true, via: "holder" }
const UNDECIDED = { allowed: true, via: "unavailable" }

/**
 * Returns the node, the key, the plain key and the Stint-Undecided of each check that gets one of the answers.
 * @param {{ key: string }[]} checks
 * @param {(object | undefined)[]} answers
 */
async function attempts(checks, answers) {
  /** @type {string[]} */
  const sent = []
  const order = new Set() // in which the nodes are first tried
  const nodes = [0, 1, 2].map((number) => fakeNode(({ key, plain_key }, req) => {
    if (key !== "x" && key !== "y") return DECIDED // a probe
    const name = "ABC"[[...order.add(number)].indexOf(number)]
    sent.push([name, key, plain_key, req.headers["stint-undecided"]].filter(Boolean).join(" "))
    return answers.shift()
  }))
  const client = new Client(await Promise.all(nodes), { timeout: PATIENCE })
  const decisions = await client.batch(checks.map((check) => ({ limits: ["5/1m"], ...check })))
  assert.deepEqual(decisions.map(({ via }) => via), checks.map(() => "holder"))
  return sent
}

test("a repeat replaces only an undecided answer in the usage", async () => {
  const y = { key: "y", plain_key: "ann" }
  assert.deepEqual(await attempts([y], [ASKING, undefined, ASKING, DECIDED]), ["A y", "A y ann", "B y", "B y ann"])
  assert.deepEqual(await attempts([y], [UNDECIDED, ASKING, DECIDED]), ["A y", "B y 1", "B y ann 1"])
  const job = { ...y, id: "job" }
  assert.deepEqual(await attempts([job], [UNDECIDED, undefined, ASKING, DECIDED]), ["A y", "B y 1", "C y", "C y ann"])
})

test("an ask costs no check its failover", async () => {
  const checks = [{ key: "x" }, { key: "y", plain_key: "ann" }]
  for (const { repeat, want } of [
    { repeat: DECIDED, want: ["B x 1"] },
    { repeat: UNDECIDED, want: ["B x 11", "B y 11"] },
    { repeat: undefined, want: ["B x", "B y"] },
  ]) {
    assert.deepEqual(await attempts(checks, [UNDECIDED, ASKING, repeat, DECIDED, DECIDED]), ["A x", "A y", "A y ann", ...want])
  }
})

test("the names of credentials", async () => {
  const callerBy = (/** @type {string} */ name) => integrations.Hono({ key: () => SECRET }, "", { [name]: SECRET })
  for (const name of CASES.credential_headers.split(" ")) {
    const callers = [await callerBy(name), await callerBy(`x-${name}`), await callerBy(`${name}-id`)]
    assert.deepEqual(callers, [hashed(), hashed(), `key=${SECRET}`], name)
  }
  for (const name of CASES.credential_names.split(" ")) assert.equal(await callerBy(name), hashed(), name)
  for (const name of CASES.other_names.split(" ")) assert.equal(await callerBy(name), `key=${SECRET}`, name)
})

test("the fields of a parsed body", async () => {
  const body = JSON.stringify({ user: "ann", auth: { apiKey: SECRET } })
  const init = { method: "POST", headers: { "content-type": "application/json" }, body }
  const callerBy = (/** @type {(req: any) => string} */ key) => through(rateLimit(limiter, { ...options, key }), "", init)
  assert.equal(await callerBy((req) => req.body.auth.apiKey), hashed())
  assert.equal(await callerBy((req) => req.body.user), "key=ann")
})

test("a store hides a key that it has not seen with its request", async () => {
  const store = new StintStore(limiter, { prefix: "api" })
  await through(libraryLimit({ keyGenerator: () => "ann", store }))
  for (const [key, want] of [["ann", "key=ann"], [SECRET, hashed()], ["42", "key=42"], ["192.0.2.1", "ip=192.0.2.1"]]) {
    await store.resetKey(key)
    assert.equal(caller, want)
  }
})

test("a store hides the credential that an admin's route names", async () => {
  const store = new StintStore(limiter, { prefix: "api" })
  libraryLimit({ store })
  for (const method of /** @type {const} */ (["get", "resetKey", "decrement"])) {
    /** @type {import("express").RequestHandler} */
    const route = (req, res) => store[method](SECRET).then(() => res.end())
    assert.equal(await through(route), hashed(), method)
  }
})

test("a long key is not compared with the request", async () => {
  const key = (/** @type {any} */ req) => {
    req.body = Object.defineProperty({}, "field", { enumerable: true, get: () => assert.fail("the body is searched") })
    return "k".repeat(129)
  }
  assert.equal(await through(rateLimit(limiter, { ...options, key })), hashed("k".repeat(129)))
})

test("a caller gets no second counter by sending its key as a credential", async () => {
  for (const user of Object.keys(CASES.keys)) {
    const limit = honoLimit(new Client("memory://"), { limits: "1/1h", name: "api", key: (c) => c.req.query("user") })
    const app = new Hono().use(limit).get("/", (c) => c.text(""))
    const statuses = []
    for (const query of [[["user", user]], [["user", user], ["api_key", user]], [["user", "another"]]]) {
      statuses.push((await app.request(`/?${new URLSearchParams(query)}`)).status)
    }
    assert.deepEqual(statuses, [200, 429, 200], user)
  }
})
