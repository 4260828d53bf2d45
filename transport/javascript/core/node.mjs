// Sends requests to one node, and keeps its health.

import http from "node:http"
import https from "node:https"
import { Failure, Invalid } from "./errors.mjs"
import { ROUTES } from "./routes.mjs"
import { warn } from "./warn.mjs"

/** @import { Fields } from "./check.mjs" */
/** @import { Route } from "./routes.mjs" */

const DRAINING_FOR = 10_000 // how long other nodes are preferred to one that shuts down
const TICKS = 20 // of a timeout; each is a turn of the event loop

class TimedOut extends Error {}

/** @typedef {{ timeout: number, spent: number, isBackground?: boolean }} Clock */

/** One node. After a failure it is tried last. Once a probe has failed too, it is down, and no call waits for it. */
export class Node {
  failures = 0 // since the last response
  why = "" // describes the last failure
  isProbed = false
  downUntil = 0 // it lapses if the probes stop
  drainingUntil = 0
  lacksTicketsUntil = 0
  listenedUntil = 0
  isPolled = false

  /**
   * @param {string} address
   * @param {https.AgentOptions} [tls]
   */
  constructor(address, tls) {
    if (!/:\d+\/?$/.test(address)) throw new TypeError(`invalid node address ${address}: use HOST:PORT or https://HOST:PORT`)
    this.address = address
    this.url = new URL(address.includes("://") ? address : `http://${address}`)
    this.http = this.url.protocol === "https:" ? https : http
    this.agent = new this.http.Agent({ keepAlive: true, timeout: 60_000, ...tls })
  }

  /**
   * Returns the answers to `count` items. Throws Invalid or Failure.
   * @param {Route} route
   * @param {number} count
   * @param {string | Buffer} body
   * @param {Record<string, string>} headers
   * @param {Clock} clock
   * @returns {Promise<Fields[]>}
   */
  async ask(route, count, body, headers, clock) {
    const { response, text } = await this.#post(route.path, body, headers, clock)
    const status = response.statusCode ?? 0
    let fields = {}
    try {
      if (response.headers["content-type"]?.includes("json")) fields = JSON.parse(text) // or a proxy's error page
    } catch (error) {
      throw new Failure(`malformed response: ${/** @type {Error} */ (error).message}`, "unknown")
    }
    const { [route.answers]: answers, detail } = /** @type {Fields} */ (fields ?? {})
    if (response.headers.connection === "close") this.drainingUntil = performance.now() + DRAINING_FOR // it is shutting down
    if (Array.isArray(answers) && answers.length === count) return answers
    const problem = String(detail ?? `unexpected status ${status} ${http.STATUS_CODES[status]}`)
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
      const { text } = await this.#post("/v1/wakes", JSON.stringify({ listener }), headers, clock)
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
      const { response, text } = await this.#post("/v1/undecided", body, headers, clock)
      if (response.statusCode === 400) warn(`usage reports will not show an outage: ${text}`)
      return response.statusCode === 204 || response.statusCode === 400
    } catch {
      return false
    }
  }

  /**
   * The timeout counts only time in which the event loop runs. After a stall, a plain timer would fire before the loop
   * has read the response that arrived long ago.
   * @param {string} path
   * @param {string | Buffer} body
   * @param {Record<string, string>} headers
   * @param {Clock} clock
   * @returns {Promise<{ response: http.IncomingMessage, text: string }>}
   */
  #post(path, body, headers, clock) {
    return new Promise((resolve, reject) => {
      let connected = false
      const fail = (/** @type {NodeJS.ErrnoException} */ error) => {
        reject(new Failure(error.message || String(error.code), connected ? "unknown" : "unsent", error instanceof TimedOut))
      }
      const options = { path, method: "POST", agent: this.agent, headers }
      const request = this.http.request(this.url, options, (response) => {
        let text = ""
        response.setEncoding("utf8").on("data", (part) => (text += part)).on("error", fail)
        response.on("end", () => resolve({ response, text }))
      })
      let ticks = 0
      const timer = setInterval(() => {
        clock.spent += clock.timeout / TICKS
        if (++ticks === TICKS) request.destroy(new TimedOut("request timed out"))
      }, clock.timeout / TICKS).unref()
      request.on("error", fail).on("close", () => clearInterval(timer)).on("socket", (socket) => {
        if (clock.isBackground) socket.unref()
        connected = !socket.connecting
        if (!connected) socket.once(this.http === https ? "secureConnect" : "connect", () => (connected = true))
      })
      request.end(body)
    })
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
