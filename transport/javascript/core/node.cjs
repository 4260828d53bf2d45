// Sends requests to one node, and keeps its health.

"use strict"

const { STATUS_CODES } = process.getBuiltinModule("node:http")
const { Failure, Invalid } = require("./errors.cjs")
const { Pool } = require("./pool.cjs")
const { ROUTES } = require("./routes.cjs")
const { nodeURL } = require("./url.cjs")
const { warn } = require("./warn.cjs")

/** @import { Fields } from "./check.cjs" */
/** @import { Clock } from "./pool.cjs" */
/** @import { Route } from "./routes.cjs" */

const DRAINING_FOR = 10_000 // how long other nodes are preferred to one that shuts down

/** One node. After a failure it is tried last. Once a probe has failed too, it is down, and no call waits for it. */
class Node {
  name = "" // in its cluster, as its latest response to a check has it
  failures = 0 // since the last response
  why = "" // describes the last failure
  isProbed = false
  downUntil = 0 // it lapses if the probes stop
  drainingUntil = 0
  lacksTicketsUntil = 0
  listenedUntil = 0
  isPolled = false
  #pool
  #fullAddress
  #tls

  /**
   * @param {string} address
   * @param {import("node:https").AgentOptions} [tls]
   * @param {string} [ip]
   */
  constructor(address, tls, ip = "") {
    this.#fullAddress = address
    this.#tls = tls
    this.#pool = new Pool(nodeURL(address), tls)
    this.dnsName = this.#pool.dnsName
    if (ip) this.moveTo([ip])
    this.isTLS = this.#pool.isTLS
    /** For messages, so it has no credentials. */
    this.address = address.replace(/[^/]*@/, "") + (ip && ` at ${ip}`)
  }

  /**
   * @param {string} ip one of the addresses of its DNS name
   * @returns {Node}
   */
  at(ip) {
    return new Node(this.#fullAddress, this.#tls, ip)
  }

  /** The addresses of its DNS name. There are none until that is resolved, and once the node has left it. */
  get ips() {
    return this.#pool.ips
  }

  /** @param {string[]} ips */
  moveTo(ips) {
    this.#pool.ips = ips
  }

  hasAddress() {
    return !this.dnsName || this.ips.length > 0
  }

  /** @param {number} now */
  isHealthy(now) {
    return this.failures === 0 && this.drainingUntil <= now
  }

  /** Says whether a gateway in front of it has lately passed only checks. */
  lacksTickets() {
    return this.lacksTicketsUntil > 0 && this.lacksTicketsUntil > performance.now()
  }

  closeIdle() {
    this.#pool.closeIdle()
  }

  /**
   * Returns the answers to `count` items, and the names of their holders. Throws Invalid or Failure.
   * @param {Route} route
   * @param {number} count
   * @param {string | Buffer} body
   * @param {Record<string, string>} headers
   * @param {Clock} clock
   * @param {string} [callID]
   * @returns {Promise<{ answers: Fields[], holders: unknown }>}
   */
  async ask(route, count, body, headers, clock, callID) {
    const { status, isJSON, closes, text } = await this.#pool.post(route.path, body, headers, clock, callID)
    let fields = {}
    try {
      if (isJSON) fields = JSON.parse(text) // or a proxy's error page
    } catch (error) {
      throw new Failure(`malformed response: ${/** @type {Error} */ (error).message}`, "unknown")
    }
    const { [route.answers]: answers, detail, node, holders } = /** @type {Fields} */ (fields ?? {})
    if (closes) this.drainingUntil = performance.now() + DRAINING_FOR // it is shutting down
    if (typeof node === "string") this.name = node
    if (Array.isArray(answers) && answers.length === count) return { answers, holders }
    const problem = String(detail ?? `unexpected status ${status} ${STATUS_CODES[status]}`)
    if (status === 400 || status === 413) throw new Invalid(problem)
    if (status === 404 && route !== ROUTES.check) throw new Failure(problem, "unsupported")
    if (status === 408 || (status === 503 && problem.includes("large requests"))) throw new Failure(problem, "busy")
    throw new Failure(problem, (status >= 300 && status < 500) || status === 503 ? "unsent" : "unknown")
  }

  /**
   * Returns the IDs of a listener's turns that were woken, or none after a failure.
   * @param {string} listener
   * @param {Record<string, string>} headers
   * @param {number} timeout
   * @returns {Promise<Set<string>>}
   */
  async poll(listener, headers, timeout) {
    const clock = { timeout, spent: 0, isBackground: true }
    try {
      const { text } = await this.#pool.post("/v1/wakes", JSON.stringify({ listener }), headers, clock)
      return new Set(JSON.parse(text).woken)
    } catch {
      return new Set()
    }
  }

  /**
   * Reports outages, and returns false if they should be sent again.
   * @param {string} body
   * @param {Record<string, string>} headers
   * @param {Clock} clock
   */
  async report(body, headers, clock) {
    try {
      const { status, text } = await this.#pool.post("/v1/undecided", body, headers, clock)
      if (status === 400) warn(`usage reports will not show an outage: ${text}`)
      return status === 204 || status === 400
    } catch {
      return false
    }
  }

  /** @param {string} why */
  fail(why) {
    this.why = why
    if (this.failures++ === 0) warn(why)
  }

  recover() {
    if (this.downUntil > 0) warn(`${this.address} responds again`)
    this.failures = this.downUntil = 0
  }
}

module.exports = { Node }
