// WebSocket handshakes with the helper, with @fastify/websocket and with Hono, against a real node.

import assert from "node:assert/strict"
import { randomUUID } from "node:crypto"
import { once } from "node:events"
import http from "node:http"
import net from "node:net"
import { test } from "node:test"
import { setTimeout as sleep } from "node:timers/promises"
import fastifyWebsocket from "@fastify/websocket"
import { createAdaptorServer, upgradeWebSocket } from "@hono/node-server"
import Fastify from "fastify"
import { Hono } from "hono"
import { rateLimit as fastifyLimit } from "stint-limiter/fastify"
import { rateLimit as honoLimit } from "stint-limiter/hono"
import { rateLimit } from "stint-limiter/websocket"
import { WebSocket, WebSocketServer } from "ws"
import { eventually, limiter, newUser, options, serve, signal, whole } from "./setup.mjs"

const echo = (socket) => socket.on("message", (data) => socket.send(data))

function withHelper(attributes) {
  const [sockets, admit] = [new WebSocketServer({ noServer: true }), rateLimit(limiter, { attributes })]
  return http.createServer().on("upgrade", async (req, socket, head) => {
    if (!(await admit(req, socket))) return
    if (req.url.endsWith("?refuse")) socket.end("HTTP/1.1 401 Unauthorized\r\nContent-Length: 0\r\n\r\n")
    else sockets.handleUpgrade(req, socket, head, echo)
  })
}

async function withFastify(attributes, isHookFirst) {
  const [app, limit] = [Fastify(), fastifyLimit(limiter, { attributes })]
  if (isHookFirst) app.addHook("onRequest", limit)
  await app.register(fastifyWebsocket)
  if (!isHookFirst) app.addHook("preHandler", limit)
  return app.get("/v1/*", { websocket: true }, echo).ready()
}

const servers = {
  "the helper": withHelper,
  "Fastify": async (attributes) => (await withFastify(attributes, false)).server,
  "Fastify with the hook first": async (attributes) => (await withFastify(attributes, true)).server,
  "Hono": (attributes) => {
    const app = new Hono().use(honoLimit(limiter, { attributes }))
    app.get("/v1/*", upgradeWebSocket(() => ({ onMessage: (event, socket) => socket.send(event.data) })))
    return createAdaptorServer({ fetch: app.fetch, websocket: { server: new WebSocketServer({ noServer: true }) } })
  },
}

/** Returns the response to a handshake, with its `socket` if that has opened. */
function connect(address, path, headers) {
  return new Promise((resolve, reject) => {
    const socket = new WebSocket(`ws://${address}${path}`, { headers }).on("error", reject)
    socket.on("upgrade", ({ headers }) => socket.on("open", () => resolve({ status: 101, headers, socket })))
    socket.on("unexpected-response", (_, stream) => {
      resolve(whole({ status: stream.statusCode, headers: stream.headers, stream }))
    })
  })
}

function rawHandshake(address, path, user, key = "dGhlIHNhbXBsZSBub25jZQ==") {
  const socket = net.connect(Number(address.split(":")[1]), "127.0.0.1").on("error", () => {})
  socket.write(`GET ${path} HTTP/1.1\r\nHost: a\r\nX-User-Id: ${user["x-user-id"]}\r\nConnection: Upgrade\r\n` +
    `Upgrade: websocket\r\nSec-WebSocket-Version: 13\r\nSec-WebSocket-Key: ${key}\r\n\r\n`)
  return socket
}

const opens = (...args) => eventually("a free slot", async () => (await connect(...args)).status === 101)
const connections = (server) => new Promise((resolve) => server.getConnections((_, count) => resolve(count)))

test("a slot is renewed beyond its max", { ...options, concurrency: true }, (t) => {
  return Promise.all(Object.entries(servers).map(([name, create]) => t.test(name, async (t) => {
    const [address, user] = [await serve(t, await create()), newUser()]
    await connect(address, "/v1/slot", user)
    await sleep(5500)
    assert.equal((await connect(address, "/v1/slot", user)).status, 429)
  })))
})

