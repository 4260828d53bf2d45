// Repeats a recent denial, so that a caller who keeps retrying causes no requests.

"use strict"

const { countedKey } = require("../keys.cjs")
const { Decision } = require("./decision.cjs")

/** @import { Fields } from "./check.cjs" */
/** @import { Item } from "./item.cjs" */

const DENIAL_FOR = 1000 // bounds how late the client notices a raised limit, or a refund through another client
const MAX_DENIALS = 4096

/** Has the latest denial of each key, for checks that have only a key, limits and hits. */
class DenialCache {
  /** It changes when a refund starts and when it ends. A denial that was in flight meanwhile may be out of date. */
  version = 0
  /** @type {Map<string, { limits: string, hits: number, received: number, until: number, decision: Decision }>} */
  #denials = new Map()

  /** @param {Fields} check */
  find(check) {
    const denial = this.#denials.size > 0 && this.#denials.get(countedKey(check.key))
    if (!denial || !isPlain(check) || check.limits.join("\n") !== denial.limits || (check.hits ?? 1) < denial.hits) return
    const now = performance.now()
    if (now >= denial.until) return
    const left = (/** @type {number} */ ms) => Math.max(ms - Math.floor(now - denial.received), 0)
    const { reset_ms, retry_ms } = denial.decision
    return new Decision({ ...denial.decision, via: "denied-cache", reset_ms: left(reset_ms), retry_ms: left(retry_ms) })
  }

  /**
   * @param {Fields} check
   * @param {Decision} decision
   * @param {number} version from before the check was sent
   * @param {number} asked
   */
  store(check, decision, version, asked) {
    if (decision.allowed || !decision.by || version !== this.version || !isPlain(check)) return
    const key = countedKey(check.key)
    if (!this.#denials.delete(key) && this.#denials.size >= MAX_DENIALS) this.#denials.clear()
    const until = asked + (decision.never ? DENIAL_FOR : Math.min(decision.retry_ms - 1, DENIAL_FOR))
    const denial = { limits: check.limits.join("\n"), hits: check.hits ?? 1, received: performance.now(), until }
    this.#denials.set(key, { ...denial, decision: new Decision(decision) })
  }

  /**
   * Drops the denials of the keys that the items may refund or pause, before and after they are sent.
   * @template T
   * @param {Item[]} items
   * @param {() => Promise<T>} send
   */
  duringRefunds(items, send) {
    const refunds = items.filter(({ fields }) => fields.hits < 0 || fields.settle || fields.pause_ms)
    if (refunds.length === 0) return send()
    const drop = () => {
      this.version++
      for (const { fields } of refunds) this.#denials.delete(countedKey(fields.key))
    }
    drop()
    return send().finally(drop)
  }
}

/** @param {Fields} check */
function isPlain(check) {
  const isOwn = (/** @type {string} */ name) => ["key", "limits", "hits"].includes(name) || check[name] === undefined
  return Object.keys(check).every(isOwn) && (check.hits ?? 1) > 0
}

module.exports = { DenialCache }
