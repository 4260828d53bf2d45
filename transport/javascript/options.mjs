// The options that rateLimit has in all frameworks.

/** @typedef {import("./stint.mjs").Attributes | null | undefined} MaybeAttributes */
/** @typedef {import("./stint.mjs").Value | null | undefined} MaybeValue */

/**
 * @template R the framework's request
 * @typedef {object} Options
 * @property {string | string[]} [limits] one or more rates, such as "5/1m"; without it, the nodes' policies apply
 * @property {(request: R) => MaybeValue | Promise<MaybeValue>} [key] returns who is counted under `limits`; by default, and
 *   for undefined, the client's address
 * @property {string} [name] limits with the same name count together; by default, each route counts alone
 * @property {string} [policy] the name of the policy to apply; by default, all of them
 * @property {(request: R) => MaybeAttributes | Promise<MaybeAttributes>} [attributes] supplies the policy with what only the
 *   application knows, such as the user
 * @property {string | string[]} [fallback] the limits that replace the policy while no node can decide
 * @property {string} [fallbackBy] the attribute by which they count; by default, the policy's key or the client's address
 */

const OF_LIMITS = ["limits", "key", "name"]
const OF_POLICY = ["policy", "attributes", "fallback", "fallbackBy"]
const OF_OTHER_LIMITERS = /^(limit|max|rates?|points|window|windowMs|timeWindow|duration|keyGenerator)$/
const EXAMPLE = 'as in rateLimit(client, { limits: "5/1m" })'

/**
 * Says whether the middleware applies `limits` instead of the nodes' policies.
 * @param {Record<string, any>} options
 */
export function usesLimits(options) {
  // A program may pass its whole configuration, with the limits of its other calls.
  if (OF_POLICY.some((name) => options[name])) return false
  if (options.limits !== undefined) return true
  const has = (/** @type {string} */ name) => name in Object(options)
  return has("limits") && !OF_POLICY.some(has) // a missing variable must not switch the limit off
}

/**
 * Throws a TypeError for options under which a limit would silently not apply. An option that is merely unused gets a
 * warning, because a program may pass its whole configuration.
 * @param {object} options
 */
export function validateOptions(options) {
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
