// What the application's `attributes` callback supplies, and what it leaves absent.

/** @typedef {import("../stint.mjs").Attributes} Attributes */

const MAX_ATTRIBUTES = 64 // that a node accepts for one request
const VALID_NAME = /^[a-z][a-z0-9_-]{0,31}$/
const REQUEST_FIELDS = ["method", "path", "host", "ip"] // without a value from the callback, the request's own applies

/**
 * Knows the attributes that a callback is responsible for. A node reads from the request any attribute that it is not
 * sent, so a visitor could choose its value. An empty value tells the node that the attribute is absent.
 */
export class SuppliedAttributes {
  /** @type {Set<string>} */
  #names = new Set()

  /**
   * Returns the attributes to send.
   * @param {Attributes | null | undefined} returned the callback's result
   * @param {Attributes} [others] what is sent with it, unless the callback is responsible for the name
   * @returns {Attributes}
   */
  complete(returned, others = {}) {
    const entries = Object.entries(returned ?? {}).filter(([name, value]) => !REQUEST_FIELDS.includes(name) || hasText(value))
    const names = entries.map(([name]) => name).filter((name) => VALID_NAME.test(name) && !REQUEST_FIELDS.includes(name))
    for (const name of names) if (this.#names.size < MAX_ATTRIBUTES) this.#names.add(name)

    const values = new Map(entries.filter(([, value]) => hasValue(value)))
    const absent = [...names, ...this.#names].filter((name) => !values.has(name))
    const sent = new Map([...Object.entries(others).filter(([, value]) => hasValue(value)), ...values])
    for (const name of absent) if (sent.has(name) || sent.size < MAX_ATTRIBUTES) sent.set(name, "")
    return Object.fromEntries(sent)
  }
}

/** @param {unknown} value */
function hasValue(value) {
  return value !== undefined && value !== null
}

/** @param {unknown} value */
function hasText(value) {
  return hasValue(value) && value !== ""
}
