import { Readable } from "node:stream"
import { createAdaptorServer } from "@hono/node-server"
import { Hono } from "hono"
import { rateLimit } from "stint-limiter/hono"
import { limiter, plan, port, stats } from "./api.mjs"

const app = new Hono()
if (limiter) app.use(rateLimit(limiter))

app.get("/stats", (c) => c.json(stats()))

app.all("*", async (c) => {
  const body = c.req.method === "POST" ? Buffer.from(await c.req.arrayBuffer()) : undefined
  const { status, headers, text, stream } = await plan(c.req.url, (name) => c.req.header(name), body)
  return c.body(stream ? Readable.toWeb(Readable.from(stream)) : text, status, headers)
})

createAdaptorServer({ fetch: app.fetch }).listen(port, "127.0.0.1", 2048)
