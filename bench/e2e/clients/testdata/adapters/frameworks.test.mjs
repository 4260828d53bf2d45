// Every adapter, over every way in which its framework takes requests, against a real node.

import assert from "node:assert/strict"
import { Blob } from "node:buffer"
import { randomUUID } from "node:crypto"
import { once } from "node:events"
import http from "node:http"
import http2 from "node:http2"
import { Readable, pipeline } from "node:stream"
import { test } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import { createAdaptorServer } from "@hono/node-server"
import multipart from "@fastify/multipart"
import express from "express"
import Fastify from "fastify"
import { Hono } from "hono"
import { rateLimit as expressLimit } from "stint-limiter/express"
import { rateLimit as fastifyLimit } from "stint-limiter/fastify"
import { rateLimit as honoLimit } from "stint-limiter/hono"
import { eventually, limiter, newUser, options, overHTTP1, overHTTP2, serve, signal, whole } from "./setup.mjs"

// Each application has its routes under the prefix /v1, a login that reads X-Session, and an error handler that responds
// with 418. `respond` takes the parsed body, and returns a status, headers, and a text or a generator.
// With `isLate`, the body is parsed before the middleware runs. With `hasLogin`, the middleware has a callback.

function expressApp({ respond, isLate, hasLogin }) {
  const limit = expressLimit(limiter, { attributes: hasLogin && ((req) => attributesOf(req.user)) })
  const login = (req, res, next) => {
    req.user = req.get("X-Session")
    next()
  }
  const api = express.Router().use(login, isLate ? [express.json(), limit] : [limit, express.json()], async (req, res) => {
    const { status = 200, headers = {}, body } = respond(req.body, res.locals.stint)
    res.status(status).set(headers)
    if (typeof body === "string") res.send(body)
    else pipeline(Readable.from(body), res, () => {})
  })
  return express().use("/v1", api).use((error, req, res, next) => (res.headersSent ? next(error) : res.sendStatus(418)))
}

async function fastifyApp({ respond, isLate, hasLogin }, settings) {
  const app = Fastify(settings).setErrorHandler((error, request, reply) => reply.code(418).send("failed"))
  await app.register(async (api) => {
    api.addHook("onRequest", async (request) => {
      request.user = request.headers["x-session"]
    })
    const attributes = hasLogin && ((request) => attributesOf(request.user))
    api.addHook(isLate ? "preHandler" : "onRequest", fastifyLimit(limiter, { attributes }))
    api.all("/*", async (request, reply) => {
      const { status = 200, headers = {}, body } = respond(request.body, request.stint)
      return reply.code(status).headers(headers).send(typeof body === "string" ? body : Readable.from(body))
    })
  }, { prefix: "/v1" })
  return app.ready()
}

// Hono 5 has replaced the method with middleware.
const { mount } = new Hono().mount ? {} : await import("hono/mount")
const mountHono = (api) => (mount ? new Hono().all("/v1/*", mount(api.fetch)) : new Hono().mount("/v1", api.fetch))

function honoApp({ respond, isLate, hasLogin }, attach = mountHono) {
  const parse = (c) => (c.req.method === "POST" ? c.req.json() : undefined)
  const api = new Hono().onError((error, c) => c.text("failed", 418))
  api.use(async (c, next) => {
    c.set("user", c.req.header("X-Session"))
    if (isLate) await parse(c)
    await next()
  })
  api.use(honoLimit(limiter, { attributes: hasLogin && ((c) => attributesOf(c.get("user"))) }))
  api.all("*", async (c) => {
    const { status = 200, headers = {}, body } = respond(await parse(c), c.get("stint"))
    return c.body(typeof body === "string" ? body : Readable.toWeb(Readable.from(body)), status, headers)
  })
  return attach(api)
}

function attributesOf(user) {
  if (user === "broken") return Promise.reject(new Error("no database"))
  return { user }
}

const transports = {
  "Express": async (t, app) => overHTTP1(await serve(t, http.createServer(expressApp(app)))),
  "Fastify": async (t, app) => overHTTP1(await serve(t, (await fastifyApp(app)).server)),
  "Fastify over HTTP/2": async (t, app) => overHTTP2(await serve(t, (await fastifyApp(app, { http2: true })).server)),
  "Fastify's inject": async (t, app) => {
    const fastify = await fastifyApp(app)
    return async (url, request) => {
      const response = await fastify.inject({ url, ...request, payloadAsStream: true })
      return { status: response.statusCode, headers: response.headers, stream: response.stream() }
    }
  },
  "Hono": async (t, app) => overHTTP1(await serve(t, createAdaptorServer({ fetch: honoApp(app).fetch }))),
  "Hono over HTTP/2": async (t, app) => {
    return overHTTP2(await serve(t, createAdaptorServer({ fetch: honoApp(app).fetch, createServer: http2.createServer })))
  },
  "Hono's request": async (t, app) => {
    const hono = honoApp(app, (api) => new Hono().route("/v1", api))
    return async (url, request) => {
      const { status, headers, body } = await hono.request(url, request)
      const stream = body ? Readable.fromWeb(body) : Readable.from([])
      return { status, headers: Object.fromEntries(headers), stream, leave: () => stream.destroy() }
    }
  },
}

