// The client that applications call. stint.d.cts describes its methods.

"use strict"

const { resetsOfCaller } = require("../code-keys.cjs")
const { Batch } = require("./batch.cjs")
const { MAX_PAUSE } = require("./check.cjs")
const { Cluster } = require("./cluster.cjs")
const { Denied } = require("./decision.cjs")
const { DenialCache } = require("./denial-cache.cjs")
const { newID } = require("./id.cjs")
const { itemOfCheck } = require("./item.cjs")
const { Job, hitsOfCost } = require("./job.cjs")
const { withKeyPrefix } = require("./key-prefix.cjs")
const { Node } = require("./node.cjs")
const { ROUTES } = require("./routes.cjs")
const { targetOf } = require("./url.cjs")
const { Wait } = require("./wait.cjs")
const { warn } = require("./warn.cjs")

/** @import { Check, Client as Declared, ClientOptions } from "../stint.cjs" */
/** @import { SendOptions } from "./batch.cjs" */
/** @import { Decision } from "./decision.cjs" */
/** @import { Item } from "./item.cjs" */

/** @implements {Declared} */
class Client {
  #cluster
  #denials = new DenialCache()
  #settling = 0 // the number of settlements being retried

  /**
   * @param {string | readonly string[] | undefined} addresses
   * @param {ClientOptions} options
   */
  constructor(addresses, { token, timeout, onError, instances = 1, tls, traceContext, ...unused } = {}) {
    if (Object.keys(unused).length > 0) warn(`Client does not use the option ${Object.keys(unused).join(", ")}`)
    if (![undefined, "allow", "deny", "local"].includes(onError)) {
      throw new TypeError(`onError must be "allow", "deny" or "local", got ${onError}`)
    }
    if (!Number.isInteger(instances) || instances < 1) {
      throw new TypeError(`instances must be an integer of at least 1, got ${JSON.stringify(instances)}`)
    }
    const target = targetOf(addresses)
    const nodes = target.addresses.map((address) => new Node(address, tls))
    if (tls && nodes.length > 0 && !nodes.some((node) => node.isTLS)) {
      throw new TypeError("tls is set, but nothing is encrypted: start the URL with stints://, or each address with https://")
    }
    nodes.push(...nodes.splice(0, Math.floor(Math.random() * nodes.length))) // spreads the load across the nodes
    const settings = { ...target, token: token || target.token, timeout: timeout ?? target.timeout }
    this.#cluster = new Cluster(nodes, settings, onError, instances, traceContext)
    Object.defineProperty(this, Symbol.for("stint.cluster"), { value: this.#cluster }) // for the middleware
  }

  /** @type {Declared["allow"]} */
  allow(key, limits, { wait, signal, ...more } = {}) {
    return this.#decide({ key, limits: listOf(limits), ...more }, wait, signal)
  }

  /** @type {Declared["check"]} */
  check(attributes, { wait, signal, ...more } = {}) {
    return this.#decide({ attributes, ...more }, wait, signal)
  }

  /** @type {Declared["acquire"]} */
  async acquire(key, limits, { hits, wait, signal, id = newID(), ...more } = {}) {
    const check = { key, limits: listOf(limits), id, ...more }
    const renew = () => this.#decide({ ...check, renew: true }).catch((error) => this.#failedInBackground(error))
    const settle = (/** @type {number | undefined} */ cost) => this.#settle({ ...check, settle: true, hits: hitsOfCost(cost) })
    const decision = await this.#decide({ ...check, hits, reserve: true }, wait, signal).catch((error) => {
      settle(0).catch(() => {}) // a node may have made the reservation
      throw error
    })
    if (decision.allowed) return new Job(renew, settle, check.limits, decision)
    if (["unavailable", "local"].includes(decision.via)) await settle(0) // a node may have made the reservation anyway
    throw new Denied(decision)
  }

  /** @type {Declared["pause"]} */
  async pause(key, ms) {
    const { paused, error } = await this.#decide({ key, hits: 0, pause_ms: Math.min(Math.max(ms, 0), MAX_PAUSE) })
    if (error && !paused) warn(`cannot pause a key: ${error}`)
    return paused
  }

