import express from "express"
import { rateLimit } from "express-rate-limit"
import { RedisStore } from "rate-limit-redis"
import { createClient } from "redis"
import { StintStore } from "stint-limiter/express-rate-limit"
import { limiter, port } from "./api.mjs"

async function newStore() {
  if (limiter) return new StintStore(limiter, { prefix: "express" })
  if (!process.env.REDIS) return undefined
  const redis = await createClient({ url: `redis://${process.env.REDIS}` }).connect()
  return new RedisStore({ sendCommand: (...args) => redis.sendCommand(args) })
}

const app = express().set("env", "test").set("etag", false)
app.get("/stats", (req, res) => {
  const { user, system } = process.cpuUsage()
  res.json({ cpu_seconds: (user + system) / 1e6 })
})

const store = await newStore()
if (store) app.use(rateLimit({ windowMs: 3_600_000, limit: 1_000_000, keyGenerator: (req) => req.get("X-User-Id"), store }))
app.use((req, res) => res.send("hello"))

app.listen(port, "127.0.0.1", 2048)
