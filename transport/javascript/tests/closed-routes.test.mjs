// Which requests policy middleware denies while no node responds.

import assert from "node:assert/strict"
import { readFileSync } from "node:fs"
import http from "node:http"
import { createRequire } from "node:module"
import { test } from "node:test"
import express from "express"
import { Client } from "stint-limiter"
import { rateLimit } from "stint-limiter/express"
import { PATIENCE, fakeNode, listen } from "./support.mjs"

const requireInternal = createRequire(createRequire(import.meta.url).resolve("stint-limiter/express"))
const { failsClosed } = requireInternal("./closed-routes.cjs")
const { Callers } = requireInternal("./callers.cjs")

test("requests match as at a node", () => {
  const { requests, examples } = JSON.parse(readFileSync("closed_routes.json", "utf8"))
  const mistakes = []
  for (const { policy, callers, closed, requests: name } of examples) {
    for (const [at, request] of requests[name].entries()) {
      if (request.path_alias) continue // no framework here has a root path
      const isClosed = failsClosed(callers.closed, request, request.attributes ?? {}, new Callers(callers), false)
      if (isClosed !== (closed[at] === "1")) mistakes.push({ policy, request, isClosed })
    }
  }
  assert.deepEqual(mistakes, [])
})

test("a request visits only the rules of its route", () => {
  const visited = new Set()
  const ruleFor = (/** @type {string} */ name) => ({
    get match() {
      visited.add(name)
      return [{ segments: [["v1"], ["", ""], [name]], end: "exact" }]
    },
  })
  const rules = [...Array.from({ length: 1000 }, (_, n) => `r${n}`), "a.b", "οδοσ.x"].map(ruleFor)
  const policies = [{ rules, routes: rules, attributes: {}, spellings: { any_case: true, assets: [] } }]
  const isClosed = (/** @type {string} */ path) => {
    return failsClosed(policies, { method: "GET", path: encodeURI(path), headers: {} }, {}, new Callers(), false)
  }
  assert.equal(isClosed("/"), false)
  visited.clear()
  const closed = ["/v1/7/r999", "/V1/7/R999.json", "/v1/7/a.b.json", "/v1/7/ΟΔΟΣ.X", "/v1/x/../7/r999/"]
  const open = ["/v1/7/r1000", "/v1/7/r999/more", "/v1/7/a.c", "/v2/7/r999"]
  assert.deepEqual([...closed, ...open].filter(isClosed), closed)
  assert.deepEqual([...visited], ["r999", "a.b", "οδοσ.x"])
})

const closingAll = (rule = {}) => ({ closed_version: "1", closed: [{ rules: [rule], attributes: {} }] })

/**
 * A node sends each description in turn, and then fails.
 * @param {object[]} descriptions
 */
async function statusInOutage(descriptions, options = {}) {
  const verdicts = descriptions.map((described) => ({ allowed: true, callers: { ipv6_prefix: 64, ...described } }))
  const limit = rateLimit(new Client(await fakeNode(() => verdicts.shift()), { timeout: PATIENCE }), options)
  const url = `http://${await listen(http.createServer(express().use(limit, (_, res) => res.end())))}`
  while (verdicts.length > 0) await fetch(url)
  return (await fetch(url)).status
}

test("the latest description applies", async () => {
  assert.equal(await statusInOutage([closingAll(), { closed_version: "1" }]), 503)
  assert.equal(await statusInOutage([closingAll(), { closed_version: "2", closed: [] }]), 200)
})

test("a fallback replaces only the default of the node", async () => {
  assert.equal(await statusInOutage([closingAll({ by_default: true })]), 503)
  assert.equal(await statusInOutage([closingAll({ by_default: true })], { fallback: "5/1m" }), 200)
  assert.equal(await statusInOutage([closingAll()], { fallback: "5/1m" }), 503)
})

test("a form is denied only if it has been read, and names the closed method", async () => {
  const match = [{ methods: ["DELETE"], segments: [], end: "subtree" }]
  const closed = [{ rules: [{ match }], attributes: {}, method_override: true, spellings: { assets: [] } }]
  for (const [reader, want] of Object.entries({ nobody: [200, 200], express: [200, 503], middleware: [200, 503] })) {
    const statuses = []
    for (const body of ["a=1", "a=1&_method=delete"]) {
      const callers = { ipv6_prefix: 64, closed_version: "1", closed }
      const verdicts = [{ allowed: true, callers }, ...(reader === "middleware" ? [{ allowed: false, send_body: 100 }] : [])]
      const app = reader === "express" ? express().use(express.urlencoded({ extended: false })) : express()
      app.use(rateLimit(new Client(await fakeNode(() => verdicts.shift()), { timeout: PATIENCE })), (_, res) => res.end())
      const url = `http://${await listen(http.createServer(app))}`
      await fetch(url)
      statuses.push((await fetch(url, { method: "POST", body: new URLSearchParams(body) })).status)
    }
    assert.deepEqual(statuses, want, `read by ${reader}`)
  }
})
