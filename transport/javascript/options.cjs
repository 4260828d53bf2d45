// Validates the options that rateLimit has in all frameworks.

"use strict"

const FUNCTIONS = ["key", "skip", "limitsFor", "countIf", "resetIf", "onDenied", "attributes"]
const OF_LIMITS = ["limits", "key", "secret", "name", "skip", "limitsFor", "cost", "countIf", "resetIf", "onDenied"]
const OF_POLICY = ["policy", "attributes", "fallback", "fallbackBy"]

/** @type {Record<string, string | undefined>} What replaces the options of express-rate-limit and @fastify/rate-limit. */
const REPLACEMENTS = {
  keyGenerator: "key",
  handler: "onDenied",
  message: "onDenied",
  statusCode: "onDenied",
  errorResponseBuilder: "onDenied",
  skipSuccessfulRequests: "countIf: (status) => status >= 400",
  skipFailedRequests: "countIf: (status) => status < 400",
}
const PARTS_OF_RATE = ["limit", "max", "windowMs", "timeWindow"]
const STATUSES = Array.from({ length: 500 }, (_, n) => 100 + n)
const UNITS = Object.entries({ d: 86_400_000, h: 3_600_000, m: 60_000, s: 1000, ms: 1 })

/**
 * Says whether the middleware applies `limits` instead of the nodes' policies.
 * @param {Record<string, any>} options
 */
function usesLimits(options) {
  if (options.limits !== undefined) return true
  return "limits" in options && !OF_POLICY.some((name) => name in options) // a missing variable must not switch the limit off
}

/**
 * Throws a TypeError for an option that would have no effect.
 * @param {Record<string, any>} options
 */
function validateOptions(options) {
  if (typeof options !== "object" || options === null || Array.isArray(options)) {
    const limits = typeof options === "string" || Array.isArray(options) ? options : "5/1m"
    throw new TypeError(`the options must be an object: write rateLimit(client, { limits: ${JSON.stringify(limits)} })`)
  }
  const given = Object.keys(options).filter((name) => options[name] !== undefined)
  const unused = given.filter((name) => !(usesLimits(options) ? OF_LIMITS : OF_POLICY).includes(name))
  if (unused.length > 0) throw new TypeError(`rateLimit does not use ${unused.join(", ")}: ${adviceOn(unused, options)}`)
  for (const name of FUNCTIONS.filter((name) => given.includes(name))) {
    if (typeof options[name] !== "function") throw new TypeError(`${name} must be a function`)
  }
  const { cost = 1, countIf, secret = false } = options
  if (typeof secret !== "boolean") throw new TypeError("secret must be true or false: it says whether nodes get only a hash")
  if (countIf?.length > 0 && STATUSES.every((status) => refunds(countIf, status))) {
    throw new TypeError("countIf counts no response. It gets the status, as in countIf: (status) => status >= 400")
  }
  if (typeof cost !== "function" && !(typeof cost === "number" && cost > 0)) {
    throw new TypeError(`cost must be a number above 0, or a function of the request; got ${cost}`)
  }
}

/**
 * @param {(status: number) => unknown} countIf
 * @param {number} status
 */
function refunds(countIf, status) {
  try {
    return countIf(status) === false
  } catch {
    return false // it may need a request's context
  }
}

/**
 * @param {string[]} unused
 * @param {Record<string, any>} options
 */
function adviceOn(unused, options) {
  const replacements = unused.flatMap((name) => (PARTS_OF_RATE.includes(name) ? limitsIn(options) : REPLACEMENTS[name] ?? []))
  if (replacements.length > 0) return `write { ${[...new Set(replacements)].join(", ")} }`
  return `it takes limits, as in rateLimit(client, { limits: "5/1m" }), with ${OF_LIMITS.slice(1).join(", ")}, ` +
    `or else ${OF_POLICY.join(", ")}`
}

/**
 * Writes another limiter's count and window as Stint's option. The defaults are those of express-rate-limit.
 * @param {Record<string, any>} options
 */
function limitsIn({ limit, max, windowMs, timeWindow }) {
  const [count, ms] = [limit ?? max ?? 5, windowMs ?? timeWindow ?? 60_000]
  if (String(count).includes("/") && typeof count !== "function") return `limits: ${JSON.stringify(count)}`
  const [unit, size] = UNITS.find(([, size]) => ms % size === 0) ?? []
  if (typeof count !== "number" || !size) return 'limits: "100/1m"'
  return `limits: "${count}/${ms / size}${unit}"`
}

module.exports = { usesLimits, validateOptions }
