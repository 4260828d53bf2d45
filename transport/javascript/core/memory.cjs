// Stands in for the nodes of a client with the URL memory://.

"use strict"

const { Decision, invalid } = require("./decision.cjs")
const { Invalid } = require("./errors.cjs")
const { Local } = require("./local.cjs")
const { warn } = require("./warn.cjs")

/** @import { Fields } from "./check.cjs" */
/** @import { Item } from "./item.cjs" */

const SLOT_POLL = 10 // how often a waiter looks for a free slot, because nothing wakes it
const MAX_MEMORY_KEY_BYTES = 512 // as at a node
const CHECK_FIELDS = [
  "key", "limits", "hits", "value", "id", "charge", "reserve", "settle", "renew", "receipt", "tenant", "weight", "headroom",
  "turn", "record", "rule", "plain_key", "pause_ms", "policy", "attributes", "render",
]

/** Returns a clock that follows Date, but only forward. Some fake timers, such as Vitest 2's, leave performance.now alone. */
function dateClock() {
  let [latest, elapsed] = [Date.now(), 0]
  return () => {
    const now = Date.now()
    elapsed += Math.max(now - latest, 0)
    latest = now
    return elapsed
  }
}

/**
 * Unlike a node, Intl also takes an offset, and a name in any case.
 * @param {string} name
 */
function isTimeZone(name) {
  try {
    const { timeZone } = new Intl.DateTimeFormat("en", { timeZone: name }).resolvedOptions()
    return /^[A-Z]/.test(name) && (timeZone === name || timeZone.toLowerCase() !== name.toLowerCase())
  } catch {
    return false
  }
}

class Memory {
  static #hasWarned = false // a test suite may have a client for each test
  #local = new Local(1, { isLikeNode: true, now: dateClock() })

  constructor() {
    if (!Memory.#hasWarned) warn("memory:// counts only in this process: use it for tests and local development")
    Memory.#hasWarned = true
  }

  reset() {
    this.#local = new Local(1, { isLikeNode: true, now: dateClock() })
  }

  /**
   * @param {string} feature
   * @returns {never}
   */
  refuse(feature) {
    throw new Error(`memory:// cannot apply ${feature}: start a node with \`stint serve\`, and use its URL`)
  }

  /**
   * Throws Invalid before it spends anything.
   * @param {Item[]} items
   */
  decideAll(items) {
    for (const { fields } of items) this.#validate(fields)
    return items.map(({ fields, wait }) => {
      const decision = Object.assign(this.#decide(fields), { via: "holder" })
      if (wait && !decision.allowed && decision.by.includes("concurrent")) decision.retry_ms = SLOT_POLL
      return decision
    })
  }

  /** @param {Item} item */
  async decideOne(item) {
    try {
      return this.decideAll([item])[0]
    } catch (error) {
      if (!(error instanceof Invalid)) throw error
      return invalid(error.message)
    }
  }

  /** @param {Fields} check */
  #validate(check) {
    if (check.attributes) this.refuse("a policy")
    if (check.tenant) this.refuse("fair share")
    if (String(check.limits).includes("lockout=")) this.refuse("a lockout")
    const unknown = Object.keys(check).find((name) => check[name] !== undefined && !CHECK_FIELDS.includes(name))
    if (unknown) throw new Invalid(`unknown field "${unknown}"; a check has ${CHECK_FIELDS.join(", ")}`)
    if (!check.key || Buffer.byteLength(check.key) > MAX_MEMORY_KEY_BYTES) throw new Invalid("a key must have 1 to 512 bytes")
    if (check.pause_ms === undefined) this.#local.validate(check)
    for (const [, zone] of String(check.limits).matchAll(/time_zone=([\w/+-]+)/g)) {
      if (!isTimeZone(zone)) throw new Invalid(`unknown time zone "${zone}": use a name such as Europe/Berlin`)
    }
  }

  /** @param {Fields} check */
  #decide(check) {
    const undecided = new Decision({ via: "unavailable" })
    const decision = this.#local.complete(check, undecided)
    if (decision !== undecided) return decision
    if (check.renew) return new Decision({ never: true }) // a reset has taken its slot
    if (check.pause_ms !== undefined) return this.#local.knownDenial(check) ?? new Decision({ allowed: true })
    const state = this.#local.replace({ key: check.key, limits: check.limits, hits: 0 }, undecided)
    return Object.assign(state, { allowed: true, retry_ms: 0, settled: Boolean(check.settle) })
  }
}

module.exports = { Memory }
