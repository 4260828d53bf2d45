// The laws of the names of limits, over generated applications. Each build of one stands for a process.

import assert from "node:assert/strict"
import { describe, test } from "node:test"
import { Client } from "stint-limiter"
import { generators } from "./generated-apps.mjs"
import { PATIENCE, fakeNode } from "./support.mjs"

const SEEDS = Number(process.env.SEEDS ?? 2)
const FIRST_COUNT = 100 // a limit's count tells the test which declaration it is

const checks = []
const node = await fakeNode(({ key, limits }) => {
  checks.push({ limit: parseInt(limits[0]) - FIRST_COUNT, rule: key.split("\x1f")[1] })
  return { allowed: true, via: "holder" }
})
const warnings = []
process.emitWarning = (text) => warnings.push(String(text))

const isReported = (run, rule) => run.warnings.some((text) => text.includes(`both count as "${rule}"`))
const isAskedForName = (run, limit) => run.warnings.some((text) => text.startsWith(`the limit ${FIRST_COUNT + limit}/1h`))

/** Builds an application, sends its requests in an order, and returns the checks of each. */
async function run(generate, seed, { order = (lines) => lines, without, named } = {}) {
  let state = seed * 7919
  const pick = (list) => list[((state = (state * 48271) % 2147483647) >> 8) % list.length]
  const client = new Client([node], { timeout: PATIENCE })
  let declared = 0
  const wrapped = new Set()
  const declare = (rateLimit, wrappers) => {
    const [limit, wrap] = [declared++, pick(wrappers)]
    if (limit === without) return []
    const middleware = rateLimit(client, { limits: `${FIRST_COUNT + limit}/1h`, name: limit === named ? "named" : undefined })
    if (wrap(middleware) !== middleware) wrapped.add(limit)
    return [wrap(middleware)]
  }
  const { send, routes } = generate(pick, declare)
  const checksOf = {}
  for (const line of order(routes)) {
    const response = await (await send)(line)
    assert.equal(response.statusCode ?? response.status, 200, line)
    checksOf[line] = checks.splice(0)
  }
  return { routes, wrapped, checksOf, all: Object.values(checksOf).flat(), warnings: warnings.splice(0) }
}

for (const [framework, generate] of Object.entries(generators)) {
  const results = []
  for (let seed = 1; seed <= SEEDS; seed++) {
    const first = await run(generate, seed, { order: (routes) => routes.flat() })
    const second = await run(generate, seed, { order: (routes) => routes.flat().reverse() })
    const [smaller, withName] = [[], []]
    for (const without of new Set(first.all.map(({ limit }) => limit))) {
      const order = (routes) => routes.map(([line]) => line)
      if (without % 5 === seed % 5) smaller.push(await run(generate, seed, { order, without }))
      if (without % 5 === seed % 5) withName.push(await run(generate, seed, { order, named: without }))
    }
    results.push({ seed, first, second, smaller, withName })
  }

  describe(framework, () => {
    test("a limit has the same name in every process", () => {
      for (const { seed, first, second } of results) {
        assert.ok(first.all.length > 0, `seed ${seed} has no limits`)
        for (const line in first.checksOf) assert.deepEqual(second.checksOf[line], first.checksOf[line], `seed ${seed}, ${line}`)
      }
    })

    test("two declarations share no counter without a warning", () => {
      for (const { seed, first } of results) {
        for (const { limit, rule } of first.all) {
          const other = first.all.find((check) => check.rule === rule).limit
          if (first.wrapped.has(limit) && first.wrapped.has(other) && isReported(first, rule)) continue
          assert.equal(limit, other, `seed ${seed}: the limits ${limit} and ${other} both count as ${rule}`)
        }
      }
    })

    test("a declaration has one counter on a route", () => {
      for (const { seed, first: { routes, checksOf } } of results) {
        for (const [line, ...others] of routes) {
          for (const other of others) assert.deepEqual(checksOf[other], checksOf[line], `seed ${seed}: ${other} and ${line}`)
        }
      }
    })

    test("giving one limit a name renames no other without a warning", () => {
      for (const { seed, first, withName } of results) {
        for (const later of withName) {
          for (const [line, checks] of Object.entries(later.checksOf)) {
            const renamed = checks.filter(({ rule }, at) => rule !== "named" && rule !== first.checksOf[line][at].rule)
            for (const { limit } of renamed) assert.ok(isAskedForName(later, limit), `seed ${seed}, ${line}: the limit ${limit}`)
          }
        }
      }
    })

    test("no limit takes over the name of another without a warning", () => {
      for (const { seed, first, smaller } of results) {
        for (const { limit, rule } of smaller.flatMap(({ all }) => all)) {
          if (!first.all.some((check) => check.rule === rule && check.limit !== limit)) continue
          const isWarned = isAskedForName(first, limit) || isReported(first, rule)
          assert.ok(isWarned, `seed ${seed}: ${rule} moves to the limit ${limit}, and the warnings are ${first.warnings}`)
        }
      }
    })
  })
}
