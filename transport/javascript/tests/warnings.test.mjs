// The warnings of middleware about settings that contradict each other.

import assert from "node:assert/strict"
import http from "node:http"
import { test } from "node:test"
import express from "express"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"
import { PATIENCE, fakeNode, listen } from "./support.mjs"

for (const { failsClosed, omitted, query = "", onError, options, headers, want } of /** @type {any[]} */ ([
  { failsClosed: true },
  { failsClosed: true, omitted: ["pdf"], want: "the rule pdf has failure_mode: deny" },
  { query: "?key_prefix=shop", want: "key_prefix does not apply" },
  { query: "?key_prefix=shop", options: { limits: "5/1m" } },
  { failsClosed: true, onError: "allow", want: "failure_mode: deny" },
  { failsClosed: true, onError: "deny", options: { fallback: "5/1m" }, want: "failure_mode: deny" },
  { failsClosed: true, onError: "deny" },
  { failsClosed: false },
  { options: { limits: "5/1m", key: () => undefined }, headers: { authorization: "Token a" }, want: "is empty" },
  { options: { limits: "5/1m", key: () => undefined }, headers: { "x-api-key": "a" }, want: "is empty" },
  { options: { limits: "5/1m", key: () => undefined }, headers: { "idempotency-key": "a" } },
  { options: { limits: "5/1m", key: () => undefined } },
  { options: { limits: "5/1m", key: () => 0 }, headers: { authorization: "Token a" } },
  { options: { limits: "5/1m" }, headers: { authorization: "Token a" } },
])) {
  const setup = JSON.stringify({ failsClosed, omitted, query, onError, options, headers })
  test(`${setup} warns of ${want ?? "nothing"}`, async (t) => {
    const { mock } = t.mock.method(process, "emitWarning", () => {})
    const closed = { closed_version: "1", closed: [{ rules: [], attributes: {}, omitted }] }
    const callers = { ipv6_prefix: 64, fails_closed: failsClosed, ...closed }
    const node = await fakeNode((item) => ({ allowed: true, callers: item.headers?.["(callers)"] && callers }))
    const limit = rateLimit(new Client(node + query, { onError, timeout: PATIENCE }), options)
    const address = await listen(http.createServer(express().use(limit).use((_, res) => res.end())))
    for (let n = 0; n < 2; n++) assert.equal((await fetch(`http://${address}`, { headers })).status, 200)
    const warnings = mock.calls.map((call) => call.arguments.join()).filter((text) => text.endsWith("Stint"))
    assert.deepEqual(warnings.map((text) => text.includes(want)), want ? [true] : [])
  })
}
