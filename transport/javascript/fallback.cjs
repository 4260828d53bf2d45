// What middleware does by itself while no node can decide. The policy is at the nodes.

"use strict"

const { Callers } = require("./callers.cjs")
const { failsClosed } = require("./closed-routes.cjs")
const { ratesOf } = require("./code-keys.cjs")

/** @typedef {import("./ticket.cjs").Cluster} Cluster */
/** @typedef {import("./ticket.cjs").Verdict} Verdict */

const REFRESH_AFTER = 1000 // the policy may have changed

let created = 0

class Fallback {
  #cluster
  #limits
  #by
  #isActive
  #allowsInOutage
  #name = `fallback ${++created}` // each middleware has its own counters
  #callers = new Callers()
  /** @type {import("./closed-routes.cjs").ClosedPolicy[]} */
  #closed = []
  #closedVersion = ""
  #refreshAt = 0

  /**
   * @param {Cluster} cluster
   * @param {string | readonly string[] | undefined} limits
   * @param {string | undefined} by
   * @param {boolean} hasAttributes
   */
  constructor(cluster, limits, by, hasAttributes) {
    this.#cluster = cluster
    this.#limits = ratesOf("fallback", limits)
    this.#by = by
    this.#isActive = this.#limits.length > 0 || cluster.isLocal
    this.#allowsInOutage = this.#isActive || cluster.failsOpen
    if (by && by !== "ip" && !(this.#limits.length > 0 && hasAttributes)) {
      throw new TypeError(`fallbackBy needs a fallback, and an attributes function that returns ${by}`)
    }
  }

  /** Returns the value of the entry that asks a node to describe the policy, if that is due. */
  asking() {
    if (performance.now() < this.#refreshAt) return undefined
    if (this.#allowsInOutage) return `closed:${this.#closedVersion}`
    return this.#cluster.learnsHolders ? "1" : undefined // for the fingerprint
  }

  /** @param {import("./callers.cjs").Described} described */
  noteCallers(described) {
    if (this.#allowsInOutage) this.#noteClosed(described)
    this.#callers = new Callers(described)
    this.#refreshAt = performance.now() + REFRESH_AFTER
  }

  /** @param {import("./callers.cjs").Described} described */
  #noteClosed({ closed, closed_version: version = "", fails_closed: hasDenyingRule }) {
    if (closed) {
      this.#closed = closed
      this.#closedVersion = version
      for (const name of closed.flatMap((policy) => policy.omitted ?? [])) {
        this.#warnOpen(`the rule ${name}`, "name its routes in match, or replace its when with exempt, " +
          "as only a node can evaluate that condition")
      }
    }
    if (hasDenyingRule && this.#cluster.hasOnError) this.#warnOpen("a policy", "give the client no onError")
  }

  /**
   * @param {string} subject
   * @param {string} remedy
   */
  #warnOpen(subject, remedy) {
    this.#cluster.warnOnce(`${subject} has failure_mode: deny, but the middleware allows requests while no node responds: ` +
      `to follow the policy, ${remedy}`)
  }

  /**
   * Learns from a node's verdict, or replaces the failure mode's.
   * @param {import("./admission.cjs").Incoming} incoming
   * @param {import("./stint.cjs").Attributes} attributes those of the application
   * @param {Verdict} verdict
   * @param {boolean} hasReadBody
   * @returns {Verdict}
   */
  complete(incoming, attributes, verdict, hasReadBody) {
    const followsPolicy = verdict.error && verdict.via === "unavailable" && !this.#cluster.hasOnError
    if (followsPolicy && failsClosed(this.#closed, incoming, attributes, this.#callers, this.#limits.length > 0)) {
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

module.exports = { Fallback }
