// The Go test starts a node with policy.yaml.

import assert from "node:assert/strict"
import { randomUUID } from "node:crypto"
import { once } from "node:events"
import http from "node:http"
import http2 from "node:http2"
import { setTimeout as sleep } from "node:timers/promises"
import { Client } from "stint-limiter"
import { NODE, PATIENCE } from "./support.mjs"

export const limiter = new Client([NODE], { timeout: PATIENCE })
export const options = { timeout: 2 * PATIENCE } // a test that hangs fails by its name
export const newUser = () => ({ "x-user-id": randomUUID() })

/** Returns a promise with its `resolve` function. */
export function signal() {
  let resolve
  return Object.assign(new Promise((r) => (resolve = r)), { resolve })
}

export async function eventually(what, condition) {
  for (const end = performance.now() + PATIENCE; !(await condition()); await sleep(20)) {
    assert.ok(performance.now() < end, `never came: ${what}`)
  }
}

/** Starts a server for the time of a test, and returns its address. */
export async function serve(t, server) {
  const sockets = []
  server.on("connection", (socket) => sockets.push(socket))
  await once(server.listen(0, "127.0.0.1"), "listening")
  t.after(() => {
    server.close()
    for (const socket of sockets) socket.destroy()
  })
  return `127.0.0.1:${server.address().port}`
}

/**
 * Each transport returns a function that sends a request. That returns `{ status, headers, stream, leave }` once the
 * response has started.
 */
export function overHTTP1(address) {
  return async (path, { method = "GET", headers, body } = {}) => {
    const request = http.request(`http://${address}`, { path, method, headers, agent: false }).end(body)
    const [response] = await once(request, "response")
    return { status: response.statusCode, headers: response.headers, stream: response, leave: () => request.destroy() }
  }
}

export function overHTTP2(address) {
  const session = http2.connect(`http://${address}`).on("error", () => {})
  return async (path, { method = "GET", headers, body } = {}) => {
    const stream = session.request({ ":path": path, ":method": method, ...headers })
    if (method === "POST") stream.end(body)
    const [head] = await once(stream, "response")
    return { status: head[":status"], headers: head, stream, leave: () => stream.close(http2.constants.NGHTTP2_CANCEL) }
  }
}

/** Waits for the whole response, and adds its `text` and its `remaining` hits. */
export async function whole(started) {
  const response = await started
  const parts = []
  for await (const part of response.stream) parts.push(part)
  return { ...response, text: Buffer.concat(parts).toString(), remaining: Number(response.headers["x-ratelimit-remaining"]) }
}