const hello = () => ({ body: "hello" })

async function* twoParts(first, between, second) {
  yield Buffer.from(first)
  await between
  yield Buffer.from(second)
}

for (const [name, start] of Object.entries(transports)) {
  test(`${name}: a rule sees the whole path, and the handler its decision`, options, async (t) => {
    const [send, headers] = [await start(t, { respond: (_, decision) => ({ body: decision.rule }) }), newUser()]
    const first = await whole(send("/v1/two?a=1", { headers }))
    assert.deepEqual([first.status, first.remaining, first.text], [200, 1, "two"])
    assert.equal((await whole(send("/v1/two", { method: "HEAD", headers }))).remaining, 0)
    const denied = await whole(send("/v1/x/../two", { headers }))
    assert.deepEqual([denied.status, denied.headers["retry-after"] > 0], [429, true])
  })

  test(`${name}: the login names the user, and a forged header does not`, options, async (t) => {
    const [send, user] = [await start(t, { respond: hello, hasLogin: true }), randomUUID()]
    const remaining = async (headers) => (await whole(send("/v1/header", { headers }))).remaining
    assert.equal(await remaining({ "x-session": user }), 90)
    await remaining({ "x-user-id": user })
    assert.equal(await remaining({ "x-session": user, ...newUser() }), 80)
    assert.equal((await whole(send("/v1/header", { headers: { "x-session": "broken" } }))).status, 418)
  })

  for (const isLate of [false, true]) {
    test(`${name}: a rule reads a body that is parsed ${isLate ? "before" : "after"} it`, options, async (t) => {
      const send = await start(t, { respond: (body) => ({ body: `${body.email} ${body.padding.length}` }), isLate })
      const email = `${randomUUID()}@example.com`
      const post = (size) => {
        const body = JSON.stringify({ padding: "x".repeat(size), email })
        return whole(send("/v1/account", { method: "POST", headers: { "content-type": "application/json" }, body }))
      }
      const [small, large] = [await post(1), await post(90_000)]
      assert.deepEqual([small.text, small.remaining, large.text, large.remaining], [`${email} 1`, 1, `${email} 90000`, 0])
      assert.equal((await post(1)).status, 429)
    })
  }

  test(`${name}: the status of the response counts, also that of the error handler`, options, async (t) => {
    const responses = [() => ({ status: 401, body: "no" }), () => assert.fail("the handler's error"), hello, hello]
    const [send, headers] = [await start(t, { respond: () => responses.shift()() }), newUser()]
    const seen = []
    while (responses.length > 0) seen.push(await whole(send("/v1/guess", { headers })))
    assert.deepEqual(seen.map(({ status, remaining }) => [status, remaining]), [[401, 4], [418, 3], [200, 3], [200, 3]])
  })

  test(`${name}: a response is charged by a header and by its size`, options, async (t) => {
    const body = "x".repeat(700_000)
    const [send, headers] = [await start(t, { respond: () => ({ headers: { "X-Cost": "3" }, body }) }), newUser()]
    assert.equal((await whole(send("/v1/header", { headers }))).remaining, 97)
    assert.equal((await whole(send("/v1/size", { headers }))).text, body)
    assert.equal((await whole(send("/v1/size", { headers }))).remaining, 100_000 - 700 - 1)
  })

  test(`${name}: a stream holds its slot until it ends`, options, async (t) => {
    const go = signal()
    const [send, headers] = [await start(t, { respond: () => ({ body: twoParts("a", go, "b") }) }), newUser()]
    const running = await send("/v1/slot", { headers })
    assert.equal((await whole(send("/v1/slot", { headers }))).status, 429)
    go.resolve()
    assert.equal((await whole(running)).text, "ab")
    assert.equal((await whole(send("/v1/slot", { headers }))).status, 200)
  })

  test(`${name}: a stream that fails releases its slot`, options, async (t) => {
    const go = signal()
    const bodies = [twoParts("a", go.then(() => assert.fail("the stream's error")), "b")]
    const [send, headers] = [await start(t, { respond: () => ({ body: bodies.shift() ?? "hello" }) }), newUser()]
    const running = await send("/v1/slot", { headers })
    go.resolve()
    await whole(running).catch(() => {})
    await eventually("a free slot", async () => (await whole(send("/v1/slot", { headers }))).status === 200)
  })

  if (name === "Fastify's inject") continue // its client cannot leave

  test(`${name}: a client that leaves releases its slot, and pays for all tokens`, options, async (t) => {
    const go = signal()
    const usage = 'data: {"usage":{"prompt_tokens":10,"completion_tokens":2990}}\n\n'
    const bodies = [twoParts("a", signal(), "b"), twoParts("data: {}\n\n", go, usage)]
    const [send, headers] = [await start(t, { respond: () => ({ body: bodies.shift() ?? "hello" }) }), newUser()]
    for (const path of ["/v1/slot", "/v1/chat"]) {
      const { stream, leave } = await send(path, { headers })
      await once(stream.on("error", () => {}), "data")
      leave()
    }
    await eventually("a free slot", async () => (await whole(send("/v1/slot", { headers }))).status === 200)
    await sleep(100) // so that the server notices it first
    go.resolve()
    const request = { method: "GET", path: "/v1/chat", user: headers["x-user-id"] }
    await eventually("the charge", async () => (await limiter.check(request, { hits: 0 })).remaining === 7000)
  })
}

