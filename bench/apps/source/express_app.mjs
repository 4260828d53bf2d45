// Package apps describes the API.

import { existsSync } from "node:fs"
import { Readable, pipeline } from "node:stream"
import { setTimeout as sleep } from "node:timers/promises"
import { gzipSync } from "node:zlib"
import express from "express"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"

const nodes = process.env.NODES.split(",").filter(Boolean)
const limiter = nodes.length > 0 ? new Client(nodes, { timeout: 1000 * Number(process.env.TIMEOUT) }) : undefined
const app = express().set("env", "test").set("etag", false)
if (limiter) app.use(rateLimit(limiter))

app.get("/stats", (req, res) => {
  const { checks, failedOpen, failedClosed } = limiter?.stats() ?? {}
  res.json({ checks, failed_open: failedOpen, failed_closed: failedClosed })
})

app.use(express.raw({ type: () => true, limit: "50mb" }), (req, res) => {
  const query = new URL(req.url, "http://localhost").searchParams
  if (query.has("fail")) throw new Error("the request asked for a failure")
  const parts = query.has("part") ? query.getAll("part") : ["hello"]
  parts[0] = parts[0].repeat(Number(query.get("repeat") ?? 1))
  res.status(Number(query.get("status") ?? 200)).type("json")
  res.set("X-Received", String(req.body?.length > 0 ? crc32(req.body) : 0))
  res.set("X-Seen", `${req.get("Accept-Encoding") ?? "-"} ${req.get("Stint-Would-Deny") ?? "-"}`)
  if (query.has("cost")) res.set("X-Cost", query.get("cost"))
  if (query.has("slow")) whenExists(query.get("until")).then(() => res.send(parts[0]))
  else if (parts.length === 1) res.send(parts[0])
  else pipeline(Readable.from(stream(parts, query.get("until"))), res, () => {})
})

async function whenExists(file) {
  while (!existsSync(file)) await sleep(10)
}

async function* stream(parts, until) {
  yield* parts.slice(0, -1)
  while (until && !existsSync(until)) yield await sleep(10, " ")
  yield parts.at(-1)
}

/** Node.js 18 has this checksum only in the trailer of gzip. */
function crc32(bytes) {
  const packed = gzipSync(bytes, { level: 0 })
  return packed.readUInt32LE(packed.length - 8)
}

app.listen(Number(process.argv[2]), "127.0.0.1", 2048)
