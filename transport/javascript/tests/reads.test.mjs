// What policy middleware sends of a request.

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
const { EVERYTHING, Reads } = requireInternal("./reads.cjs")
const { methodsInForm } = requireInternal("./targets.cjs")

const CASES = JSON.parse(readFileSync("reads.json", "utf8"))
const FORM = "application/x-www-form-urlencoded"
const ALLOWED = { allowed: true, reads: {} }
const READS = { version: "1", headers: ["content-type"], method_paths: ["/items/"] }
const ASKING = { allowed: false, status: 204, send_method: true, reads: READS }

/** @type {(reads: any, type: string, body: string) => string | undefined} */
const excerptOf = (reads, type, body) => reads.excerptOf({ headers: { "content-type": type } }, Buffer.from(body))?.toString()

test("only values that are read stay", () => {
  for (const { name, reads, type, body, excerpt } of CASES.excerpts) {
    assert.equal(excerptOf(new Reads({ ...READS, ...reads }), type, body), excerpt, name)
  }
})

test("only parameters that are read stay", () => {
  for (const { name, reads, target, sent } of CASES.targets) {
    assert.equal(new Reads({ ...READS, ...reads }).targetOf(target), sent, name)
  }
})

test("the values of a body are bounded, and not its size", () => {
  const ofJSON = (/** @type {unknown} */ value) => excerptOf(new Reads(READS), "application/json", JSON.stringify(value))
  for (const escaped of ["\n", "\\", '"']) assert.equal(ofJSON({ a: escaped.repeat(10_000_000), b: 1 }), '{"a":"x","b":0}')
  assert.deepEqual([100_000, 100_001].map((count) => ofJSON(Array(count).fill(1)) !== undefined), [true, false])
})

test("too many parts have no excerpt", () => {
  const hasExcerpt = [999, 1000].map((parts) => {
    const body = `${"--b\r\nContent-Disposition: form-data; name=a\r\n\r\n1\r\n".repeat(parts)}--b--`
    return excerptOf(new Reads(READS), "multipart/form-data; boundary=b", body) !== undefined
  })
  assert.deepEqual(hasExcerpt, [true, false])
})

test("there is no excerpt without a list", () => {
  assert.equal(excerptOf(EVERYTHING, FORM, "email=a"), undefined)
})

test("a cookie may have a name that is not ASCII", () => {
  const cookie = Buffer.from("会话=é; 密码=secret").toString("latin1")
  const sent = new Reads({ ...READS, cookies: ["会话"] }).headersOf({ cookie })
  assert.equal(Buffer.from(sent.cookie, "latin1").toString(), "会话=é; 密码=")
})

test("a compressed form is searched", () => {
  for (const { name, encoding, base64, methods } of CASES.compressed_forms) {
    const [form, headers] = [atob(base64), { "content-type": FORM, "content-encoding": encoding }]
    assert.deepEqual(methodsInForm({ method: "POST", headers, size: form.length, form }), methods, name)
  }
})

/**
 * Posts a form after the first verdict, and returns the entry (method) of each call.
 * @param {string} path
 * @param {object[]} verdicts
 */
async function post(path, verdicts, app = express()) {
  /** @type {unknown[]} */
  const methods = []
  const node = await fakeNode((request, _, call) => {
    methods.push(JSON.stringify(call).includes("secret") ? "the password" : request.headers["(method)"])
    return verdicts.shift()
  })
  app.use(rateLimit(new Client(node, { timeout: PATIENCE })), (_, res) => res.end())
  const url = `http://${await listen(http.createServer(app))}`
  await fetch(url)
  const response = await fetch(url + path, { method: "POST", body: new URLSearchParams("password=secret&_method=PUT") })
  assert.equal(response.status, 200)
  return methods.slice(1)
}

test("a form is read only on the listed paths", async () => {
  assert.deepEqual(await post("/items/7", [{ allowed: true, reads: READS }, ALLOWED]), [["PUT"]])
  assert.deepEqual(await post("/login", [{ allowed: true, reads: READS }, ALLOWED]), [undefined])
})

test("a node can ask for the method", async () => {
  for (const [name, first] of Object.entries({ "another spelling": { reads: READS }, "after a node of 0.12.0": {} })) {
    assert.deepEqual(await post("/Items/7", [{ allowed: true, ...first }, ASKING, ALLOWED]), [undefined, ["PUT"]], name)
  }
})

test("a node that asks gets an answer, even if other middleware has consumed the form", async () => {
  const app = express().use((req, _, next) => req.resume().on("end", next))
  assert.deepEqual(await post("/Items/7", [{ allowed: true, reads: READS }, ASKING, ALLOWED], app), [undefined, []])
})
