import express from "express"
import { rateLimit as usualLimiter } from "express-rate-limit"
import { RedisStore } from "rate-limit-redis"
import { createClient } from "redis"
import { rateLimit } from "stint-limiter/express"
import { StintStore } from "stint-limiter/express-rate-limit"
import { limiter, port } from "./api.mjs"
import { COUNT, LIMITER, REDIS, WINDOW_MS, cpuTime, options, userOf } from "./limiters.mjs"

async function newStore() {
  if (LIMITER === "store") return new StintStore(limiter, { prefix: "express" })
  const redis = await createClient({ url: `redis://${REDIS}` }).connect()
  return new RedisStore({ sendCommand: (...args) => redis.sendCommand(args) })
}

const app = express().set("env", "test").set("etag", false)
app.get("/stats", (req, res) => res.json(cpuTime()))
if (options) app.use(rateLimit(limiter, options))
else if (LIMITER) app.use(usualLimiter({ windowMs: WINDOW_MS, limit: COUNT, keyGenerator: userOf, store: await newStore() }))
app.get("/plain", (req, res) => res.send("hello"))

app.listen(port, "127.0.0.1", 2048)
