// Generated from transport/javascript/express-rate-limit.mjs by `.ci/clients/javascript/generate`. Do not edit.
"use strict";
var __defProp = Object.defineProperty;
var __getOwnPropDesc = Object.getOwnPropertyDescriptor;
var __getOwnPropNames = Object.getOwnPropertyNames;
var __hasOwnProp = Object.prototype.hasOwnProperty;
var __export = (target, all) => {
  for (var name in all)
    __defProp(target, name, { get: all[name], enumerable: true });
};
var __copyProps = (to, from, except, desc) => {
  if (from && typeof from === "object" || typeof from === "function") {
    for (let key of __getOwnPropNames(from))
      if (!__hasOwnProp.call(to, key) && key !== except)
        __defProp(to, key, { get: () => from[key], enumerable: !(desc = __getOwnPropDesc(from, key)) || desc.enumerable });
  }
  return to;
};
var __toCommonJS = (mod) => __copyProps(__defProp({}, "__esModule", { value: true }), mod);
var stdin_exports = {};
__export(stdin_exports, {
  StintStore: () => StintStore
});
module.exports = __toCommonJS(stdin_exports);
var import_node_crypto = require("node:crypto");
var import_store_hits = require("./store-hits.cjs");
var import_store_keys = require("./store-keys.cjs");
const MAX_HITS = 4294967295;
const ALGORITHM = "first_hit_window";
const MAX_REMEMBERED = 1e4;
const firstCounts = /* @__PURE__ */ new WeakMap();
class StintStore {
  localKeys = false;
  #client;
  /** @type {LibraryOptions | undefined} */
  #libraryOptions;
  // The count of the limit that the nodes get. It is the library's limit, so that operators see that and its denials.
  // It stays MAX_HITS if the library has no fixed limit.
  #ownCount = MAX_HITS;
  /** @type {Hits | undefined} Async contexts slow down all promises, so only a limiter that decrements has them. */
  #hits;
  /**
   * @param {Client} client
   * @param {{ prefix: string }} options Stores with the same prefix and window share their counts.
   */
  constructor(client, options) {
    if (typeof client?.allow !== "function") throw new TypeError("the first argument of StintStore must be a Client");
    const { prefix, ...unused } = options ?? {};
    if (typeof prefix !== "string" || !/^[ -~]{1,64}$/.test(prefix) || /["\\]/.test(prefix)) {
      const rule = "1 to 64 ASCII characters, without quotes or backslashes";
      throw new TypeError(`prefix must name the limiter, as in { prefix: "api" }, with ${rule}; got ${JSON.stringify(prefix)}`);
    }
    if (Object.keys(unused).length > 0) throw new TypeError(`StintStore has no option ${Object.keys(unused).join(", ")}`);
    this.#client = client;
    this.prefix = prefix;
  }
  /**
   * The library calls this with its options.
   * @param {LibraryOptions} options
   */
  init(options) {
    this.#libraryOptions = { ...options, limit: options.limit ?? options.max };
    if (options.skipFailedRequests || options.skipSuccessfulRequests) this.#hits = new import_store_hits.Hits(Boolean(options.skipFailedRequests));
    const limit = Math.floor(Number(this.#options.limit));
    this.#ownCount = limit >= 1 && limit < MAX_HITS ? limit : MAX_HITS;
    this.#warnIfShared();
  }
  /** Limiters with different limits rarely mean to count together. Usually one has copied the other's prefix. */
  #warnIfShared() {
    const counts = firstCounts.get(this.#client) ?? /* @__PURE__ */ new Map();
    firstCounts.set(this.#client, counts);
    const counter = `${this.#options.windowMs} ${this.prefix}`;
    if (!counts.has(counter)) {
      if (counts.size < MAX_REMEMBERED) counts.set(counter, this.#ownCount);
    } else if (counts.get(counter) !== this.#ownCount) {
      this.#warnOnce(`two limiters with different limits have the prefix "${this.prefix}" and the same window, so they share their counts: give each its own prefix, unless you mean that`);
    }
  }
  /** @param {string} text */
  #warnOnce(text) {
    Reflect.get(this.#client, /* @__PURE__ */ Symbol.for("stint.cluster"))?.warnOnce(text);
  }
  /**
   * Counts a request, even beyond the limit.
   * @param {string} key
   * @returns {Promise<Count>}
   */
  async increment(key) {
    const hit = { key, state: "counted" };
    this.#hits?.begin(hit);
    const decision = await this.#send(key, this.#ownCount, { hits: 1 });
    if (decision.allowed) return this.#countOf(decision, this.#ownCount);
    hit.state = "uncounted";
    this.#throwUnlessCountDenies(decision);
    if (isBlock(decision) || !decision.by.includes(ALGORITHM)) {
      this.#hits?.noteDenied(hit);
      return this.#exceeded(decision);
    }
    const charge = await this.#send(key, MAX_HITS, { hits: 1, charge: true, record: false });
    hit.state = "unrecorded";
    this.#hits?.noteDenied(hit);
    return charge.limit === MAX_HITS ? this.#countOf(charge, MAX_HITS) : this.#exceeded(decision);
  }
  /**
   * Never rejects. Most versions of the library would not catch that, which ends the process.
   * @param {string} key
   */
  async decrement(key) {
    const state = this.#hits?.take(key) ?? "counted";
    if (state === "uncounted") return;
    try {
      await this.#send(key, this.#ownCount, { hits: -1, record: state === "counted" });
    } catch (error) {
      this.#warnOnce(`a request that should be skipped still counts: ${error}`);
    }
  }
  /**
   * Rejects in an outage. The library's types say that it returns nothing, so a caller need not catch that.
   * @param {string} key
   */
  resetKey(key) {
    const resetting = this.#send(key, this.#ownCount, { hits: -MAX_HITS }).then(() => {
    });
    resetting.catch((error) => this.#warnOnce(`cannot reset a key: ${error}`));
    return resetting;
  }
  /**
   * Returns the count of a key, or undefined if it has none.
   * @param {string} key
   * @returns {Promise<Count | undefined>}
   */
  async get(key) {
    for (const count of /* @__PURE__ */ new Set([this.#ownCount, MAX_HITS])) {
      const decision = await this.#send(key, count, { hits: 0 });
      if (decision.allowed) return decision.reset_ms > 0 ? this.#countOf(decision, count) : void 0;
      if (count === MAX_HITS) return this.#exceeded(decision);
    }
  }
  /**
   * Always throws, because the check API cannot list keys.
   * @returns {Promise<void>}
   */
  async resetAll() {
    throw new Error("Stint cannot reset all keys from a client: call resetKey, or run `stint reset` with a wildcard");
  }
  get #options() {
    if (this.#libraryOptions) return this.#libraryOptions;
    throw new Error("the store does not know its window: pass it to rateLimit() before you use it. It needs express-rate-limit 6 or later, or express-slow-down 2 or later");
  }
  /**
   * @param {string} key
   * @param {number} count of the limit
   * @param {CheckFields & { record?: boolean }} fields
   */
  async #send(key, count, fields) {
    const limit = `${count}/${Math.ceil(this.#options.windowMs)}ms ${ALGORITHM}`;
    const id = fields.hits === 0 ? void 0 : (0, import_node_crypto.randomUUID)();
    const options = { id, ...fields };
    const decision = await this.#client.allow((0, import_store_keys.storeKey)(this.prefix, String(key)), limit, options);
    if (decision.status === 400) throw new TypeError(`Stint cannot count under ${limit}: ${decision.error}`);
    if (decision.via === "unavailable" || decision.via === "local") {
      throw new Error(`Stint is unavailable: ${decision.error || "no node could decide in time"}`);
    }
    return decision;
  }
  /**
   * @param {Decision} decision allows the check
   * @param {number} sentCount
   * @returns {Count}
   */
  #countOf(decision, sentCount) {
    const resetTime = new Date(Date.now() + (decision.reset_ms || this.#options.windowMs));
    if (decision.limit === sentCount) return { totalHits: sentCount - decision.remaining, resetTime };
    if (this.#ownCount === MAX_HITS) return { totalHits: 0, resetTime };
    return { totalHits: decision.by ? Math.max(this.#ownCount - decision.remaining, 1) : 1, resetTime };
  }
  /**
   * @param {Decision} decision
   * @returns {Count}
   */
  #exceeded(decision) {
    const totalHits = this.#ownCount === MAX_HITS ? Number.MAX_SAFE_INTEGER : this.#ownCount + 1;
    return { totalHits, resetTime: new Date(Date.now() + (decision.retry_ms || this.#options.windowMs)) };
  }
  /**
   * No count exceeds a limit of Infinity. Nor does one make express-slow-down deny, which has the limit 0: a high one
   * would delay for weeks. Express responds with the status of an error.
   * @param {Decision} decision
   */
  #throwUnlessCountDenies(decision) {
    const { limit, passOnStoreError } = this.#options;
    if ((limit === 0 || limit === Infinity) && !passOnStoreError) {
      const headers = { "Retry-After": String(decision.retryAfter) };
      throw Object.assign(new Error("Too many requests, please try again later."), { status: 429, expose: true, headers });
    }
  }
}
function isBlock(decision) {
  return decision.via === "denied-cache";
}
module.exports = { ...module.exports };
