// Generated from transport/javascript/fallback.mjs by `.ci/clients/javascript/generate`. Do not edit.
// What middleware does by itself while no node can decide. The policy is at the nodes.

import { randomUUID } from "node:crypto"
import { Callers } from "./callers.mjs"
import { ClosedRoutes } from "./closed-routes.mjs"
import { ratesOf } from "./limits.mjs"

/** @typedef {import("./ticket.mjs").Cluster} Cluster */
/** @typedef {import("./ticket.mjs").Verdict} Verdict */

const ASKS_FOR_CALLERS = "(callers)" // the entry of the headers that asks a node to describe its policy
const REFRESH_AFTER = 1000 // the policy may have changed

export class Fallback {
  #cluster
  #limits
  #by
  #isActive
  #allowsInOutage
  #name = randomUUID() // each middleware has its own counters
  #callers = new Callers()
  #closedRoutes = new ClosedRoutes()
  #refreshAt = 0

  /**
   * @param {Cluster} cluster
   * @param {string | string[] | undefined} limits
   * @param {string | undefined} by
   * @param {boolean} hasAttributes
   */
  constructor(cluster, limits, by, hasAttributes) {
    this.#cluster = cluster
    this.#limits = ratesOf(cluster, "fallback", limits)
    this.#by = by
    this.#isActive = this.#limits.length > 0 || cluster.isLocal
    this.#allowsInOutage = this.#isActive || cluster.failsOpen
    if (by && by !== "ip" && !(this.#limits.length > 0 && hasAttributes)) {
      throw new TypeError(`fallbackBy needs a fallback, and an attributes function that returns ${by}`)
    }
  }

  /**
   * Returns the headers with which a request for /v1/begin asks a node to describe the policy, if that is due.
   * @returns {Record<string, string>}
   */
  asking() {
    return this.#allowsInOutage && performance.now() >= this.#refreshAt ? { [ASKS_FOR_CALLERS]: "1" } : {}
  }

  /** @param {Verdict} verdict */
  noteCallers(verdict) {
    if (!verdict.callers) return
    const { hasOnError } = this.#cluster
    if (verdict.callers.fails_closed && this.#allowsInOutage && (hasOnError || !verdict.callers.marks_verdicts)) {
      this.#cluster.warnOnce("a policy has failure_mode: deny, but the middleware allows requests while no node responds: " +
        `to follow the policy, ${hasOnError ? "give the client no onError" : "upgrade the nodes"}`)
    }
    this.#callers = new Callers(verdict.callers)
    this.#refreshAt = performance.now() + REFRESH_AFTER
    delete verdict.callers
  }

  /**
   * Learns from a node's verdict, or replaces the failure mode's.
   * @param {import("./admission.mjs").Incoming} incoming
   * @param {import("../stint.mjs").Attributes} attributes those of the application
   * @param {Verdict} verdict
   * @param {boolean} hasReadBody
   * @returns {Verdict}
   */
  complete(incoming, attributes, verdict, hasReadBody) {
    if (!verdict.error) {
      this.#closedRoutes.learn(incoming, Boolean(verdict.fails_closed), verdict.route)
    } else if (verdict.via === "unavailable" && !this.#cluster.hasOnError && this.#closedRoutes.has(incoming)) {
      return Object.assign(verdict, { allowed: false })
    }
    if (!this.#isActive) return verdict
    const { local } = this.#cluster
    const sameRequest = { key: `${this.#name} ${this.#callers.identity(incoming, attributes)}`, limits: [] }
    if (verdict.via !== "unavailable") {
      const isOwnDenial = verdict.by && !hasReadBody // the body may have named the caller
      if (verdict.allowed || isOwnDenial) local.learn(sameRequest, { ...verdict, paused: false })
      return verdict
    }
    if (verdict.ticket || (verdict.status && !verdict.allowed)) return verdict // a node follows it, or its policy fails closed
    const denial = local.knownDenial(sameRequest)
    if (denial) return Object.assign(denial, { error: verdict.error })
    if (this.#limits.length === 0) {
      this.#cluster.warnOnce('onError: "local" knows no limit for middleware, so requests pass: give it a fallback')
      return verdict
    }
    const key = `${this.#name} ${this.#callers.key(incoming, attributes, this.#by)}`
    return local.replace({ key, limits: this.#limits }, verdict)
  }
}
