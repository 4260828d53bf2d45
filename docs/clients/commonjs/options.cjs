// Generated from transport/javascript/options.mjs by `.ci/clients/javascript/generate`. Do not edit.
"use strict"

// The options that rateLimit has in all frameworks.

const OF_LIMITS = ["limits", "key", "name"]
const OF_POLICY = ["policy", "attributes", "fallback", "fallbackBy"]
const OF_OTHER_LIMITERS = /^(limit|max|rates?|points|window|windowMs|timeWindow|duration|keyGenerator)$/
const EXAMPLE = 'as in rateLimit(client, { limits: "5/1m" })'

function usesLimits(options) {
  // A program may pass its whole configuration, with the limits of its other calls.
  if (OF_POLICY.some((name) => options[name])) return false
  if (options.limits !== undefined) return true
  const has = (/** @type {string} */ name) => name in Object(options)
  return has("limits") && !OF_POLICY.some(has) // a missing variable must not switch the limit off
}

function validateOptions(options) {
  if (typeof options !== "object" || Array.isArray(options)) {
    const text = `the options of rateLimit must be an object, ${EXAMPLE}`
    if (/^\d/.test(String(options))) throw new TypeError(text)
    process.emitWarning(text, "Stint")
    return
  }
  const given = Object.keys(options).filter((name) => Reflect.get(options, name) !== undefined)
  const hasLimits = usesLimits(options)
  const unused = given.filter((name) => !(hasLimits ? OF_LIMITS : OF_POLICY).includes(name))
  if (unused.length === 0) return
  const text = `rateLimit does not use ${unused.join(", ")}: it takes limits with key and name, ${EXAMPLE}, ` +
    `or else ${OF_POLICY.join(", ")}`
  const meansPolicy = OF_POLICY.some((name) => name in options)
  const foreign = unused.filter((name) => !OF_LIMITS.includes(name))
  const meansLimit = foreign.length > 0 && foreign.every((name) => OF_OTHER_LIMITERS.test(name))
  if (hasLimits || (meansLimit && !meansPolicy)) throw new TypeError(text)
  process.emitWarning(text, "Stint")
}

module.exports = { usesLimits, validateOptions }
