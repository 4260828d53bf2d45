// The limits that are written in the application's code.

"use strict"

const { nameOfObject } = require("./attributes.cjs")
const { forwardedAddresses } = require("./callers.cjs")
const { POLICY, keyInCode, ratesOf } = require("./code-keys.cjs")
const { MAX_HITS } = require("./core/check.cjs")
const { Counting } = require("./counting.cjs")
const { PAGE_TYPE, denialPage, prefersPage } = require("./denial-page.cjs")
const { isCredential } = require("./credentials.cjs")
const { addressKey, isPrivate, parseAddress, valueKey } = require("./keys.cjs")
const { Declaration, MAX_NAME, NOT_IN_NAME } = require("./names.cjs")
const { Decision } = require("./stint.cjs")
const { trailOf } = require("./trail.cjs")

/** @typedef {import("./admission.cjs").Incoming} Incoming */
/** @typedef {import("./ticket.cjs").Cluster} Cluster */
/** @typedef {import("./ticket.cjs").Verdict} Verdict */
/** @typedef {import("./trail.cjs").Trail} Trail */
/** @typedef {{ key: string, limits: string[], hits?: number, receipt?: boolean, plain_key?: string }} Check */

const CREDENTIAL_HEADERS = ["authorization", "x-api-key", "api-key"]
const MAX_LIMITS = 16 // of a check
const PROXY_HEADERS = ["x-forwarded-for", "x-real-ip", "forwarded"]
const QUOTA_EXCEEDED = {
  type: "https://iana.org/assignments/http-problem-types#quota-exceeded",
  title: "Request cannot be satisfied as assigned quota has been exceeded",
  status: 429,
}

/** @template {object} R the framework's request */
class Limits {
  #cluster
  #limits
  #key
  #secret
  #skip
  #limitsFor
  #cost
  #conditions
  #framework

