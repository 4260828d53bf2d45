// What the JavaScript applications share. Package apps describes the API.

import { existsSync, writeFileSync } from "node:fs"
import { setTimeout as sleep } from "node:timers/promises"
import { crc32 } from "node:zlib"
import { Client } from "stint-limiter"

const nodes = process.env.NODES.split(",").filter(Boolean)
export const limiter = nodes.length > 0 ? new Client(nodes, { timeout: 1000 * Number(process.env.TIMEOUT) }) : undefined
export const port = Number(process.argv[2])

export function stats() {
  const { checks, failedOpen, failedClosed } = limiter?.stats() ?? {}
  return { checks, failed_open: failedOpen, failed_closed: failedClosed }
}

/** Returns the response that a request asks for. It has either a text or a stream. */
export async function plan(url, header, body) {
  const query = new URL(url, "http://localhost").searchParams
  if (query.has("mark")) writeFileSync(query.get("mark"), "")
  const parts = query.has("part") ? query.getAll("part") : ["hello"]
  parts[0] = parts[0].repeat(Number(query.get("repeat") ?? 1))
  const headers = {
    "Content-Type": "application/json",
    "X-Received": String(body?.length > 0 ? crc32(body) : 0),
    "X-Seen": `${header("accept-encoding") ?? "-"} ${header("stint-would-deny") ?? "-"}`,
    ...(query.has("cost") && { "X-Cost": query.get("cost") }),
    ...(query.has("to") && { Location: `${query.get("to")}?${query}#${query}` }),
  }
  while (query.has("slow") && !existsSync(query.get("until"))) await sleep(10)
  if (query.has("fail")) throw new Error("the request asked for a failure")
  const content = parts.length > 1 ? { stream: stream(parts, query.get("until"), query.has("drop")) } : { text: parts[0] }
  return { status: Number(query.get("status") ?? 200), headers, ...content }
}

async function* stream(parts, until, drops) {
  for (const part of parts.slice(0, -1)) yield Buffer.from(part)
  while (until && !existsSync(until)) yield await sleep(10, Buffer.from(" "))
  if (drops) throw new Error("the request asked for a broken stream")
  yield Buffer.from(parts.at(-1))
}
