// Two processes that count in three nodes respond as one process with the library's memory store.

import assert from "node:assert/strict"
import { fork } from "node:child_process"
import { randomUUID } from "node:crypto"
import { once } from "node:events"
import test from "node:test"
import { MemoryStore } from "express-rate-limit"
import { LIMITERS, NODES, WINDOW_MS, serve } from "./app.mjs"

const SEED = Number(process.env.SEED ?? 1)
const STEPS = 50 // for each limiter
// Some only look alike.
const KEYS = [
  "203.0.113.9", "ip=203.0.113.9", "2001:db8::1", "2001:db8::2", "2001:db8::/56", "2001:db8::1/56",
  "", "é\x1f\"", "x".repeat(600),
]

let state = SEED
const pick = (list) => list[(state = (state * 48271) % 2147483647) % list.length]

async function ask(url) {
  const response = await fetch(url)
  const headers = [...response.headers].filter(([name]) => /ratelimit|retry-after/.test(name))
  // The two stores get a request at different times, and their windows end accordingly.
  const withoutTime = (name, value) => {
    const seconds = /reset$|retry-after/.test(name) ? value : /(?:reset|\bt)=(\d+)/.exec(value)?.[1]
    if (seconds === undefined) return value
    const left = name === "x-ratelimit-reset" ? seconds - Date.now() / 1000 : Number(seconds)
    assert.ok(left > WINDOW_MS / 2000 && left <= WINDOW_MS / 1000 + 2, `${name}: ${value}`)
    return value === seconds ? "TIME" : value.replace(/(reset|\bt)=\d+/, "TIME")
  }
  return { status: response.status, body: await response.text(), headers: headers.map(([n, v]) => [n, withoutTime(n, v)]) }
}

test(`the store agrees with the memory store (SEED=${SEED})`, async (t) => {
  const prefix = randomUUID().slice(0, 8)
  const children = [0, 1].map(() => fork("app.mjs", ["--prefix", prefix], { execArgv: [] }))
  t.after(() => children.forEach((child) => child.kill()))
  const urls = (await Promise.all(children.map((child) => once(child, "message")))).map(([url]) => url)
  const memory = await serve(() => [new MemoryStore()])
  t.after(() => memory.server.close().closeAllConnections())
  const nodes = [...NODES.keys()]

  for (const [name, [, options]] of Object.entries(LIMITERS)) {
    await t.test(name, async () => {
      const keys = [pick(KEYS), pick(KEYS)]
      for (let step = 0; step < STEPS; step++) {
        const action = pick([...Array(14).fill("request"), "get", "get", "decrement", "decrement", "reset"])
        const query = new URLSearchParams({ key: pick(keys), status: pick([200, 401]), plan: pick([0, 3, 8]) })
        const [path, url] = [`${name}/${action}?${query}`, pick(urls)]
        const [got, want] = await Promise.all([ask(`${url}/${pick(nodes)}/${path}`), ask(`${memory.url}/0/${path}`)])
        assert.deepEqual(got, want, `step ${step}, ${path}: got ${JSON.stringify(got)}, want ${JSON.stringify(want)}`)
        const mayDecrement = options.skipFailedRequests || options.skipSuccessfulRequests
        if (mayDecrement) await Promise.all([ask(`${url}/idle`), ask(`${memory.url}/idle`)])
      }
    })
  }

  await t.test("each key has its own count", async () => {
    for (const key of KEYS) await ask(`${urls[0]}/0/plain/reset?${new URLSearchParams({ key })}`)
    for (const key of KEYS) {
      assert.equal((await ask(`${urls[0]}/0/plain/burst?${new URLSearchParams({ key, hits: 1 })}`)).body, "[1]", key)
    }
  })

  await t.test("concurrent hits get each count once, also beyond a limit of thousands", async () => {
    const bursts = urls.flatMap((url) => nodes.map((node) => ask(`${url}/${node}/thousands/burst?key=hot&hits=400`)))
    const counts = (await Promise.all(bursts)).flatMap(({ body }) => JSON.parse(body)).sort((a, b) => a - b)
    assert.deepEqual(counts, Array.from({ length: 400 * bursts.length }, (_, n) => n + 1))
  })
})
