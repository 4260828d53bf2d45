// The client that applications call.

import { randomUUID } from "node:crypto"
import { Batch } from "./batch.mjs"
import { MAX_PAUSE } from "./check.mjs"
import { Cluster } from "./cluster.mjs"
import { Denied } from "./decision.mjs"
import { DenialCache } from "./denial-cache.mjs"
import { itemOfCheck } from "./item.mjs"
import { Job, hitsOfCost } from "./job.mjs"
import { withKeyPrefix } from "./key-prefix.mjs"
import { Node } from "./node.mjs"
import { ROUTES } from "./routes.mjs"
import { targetOf } from "./url.mjs"
import { Wait } from "./wait.mjs"
import { warn } from "./warn.mjs"

/** @import { SendOptions } from "./batch.mjs" */
/** @import { Attributes, Check, CheckFields, Value, Waiting } from "./check.mjs" */
/** @import { Decision } from "./decision.mjs" */
/** @import { Item } from "./item.mjs" */

/** Sends checks to the nodes of one cluster. Concurrent checks share requests, and a denial is cached for up to a second. */
export class Client {
  #cluster
  #denials = new DenialCache()
  #settling = 0 // the number of settlements being retried

  /**
   * @param {string | readonly string[] | undefined} addresses a URL such as stint://10.0.0.1:7070,10.0.0.2:7070 or memory://,
   *   or a list of HOST:PORT and https://HOST:PORT. It throws for undefined, as from a missing environment variable.
   * @param {object} options they take precedence over those in the URL
   * @param {string} [options.token] the token to send, if the nodes require one
   * @param {number} [options.timeout] the total time for a request in milliseconds, including failover; by default, 1000
   * @param {"allow" | "deny" | "local"} [options.onError] the decision if no node responds: fail open, fail closed, or local.
   *   By default it fails open, except that middleware follows a policy's failure_mode.
   * @param {number} [options.instances] how many processes share the limits; with "local", each enforces its share by itself
   * @param {import("node:https").AgentOptions} [options.tls] TLS options, such as { ca } if Node.js does not trust the nodes' CA
   * @param {(headers: Record<string, string>) => unknown} [options.traceContext] writes the current trace's headers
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
      warn("tls is set, but nothing is encrypted: start the URL with stints://, or each address with https://")
    }
    nodes.push(...nodes.splice(0, Math.floor(Math.random() * nodes.length))) // spreads the load across the nodes
    const settings = { ...target, token: token || target.token, timeout: timeout ?? target.timeout }
    this.#cluster = new Cluster(nodes, settings, onError, instances, traceContext)
    Object.defineProperty(this, Symbol.for("stint.cluster"), { value: this.#cluster }) // for the middleware
  }

  /**
   * Spends hits under all limits or none. Other options are sent as fields of the check.
   * @param {Value} key
   * @param {string | readonly string[]} limits
   * @param {CheckFields & Waiting} options
   */
  allow(key, limits, { wait, signal, ...more } = {}) {
    return this.#decide({ key, limits: listOf(limits), ...more }, wait, signal)
  }

  /**
   * Checks a request against the nodes' policy, given its method, path, host, ip and other attributes.
   * @param {Attributes} attributes
   * @param {{ policy?: string, render?: boolean, hits?: number } & Waiting} options
   */
  check(attributes, { wait, signal, ...more } = {}) {
    return this.#decide({ attributes, ...more }, wait, signal)
  }

  /**
   * Starts a job by reserving hits, or a slot under a limit such as "20 concurrent max=5m".
   * Throws Denied if the limits do not allow it within `wait` ms. Other options are sent as fields of the check.
   * @param {Value} key
   * @param {string | readonly string[]} limits
   * @param {Pick<CheckFields, "hits" | "id" | "value" | "tenant" | "weight"> & Waiting} options
   */
  async acquire(key, limits, { hits, wait, signal, id = randomUUID(), ...more } = {}) {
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

  /**
   * Makes the whole cluster deny a key for up to an hour, and spends nothing. The latest deadline wins. Returns whether
   * the key is paused. If that has failed, a warning says why.
   * @param {Value} key
   * @param {number} ms
   */
  async pause(key, ms) {
    const { paused, error } = await this.#decide({ key, hits: 0, pause_ms: Math.min(Math.max(ms, 0), MAX_PAUSE) })
    if (error && !paused) warn(`cannot pause a key: ${error}`)
    return paused
  }

  /**
   * Sends up to 1000 checks in the API's format. If one is invalid, throws a TypeError and spends nothing.
   * @param {Check[]} checks
   * @returns {Promise<Decision[]>}
   */
  async batch(checks) {
    const items = checks.map((check) => this.#itemOf(check))
    const batch = new Batch(this.#cluster, ROUTES.check, items, { trace: this.#cluster.trace() })
    await this.#denials.duringRefunds(items, () => this.#cluster.sendWhole(batch))
    const decisions = batch.decisions().map((decision, n) => this.#cluster.complete(items[n].fields, decision))
    return decisions.map((decision, n) => this.#cluster.count(checks[n], decision))
  }

  /**
   * Returns how many checks this client has decided, and how many of them were allowed or denied because no node could
   * decide: by the failure mode, or by a local limit. Requests through middleware count as checks.
   * @returns {{ checks: number, failedOpen: number, failedClosed: number, localAllowed: number, localDenied: number }}
   */
  stats() {
    return { ...this.#cluster.counts }
  }

  /** Clears the counters, slots and pauses of a memory:// client. Any other client throws. */
  reset() {
    if (!this.#cluster.memory) throw new Error("reset() needs a memory:// client: in a cluster, run `stint reset`")
    this.#cluster.memory.reset()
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
