// Reports to the nodes what happens to a request that has a ticket.

"use strict"

const { headerObject } = require("./headers.cjs")

/**
 * @typedef {import("./stint.cjs").Decision & {
 *   send_body?: number, queued?: boolean, unsupported?: boolean, warnings?: string[], request_headers?: Record<string, string>,
 *   ticket?: string, owner?: unknown, renew_ms?: number, report_start?: boolean, report_body?: boolean, drain?: boolean,
 *   send_fields?: boolean, send_method?: boolean, report_headers?: string[], reads?: import("./reads.cjs").Described,
 *   state?: string, slot_lost?: boolean, callers?: import("./callers.cjs").Described }} Verdict
 *   an answer of /v1/begin, /v1/wait or /v1/end
 */

/**
 * @typedef {object} Cluster what the middleware uses of a client
 * @property {(route: string, fields: object, options?: object) => Promise<Verdict>} call
 * @property {(check: object, verdict: Verdict) => Verdict} count
 * @property {() => Record<string, string> | undefined} trace
 * @property {(text: string) => void} warnOnce
 * @property {boolean} failsOpen
 * @property {boolean} hasOnError
 * @property {boolean} learnsHolders
 * @property {string} [keyPrefix]
 * @property {boolean} isLocal
 * @property {Local} local
 * @property {{ refuse(feature: string): never }} [memory] replaces the nodes
 */

/**
 * @typedef {object} Local what the middleware uses of a client's local limits
 * @property {(limit: string) => { kind: string, counter: string }} shareOf
 * @property {(check: object, verdict: object) => void} learn
 * @property {(check: object) => Verdict | undefined} knownDenial
 * @property {(check: object, verdict: Verdict) => Verdict} replace
 * @property {(check: object, verdict: Verdict) => Verdict} complete
 * @property {(refund: object) => void} giveBack
 */

/** @typedef {Pick<Ticket, keyof Ticket>} Follower a ticket, or what takes its place for a limit in code */

const PART_BYTES = 256 * 1024 // of a response body in one report
const MAX_DRAIN = 600_000 // how long a response that counts tokens goes on after its client has left
const MAX_DRAIN_PAUSE = 30_000 // after that long without a write, its handler is taken to have stopped
const REPEAT_FOR = 60_000 // how long an end that has failed is sent again

/** Notes a response, and renews the request's ticket and slots until its end is reported. */
class Ticket {
  hasClientLeft = false
  watchesConnection = false // the handler learns of a disconnect even if its response is drained
  /**
   * How the request has ended. The first ending stands.
   * @type {"answered" | "cut" | "abandoned" | undefined}
   */
  ending
  isEndReported = false

  #status = 0
  /** @type {object | undefined} */
  #headers
  #length = Infinity // the response's Content-Length
  #isStartDue
  /** @type {Buffer[]} */
  #unreported = []
  #offset = 0 // of the first unreported byte
  #written = 0
  #sent = 0 // of the written bytes, those before the client left
  /** @type {NodeJS.Timeout[]} */
  #timers = []
  /** @type {NodeJS.Timeout | undefined} */
  #drainPause
  /** @type {Promise<unknown>} */
  #lastReport = Promise.resolve()

  #cluster
  #incoming

  /**
   * @param {Cluster} cluster
   * @param {Verdict} verdict
   * @param {import("./admission.cjs").Incoming} incoming
   */
  constructor(cluster, verdict, incoming) {
    this.verdict = verdict
    this.#cluster = cluster
    this.#incoming = incoming
    this.#isStartDue = Boolean(verdict.report_start)
    this.#timers.push(setInterval(() => this.#send({ running: true }), verdict.renew_ms).unref())
  }

