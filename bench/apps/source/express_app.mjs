import { Readable, pipeline } from "node:stream"
import express from "express"
import { rateLimit } from "stint-limiter/express"
import { limiter, plan, port, stats } from "./api.mjs"

const app = express().set("env", "test").set("etag", false)
if (limiter) app.use(rateLimit(limiter))

app.get("/stats", (req, res) => res.json(stats()))

app.use(express.raw({ type: () => true, limit: "50mb" }), async (req, res) => {
  const { status, headers, text, stream } = await plan(req.url, (name) => req.get(name), req.body)
  res.status(status).set(headers)
  if (stream) pipeline(Readable.from(stream), res, () => {})
  else res.send(text)
})

app.listen(port, "127.0.0.1", 2048)
