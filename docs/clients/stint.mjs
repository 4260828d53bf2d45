/**
 * A client for Stint, a distributed rate limiter. Install the package, or copy this file into your project.
 * It requires Node.js 18 or later and has no dependencies. For TypeScript, also copy stint.d.mts.
 *
 *     import { Client } from "./stint.mjs"
 *
 *     const limiter = new Client(["10.0.0.1:7070", "10.0.0.2:7070"]) // create one per process
 *     const decision = await limiter.allow("account:42", "100/1m")
 *     if (!decision.allowed) console.log(`too many requests: retry in ${decision.retryAfter} s`)
 */

import { randomUUID } from "node:crypto"
import http from "node:http"
import https from "node:https"

/** @typedef {Record<string, string | null | undefined>} Attributes */

/**
 * @typedef {object} CheckFields the optional fields of a check by key
 * @property {number} [hits] the hits to spend: 0 is a peek, and a negative number is a refund
 * @property {string} [id] an idempotency key: checks with the same id count once
 * @property {string} [value] the value that a `distinct` limit counts
 * @property {boolean | string} [receipt] true requests a receipt; with negative hits, the receipt to refund
 * @property {boolean} [charge] spends the hits even if they exceed the limits
 * @property {boolean} [reserve]
 * @property {boolean} [settle]
 * @property {boolean} [renew]
 */

/**
 * A check in the API's format. It has either a key and limits, or attributes.
 * @typedef {CheckFields & { key?: string, limits?: string[], attributes?: Attributes, policy?: string, render?: boolean }} Check
 */

/** The result of one check. If no limit applied, for example because no node responded, the numbers are 0. */
export class Decision {
  allowed = false
  /** The source of the decision, such as "holder", or "unavailable" if no node decided. */
  via = ""
  limit = 0
  remaining = 0
  reset_ms = 0
  retry_ms = 0
  /** The deciding limit. */
  by = ""
  /** The deciding rule of a policy. */
  rule = ""
  current = 0
  /** True if retrying cannot succeed. */
  never = false
  /** True if the id was already counted. */
  repeat = false
  settled = false
  /** Why no node responded, or why the check is invalid. */
  error = ""
  /** @type {string[]} */
  shadow = []
  receipt = ""
  status = 0
  /** @type {Record<string, string>} */
  headers = {}
  body = ""

  /** @param {Partial<Decision>} fields */
  constructor(fields) {
    Object.assign(this, fields)
  }

  /** Seconds for the Retry-After header: at least 1, or 0 if the check is allowed or can never pass. */
  get retryAfter() {
    return this.allowed || this.never ? 0 : Math.max(1, Math.ceil(this.retry_ms / 1000))
  }

  /**
   * Returns the status, headers and body of a denial response. With render: true, they are the policy's.
   * @returns {{ status: number, headers: Record<string, string>, body: string }}
   */
  answer() {
    if (this.status) return { status: this.status, headers: this.headers, body: this.body }
    const [status, body] = this.via === "unavailable" ? [503, "try again later\n"] : [429, "too many requests\n"]
    /** @type {Record<string, string>} */
    const retry = this.retryAfter ? { "Retry-After": String(this.retryAfter) } : {}
    return { status, headers: { ...retry, "Content-Type": "text/plain" }, body }
  }
}

/** Thrown by Client.acquire if the limits do not allow the job to start. */
export class Denied extends Error {
  /** @param {Decision} decision */
  constructor(decision) {
    const then = decision.never ? "retrying will not help" : `retry in ${decision.retryAfter} s`
    super(`denied by ${decision.error || decision.by || decision.via}: ${then}`)
    this.decision = decision
  }
}

/**
 * Returns the denial of an invalid check. The cause may be user input, so the client does not throw.
 * @param {Error} error
 */
function denyInvalid({ message }) {
  process.emitWarning(`invalid check denied: ${message}`, "Stint")
  const fields = { allowed: false, never: true, error: message, status: 400, headers: {}, body: "bad request\n" }
  return [new Decision(fields)]
}

/** Sends checks to the nodes of one cluster. */
export class Client {
  #nodes
  #headers
  #timeout
  #allow
  #settling = 0 // the number of settlements being retried

  /**
   * @param {string[]} addresses HOST:PORT of some or all nodes, or https://HOST:PORT for TLS
   * @param {object} options
   * @param {string} [options.token] the token to send, if the nodes require one
   * @param {number} [options.timeout] the total time for a request in milliseconds, including failover
   * @param {"allow" | "deny"} [options.onError] the decision if no node responds: fail open or fail closed
   * @param {import("node:https").AgentOptions} [options.tls] TLS options, such as { ca } if Node.js does not trust the nodes' CA
   */
  constructor(addresses, { token, timeout = 1000, onError = "allow", tls } = {}) {
    if (onError !== "allow" && onError !== "deny") {
      throw new TypeError(`onError must be "allow" or "deny", got ${onError}`)
    }
    if (addresses.length === 0) throw new TypeError("addresses is empty: list at least one node, such as 10.0.0.1:7070")
    const first = Math.floor(Math.random() * addresses.length) // spreads the load across the nodes
    this.#nodes = [...addresses.slice(first), ...addresses.slice(0, first)].map((address) => new Node(address, tls))
    this.#headers = { "Content-Type": "application/json", ...(token && { "Stint-Token": token }) }
    this.#timeout = timeout
    this.#allow = onError === "allow"
  }