  /**
   * @param {number} status
   * @param {import("node:http").OutgoingHttpHeaders} headers with names in lower case
   */
  start(status, headers) {
    const mayBeCanceled = this.hasClientLeft && (!this.#drainPause || this.watchesConnection)
    this.#status = mayBeCanceled && status >= 500 ? 499 : Math.trunc(status)
    const read = this.verdict.report_headers
    // A node compares the query of a redirect with that of the request. Its fragment may have a token.
    if (headers.location) headers = { ...headers, location: this.#incoming.reads?.targetOf(`${headers.location}`.split("#")[0]) }
    this.#headers = headerObject(read ? Object.fromEntries(read.map((name) => [name, headers[name]])) : headers)
    this.#length = Number(headers["content-length"] ?? Infinity)
  }

  /**
   * @param {string | Uint8Array} part
   * @param {unknown} [encoding]
   */
  write(part, encoding) {
    if (typeof part !== "string" && !(part instanceof Uint8Array)) throw new TypeError("a body must be a string or a Buffer")
    const known = typeof encoding === "string" ? /** @type {BufferEncoding} */ (encoding) : undefined
    const size = Buffer.byteLength(part, known)
    this.#written += size
    if (this.#incoming.method !== "HEAD" && !this.hasClientLeft) this.#sent += size
    if (this.verdict.report_body && !this.isEndReported) {
      this.#unreported.push(typeof part === "string" ? Buffer.from(part, known) : Buffer.from(part))
    } else {
      this.#offset = this.#written
    }
    if (this.#written >= this.#length) this.end("answered")
    this.#drainPause?.refresh()
  }

  /** @type {(ending: NonNullable<Ticket["ending"]>, error?: any) => void} A limit in code reads the application's error. */
  end(ending) {
    this.ending ??= ending
  }

  /**
   * Bounds how long the response goes on without its client.
   * @param {() => void} giveUp
   */
  limitDrain(giveUp) {
    this.#drainPause = setTimeout(giveUp, MAX_DRAIN_PAUSE).unref()
    this.#timers.push(this.#drainPause, setTimeout(giveUp, MAX_DRAIN).unref())
  }

  /** Says whether the node must learn something before the client does. */
  isReportDue() {
    if (this.isEndReported) return false
    return Boolean(this.ending) || (this.#isStartDue && this.#status > 0) || this.#written - this.#offset >= PART_BYTES
  }

  /**
   * Sends what is due, after any report that is on its way.
   * @returns {Promise<Record<string, string>>} the policy's headers that the cost of the response has changed
   */
  report() {
    const report = this.#lastReport.then(() => (this.isReportDue() ? this.#report() : {}))
    this.#lastReport = report
    return report
  }

  async #report() {
    const [ending, body, offset] = [this.ending, Buffer.concat(this.#unreported.splice(0)), this.#offset]
    this.#isStartDue &&= this.#status === 0
    this.#offset = this.#written
    this.isEndReported = Boolean(ending)
    if (ending) for (const timer of this.#timers) clearTimeout(timer)
    const report = { status: this.#status, headers: this.#headers, sent: this.#sent, received: this.#bodySize() }
    /** @type {Record<string, string>} */
    const revised = {}
    for (let at = 0; at === 0 || at < body.length; at += PART_BYTES) {
      const state = ending && at + PART_BYTES >= body.length ? { ending } : { running: true }
      const part = body.length > 0 ? body.subarray(at, at + PART_BYTES) : undefined
      Object.assign(revised, (await this.#send({ ...report, ...state, offset: offset + at }, part)).headers)
    }
    return revised
  }

  /** Returns less than the declared size only if the upload has broken off. The node takes 0 for no report. */
  #bodySize() {
    const { size, received, hasClientLeft } = this.#incoming
    const isInterrupted = this.ending && (this.ending !== "answered" || hasClientLeft())
    return Math.max(received(), isInterrupted ? Math.min(size, 1) : size)
  }

  /**
   * Sends a report. An end that fails is repeated in the background.
   * @param {{ running?: boolean, ending?: string, offset?: number }} report
   * @param {Buffer} [attached]
   */
  async #send(report, attached, until = performance.now() + REPEAT_FOR) {
    const { ticket, owner } = this.verdict
    const result = await this.#cluster.call("end", { ticket, ...report }, { attached, first: owner })
    if (report.ending && [result.via, result.state].includes("unavailable") && performance.now() < until) {
      setTimeout(() => this.#send(report, attached, until), 1000).unref()
    }
    if (result.slot_lost && !this.isEndReported) {
      this.#cluster.warnOnce("a request has lost its concurrency slot, because it was not renewed within the limit's max")
    }
    return result
  }
}

module.exports = { Ticket }
