// A limit in code with its own denial, its own counting, and terms from the request, in each framework.

import assert from "node:assert/strict"
import { execFileSync } from "node:child_process"
import { randomUUID } from "node:crypto"
import { once } from "node:events"
import { writeFileSync } from "node:fs"
import http from "node:http"
import { createRequire } from "node:module"
import net from "node:net"
import { describe, test } from "node:test"
import { createAdaptorServer } from "@hono/node-server"
import { buildSync } from "esbuild"
import express from "express"
import Fastify from "fastify"
import { Hono } from "hono"
import { Client } from "stint-limiter"
import { rateLimit as forExpress } from "stint-limiter/express"
import { rateLimit as forFastify } from "stint-limiter/fastify"
import { rateLimit as forHono } from "stint-limiter/hono"
import { rateLimit as forWebSocket } from "stint-limiter/websocket"
import { NODE, PATIENCE, listen, refusingNode } from "./support.mjs"

const queryOf = (request, name) => (request.query ? request.query[name] : request.req.query(name))
const crash = () => assert.fail("the handler has a bug")
const statusFor = (request) => (queryOf(request, "crash") ? crash() : Number(queryOf(request, "status") ?? 200))
const fetcher = (address) => (url) => fetch(`http://${address}${url}`)
const honoApp = (client, options) => new Hono().get("/", forHono(client, options), (c) => c.text("", statusFor(c)))

// Each application responds to /?status=401 with that status.
const onExpress = {
  onDenied: (req, res, decision) => res.send(`over ${decision.by}`),
  async serve(client, options) {
    const app = express().get("/", forExpress(client, options), (req, res) => res.sendStatus(statusFor(req)))
    return fetcher(await listen(http.createServer(app)))
  },
}
const onHono = { onDenied: (c, decision) => c.text(`over ${decision.by}`) }
const setups = {
  "Express": onExpress,
  "Express with a key_prefix": { ...onExpress, url: `stint://${NODE}?key_prefix=shop` },
  "Express in memory": { ...onExpress, url: "memory://" },
  "Express in an outage": { ...onExpress, url: `stint://${await refusingNode()}?key_prefix=shop`, isOutage: true },
  "Fastify": {
    onDenied: (request, reply, decision) => `over ${decision.by}`,
    async serve(client, options) {
      const app = Fastify()
      app.get("/", { onRequest: forFastify(client, options) }, (request, reply) => reply.code(statusFor(request)).send())
      await app.ready()
      return fetcher(await listen(app.server))
    },
  },
  "Hono": { ...onHono, serve: async (...args) => fetcher(await listen(createAdaptorServer(honoApp(...args)))) },
  "Hono without a server": { ...onHono, serve: async (...args) => honoApp(...args).request },
}

for (const [title, { serve, onDenied, url = NODE, isOutage = false }] of Object.entries(setups)) {
  describe(title, () => {
    const client = new Client(url, { timeout: PATIENCE })
    const start = async (options) => {
      const name = randomUUID()
      const get = await serve(client, { limits: "2/1h", name, ...options })
      const statuses = async (queries) => Array.fromAsync(queries.split(" "), async (query) => (await get(`/${query}`)).status)
      return { name, get, statuses }
    }
    const expect = async (options, queries, want) => assert.deepEqual(await (await start(options)).statuses(queries), want)
    const countIf = (status) => status === 401

    test("only failures count", () => expect({ countIf }, "? ? ?status=401 ? ?status=401 ?", [200, 200, 401, 200, 401, 429]))
    test("a refund has the cost", () => expect({ countIf, cost: 2 }, "? ? ?status=401 ?", [200, 200, 401, 429]))
    test("a condition without a result frees nothing", () => expect({ countIf() {}, resetIf: () => 1 }, "? ? ?", [200, 200, 429]))

    test("an exception is a 500", (t) => {
      t.mock.method(console, "error", () => {})
      return expect({ countIf: (status) => status < 500 }, "?crash=1 ?crash=1 ?crash=1 ? ? ?", [500, 500, 500, 200, 200, 429])
    })

    test("a success resets", () => {
      return expect({ resetIf: (status) => status === 200 }, "?status=401 ? ?status=401 ?status=401 ?", [401, 200, 401, 401, 429])
    })

    test("a cost is at least 1", () => {
      return expect({ cost: (request) => queryOf(request, "n") }, "?n=2.1 ?n=Infinity ?n=-5 ?n=x ?n=0", [429, 429, 200, 200, 429])
    })

    test("a plan has its limits", () => {
      const limitsFor = async (request) => queryOf(request, "plan")
      return expect({ limitsFor }, "? ? ? ?plan=3/1h ?plan=3/1h", [200, 200, 429, 200, 429])
    })

    test("the application answers a denial", async () => {
      const { get, statuses } = await start({ onDenied })
      await statuses("? ?")
      const got = await get("/")
      assert.deepEqual([got.status, await got.text(), got.headers.get("X-RateLimit-Remaining")], [429, "over 2/1h", "0"])
      assert.ok(Number(got.headers.get("Retry-After")) > 0)
      assert.doesNotMatch(got.headers.get("Content-Type"), /problem/)
    })

    test("resetCaller", async () => {
      const { name, statuses } = await start({ key: (request) => queryOf(request, "user") ?? queryOf(request, "api_key") })
      for (const [caller, query] of [["ann", "?user=ann"], ["sk_live_0123456789", "?api_key=sk_live_0123456789"]]) {
        await statuses(`${query} ?user=bob ${query} ?user=bob`)
        assert.equal(await client.resetCaller(name, "2/1h", caller), !isOutage)
        assert.deepEqual(await statuses(`${query} ?user=bob`), [200, 429])
      }
    })
  })
}