for (const [name, create] of Object.entries(servers)) {
  test(`${name}: a handshake gets the policy's headers, or its denial`, options, async (t) => {
    const [server, user] = [await create(), newUser()]
    const address = await serve(t, server)
    for (const remaining of ["1", "0"]) {
      const { headers, socket } = await connect(address, "/v1/two", user)
      socket.send("hello")
      assert.deepEqual([headers["x-ratelimit-remaining"], String((await once(socket, "message"))[0])], [remaining, "hello"])
      socket.close()
    }
    const denied = await connect(address, "/v1/two", user)
    assert.deepEqual([denied.status, denied.headers["retry-after"] > 0], [429, true])
    if (name !== "Hono") assert.match(denied.text, /429/) // @hono/node-server sends no body
    await once(rawHandshake(address, "/v1/two", user).resume(), "end") // the server closes the connection
  })

  test(`${name}: a slot is held until the socket closes`, options, async (t) => {
    const [address, user] = [await serve(t, await create()), newUser()]
    const { socket } = await connect(address, "/v1/slot", user)
    assert.equal((await connect(address, "/v1/slot", user)).status, 429)
    socket.terminate()
    await opens(address, "/v1/slot", user)
  })

  test(`${name}: a handshake that fails keeps no slot`, options, async (t) => {
    const [address, user] = [await serve(t, await create()), newUser()]
    assert.match(String(await once(rawHandshake(address, "/v1/slot", user, "invalid"), "data")), /^HTTP\/1.1 400/)
    await opens(address, "/v1/slot", user)
  })

  for (const leave of ["end", "resetAndDestroy"]) {
    test(`${name}: a client that leaves the queue with ${leave} keeps nothing`, options, async (t) => {
      let asked = signal()
      const [server, user] = [await create(() => asked.resolve() ?? { user: user["x-user-id"] }), newUser()]
      const address = await serve(t, server)
      const { socket } = await connect(address, "/v1/queue", user)
      asked = signal()
      const waiting = rawHandshake(address, "/v1/queue", user)
      await asked
      await sleep(200) // so that it is queued
      waiting[leave]()
      await eventually("the end of its connection", async () => (await connections(server)) === 1)
      const next = connect(address, "/v1/queue", user)
      socket.close()
      assert.equal((await next).status, 101)
    })
  }

  test(`${name}: an error in attributes refuses the handshake`, options, async (t) => {
    const address = await serve(t, await create(() => Promise.reject(new Error("no database"))))
    assert.equal((await connect(address, "/v1/two", newUser())).status, 500)
  })
}

test("the helper: the status of the handshake counts", options, async (t) => {
  const user = randomUUID()
  const address = await serve(t, withHelper(() => ({ user })))
  const remaining = async () => (await limiter.check({ method: "GET", path: "/v1/guess", user }, { hits: 0 })).remaining
  assert.equal((await connect(address, "/v1/guess?refuse")).status, 401)
  assert.equal((await connect(address, "/v1/guess")).headers["x-ratelimit-remaining"], "3")
  await eventually("the refund of the open socket", async () => (await remaining()) === 4)
})

test("Fastify's injectWS is limited too", options, async () => {
  const [app, headers] = [await withFastify(undefined, true), newUser()]
  const socket = await app.injectWS("/v1/slot", { headers })
  await assert.rejects(app.injectWS("/v1/slot", { headers }), /429/)
  socket.terminate()
  await eventually("a free slot", () => app.injectWS("/v1/slot", { headers }).then((next) => !next.terminate(), () => false))
})

test("Hono: a handshake with another method counts for the route that it reaches", options, async (t) => {
  const address = await serve(t, servers.Hono())
  const request = http.request(`http://${address}/v1/guess`, {
    method: "POST", headers: { ...newUser(), Connection: "Upgrade", Upgrade: "websocket" },
  })
  assert.equal((await once(request.end(), "response"))[0].headers["x-ratelimit-remaining"], "4")
})
