/**
 * A store for express-rate-limit and express-slow-down. It imports neither.
 *
 *     import { StintStore } from "stint-limiter/express-rate-limit"
 *
 *     app.use(rateLimit({ windowMs: 60_000, limit: 100, store: new StintStore(client, { prefix: "api" }) }))
 *
 * The library asks for a count, and compares that with its limit. An operator's block or override therefore reaches
 * it as a count on the right side of that limit.
 */

"use strict"

const { newID } = require("./core/id.cjs")
const { parseLimit } = require("./core/share.cjs")
const { Hits } = require("./store-hits.cjs")
const { StoreKeys } = require("./store-keys.cjs")

/** @import { Count, LibraryOptions, StintStore as Declared } from "./express-rate-limit.cjs" */
/** @import { CheckFields, Client, Decision } from "./stint.cjs" */

// A limit with this count never denies, so its decision has the whole count. A refund of this many hits is a reset.
const MAX_HITS = 4_294_967_295
const ALGORITHM = "first_hit_window"
const MAX_REMEMBERED = 10_000 // a program may create a store for each customer

/** @type {WeakMap<Client, Map<string, number>>} The count of the first limiter with each window and prefix. */
const firstCounts = new WeakMap()

/** @implements {Declared} */
class StintStore {
  localKeys = false
  #client
  #keys
  /** @type {LibraryOptions | undefined} */
  #libraryOptions
  // The count of the limit that the nodes get. It is the library's limit, so that operators see that and its denials.
  // It stays MAX_HITS if the library has no fixed limit.
  #ownCount = MAX_HITS
  /** @type {Hits | undefined} Only a limiter that decrements has them. */
  #hits

