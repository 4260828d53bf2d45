// The keys of limits in code, and the checks that reset them. The nodes take them as the rules of a policy named "code".

"use strict"

const { MAX_HITS } = require("./core/check.cjs")
const { newID } = require("./core/id.cjs")
const { parseLimit } = require("./core/share.cjs")
const { valueKey } = require("./keys.cjs")

const POLICY = "code"

/**
 * @param {string} rule
 * @param {string} caller
 */
function keyInCode(rule, caller) {
  return `\x01${POLICY}\x1f${rule}\x1f${caller}`
}

/**
 * Returns the check that clears a key's hits and lockouts. With its ID, it is safe to resend.
 * @param {string} key
 * @param {string[]} limits
 */
function resetOf(key, limits) {
  return { key, limits, hits: -MAX_HITS, id: newID() }
}

/**
 * Older nodes count a value and its hash apart, so both are reset.
 * @param {string} name
 * @param {string | readonly string[]} limits
 * @param {unknown} caller
 */
function resetsOfCaller(name, limits, caller) {
  const text = String(caller ?? "")
  if (!text) throw new TypeError("resetCaller needs a caller: pass what the limit's key returns, or the client's address")
  const rates = ratesOf("limits", limits)
  return [...new Set([valueKey(text), valueKey(text, true)])].map((key) => resetOf(keyInCode(name, key), rates))
}

/**
 * Throws a TypeError unless middleware can enforce the limits without a policy.
 * @param {string} option
 * @param {string | readonly string[] | undefined} limits
 */
function ratesOf(option, limits) {
  if (typeof limits === "function") {
    throw new TypeError(`${option} must be a rate: for a function, write { limits: "100/1m", limitsFor: (request) => … }`)
  }
  const texts = [limits ?? []].flat()
  for (const text of texts) {
    if (typeof text !== "string" || ["concurrent", "distinct"].includes(parseLimit(text, 1).kind)) {
      throw new TypeError(`${option} must be a rate such as 100/1m, got ${text}`)
    }
  }
  return texts
}

module.exports = { POLICY, keyInCode, ratesOf, resetOf, resetsOfCaller }
