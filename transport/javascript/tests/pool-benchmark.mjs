// Compares the package's connections with node:http, in turn: node pool-benchmark.mjs http://127.0.0.1:7070

import http from "node:http"
import { createRequire } from "node:module"

const { Pool } = createRequire(import.meta.url)("../core/pool.cjs")

const [ROUNDS, CALLS] = [15, 2000]
const url = new URL(process.argv[2])
const body = JSON.stringify({ checks: [{ key: "pool-benchmark", limits: ["1000000000/1h"] }] })
const headers = { "Content-Type": "application/json" }
const pool = new Pool(url)
const agent = new http.Agent({ keepAlive: true })
const options = { host: url.hostname, port: url.port, path: "/v1/check", method: "POST", headers, agent }

/** @type {Record<string, () => Promise<unknown>>} */
const ways = {
  "Pool": () => pool.post(options.path, body, headers, { timeout: 10_000, spent: 0 }),
  "node:http": () => new Promise((resolve, reject) => {
    const request = http.request(options, (response) => {
      let text = ""
      response.setEncoding("utf8").on("data", (part) => (text += part)).on("end", () => resolve(text))
    })
    request.on("error", reject).end(body)
  }),
}

const turns = new Map(Object.keys(ways).map((name) => [name, /** @type {number[]} */ ([])]))
for (let round = 0; round < ROUNDS; round++) {
  for (const [name, times] of turns) {
    const before = process.cpuUsage()
    for (let call = 0; call < CALLS; call++) await ways[name]()
    const { user, system } = process.cpuUsage(before)
    times.push((user + system) / CALLS)
  }
}
for (const [name, times] of turns) {
  console.log(`${name}: ${times.toSorted((a, b) => a - b)[ROUNDS >> 1].toFixed(0)} µs of CPU time for a call`)
}
