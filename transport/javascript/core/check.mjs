// The fields of a check, and their conversion to the API's types.

export const MAX_PAUSE = 3_600_000
export const MAX_CHECK_ATTRIBUTES = 64 // that a node accepts

/** @typedef {string | number | bigint | boolean | { toString(): string }} Value anything that is sent as text */
/** @typedef {Record<string, any>} Attributes each is a Value, null or undefined; only `any` also admits an interface */

/**
 * @typedef {object} CheckFields the optional fields of a check by key
 * @property {number} [hits] the hits to spend: 0 is a peek, and a negative number is a refund
 * @property {Value} [id] an idempotency key: checks with the same id count once
 * @property {Value} [value] the value that a `distinct` limit counts
 * @property {Value} [tenant] shares the limits fairly among the tenants of the key
 * @property {number} [weight] the size of the tenant's share
 * @property {boolean | string} [receipt] true requests a receipt; with negative hits, the receipt to refund
 * @property {boolean} [charge] spends the hits even if they exceed the limits
 * @property {boolean} [reserve]
 * @property {boolean} [settle]
 * @property {boolean} [renew]
 * @property {number} [pause_ms] pauses the key instead of spending; see Client.pause
 */

/**
 * A check in the API's format. It has either a key and limits, or attributes.
 * @typedef {CheckFields & { key?: Value, limits?: string[], attributes?: Attributes, policy?: string, render?: boolean }} Check
 */

/**
 * @typedef {object} Waiting
 * @property {number} [wait] how many milliseconds the check may wait for its turn
 * @property {AbortSignal} [signal] makes the call reject, and frees its turn
 */

/** @typedef {Record<string, any>} Fields */

/** @param {Fields} fields */
export function hasReceipt({ hits, receipt }) {
  return hits < 0 && typeof receipt === "string"
}

/** @param {unknown} value */
export function textOf(value) {
  return value === null || value === undefined ? value : String(value)
}

/** @param {Attributes} values */
export function textsOf(values) {
  return Object.fromEntries(Object.entries(values).map(([name, value]) => [name, textOf(value)]))
}

/**
 * Rounds a number up, as a policy rounds a cost. Anything else becomes text, which the node rejects.
 * @param {unknown} value
 */
export function wholeOf(value) {
  if (value === null || value === undefined) return undefined
  const number = value === "" ? NaN : Math.ceil(Number(value))
  return Number.isFinite(number) ? number : String(value)
}
