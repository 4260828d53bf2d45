// An application with a limiter for each kind of options. As a program, it keeps them in Stint, and sends its URL.

import { once } from "node:events"
import { setImmediate as nextTurn } from "node:timers/promises"
import express from "express"
import { rateLimit } from "express-rate-limit"
import { slowDown } from "express-slow-down"
import { Client } from "stint-limiter"
import { StintStore } from "stint-limiter/express-rate-limit"

export const NODES = process.env.NODES.split(",")
export const WINDOW_MS = 3_600_000

export const LIMITERS = {
  plain: [rateLimit, { limit: 5 }],
  zero: [rateLimit, { limit: 0 }],
  endless: [rateLimit, { limit: Infinity }],
  thousands: [rateLimit, { limit: 2000 }],
  byPlan: [rateLimit, { limit: async (req) => Number(req.query.plan ?? 2), standardHeaders: "draft-6" }],
  failures: [rateLimit, { limit: 3, skipSuccessfulRequests: true, standardHeaders: "draft-7", statusCode: 403 }],
  successes: [rateLimit, { limit: 3, skipFailedRequests: true, standardHeaders: "draft-8", legacyHeaders: false }],
  custom: [rateLimit, {
    limit: 2, skipSuccessfulRequests: true, requestWasSuccessful: (req) => req.query.plan !== "3",
    skip: (req) => req.query.plan === "0", handler: (req, res) => res.status(418).json({ used: req.rateLimit.used }),
  }],
  slow: [slowDown, { delayAfter: 2, delayMs: (used) => used / 1000 }],
  slowByPlan: [slowDown, { delayAfter: (req) => Number(req.query.plan ?? 2), delayMs: (used) => used / 1000 }],
}

/**
 * Serves /NODE/LIMITER/ACTION?key=KEY, and returns the server and its URL.
 * @param newStores returns a limiter's store for each node
 */
export async function serve(newStores) {
  const app = express().set("env", "test")
  const decrements = []
  for (const [name, [middleware, options]] of Object.entries(LIMITERS)) {
    for (const [node, store] of newStores(name).entries()) {
      const decrement = store.decrement.bind(store)
      store.decrement = (key) => decrements[decrements.push(decrement(key)) - 1]
      const keyGenerator = (req) => req.query.key
      const limiter = middleware({ ...options, windowMs: WINDOW_MS, store, keyGenerator, validate: false })
      const on = (action, ...handlers) => app.get(`/${node}/${name}/${action}`, ...handlers)
      on("request", limiter, (req, res) => {
        const { limit, used, remaining, delay } = req.rateLimit ?? req.slowDown ?? {}
        res.status(Number(req.query.status ?? 200)).json({ limit, used, remaining, delay })
      })
      on("get", async (req, res) => res.json((await limiter.getKey(req.query.key))?.totalHits ?? 0))
      on("reset", async (req, res) => res.json(await limiter.resetKey(req.query.key)))
      on("decrement", async (req, res) => res.json(await store.decrement(req.query.key)))
      on("burst", async (req, res) => {
        const counts = await Promise.all(Array.from({ length: Number(req.query.hits) }, () => store.increment(req.query.key)))
        res.json(counts.map(({ totalHits }) => totalHits))
      })
    }
  }
  // The library decrements after it has responded.
  app.get("/idle", async (req, res) => res.json((await nextTurn().then(() => Promise.all(decrements.splice(0)))).length))
  const server = app.listen(0, "127.0.0.1")
  await once(server, "listening")
  return { server, url: `http://127.0.0.1:${server.address().port}` }
}

export function stintStores(prefix) {
  const clients = NODES.map((node) => new Client([node], { timeout: 30_000 }))
  return (name) => clients.map((client) => new StintStore(client, { prefix: prefix + name }))
}

if (process.argv[2] === "--prefix") {
  process.on("disconnect", () => process.exit())
  process.send((await serve(stintStores(process.argv[3]))).url)
}
