// What the manual's example does not show of the Express middleware. The Go test runs that example.

import assert from "node:assert/strict"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import http from "node:http"
import { test } from "node:test"
import express from "express"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"
import { NODE, PATIENCE, fakeNode, listen, refusingNode } from "./support.mjs"

/**
 * Sends one request through handlers that are mounted at /v1.
 * @param {import("express").RequestHandler[]} handlers
 */
async function get(...handlers) {
  const app = express().set("env", "test") // does not log errors
  app.use("/v1", ...handlers, (req, res) => res.send(res.locals.stint.via))
  const request = http.get(`http://${await listen(http.createServer(app))}/v1/a?q=1`, { agent: false })
  const [response] = await once(request, "response")
  let body = ""
  for await (const part of response.setEncoding("utf8")) body += part
  return { status: response.statusCode, headers: response.headers, body }
}

test("a handler sees the decision", async () => {
  const { status, body } = await get(rateLimit(new Client([NODE], { timeout: PATIENCE })))
  assert.deepEqual([status, body], [200, "holder"])
})

test("a response that a CDN may serve to other callers has no counts", async () => {
  const cases = JSON.parse(readFileSync("caching.json", "utf8"))
  const node = await fakeNode(() => ({ allowed: true, headers: { "X-RateLimit-Remaining": "7", "Stint-Counted": "receipt" } }))
  const limit = rateLimit(new Client([node], { timeout: PATIENCE }))
  /** @type {import("express").RequestHandler} */
  const authorize = (req, _, next) => {
    req.headers.authorization = "Bearer a"
    next()
  }
  for (const [kind, responses] of Object.entries(cases)) {
    for (const fields of responses) {
      const set = await get(limit, (_, res) => res.set(fields).end())
      const given = await get(limit, (_, res) => res.writeHead(200, fields).end())
      const want = kind === "own" ? "7" : undefined
      assert.deepEqual([set, given].map(({ headers }) => headers["x-ratelimit-remaining"]), [want, want], JSON.stringify(fields))
      const authorized = await get(authorize, limit, (_, res) => res.set(fields).end())
      assert.equal(authorized.headers["x-ratelimit-remaining"], kind === "shared" ? undefined : "7", JSON.stringify(fields))
      assert.equal(set.headers["stint-counted"], "receipt", JSON.stringify(fields))
    }
  }
})

test("the check has the whole path, and the denial keeps its text", async () => {
  /** @type {import("stint-limiter").Check & { path?: string }} */
  let seen = {}
  const node = await fakeNode((check) => {
    seen = check
    return { allowed: false, status: 420, headers: { "X-Plan": "€" }, body: "€" }
  })
  const client = new Client([node], { timeout: PATIENCE })
  const { status, headers, body } = await get(rateLimit(client, { policy: "p", attributes: async () => ({ ip: "192.0.2.1" }) }))
  assert.deepEqual([seen.policy, seen.path, seen.attributes?.ip], ["p", "/v1/a?q=x", "192.0.2.1"])
  assert.deepEqual([status, Buffer.from(headers["x-plan"], "latin1").toString(), body], [420, "€", "€"])
})

test("without nodes, the middleware fails open or closed", async () => {
  const down = [await refusingNode()]
  assert.equal((await get(rateLimit(new Client(down)))).status, 200)
  assert.equal((await get(rateLimit(new Client(down, { onError: "deny" })))).status, 503)
})

test("an error in attributes reaches the error handler", async () => {
  const attributes = () => Promise.reject(new Error("no session"))
  assert.equal((await get(rateLimit(new Client([NODE]), { attributes }))).status, 500)
})

test("a request whose client has disconnected does not pass without an address", async () => {
  const limit = rateLimit(new Client([NODE], { timeout: PATIENCE }), {
    attributes: () => assert.fail("the request was checked without an address"),
  })
  /** @type {unknown[]} */
  const passed = []
  /** @type {import("express").RequestHandler} */
  const disconnect = (req, res) => {
    req.socket.destroy()
    limit(req, res, (/** @type {unknown} */ error) => passed.push(error))
  }
  await assert.rejects(get(disconnect), /socket hang up/)
  assert.deepEqual(passed, [])
})

const TICKET = { allowed: true, ticket: "t", renew_ms: 20_000, report_start: true, report_body: true }

/**
 * Returns middleware whose node gives these verdicts in turn, and what the node receives.
 * @param {object[]} verdicts
 */
async function withVerdicts(...verdicts) {
  /** @type {any[]} */
  const calls = []
  const node = await fakeNode((item, req, { attachment }) => {
    calls.push({ ...item, attachment })
    return req.url === "/v1/end" ? { state: "ended" } : verdicts.shift()
  })
  return { limit: rateLimit(new Client([node], { timeout: PATIENCE })), calls }
}

test("a body that was parsed before is sent too", async () => {
  const { limit, calls } = await withVerdicts({ send_body: 100 }, { allowed: true })
  /** @type {import("express").RequestHandler} */
  const parse = (req, res, next) => {
    Object.assign(req, { body: { user: { email: "a@b" }, tags: ["x", "y"] } }).resume().on("end", next)
  }
  await get(parse, limit, (req, res) => res.send("ok"))
  assert.equal(decodeURIComponent(calls[1].attachment), "user[email]=a@b&tags=x&tags=y")
})

test("a held response behaves as a sent one", async () => {
  const { limit, calls } = await withVerdicts(TICKET)
  const { status, headers, body } = await get(limit, async (req, res) => {
    res.writeHead(201, "Made", ["Set-Cookie", "a=1", "Set-Cookie", "b=2"])
    assert.equal(res.headersSent, true)
    assert.throws(() => res.setHeader("X-Late", "1"), { code: "ERR_HTTP_HEADERS_SENT" })
    if (!res.write("c3", "hex")) await once(res, "drain")
    res.end(Buffer.from([0xa9]))
  })
  assert.deepEqual([status, headers["set-cookie"], body], [201, ["a=1", "b=2"], "é"])
  const reports = calls.slice(1).map(({ status, offset, attached, ending }) => [status, offset, attached, ending])
  assert.deepEqual(reports, [[201, 0, 1, undefined], [201, 1, 1, "answered"]])
})

test("a response that is written at once takes one report, and keeps its length", async () => {
  const { limit, calls } = await withVerdicts(TICKET)
  const { headers } = await get(limit, (req, res) => res.end("hello"))
  assert.deepEqual([headers["content-length"], calls.length, calls[1].attachment], ["5", 2, "hello"])
})

test("a response survives an error that follows it", async () => {
  const { limit } = await withVerdicts(TICKET)
  const { status, body } = await get(limit, (req, res) => {
    res.writeHead(401).end("no")
    throw new Error("too late")
  })
  assert.deepEqual([status, body], [401, "no"])
})

test("the middleware needs a client", () => {
  // @ts-expect-error: the options are the second argument
  assert.throws(() => rateLimit({ policy: "api" }), /needs a client/)
})