for (const title of ["Express", "Fastify"]) {
  test(`${title} sends the default denial if onDenied does not respond`, async () => {
    let unanswered
    const onDenied = async (request, response) => (unanswered = response.status(429))
    const get = await setups[title].serve(new Client("memory://"), { limits: "1/1h", name: "silent", onDenied })
    await get("/")
    const got = await get("/")
    assert.deepEqual([got.status, (await got.json()).status], [429, 429])
    assert.doesNotThrow(() => unanswered.send("too late"))
    const res = unanswered.raw ?? unanswered
    assert.doesNotThrow(() => res.appendHeader("Vary", "Accept").setHeaders(new Map()))
  })

  test(`in ${title}, onDenied may respond from a callback`, async () => {
    const onDenied = (request, response) => void setImmediate(() => response.send("later"))
    const get = await setups[title].serve(new Client("memory://"), { limits: "1/1h", name: "later", onDenied })
    await get("/")
    assert.equal(await (await get("/")).text(), "later")
  })
}

test("a late response does not throw if the client has left during the default denial", async () => {
  const { promise: closed, resolve } = Promise.withResolvers()
  const onDenied = (req, res) => {
    res.once("close", () => resolve(res))
    res.end = () => res.writeHead(429).destroy()
  }
  const get = await onExpress.serve(new Client("memory://"), { limits: "1/1h", name: "left", onDenied })
  await get("/")
  await assert.rejects(get("/"))
  const res = await closed
  assert.doesNotThrow(() => res.send("too late"))
})

test("an exception that Hono passes on is a 500", async () => {
  const app = honoApp(new Client("memory://"), { limits: "1/1h", countIf: (status) => status !== 500 }).onError(crash)
  await assert.rejects(app.request("/?crash=1"))
  assert.equal((await app.request("/")).status, 200)
})

test("an exception that an outer handler may turn into a 401 frees no guess", async () => {
  const countIf = (status) => status === 401
  for (const [options, status, counts] of [
    [{ countIf }, undefined, true],
    [{ resetIf: (status) => status !== 401 }, undefined, true],
    [{ countIf }, 403, false],
    [{ countIf: (status) => status < 500 }, 403, true],
  ]) {
    const app = honoApp(new Client("memory://"), { limits: "1/1h", ...options }).onError((error) => {
      throw Object.assign(error, { status })
    })
    await assert.rejects(app.request("/?crash=1"))
    assert.equal((await app.request("/")).status, counts ? 429 : 200, `${Object.values(options)} with the status ${status}`)
  }
})

