// What a node is sent for the result of the `attributes` callback.

import assert from "node:assert/strict"
import http from "node:http"
import { test } from "node:test"
import express from "express"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"
import { options, overHTTP1, serve, whole } from "./setup.mjs"
import { PATIENCE, fakeNode } from "./support.mjs"

/** Returns the attributes that the node gets for each result in turn. Without results, there is no callback. */
async function sentFor(t, results, hasTickets = true) {
  const sent = []
  const node = await fakeNode((request) => sent.push(request.attributes) && { allowed: true }, hasTickets)
  const limit = rateLimit(new Client([node], { timeout: PATIENCE }), { attributes: results && (() => results[sent.length]) })
  const send = overHTTP1(await serve(t, http.createServer(express().use(limit, (req, res) => res.end()))))
  while (sent.length < (results?.length ?? 1)) assert.equal((await whole(send("/a", { headers: { host: "h" } }))).status, 200)
  return sent
}

const numbered = (prefix, count, value) => Object.fromEntries(Array.from({ length: count }, (_, i) => [prefix + i, value]))

test("attributes are sent if and only if there is a callback", options, async (t) => {
  assert.deepEqual(await sentFor(t, undefined), [undefined])
  assert.deepEqual(await sentFor(t, [undefined, null, {}]), [{}, {}, {}])
})

test("a name without a value is absent, also when it is left out later", options, async (t) => {
  const sent = await sentFor(t, [{ user: undefined, plan: null, seats: 0 }, { user: 7 }, undefined])
  const absent = { user: "", plan: "", seats: "" }
  assert.deepEqual(sent, [{ ...absent, seats: "0" }, { ...absent, user: "7" }, absent])
})

test("the request's own fields and invalid names are not remembered", options, async (t) => {
  const own = { method: "PUT", path: "/b", host: "x", ip: "192.0.2.1", userId: "7" }
  assert.deepEqual(await sentFor(t, [own, {}, { method: null, path: undefined, ip: "", userId: undefined }]), [own, {}, {}])
})

for (const hasTickets of [true, false]) {
  test(`absent names never exceed the maximum of ${hasTickets ? "/v1/begin" : "/v1/check"}`, options, async (t) => {
    const sent = await sentFor(t, [numbered("a", 50, "1"), numbered("b", 50, "1"), { ...numbered("c", 99), user: 7 }], hasTickets)
    assert.deepEqual(sent.slice(1).map((attributes) => Object.keys(attributes).length), [64, 64])
    assert.deepEqual([sent[1].b49, sent[1].a0, sent[2].c0, sent[2].user], ["1", "", "", "7"])
  })
}

test("an old node gets the same, with the request's own fields", options, async (t) => {
  const own = { method: "GET", path: "/a", host: "h", ip: "127.0.0.1" }
  const sent = await sentFor(t, [{ user: 7, ip: "192.0.2.1" }, { ip: undefined, plan: null }], false)
  assert.deepEqual(sent, [{ ...own, user: "7", ip: "192.0.2.1" }, { ...own, user: "", plan: "" }])
})
