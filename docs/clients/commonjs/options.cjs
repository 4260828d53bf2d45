// Generated from transport/javascript/options.mjs by `.ci/clients/javascript/generate`. Do not edit.
"use strict"

// The options that rateLimit has in all frameworks.

const OF_LIMITS = ["limits", "key", "name", "skip"]
const OF_POLICY = ["policy", "attributes", "fallback", "fallbackBy"]
const EXAMPLE = 'as in rateLimit(client, { limits: "5/1m" })'
const APPLIES_POLICIES = "It applies only the nodes' policies."

function usesLimits(options) {
  // A program may pass its whole configuration, with the limits of its other calls.
  if (OF_POLICY.some((name) => options[name])) return false
  if (options.limits !== undefined) return true
  const has = (/** @type {string} */ name) => name in Object(options)
  return has("limits") && !OF_POLICY.some(has) // a missing variable must not switch the limit off
}

function validateOptions(options) {
  if (typeof options !== "object" || Array.isArray(options)) {
    process.emitWarning(`the options of rateLimit must be an object, ${EXAMPLE}. ${APPLIES_POLICIES}`, "Stint")
    return
  }
  const given = Object.keys(options).filter((name) => Reflect.get(options, name) !== undefined)
  const hasLimits = usesLimits(options)
  const unused = given.filter((name) => !(hasLimits ? OF_LIMITS : OF_POLICY).includes(name))
  if (unused.length === 0) return
  const text = `rateLimit does not use ${unused.join(", ")}: it takes limits with key, name and skip, ${EXAMPLE}, ` +
    `or else ${OF_POLICY.join(", ")}`
  if (hasLimits) throw new TypeError(text)
  process.emitWarning(`${text}. ${APPLIES_POLICIES}`, "Stint")
}

module.exports = { usesLimits, validateOptions }
