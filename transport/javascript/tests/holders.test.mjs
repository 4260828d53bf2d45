// Which node gets a request of policy middleware.

import assert from "node:assert/strict"
import { EventEmitter, once } from "node:events"
import http from "node:http"
import { json } from "node:stream/consumers"
import { test } from "node:test"
import express from "express"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"
import { PATIENCE, listen } from "./support.mjs"

const NAMES = ["a", "b", "c"]

/**
 * Starts three nodes and an application, whose client then knows the nodes' names. A node names the holder that a request
 * has in X-Holder, and otherwise says nothing about it.
 * @param {string[]} fingerprint
 * @param {import("stint-limiter").ClientOptions} options
 */
async function startApplication(fingerprint, options = {}) {
  const state = { hanging: "", failing: "", isOld: false }
  const peeks = new EventEmitter()
  const addresses = await Promise.all(NAMES.map((name) => listen(http.createServer(async (req, res) => {
    const { requests: [request] = [] } = /** @type {any} */ (await json(req))
    if (name === state.failing) return res.destroy()
    res.setHeader("Content-Type", "application/json")
    if (!request) return res.end(JSON.stringify({ decisions: [{ allowed: true }], node: name }))
    if (request.peek) peeks.emit(request.headers["x-api-key"])
    else if (name === state.hanging) await once(peeks, request.headers["x-api-key"])
    const callers = request.headers["(callers)"] && { ipv6_prefix: 64, proxy_headers: ["x-forwarded-for"], fingerprint }
    const hints = !state.isOld && req.headers["stint-holders"] && { node: name, holders: [request.headers["x-holder"] ?? null] }
    res.end(JSON.stringify({ verdicts: [{ allowed: true, headers: { "X-Node": name }, callers }], ...hints }))
  }))))
  const client = new Client(addresses, { timeout: PATIENCE, ...options })
  const limit = rateLimit(client, { attributes: (req) => ({ user: req.get("x-user") }) })
  const url = `http://${await listen(http.createServer(express().use(limit, (_, res) => res.end())))}`
  const receiverOf = async (/** @type {Record<string, string>} */ headers, path = "/") => {
    return (await fetch(url + path, { headers })).headers.get("x-node")
  }
  const own = await receiverOf({})
  const [other, third] = NAMES.filter((name) => name !== own)
  const deadline = Date.now() + PATIENCE
  for (const name of [other, third]) {
    while ((await receiverOf({ "x-holder": name })) !== name) assert.ok(Date.now() < deadline, `no request has reached ${name}`)
  }
  await receiverOf({ "x-holder": "" })
  return { state, receiverOf, own, other, third }
}

/** @typedef {{ headers?: Record<string, string>, path?: string }} Sent */

/** @type {Record<string, (caller: string, noise: string) => Sent>} A request of a caller, for each part of a fingerprint. */
const REQUESTS = {
  "address": (caller, noise) => ({ headers: { "x-forwarded-for": `10.0.0.${caller}`, "x-api-key": noise } }),
  "header:x-api-key": (caller, noise) => ({ headers: { "x-api-key": caller, "x-forwarded-for": `10.0.0.${noise}` } }),
  "header:absent": (caller, noise) => ({ headers: { "x-forwarded-for": `10.0.0.${caller}` }, path: `/${noise}` }),
  "attribute:user": (caller, noise) => ({ headers: { "x-user": caller, "x-forwarded-for": `10.0.0.${noise}` } }),
  "cookie:s.id": (caller, noise) => ({ headers: { cookie: `s_id=${noise}; xs.id=${noise}; s.id=${caller}; b=${noise}` } }),
  "query:token": (caller, noise) => ({ path: `/?page=${noise}&token=${caller}` }),
  "path": (caller, noise) => ({ path: `/${caller}?page=${noise}` }),
}

for (const [part, requestOf] of Object.entries(REQUESTS)) {
  test(`callers are told apart by ${part}`, async () => {
    const { receiverOf, own, other, third } = await startApplication([part, "later:kind"])
    const send = (/** @type {Sent} */ { headers, path }, more = {}) => receiverOf({ ...headers, ...more }, path)
    await send(requestOf("1", "7"), { "x-holder": other })
    await send(requestOf("2", "7"), { "x-holder": third })
    const receivers = [await send(requestOf("1", "8")), await send(requestOf("2", "8")), await send(requestOf("3", "8"))]
    assert.deepEqual(receivers, [other, third, own])
  })
}

const BY_KEY = ["header:x-api-key"]
const ANN = { "x-api-key": "ann" }

test("a client that fails closed learns the fingerprint too", async () => {
  const { receiverOf, own, other } = await startApplication(BY_KEY, { onError: "deny" })
  await receiverOf({ ...ANN, "x-holder": other })
  assert.deepEqual([await receiverOf(ANN), await receiverOf({ "x-api-key": "bob" })], [other, own])
})

test("a hint outlasts a request that no rule counts, but not a hot key", async () => {
  const { receiverOf, own, other } = await startApplication(BY_KEY)
  await receiverOf({ ...ANN, "x-holder": other })
  await receiverOf(ANN)
  assert.deepEqual([await receiverOf({ ...ANN, "x-holder": "" }), await receiverOf(ANN)], [other, own])
})

test("nodes without hints get requests as before", async () => {
  const { state, receiverOf, own, other } = await startApplication(BY_KEY)
  state.isOld = true
  assert.deepEqual([await receiverOf({ ...ANN, "x-holder": other }), await receiverOf(ANN)], [own, own])
})

test("another node decides if the holder fails", async () => {
  const { state, receiverOf, own, other } = await startApplication(BY_KEY)
  await receiverOf({ ...ANN, "x-holder": other })
  state.failing = other
  assert.deepEqual([await receiverOf(ANN), await receiverOf(ANN)], [own, own])
})

test("a late holder causes a peek at the same request, but no retry", async () => {
  const { state, receiverOf, other } = await startApplication(BY_KEY, { timeout: 8000 })
  await receiverOf({ ...ANN, "x-holder": other })
  state.hanging = other
  assert.equal(await receiverOf(ANN), other)
})
