// Corrects the counters of a limit in code by the status of a response.
//
// A request spends before the application runs, so that guesses in parallel cannot exceed the limit. If its client
// leaves before the response, or no node takes the correction, its hits stay spent.

"use strict"

const { resetOf } = require("./code-keys.cjs")
const { newID } = require("./core/id.cjs")

/** @import { Cluster, Follower, Verdict } from "./ticket.cjs" */
/** @typedef {Pick<import("./middleware.cjs").Options<never, never>, "countIf" | "resetIf">} Conditions */

/**
 * Takes the place of a ticket, so that the response waits for the correction in the same way.
 * @implements {Follower}
 */
class Counting {
  hasClientLeft = false
  watchesConnection = false
  /** @type {Follower["ending"]} */
  ending
  isEndReported = false

  #hasStarted = false
  #hasFailed = false // before its response, so the status is a guess
  #status = 0 // until the correction is sent
  #cluster
  #conditions
  #check

  /**
   * @param {Cluster} cluster
   * @param {Conditions} conditions
   * @param {import("./limits.cjs").Check} check
   * @param {Verdict} verdict allows it
   */
  constructor(cluster, conditions, check, verdict) {
    this.verdict = verdict
    this.#cluster = cluster
    this.#conditions = conditions
    this.#check = check
  }

  /** @param {number} status */
  start(status) {
    if (!this.ending) this.#status = status
    this.#hasStarted = true
  }

  write() {}

  /** @type {Follower["end"]} */
  end(ending, error) {
    if (ending === "cut" && !this.#hasStarted) {
      const own = error?.status ?? error?.statusCode
      this.#hasFailed = true
      this.start(own >= 400 && own <= 599 ? own : 500)
    }
    this.ending ??= ending
  }

  limitDrain() {}

  isReportDue() {
    return this.#status > 0
  }

  async report() {
    const status = this.#status
    this.#status = 0
    if (status > 0) await Promise.all(this.#corrections(status).map((check) => this.#cluster.call("check", check)))
    return {}
  }

  /**
   * Corrects the local limits, and returns the checks for the nodes, in their order.
   * @param {number} status
   */
  #corrections(status) {
    const { local, memory } = this.#cluster
    const { key, limits, hits = 1, plain_key } = this.#check
    const { via, receipt } = this.verdict
    const checks = []
    // An outer handler may turn an exception into a 401. So a limit that counts only failures keeps the hits of a crash.
    const isCrash = this.#hasFailed && status >= 500
    if (this.#answerOf("countIf", status) === false && (!isCrash || this.#answerOf("countIf", 200))) {
      const refund = { key, limits, hits: -hits, plain_key }
      if (via === "local") local.giveBack(refund)
      else if (receipt || memory) checks.push({ ...refund, receipt, id: newID() })
    }
    if (!this.#hasFailed && this.#answerOf("resetIf", status) === true) {
      const reset = { ...resetOf(key, limits), plain_key }
      local.giveBack(reset)
      checks.push(reset)
    }
    return checks
  }

  /**
   * Anything but a boolean is a mistake, such as a missing return, which would free every request or reset every caller.
   * @param {keyof Conditions} option
   * @param {number} status
   */
  #answerOf(option, status) {
    const condition = this.#conditions[option]
    if (!condition) return undefined
    try {
      const answer = condition(status)
      if (typeof answer === "boolean") return answer
      this.#cluster.warnOnce(`${option} returned a value of type ${typeof answer}, so the request counts: return true or false`)
    } catch (error) { // the response has begun, so the application's error handler cannot take it
      this.#cluster.warnOnce(`${option} has failed, so the request counts: ${error}`)
    }
    return undefined
  }
}

module.exports = { Counting }
