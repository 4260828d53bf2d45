// Says whether a request fails closed, from what a node has said about its policies. One file of examples tests all clients.

"use strict"

const { Conditions } = require("./conditions.cjs")
const { candidatesIn } = require("./route-index.cjs")
const { matches, targetsOf } = require("./targets.cjs")

/** @typedef {import("./admission.cjs").Incoming} Incoming */
/** @typedef {import("./stint.cjs").Attributes} Attributes */
/** @typedef {{ match?: import("./targets.cjs").Pattern[], when?: import("./conditions.cjs").Condition[] }} Selection */
/** @typedef {Selection & { otherwise?: boolean, exempt?: Selection[], keys?: string[][], by_default?: boolean }} Rule */
/**
 * @typedef {{ rules: Rule[], attributes: Record<string, import("./conditions.cjs").Attribute>, exempt?: Selection[],
 *   routes?: Rule[], claims?: Rule[], otherwise_exempt?: Selection[], omitted?: string[]
 * } & import("./targets.cjs").Routing} ClosedPolicy
 */

/**
 * @param {ClosedPolicy[]} policies the field `closed` of `callers`
 * @param {Incoming} incoming
 * @param {Attributes} supplied
 * @param {import("./callers.cjs").Callers} callers
 * @param {boolean} hasFallback
 */
function failsClosed(policies, incoming, supplied, callers, hasFallback) {
  const request = withSuppliedRoute(incoming, supplied)
  return policies.some((policy) => {
    const match = new Match(policy, request, new Conditions(policy.attributes, request, supplied, callers))
    const applies = (/** @type {Rule} */ rule) => !(hasFallback && rule.by_default) && match.applies(rule)
    return !match.isCovered(match.candidates(policy.exempt)) && match.candidates(policy.rules).some(applies)
  })
}

/**
 * The application's attributes can replace the method, the path and the host.
 * @param {Incoming} incoming
 * @param {Attributes} supplied
 * @returns {Incoming}
 */
function withSuppliedRoute(incoming, { method, path, host }) {
  return {
    ...incoming,
    method: method ? String(method) : incoming.method,
    path: path ? Buffer.from(String(path)).toString("latin1") : incoming.path,
    headers: host ? { ...incoming.headers, ":authority": String(host) } : incoming.headers,
  }
}

/** One request under one policy. A rule applies if any reading of the request matches, and an exemption if all do. */
class Match {
  #policy
  #targets
  #conditions

  /**
   * @param {ClosedPolicy} policy
   * @param {Incoming} request
   * @param {Conditions} conditions
   */
  constructor(policy, request, conditions) {
    this.#policy = policy
    this.#targets = targetsOf(request, policy)
    this.#conditions = conditions
  }

  /**
   * Narrows one of the policy's lists to the entries whose routes may match.
   * @template {Selection} S
   * @param {S[]} [list]
   */
  candidates(list) {
    return list ? candidatesIn(list, this.#targets) : []
  }

  /** @param {Rule} rule */
  applies(rule) {
    if (rule.otherwise) {
      const claims = this.candidates(this.#policy.claims).filter((claim) => this.#mustCountOrExempt(claim))
      if (this.isCovered(claims) || this.isCovered(this.candidates(this.#policy.otherwise_exempt))) return false
    }
    return this.#targets.some((target) => this.#hasRoute(rule, target, false)) &&
      this.#conditions.mayHold(rule.when) &&
      (this.#fitsExactly(rule) || !this.#hasOwnRoute()) &&
      (rule.keys ?? [[]]).some((key) => key.every((name) => this.#conditions.mayHave(name))) &&
      !this.isCovered(rule.exempt)
  }

  /** A request that a rule names and counts for certain is no spelling of another route. */
  #hasOwnRoute() {
    const routes = this.candidates(this.#policy.routes)
    const mayExempt = (/** @type {Selection} */ entry) => this.#conditions.mayHold(entry.when) && this.#fitsExactly(entry)
    const hasOneMethod = this.#targets.every(({ method }) => method === this.#targets[0].method)
    return hasOneMethod &&
      routes.some((rule) => this.isCovered([rule]) && this.#mustHaveKey(rule) && !rule.exempt?.some(mayExempt))
  }

  /** @param {Selection} selection */
  #fitsExactly(selection) {
    return this.#targets.some((target) => !target.isRespelled && this.#hasRoute(selection, target, true))
  }

  /** @param {Rule} rule */
  #mustHaveKey({ keys = [[]] }) {
    return keys.some((key) => key.every((name) => this.#conditions.mustHave(name)))
  }

  /**
   * A rule that skips a request for want of a key leaves it to `otherwise`.
   * @param {Rule} rule
   */
  #mustCountOrExempt(rule) {
    return this.#mustHaveKey(rule) || this.isCovered(rule.exempt)
  }

  /** @param {Selection[]} selections */
  isCovered(selections = []) {
    const certain = selections.filter(({ when }) => this.#conditions.mustHold(when))
    const targets = this.#targets.filter((target) => !target.isRespelled)
    return targets.every((target) => certain.some((selection) => this.#hasRoute(selection, target, true)))
  }

  /**
   * @param {Selection} selection
   * @param {import("./targets.cjs").Target} target
   * @param {boolean} exactly
   */
  #hasRoute({ match }, target, exactly) {
    return !match || match.some((pattern) => matches(pattern, target, this.#policy, exactly))
  }
}

module.exports = { failsClosed }