  /**
   * Spends hits under all limits or none. Retries a denial for up to `wait` ms.
   * Other options are sent as fields of the check.
   * @param {string} key
   * @param {string | string[]} limits
   * @param {CheckFields & { wait?: number }} options
   */
  allow(key, limits, { wait, ...more } = {}) {
    return this.#decide({ key, limits: [limits].flat(), ...more }, wait)
  }

  /**
   * Checks a request against the nodes' policy, given its method, path, host, ip and other attributes.
   * @param {Attributes} attributes
   * @param {{ policy?: string, render?: boolean, hits?: number, wait?: number }} options
   */
  check(attributes, { wait, ...more } = {}) {
    return this.#decide({ attributes, ...more }, wait)
  }

  /**
   * Starts a job by reserving hits, or a slot under a limit such as "20 concurrent max=5m".
   * Throws Denied if the limits do not allow it within `wait` ms.
   * @param {string} key
   * @param {string | string[]} limits
   * @param {{ hits?: number, wait?: number }} options
   */
  async acquire(key, limits, { hits, wait } = {}) {
    const check = { key, limits: [limits].flat(), id: randomUUID() }
    const decision = await this.#decide({ ...check, hits, reserve: true }, wait)
    const renew = () => this.#decide({ ...check, renew: true })
    const settle = (/** @type {number | undefined} */ hits) => this.#settle({ ...check, settle: true, hits })
    if (decision.allowed) return new Job(renew, settle, check.limits, decision)
    if (decision.via === "unavailable") await settle(0) // a node may have made the reservation anyway
    throw new Denied(decision)
  }

  /**
   * Sends up to 1000 checks in the API's format. If one is invalid, throws a TypeError and spends nothing.
   * @param {Check[]} checks
   * @returns {Promise<Decision[]>}
   */
  async batch(checks) {
    checks = checks.map((check) => (check.charge ? { id: randomUUID(), ...check } : check))
    const failed = { allowed: this.#allow, via: "unavailable", error: this.#nodes[0].why }
    const answers = checks.map(() => new Decision(failed))
    let left = [...checks.keys()] // the indexes of checks without a decision
    const end = performance.now() + this.#timeout
    const nodes = this.#order()
    for (let i = 0, repeated = false; i < nodes.length && left.length > 0; i++) {
      let time = end - performance.now()
      if (i + 1 < nodes.length) time *= nodes[i].failures ? 0.25 : 0.75 // leave time for failover
      if (time < 1) break
      try {
        const decisions = await nodes[i].decide(left.map((n) => checks[n]), time, this.#headers)
        decisions.forEach((fields, at) => (answers[left[at]] = new Decision(fields)))
        left = left.filter((n) => answers[n].via === "unavailable")
      } catch (error) {
        if (error instanceof TypeError) throw error
        const failure = /** @type {Error & { decidedNothing?: boolean }} */ (error)
        const why = nodes[i].fail(failure)
        for (const n of left) answers[n].error = why
        if (failure.decidedNothing) continue
      }
      // The node may have counted these checks. Those with an id count only once, so they are safe to retry.
      // Others are retried once, except for refunds.
      left = left.filter((n) => checks[n].id || checks[n].hits === 0 || !(repeated || (checks[n].hits ?? 1) < 0))
      repeated = true
    }
    return answers
  }

  /** @param {Check} check */
  async #decide(check, wait = 0) {
    for (const end = performance.now() + wait; ; ) {
      const [decision] = await this.batch([check]).catch(denyInvalid)
      const pause = decision.retry_ms || 1000
      if (decision.allowed || decision.never || performance.now() + pause > end) return decision
      await new Promise((resolve) => setTimeout(resolve, pause))
    }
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
      const { via } = await this.#decide(check)
      if (via === "unavailable" && performance.now() < end) this.#settleLater(check, end)
      else this.#settling--
    }
    setTimeout(again, 1000).unref()
  }

  /** Returns the nodes to try, healthy ones first. If all are down, returns none so that calls fail fast. */
  #order() {
    const now = performance.now()
    const nodes = [...this.#nodes].sort((a, b) => Number(a.backoffUntil > now) - Number(b.backoffUntil > now))
    if (nodes[0].backoffUntil > now && nodes.every((node) => node.failures > 2)) return []
    if (nodes[0].failures > 0) nodes[0].backoffUntil = now + 1000 // only one caller probes a failed node
    return nodes
  }
}