  /**
   * @param {Client} client
   * @param {{ prefix: string, secret?: boolean | undefined }} options
   */
  constructor(client, options) {
    if (typeof client?.allow !== "function") throw new TypeError("the first argument of StintStore must be a Client")
    const { prefix, secret, ...unused } = options ?? {}
    if (typeof prefix !== "string" || !/^[ -~]{1,64}$/.test(prefix) || /["\\]/.test(prefix)) {
      const rule = "1 to 64 ASCII characters, without quotes or backslashes"
      throw new TypeError(`prefix must name the limiter, as in { prefix: "api" }, with ${rule}; got ${JSON.stringify(prefix)}`)
    }
    if (Object.keys(unused).length > 0) throw new TypeError(`StintStore has no option ${Object.keys(unused).join(", ")}`)
    if (typeof (secret ?? false) !== "boolean") throw new TypeError("secret must be true or false")
    this.#client = client
    this.#keys = new StoreKeys(prefix, secret)
    this.prefix = prefix
  }

  /** @type {Declared["init"]} */
  init(options) {
    this.#libraryOptions = { ...options, limit: options.limit ?? options.max }
    if (options.skipFailedRequests || options.skipSuccessfulRequests) this.#hits = new Hits(Boolean(options.skipFailedRequests))
    const limit = Math.floor(Number(this.#options.limit)) // NaN for a function, and 0 in express-slow-down
    this.#ownCount = limit >= 1 && limit < MAX_HITS ? limit : MAX_HITS
    this.#warnIfShared()
    parseLimit(this.#limitOf(this.#ownCount), 1) // throws for a window that the nodes refuse
  }

  /** Limiters with different limits rarely mean to count together. Usually one has copied the other's prefix. */
  #warnIfShared() {
    const counts = firstCounts.get(this.#client) ?? new Map()
    firstCounts.set(this.#client, counts)
    const counter = `${this.#options.windowMs} ${this.prefix}`
    if (!counts.has(counter)) {
      if (counts.size < MAX_REMEMBERED) counts.set(counter, this.#ownCount)
    } else if (counts.get(counter) !== this.#ownCount) {
      this.#warnOnce(`two limiters with different limits have the prefix "${this.prefix}" and the same window, ` +
        "so they share their counts: give each its own prefix, unless you mean that")
    }
  }

  /** @param {string} text */
  #warnOnce(text) {
    Reflect.get(this.#client, Symbol.for("stint.cluster"))?.warnOnce(text) // a test's stand-in for the client has none
  }

  /** @type {Declared["increment"]} */
  async increment(key) {
    /** @type {import("./store-hits.cjs").Hit} */
    const hit = { key, state: "counted" }
    this.#hits?.begin(hit)
    this.#keys.learn(String(key))
    const caller = this.#keys.of(String(key))
    const decision = await this.#send(caller, this.#ownCount, { hits: 1 })
    if (decision.allowed) return this.#countOf(decision, this.#ownCount)
    hit.state = "uncounted"
    this.#throwUnlessCountDenies(decision)
    // What an operator denies spends nothing. Under an override with another algorithm, a busy caller could otherwise be
    // denied forever.
    if (isBlock(decision) || !decision.by.includes(ALGORITHM)) {
      this.#hits?.noteDenied(hit)
      return this.#exceeded(decision)
    }

    // The library counts its own denials, which the node has not.
    const charge = await this.#send(caller, MAX_HITS, { hits: 1, charge: true, record: false })
    hit.state = "unrecorded"
    this.#hits?.noteDenied(hit)
    return charge.limit === MAX_HITS ? this.#countOf(charge, MAX_HITS) : this.#exceeded(decision)
  }

  /** @type {Declared["decrement"]} */
  async decrement(key) {
    const state = this.#hits?.take(key) ?? "counted"
    if (state === "uncounted") return // it would free the hit of another request
    try {
      // If the decrement of a denied request were recorded, it would lower the usage and other regions' counts.
      await this.#send(this.#keys.of(String(key)), this.#ownCount, { hits: -1, record: state === "counted" })
    } catch (error) {
      this.#warnOnce(`a request that should be skipped still counts: ${error}`)
    }
  }

  /** @type {Declared["resetKey"]} */
  resetKey(key) {
    const resetting = this.#send(this.#keys.of(String(key)), this.#ownCount, { hits: -MAX_HITS }).then(() => {})
    resetting.catch((error) => this.#warnOnce(`cannot reset a key: ${error}`))
    return resetting
  }

  /** @type {Declared["get"]} */
  async get(key) {
    // The own limit goes first, because `stint explain` shows the limit that a node has got.
    for (const count of new Set([this.#ownCount, MAX_HITS])) {
      const decision = await this.#send(this.#keys.of(String(key)), count, { hits: 0 })
      if (decision.allowed) return decision.reset_ms > 0 ? this.#countOf(decision, count) : undefined
      if (count === MAX_HITS) return this.#exceeded(decision)
    }
  }

  /** @type {Declared["resetAll"]} */
  async resetAll() {
    throw new Error("Stint cannot reset all keys from a client: call resetKey, or run `stint reset` with a wildcard")
  }

  get #options() {
    if (this.#libraryOptions) return this.#libraryOptions
    throw new Error("the store does not know its window: pass it to rateLimit() before you use it. " +
      "It needs express-rate-limit 6 or later, or express-slow-down 2 or later")
  }

  /** @param {number} count */
  #limitOf(count) {
    return `${count}/${Math.ceil(this.#options.windowMs)}ms ${ALGORITHM}`
  }

  /**
   * @param {ReturnType<StoreKeys["of"]>} caller
   * @param {number} count of the limit
   * @param {CheckFields & { record?: boolean }} fields
   */
  async #send({ key, plain_key }, count, fields) {
    const limit = this.#limitOf(count)
    // With an id, a retry counts once. The check also goes to the holder, past leases and cached denials.
    const id = fields.hits === 0 ? undefined : newID()
    const options = { id, plain_key, ...fields } // V8 is slow to add a property after a spread
    const decision = await this.#client.allow(key, limit, options)
    if (decision.status === 400) throw new TypeError(`Stint cannot count under ${limit}: ${decision.error}`)
    if (decision.via === "unavailable" || decision.via === "local") {
      throw new Error(`Stint is unavailable: ${decision.error || "no node could decide in time"}`)
    }
    return decision
  }

  /**
   * @param {Decision} decision allows the check
   * @param {number} sentCount
   * @returns {Count}
   */
  #countOf(decision, sentCount) {
    const resetTime = new Date(Date.now() + (decision.reset_ms || this.#options.windowMs))
    if (decision.limit === sentCount) return { totalHits: sentCount - decision.remaining, resetTime }
    // An override has decided. Without a deciding limit, it is unlimited, or the rule is in shadow mode.
    if (this.#ownCount === MAX_HITS) return { totalHits: 0, resetTime } // it passes whatever the library's limit is
    return { totalHits: decision.by ? Math.max(this.#ownCount - decision.remaining, 1) : 1, resetTime }
  }

  /**
   * @param {Decision} decision
   * @returns {Count}
   */
  #exceeded(decision) {
    const totalHits = this.#ownCount === MAX_HITS ? Number.MAX_SAFE_INTEGER : this.#ownCount + 1
    return { totalHits, resetTime: new Date(Date.now() + (decision.retry_ms || this.#options.windowMs)) }
  }

  /**
   * No count exceeds a limit of Infinity. Nor does one make express-slow-down deny, which has the limit 0: a high one
   * would delay for weeks. Express responds with the status of an error.
   * @param {Decision} decision
   */
  #throwUnlessCountDenies(decision) {
    const { limit, passOnStoreError } = this.#options
    if ((limit === 0 || limit === Infinity) && !passOnStoreError) {
      const headers = { "Retry-After": String(decision.retryAfter) }
      throw Object.assign(new Error("Too many requests, please try again later."), { status: 429, expose: true, headers })
    }
  }
}

/**
 * A node caches no denial for a peek or a check with an id, so such a denial comes from a block.
 * @param {Decision} decision
 */
function isBlock(decision) {
  return decision.via === "denied-cache"
}

module.exports = { StintStore }