  /** @type {Declared["batch"]} */
  async batch(checks) {
    const items = checks.map((check) => this.#itemOf(check))
    const batch = new Batch(this.#cluster, ROUTES.check, items, { trace: this.#cluster.trace() })
    await this.#denials.duringRefunds(items, () => this.#cluster.sendWhole(batch))
    const decisions = batch.decisions().map((decision, n) => this.#cluster.complete(items[n].fields, decision))
    return decisions.map((decision, n) => this.#cluster.count(checks[n], decision))
  }

  /** @type {Declared["stats"]} */
  stats() {
    return { ...this.#cluster.counts }
  }

  /** @type {Declared["reset"]} */
  reset() {
    if (!this.#cluster.memory) throw new Error("reset() needs a memory:// client: use resetCaller(), or run `stint reset`")
    this.#cluster.memory.reset()
  }

  /** @type {Declared["resetCaller"]} */
  async resetCaller(name, limits, caller) {
    const checks = resetsOfCaller(name, limits, caller)
    for (const check of checks) this.#cluster.local.giveBack(check)
    return (await this.batch(checks)).every((decision) => decision.via !== "unavailable")
  }

  /** @type {Declared["close"]} */
  close() {
    return this.#cluster.close()
  }

  /** @param {Check} check */
  #itemOf(check) {
    return itemOfCheck(withKeyPrefix(this.#cluster.keyPrefix, check))
  }

  /**
   * @param {Check} check
   * @param {number} wait
   * @param {AbortSignal} [signal]
   * @returns {Promise<Decision>}
   */
  async #decide(check, wait = 0, signal = undefined) {
    signal?.throwIfAborted()
    const [item, options] = [this.#itemOf(check), { trace: this.#cluster.trace(), signal }]
    const deciding = wait > 0 ? this.#wait(item, options, wait) : this.#ask(item, options)
    return this.#cluster.count(check, await untilAborted(deciding, signal))
  }

  /**
   * Repeats a check until its decision is final.
   * @param {Item} item
   * @param {SendOptions} options
   * @param {number} time
   */
  async #wait(item, { trace, signal }, time) {
    const cluster = this.#cluster
    const wait = new Wait(cluster, item, time)
    signal?.addEventListener("abort", wait.wake)
    try {
      for (;;) {
        // It goes without the signal, because only its decision tells whether there is a place to give up.
        const answer = await this.#denials.duringRefunds([item], () => cluster.submit(ROUTES.check, wait.item, { trace }))
        const decision = wait.complete(answer)
        const pause = wait.record(decision)
        if (pause === undefined) return decision
        await wait.sleep(pause)
        signal?.throwIfAborted()
      }
    } finally {
      signal?.removeEventListener("abort", wait.wake)
      wait.end()
    }
  }

  /**
   * @param {Item} item
   * @param {SendOptions} options
   */
  async #ask(item, options) {
    const denials = this.#denials
    const cached = denials.find(item.fields)
    if (cached) return cached
    const [version, asked] = [denials.version, performance.now()]
    const decision = await denials.duringRefunds([item], () => this.#cluster.submit(ROUTES.check, item, options))
    if (!this.#cluster.memory) denials.store(item.fields, decision, version, asked)
    return this.#cluster.complete(item.fields, decision)
  }

  /**
   * Settles a job. If no node can decide, retries in the background.
   * @param {Check} check
   */
  async #settle(check) {
    const decision = await this.#decide(check)
    if (decision.via === "unavailable" && this.#settling < 1000) {
      this.#settling++
      this.#settleLater(check, performance.now() + 60_000)
    }
    return decision
  }

  /**
   * Retries once a second until `end`. After that, the reserved hits stay spent and the slot expires.
   * @param {Check} check
   * @param {number} end
   */
  #settleLater(check, end) {
    const again = async () => {
      const { via } = await this.#decide(check).catch((error) => this.#failedInBackground(error))
      if (via === "unavailable" && performance.now() < end) this.#settleLater(check, end)
      else this.#settling--
    }
    setTimeout(again, 1000).unref()
  }

  /**
   * Nobody awaits such a call, so its rejection would end the process. A traceContext may throw outside a request.
   * @param {unknown} error
   */
  #failedInBackground(error) {
    this.#cluster.warnOnce(`cannot renew or settle a job: ${error}`)
    return this.#cluster.undecided(String(error))
  }
}

/**
 * @template T
 * @param {Promise<T>} work
 * @param {AbortSignal} [signal]
 * @returns {Promise<T>}
 */
function untilAborted(work, signal) {
  if (!signal) return work
  return new Promise((resolve, reject) => {
    const abort = () => reject(signal.reason)
    signal.addEventListener("abort", abort, { once: true })
    work.then(resolve, (error) => reject(signal.aborted ? signal.reason : error))
      .finally(() => signal.removeEventListener("abort", abort))
  })
}

/**
 * Array.flat alone would take a microsecond.
 * @param {string | readonly string[]} limits
 */
function listOf(limits) {
  return typeof limits === "string" ? [limits] : [limits].flat()
}

module.exports = { Client }