/** A running job, returned by Client.acquire. End it by calling settle(). */
export class Job {
  #settle
  #timer

  /**
   * @param {() => Promise<Decision>} renew
   * @param {(cost?: number) => Promise<Decision>} settle
   * @param {string[]} limits
   * @param {Decision} decision
   */
  constructor(renew, settle, limits, decision) {
    this.decision = decision
    this.#settle = settle
    const lost = new AbortController()
    /** Aborted if the job's slot has expired and another job may hold it. Stop the work when that happens. */
    this.signal = lost.signal
    /** @type {Record<string, number>} */
    const units = { ms: 1, s: 1000, m: 60_000, h: 3_600_000, d: 86_400_000, w: 604_800_000 }
    const places = [...limits.join("\n").matchAll(/concurrent\s+max=(\S+)/g)]
    const times = places.map(([, time]) => [...time.matchAll(/([\d.]+)(ms|[smhdw])/g)]) // such as 1h30m, or 1.5h
    const lasts = Math.min(...times.map((parts) => parts.reduce((sum, [, n, unit]) => sum + Number(n) * units[unit], 0)))
    if (places.length === 0 || ["unavailable", "full"].includes(decision.via)) return
    let ends = performance.now() + lasts
    this.#timer = setInterval(async () => {
      const asked = performance.now()
      const { allowed, via, never } = await renew()
      if (allowed && via !== "unavailable") ends = asked + lasts
      if (never || performance.now() >= ends) lost.abort()
    }, lasts / 3).unref()
  }

  /**
   * Reports the actual cost in hits and releases the slot. The cost defaults to the reserved amount. If no node
   * responds, the client retries for a minute.
   * @param {number} [cost]
   */
  settle(cost) {
    clearInterval(this.#timer)
    return this.#settle(cost)
  }
}

/** One node's address, connections and backoff state. */
class Node {
  failures = 0 // since the last response
  why = "" // describes the last failure
  backoffUntil = 0

  /**
   * @param {string} address
   * @param {https.AgentOptions} [tls]
   */
  constructor(address, tls) {
    if (!/:\d+\/?$/.test(address)) throw new TypeError(`invalid node address ${address}: use HOST:PORT or https://HOST:PORT`)
    this.address = address
    this.url = new URL("/v1/check", address.includes("://") ? address : `http://${address}`)
    this.http = this.url.protocol === "https:" ? https : http
    this.agent = new this.http.Agent({ keepAlive: true, timeout: 60_000, ...tls })
  }

  /**
   * @param {Check[]} checks
   * @param {number} time
   * @param {Record<string, string>} headers
   * @returns {Promise<Partial<Decision>[]>}
   */
  async decide(checks, time, headers) {
    const timeout_ms = Math.min(Math.max(Math.floor(time * 0.9), 1), 10_000) // node times out first
    const { status, type, text } = await this.post(JSON.stringify({ checks, timeout_ms }), time, headers)
    const answer = type?.includes("json") ? JSON.parse(text) : {} // or a proxy's error page
    if (answer.decisions) {
      this.failures = 0
      return answer.decisions
    }
    const problem = answer.detail ?? `unexpected status ${status} ${http.STATUS_CODES[status]}`
    if (status === 400 || status === 413) throw new TypeError(problem)
    throw Object.assign(new Error(problem), { decidedNothing: status < 500 || status === 503 })
  }

  /**
   * @param {string} body
   * @param {number} time
   * @param {Record<string, string>} headers
   * @returns {Promise<{ status: number, type?: string, text: string }>}
   */
  post(body, time, headers) {
    return new Promise((resolve, reject) => {
      let connected = false
      const fail = (/** @type {Error} */ error) => reject(Object.assign(error, { decidedNothing: !connected }))
      const request = this.http.request(this.url, { method: "POST", agent: this.agent, headers }, (response) => {
        let text = ""
        response.setEncoding("utf8").on("data", (part) => (text += part)).on("error", fail)
        response.on("end", () => resolve({ status: response.statusCode ?? 0, type: response.headers["content-type"], text }))
      })
      const timer = setTimeout(() => request.destroy(new Error("request timed out")), time)
      request.on("error", fail).on("close", () => clearTimeout(timer)).on("socket", (socket) => {
        connected = !socket.connecting
        if (!connected) socket.once(this.http === https ? "secureConnect" : "connect", () => (connected = true))
      })
      request.end(body)
    })
  }

  /**
   * Backs off from the node for a second, and returns a description of the failure.
   * @param {NodeJS.ErrnoException} error
   */
  fail(error) {
    this.why = `${this.address} failed: ${error.message || error.code}`
    if (this.failures++ === 0) process.emitWarning(this.why, "Stint")
    this.backoffUntil = performance.now() + 1000
    return this.why
  }
}
