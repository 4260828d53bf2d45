// The names that 0.7.0 gives to these limits, as recorded from it. Their counters and overrides depend on them.

import assert from "node:assert/strict"
import { test } from "node:test"
import express5 from "express"
import express4 from "express-4"
import Fastify from "fastify"
import { Hono } from "hono"
import oldRouter from "router-2.2"
import { Client } from "stint-limiter"
import { rateLimit as expressLimit } from "stint-limiter/express"
import { rateLimit as fastifyLimit } from "stint-limiter/fastify"
import { rateLimit as honoLimit } from "stint-limiter/hono"
import { serve, traced } from "./generated-apps.mjs"
import { PATIENCE, fakeNode } from "./support.mjs"

const rules = []
const node = await fakeNode(({ key }) => {
  rules.push(key.split("\x1f")[1])
  return { allowed: true, via: "holder" }
})
process.emitWarning = () => {}

function limitsOf(rateLimit) {
  const client = new Client([node], { timeout: PATIENCE })
  return (limits = "5/1m", name) => rateLimit(client, { limits, name })
}

async function expectRules(send, want) {
  const got = {}
  for (const line in want) {
    await send(line)
    got[line] = rules.splice(0)
  }
  assert.deepEqual(got, want)
}

const ok = (req, res) => res.end()
const wrapped = (inner) => (...args) => inner(...args)

for (const [version, express, Router] of [
  ["5", express5, express5.Router], ["5 with router 2.2", express5, oldRouter], ["4", express4, express4.Router],
]) {
  const build = () => {
    const limit = limitsOf(expressLimit)
    const login = () => Router().post("/login", limit(), ok)
    const top = Router()
      .use("/api", limit(), limit("9/1m"), login())
      .use("/orgs/:org", Router().use(limit()).use("/teams", login()))
      .use("/a.b-c", login())
      .use("/Wrapped", wrapped(limit("7/1m")), ok)
      .use("/hidden", wrapped(Router().post("/login", limit("7/1h"), ok)))
      .use("/in-router", express().post("/login", limit("7/1d"), ok))
    const app = express().use(limit()).use(top).use("/sub/:n", express().use(limit()).post("/login", limit(), ok))
    app.post("/two", limit(), limit("9/1m"), ok).post(["/x", "/y"], limit(), ok).get("/w/:id", wrapped(limit("7/1s")), ok)
    app.post("/both", wrapped(limit()), wrapped(limit("9/1h")), wrapped(limit("9/1m")), ok)
    app.post("/named", limit("9/1m", "ip"), limit(), ok).post("/named-and-wrapped", limit("9/1m", "ip"), wrapped(limit()), ok)
    app.route("/each").get(limit(), ok).post(limit(), ok)
    return app
  }
  const want = {
    "POST /api/login": ["all", "/api", "/api #2", "POST /api/login"],
    "POST /orgs/7/teams/login": ["all", "/orgs/:org", "POST /orgs/:org/teams/login"],
    "POST /a.b-c/login": ["all", "POST /a.b-c/login"],
    "GET /Wrapped/x": ["all", "/wrapped"],
    "POST /hidden/login": ["all", "POST /hidden/login"],
    "POST /in-router/login": ["all", "POST /in-router/login"],
    "POST /sub/7/login": ["all", "/sub/:n", "POST /sub/:n/login"],
    "POST /two": ["all", "POST /two", "POST /two #2"],
    "POST /y": ["all", "POST /x,/y"],
    "GET /w/7": ["all", "GET /w/:id"],
    "POST /both": ["all", "POST /both", "POST /both #2", "POST /both #3"],
    "POST /named": ["all", "ip", "POST /named"],
    "POST /named-and-wrapped": ["all", "ip", "POST /named-and-wrapped"],
    "GET /each": ["all", "GET /each"],
    "POST /each": ["all", "POST /each"],
  }
  test(`Express ${version}`, async () => expectRules(await serve(build()), want))
  test(`Express ${version} with tracing`, async () => {
    const { "POST /api/login": api, "POST /two": two } = want
    await expectRules(await serve(traced(express, build)), { "POST /api/login": api, "POST /two": two })
  })
}

test("the mounts of one version of Express", async () => {
  const limit = limitsOf(expressLimit)
  await expectRules(await serve(express5().use("/api/v:n", limit(), ok)), { "GET /api/v2": ["/api/v:n"] })
  const app = express4().use("/api/v:n", limit(), ok).use("/u/:id(\\d+)", limit(), ok).use(/^\/admin/, limit(), ok)
  await expectRules(await serve(app), { "GET /api/v2": ["/:n"], "GET /u/7": ["/u/:id"], "GET /admin": ["/admin"] })
})

test("Fastify", async () => {
  const limit = limitsOf(fastifyLimit)
  const handler = async () => ""
  const app = Fastify().register(async (plugin) => {
    plugin.addHook("preHandler", limit()).post("/login", { onRequest: limit("9/1m") }, handler).get("/login", handler)
  }, { prefix: "/a" })
  app.route({ method: ["GET", "POST"], url: "/both", onRequest: limit(), handler })
  app.get("/wrapped", { onRequest: wrapped(limit("7/1m")) }, handler)
  await expectRules((line) => app.inject({ method: line.split(" ")[0], url: line.split(" ")[1] }), {
    "POST /a/login": ["POST /a/login", "POST /a/login #2"], "HEAD /a/login": ["GET /a/login"], "POST /both": ["/both"],
    "GET /wrapped": ["GET /wrapped"],
  })
})

test("Hono", async () => {
  const limit = limitsOf(honoLimit)
  const text = (c) => c.text("")
  const app = new Hono().use(limit()).post("/two", limit(), limit("9/1m"), text).get("/wrapped", wrapped(limit("7/1h")), text)
  await expectRules((line) => app.request(line.split(" ")[1], { method: line.split(" ")[0] }), {
    "POST /two": ["all", "POST /two", "POST /two #2"], "GET /wrapped": ["all", "GET /wrapped"],
  })
})
