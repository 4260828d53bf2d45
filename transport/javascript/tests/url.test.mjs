// The URL of a client.

import assert from "node:assert/strict"
import { once } from "node:events"
import { readFileSync } from "node:fs"
import { test } from "node:test"
import { inspect } from "node:util"
import { Client } from "stint-limiter"
import { NODE, PATIENCE, fakeNode, refusingNode, reports } from "./support.mjs"

const CASES = JSON.parse(readFileSync("urls.json", "utf8"))

/** @param {Client} client */
function settingsOf(client) {
  const { nodes, headers, timeout, keyPrefix } = Reflect.get(client, Symbol.for("stint.cluster"))
  return [nodes.map((/** @type {any} */ node) => node.address).sort(), headers["Stint-Token"], timeout / 1000, keyPrefix]
}

test("a URL means the same in all clients", () => {
  for (const { url, addresses, token, timeout = 1, key_prefix } of CASES.valid) {
    assert.deepEqual(settingsOf(new Client(url)), [addresses, token, timeout, key_prefix], url)
  }
})

test("options beat the URL, which may be in a list", () => {
  const client = new Client(["stints://old@a:7070?timeout=5"], { token: "new", timeout: 2000 })
  assert.deepEqual(settingsOf(client), [["https://a:7070"], "new", 2, undefined])
})

test("a bad URL is an error without the token", () => {
  for (const { url, error } of [
    ...CASES.invalid,
    { url: undefined, error: "is empty" },
    { url: ["tls://SECRET@a:7070"], error: "HOST:PORT" },
    { url: ["https://SECRET@a:99999"], error: "HOST:PORT" },
    { url: ["https://SECRET/x@a:7070"], error: "HOST:PORT" },
    { url: ["stints://SECRET@a:7070", "b:7070"], error: "one URL" },
  ]) {
    assert.throws(() => new Client(url), (thrown) => String(thrown).includes(error) && !inspect(thrown).includes("SECRET"), url)
  }
})

test("a failure does not show the token", async () => {
  const address = await refusingNode()
  for (const url of [`stints://SECRET@${address}`, [`https://SECRET@${address}`]]) {
    assert.match((await new Client(url).allow("a", "5/1m")).error, new RegExp(`^https://${address} failed`))
  }
})

test("key_prefix applies to every method", async () => {
  const [shop, blog] = ["shop", "blog"].map((prefix) => new Client(`${NODE}?timeout=30&key_prefix=${prefix}`))
  await (await shop.acquire(7, "9/1h", { hits: 5, wait: 1000 })).settle(2)
  await shop.batch([{ key: 7, limits: ["9/1h"] }])
  assert.equal((await shop.allow(7, "9/1h")).remaining, 5)
  await shop.pause(7, 60_000)
  assert.deepEqual([(await shop.allow(7, "9/1h")).paused, (await blog.allow(7, "9/1h")).remaining], [true, 8])
  assert.equal((await shop.allow("", "9/1h")).status, 400)
})

test("an outage is reported under the prefix", async (t) => {
  const keepAlive = setTimeout(() => {}, PATIENCE)
  t.after(() => clearTimeout(keepAlive))
  const address = await fakeNode((check) => (check.hits === 0 ? { allowed: true } : undefined))
  await new Client(`${address}?timeout=30&key_prefix=shop`).allow("a", "5/1m")
  const [[{ policy, rule }]] = await once(reports, address)
  assert.deepEqual([policy, rule], ["(direct)", "shop"])
})

test("tls needs an encrypted address", () => {
  assert.throws(() => new Client("stint://a:1", { tls: {} }), /nothing is encrypted/)
  for (const url of ["stints://a:1", ["a:1", "https://a:1"], "memory://"]) assert.doesNotThrow(() => new Client(url, { tls: {} }))
})
