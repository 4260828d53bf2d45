// Applications that allow each caller four requests, wherever its key is. Each responds with the calls of its key function.
// Usage: node apps.mjs FRAMEWORK PORT

import { serve } from "@hono/node-server"
import express from "express"
import { rateLimit as libraryLimit } from "express-rate-limit"
import session from "express-session"
import Fastify from "fastify"
import { Hono } from "hono"
import { getCookie } from "hono/cookie"
import { Client } from "stint-limiter"
import { rateLimit as forExpress } from "stint-limiter/express"
import { StintStore } from "stint-limiter/express-rate-limit"
import { rateLimit as forFastify } from "stint-limiter/fastify"
import { rateLimit as forHono } from "stint-limiter/hono"

const [name, port] = [process.argv[2], Number(process.argv[3])]
const host = "127.0.0.1"
const limiter = new Client(process.env.NODE_ADDRESS, { timeout: 30_000 })
const options = { limits: "4/1h", name }
const tokenIn = (authorization) => authorization?.split(" ")[1]
const sessionIn = (cookies) => /sessionid=(.*)/.exec(cookies)?.[1]

let calls = 0
const counted = (key) => (request) => {
  calls++
  return key(request)
}
const keyOf = ({ headers, query, body }) => headers["x-user"] ?? headers["x-api-key"] ?? query.api_key ?? body?.api_key

function serveExpress(limitBy) {
  const app = express().use(express.json(), express.urlencoded())
  app.use(session({ secret: "signs", resave: false, saveUninitialized: true, genid: (req) => sessionIn(req.get("cookie")) }))
  app.use((req, res, next) => {
    req.token = tokenIn(req.get("authorization"))
    next()
  })
  app.post("/", limitBy(counted((req) => keyOf(req) ?? req.token ?? req.sessionID)), (req, res) => res.send(String(calls)))
  app.listen(port, host)
}

const servers = {
  express: () => serveExpress((key) => forExpress(limiter, { ...options, key })),
  store: () => serveExpress((keyGenerator) => {
    return libraryLimit({ windowMs: 3_600_000, limit: 4, keyGenerator, store: new StintStore(limiter, { prefix: name }) })
  }),
  fastify() {
    const app = Fastify()
    app.addContentTypeParser("application/x-www-form-urlencoded", { parseAs: "string" }, async (_, text) => {
      return Object.fromEntries(new URLSearchParams(text))
    })
    const key = counted((req) => keyOf(req) ?? tokenIn(req.headers.authorization) ?? sessionIn(req.headers.cookie))
    app.post("/", { preHandler: forFastify(limiter, { ...options, key }) }, async () => String(calls))
    app.listen({ port, host })
  },
  hono() {
    const key = counted(async (c) => {
      const headers = c.req.header()
      const body = await (headers["content-type"] === "application/json" ? c.req.json() : c.req.parseBody())
      return keyOf({ headers, query: c.req.query(), body }) ?? tokenIn(headers.authorization) ?? getCookie(c, "sessionid")
    })
    const app = new Hono().post("/", forHono(limiter, { ...options, key }), (c) => c.text(String(calls)))
    serve({ fetch: app.fetch, port, hostname: host })
  },
}
servers[name]()