test("guesses in parallel cannot exceed the limit", async () => {
  const { promise: released, resolve: release } = Promise.withResolvers()
  let waiting = 20
  const arrive = () => --waiting === 0 && release()
  const onDenied = (req, res) => res.end(void arrive())
  const options = { limits: "5/1h", name: randomUUID(), countIf: (status) => status === 401, onDenied }
  const app = express().use(forExpress(new Client(NODE, { timeout: PATIENCE }), options), async (req, res) => {
    arrive()
    await released
    res.sendStatus(401)
  })
  const get = fetcher(await listen(http.createServer(app)))
  const responses = await Promise.all(Array.from({ length: 20 }, () => get("/")))
  assert.equal(responses.filter(({ status }) => status === 401).length, 5)
})

test("a WebSocket handshake has the options too", async () => {
  const onDenied = (req, socket) => socket.end("HTTP/1.1 418 Slow down\r\nConnection: close\r\n\r\n")
  const admit = forWebSocket(new Client("memory://"), { limits: "1/1h", countIf: (status) => status === 401, onDenied })
  const address = await listen(http.createServer().on("upgrade", async (req, socket) => {
    if (await admit(req, socket)) socket.end(`HTTP/1.1 ${req.url.slice(1)} Any\r\nConnection: close\r\n\r\n`)
  }))
  const shake = async (status) => {
    const request = http.get(`http://${address}/${status}`, { headers: { Connection: "Upgrade", Upgrade: "websocket" } })
    return (await once(request, "response"))[0].resume().statusCode
  }
  assert.deepEqual(await Array.fromAsync([404, 401, 404], shake), [404, 401, 418])
})

test("a call that would set no limit fails with the right spelling", () => {
  const mistakes = [
    [{ windowMs: 15 * 60_000, limit: 100 }, 'write { limits: "100/15m" }'],
    [{ timeWindow: 1000, max: 3, keyGenerator() {} }, 'write { limits: "3/1s", key }'],
    ["5/1m", 'rateLimit(client, { limits: "5/1m" })'],
    [{ limit: "5/1m" }, 'write { limits: "5/1m" }'],
    [{ limits: "5/1m", skipSuccessfulRequests: true }, "countIf: (status) => status >= 400"],
    [{ limits: () => "5/1m" }, "limitsFor"],
    [{ limits: "5/1m", cost: 0 }, "above 0"],
    [{ limits: "5/1m", countIf: (res) => res.statusCode >= 400 }, "It gets the status"],
    [{ countIf() {} }, "it takes limits"],
    [{ limits: "5/day" }, 'write "5/1d"'],
  ]
  for (const [options, hint] of mistakes) {
    const hasHint = (error) => error instanceof TypeError && error.message.includes(hint)
    assert.throws(() => forExpress(new Client(NODE), options), hasHint)
  }
})

test("close ends the connections", async () => {
  const open = new Set()
  const relay = net.createServer((socket) => {
    open.add(once(socket, "close"))
    socket.pipe(net.connect(NODE.split(":")[1], "127.0.0.1").unref()).pipe(socket)
  })
  const client = new Client(await listen(relay), { timeout: PATIENCE })
  const alive = setInterval(() => {}, 1000)
  await client.allow(randomUUID(), "5/1m")
  await client.close()
  assert.equal((await client.allow(randomUUID(), "5/1m")).error, "")
  await Promise.all(open)
  clearInterval(alive)
  assert.equal(open.size, 2)
})

test("processes from one snapshot share no ID, and loading draws nothing", () => {
  const id = createRequire(import.meta.url).resolve("stint-limiter").replace(/stint\.cjs$/, "core/id.cjs")
  const contents = `const { newID } = require(${JSON.stringify(id)})
    newID()
    require("node:v8").startupSnapshot.setDeserializeMainFunction(() => console.log(newID()))`
  buildSync({ stdin: { contents, resolveDir: "." }, bundle: true, platform: "node", outfile: "snapshot.cjs" })
  const run = (...args) => String(execFileSync(process.execPath, args))
  run("--snapshot-blob", "snapshot.blob", "--build-snapshot", "snapshot.cjs")
  assert.notEqual(run("--snapshot-blob", "snapshot.blob"), run("--snapshot-blob", "snapshot.blob"))

  writeFileSync("draws.cjs", `const crypto = require("node:crypto")
    crypto.randomBytes = crypto.randomUUID = () => { throw new Error("drawn at the start") }
    require("stint-limiter/hono").rateLimit(new (require("stint-limiter").Client)("127.0.0.1:7070"))`)
  run("draws.cjs")
})