test("Fastify: a hook in the wrong place says so", options, async () => {
  await assert.rejects(Fastify().register(fastifyLimit(limiter)).ready(), /use addHook/)
  const app = Fastify().addHook("preParsing", fastifyLimit(limiter)).get("/", async () => "hello")
  assert.match((await app.inject("/")).body, /use addHook/)
})

test("Fastify: inject collects a response that has a ticket", options, async () => {
  const response = await (await fastifyApp({ respond: hello })).inject({ url: "/v1/guess", headers: newUser() })
  assert.deepEqual([response.body, response.headers["x-ratelimit-remaining"]], ["hello", "4"])
})

test("Fastify: a denied client that leaves during onSend does not reach the handler", options, async (t) => {
  const [sending, closed, headers] = [signal(), signal(), newUser()]
  let handled = 0
  const app = Fastify().addHook("onRequest", fastifyLimit(limiter)).get("/v1/two", async () => ++handled)
  app.addHook("onSend", async (request, reply) => {
    if (reply.statusCode !== 429) return
    sending.resolve()
    await once(reply.raw, "close")
    closed.resolve(sleep(50))
    await closed
  })
  const address = await serve(t, (await app.ready()).server)
  for (let i = 0; i < 2; i++) await whole(overHTTP1(address)("/v1/two", { headers }))
  const request = http.get(`http://${address}/v1/two`, { headers }).on("error", () => {})
  await sending
  request.destroy()
  await closed
  assert.equal(handled, 2)
})

test("Fastify: a rule reads a form with a file that was parsed before it, and the file has its size", options, async (t) => {
  const app = await Fastify().register(multipart, { attachFieldsToBody: "keyValues", limits: { fileSize: 5e6 } })
  app.addHook("preHandler", fastifyLimit(limiter)).post("/v1/*", async (request) => request.body.file.length)
  t.after(() => app.close())
  const [url, body] = [await app.listen({ host: "127.0.0.1", port: 0 }), new FormData()]
  body.set("email", `${randomUUID()}@example.com`)
  body.set("file", new Blob([Buffer.alloc(300_000)]), "photo.jpg")
  const remaining = async (path) => {
    const response = await fetch(url + path, { method: "POST", body })
    assert.equal(await response.text(), "300000")
    return Number(response.headers.get("x-ratelimit-remaining"))
  }
  assert.deepEqual([await remaining("/v1/account"), await remaining("/v1/upload")], [1, 1000 - 301])
  assert.equal((await limiter.check({ method: "POST", path: "/v1/account", email: body.get("email") })).remaining, 0)
})

test("Hono: a rule reads a form that was parsed before it", options, async () => {
  for (const parse of [(c) => c.req.formData(), (c) => c.req.parseBody()]) {
    const app = new Hono().use((c, next) => parse(c).then(next), honoLimit(limiter))
    app.post("/v1/account", async (c) => c.text((await c.req.formData()).get("email")))
    const [body, email] = [new FormData(), `${randomUUID()}@example.com`]
    body.set("email", email)
    const response = await app.request("/v1/account", { method: "POST", body })
    assert.equal(await response.text(), email)
    assert.equal((await limiter.check({ method: "POST", path: "/v1/account", email })).remaining, 0)
  }
})

test("Hono: a test that does not read the response keeps no slot", options, async () => {
  const [app, headers] = [new Hono().use(honoLimit(limiter)).get("/v1/slot", (c) => c.json({})), newUser()]
  for (const method of ["GET", "HEAD", "GET"]) assert.equal((await app.request("/v1/slot", { method, headers })).status, 200)
})