  /**
   * @param {Cluster | undefined} cluster
   * @param {import("./middleware.cjs").Options<R, any>} options
   * @param {import("./admission.cjs").Framework} framework
   */
  constructor(cluster, { limits, key, secret, name, skip, limitsFor, cost, countIf, resetIf }, framework) {
    if (!cluster) throw new TypeError("limits needs a Client: use rateLimit(new Client([…]), { limits })")
    this.#cluster = cluster
    this.#limits = checkedRates("limits", limits)
    this.#key = key
    this.#secret = secret
    this.#skip = skip
    this.#limitsFor = limitsFor
    this.#cost = cost
    this.#conditions = countIf || resetIf ? { countIf, resetIf } : undefined
    this.#framework = framework
    if (name !== undefined && !isName(name)) {
      throw new TypeError(`name must have 1 to ${MAX_NAME} ASCII characters, without quotes or backslashes; got ${name}`)
    }
    this.declaration = new Declaration(cluster, { limits: this.#limits, hasKey: Boolean(key), name })
  }

  /**
   * Returns a verdict with the response that a policy has by default, and a ticket if the response's status matters.
   * @param {R} request
   * @param {Incoming} incoming
   * @param {(declaration: Declaration) => import("./names.cjs").Place} locate
   * @param {unknown} [response] the framework's, for `skip`
   * @returns {Promise<{ verdict: Verdict, ticket?: Counting }>}
   */
  async decide(request, incoming, locate, response) {
    const trail = trailOf(request)
    const rule = this.declaration.ruleFor(trail, () => locate(this.declaration))
    if (this.#skip && this.#exempts(await this.#skip(request, response))) {
      return { verdict: new Decision({ allowed: true }) }
    }
    const result = this.#key?.(request)
    const text = textOfKey(typeof result === "string" ? result : await result)
    const body = text && this.#secret === undefined && this.#framework.bodyOf ? await this.#framework.bodyOf(request) : undefined
    const isFoundSecret = text !== "" && this.#secret === undefined && isCredential(text, incoming, request, body)
    const caller = text ? valueKey(text, this.#secret || isFoundSecret) : this.#addressOf(incoming)
    /** @type {Check} */
    const check = { key: keyInCode(rule, caller), limits: this.#limits }
    if (isFoundSecret) check.plain_key = valueKey(text)
    const ownLimits = this.#limitsFor && (await this.#limitsFor(request))
    if (ownLimits) check.limits = checkedRates("the result of limitsFor", ownLimits)
    if (this.#cost) check.hits = hitsOfCost(typeof this.#cost === "function" ? await this.#cost(request) : this.#cost)
    if (this.#conditions?.countIf) check.receipt = true
    this.declaration.noteCheck(trail, check.key)
    // One middleware may be on a route twice. Without a name, it has one counter there, and must spend only once.
    const identity = `${check.key} ${check.limits}`
    const earlier = trail.counted?.get(identity)
    const verdict = earlier ?? (await this.#check(trail, rule, check, incoming))
    if (this.declaration.name === undefined && verdict.allowed) {
      trail.counted ??= new Map()
      trail.counted.set(identity, verdict)
    }
    if (!verdict.allowed && verdict.by && mayBeSilentProxy(incoming, caller)) {
      this.#cluster.warnOnce("a limit has denied a local or private address. If that is a proxy, all clients share the limit: " +
        `let it set X-Forwarded-For, and ${this.#framework.proxyHint}`)
    }
    if (!this.#conditions || !verdict.allowed || earlier) return { verdict }
    return { verdict, ticket: new Counting(this.#cluster, this.#conditions, check, verdict) }
  }

  /**
   * A mistake such as an uncalled method, or the -1 of indexOf, is truthy for every request.
   * @param {unknown} result of `skip`
   */
  #exempts(result) {
    if (!result) return false
    const isMatch = Array.isArray(result) && "index" in result
    if (result === true || result === 1 || isMatch) return true // some databases store true as 1
    this.#cluster.warnOnce(`skip returned a value of type ${typeof result}, so ${this.declaration} counts the request: ` +
      "return true or false, and look for a missing call or comparison")
    return false
  }

  /**
   * @param {Trail} trail
   * @param {string} rule
   * @param {Check} check
   * @param {Incoming} incoming
   */
  async #check(trail, rule, check, incoming) {
    const cluster = this.#cluster
    let verdict = await cluster.call("check", check, { trace: cluster.trace() })
    if (cluster.failsOpen) verdict = cluster.local.complete(check, verdict)
    verdict.rule = rule
    if (verdict.by) this.#render(verdict, incoming, check.limits.length > 1) // there is none in shadow mode, for example
    if (verdict.by && verdict.allowed) keepTightestHeaders(trail, verdict)
    return cluster.count({ policy: POLICY, rule }, verdict)
  }

  /** @param {Incoming} incoming */
  #addressOf({ peer = "", headers }) {
    if (this.#key && CREDENTIAL_HEADERS.some((name) => headers[name])) {
      this.#cluster.warnOnce(`the key of ${this.declaration} is empty for a request with credentials, so that ` +
        "counts by address: unless they were wrong, add the limit after your authentication")
    }
    if (isProxy(peer, headers)) {
      this.#cluster.warnOnce(`a proxy hides the clients' addresses, so they all share one limit: ${this.#framework.proxyHint}`)
    }
    return addressKey(peer)
  }

  /**
   * @param {Verdict} verdict
   * @param {Incoming} incoming
   * @param {boolean} hasSeveralLimits
   */
  #render(verdict, { headers }, hasSeveralLimits) {
    const reset = (Date.now() + verdict.reset_ms) / 1000
    const endsOnASecond = verdict.by.includes("fixed_window")
    verdict.headers = {
      "X-RateLimit-Limit": String(verdict.limit || rateIn(verdict.by).count),
      "X-RateLimit-Remaining": String(verdict.remaining),
      "X-RateLimit-Reset": String(endsOnASecond ? Math.round(reset) : Math.ceil(reset)),
    }
    if (verdict.allowed) return
    if (verdict.retryAfter) verdict.headers["Retry-After"] = String(verdict.retryAfter)
    verdict.headers["Cache-Control"] = "no-store"
    verdict.status = 429
    if (prefersPage(String(headers.accept ?? ""))) {
      verdict.headers["Content-Type"] = PAGE_TYPE
      verdict.body = denialPage(verdict.retryAfter)
      return
    }
    verdict.headers["Content-Type"] = "application/problem+json"
    const { window } = rateIn(verdict.by)
    const violated = window && hasSeveralLimits ? `${verdict.rule}-${window}` : verdict.rule
    verdict.body = JSON.stringify({ ...QUOTA_EXCEEDED, "violated-policies": [violated] })
  }
}

/** @param {import("./stint.cjs").Value | null | undefined} value the result of the key function */
function textOfKey(value) {
  if (typeof value !== "string" && nameOfObject({ value })) {
    throw new TypeError("the key function returned an object: return a string or a number")
  }
  return value === false ? "" : String(value ?? "") // false comes from `isLoggedIn && user.id`
}

/** @param {string} by the deciding limit, which may be no rate */
function rateIn(by) {
  const [count, window] = by.split(" ")[0].split("/")
  return { count: window ? count : 0, window }
}

/**
 * Of several limits that have allowed a request, the headers report the one with the fewest hits left, as in a policy.
 * @param {Trail} trail
 * @param {Verdict} verdict
 */
function keepTightestHeaders(trail, verdict) {
  const earlier = trail.tightest
  if (earlier && earlier.remaining <= verdict.remaining) verdict.headers = earlier.headers
  else trail.tightest = verdict
}

/**
 * @param {string} option
 * @param {string | readonly string[] | undefined} limits
 */
function checkedRates(option, limits) {
  const rates = ratesOf(option, limits)
  if (rates.length === 0 || rates.length > MAX_LIMITS) {
    throw new TypeError(`${option} must have 1 to ${MAX_LIMITS} rates, such as "5/1m"`)
  }
  return rates
}

/**
 * As in a policy, fractions are rounded up, and anything but a positive number costs 1. A caller cannot get a refund.
 * @param {unknown} cost
 */
function hitsOfCost(cost) {
  const hits = Math.ceil(Number(cost))
  return hits >= 1 ? Math.min(hits, MAX_HITS) : 1
}

/** @param {unknown} name */
function isName(name) {
  if (typeof name !== "string") return false
  return name.length >= 1 && name.length <= MAX_NAME && name.search(NOT_IN_NAME) < 0
}

/**
 * A framework that knows of the proxy reports an address from its headers.
 * @param {string} peer
 * @param {import("node:http").IncomingHttpHeaders} headers
 */
function isProxy(peer, headers) {
  if (!peer) return true
  const entries = PROXY_HEADERS.flatMap((name) => forwardedAddresses(headers, name))
  if (entries.length === 0 || entries.includes(peer)) return false
  const own = parseAddress(peer)?.value
  return !entries.some((entry) => parseAddress(entry)?.value === own)
}

/**
 * Says whether a request counts by an address that a proxy could have. By default nginx adds no header that reveals it.
 * @param {Incoming} incoming
 * @param {string} caller
 */
function mayBeSilentProxy({ peer = "", headers }, caller) {
  return caller === addressKey(peer) && isPrivate(peer) && PROXY_HEADERS.every((name) => !headers[name])
}

module.exports = { Limits }
