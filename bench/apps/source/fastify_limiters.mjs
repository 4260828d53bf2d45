import usualLimiter from "@fastify/rate-limit"
import Fastify from "fastify"
import Redis from "ioredis"
import { rateLimit } from "stint-limiter/fastify"
import { limiter, port } from "./api.mjs"
import { COUNT, LIMITER, REDIS, WINDOW_MS, cpuTime, options, userOf } from "./limiters.mjs"

const app = Fastify()
app.get("/stats", async () => cpuTime())
if (LIMITER === "redis") {
  await app.register(usualLimiter, { max: COUNT, timeWindow: WINDOW_MS, keyGenerator: userOf, redis: new Redis(REDIS) })
}
app.get("/plain", options ? { onRequest: rateLimit(limiter, options) } : {}, async () => "hello")

await app.listen({ port, host: "127.0.0.1", backlog: 2048 })
