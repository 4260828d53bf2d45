// Recognizes the caller of a request without knowing its key, so that the request can go to that key's holder.
//
// A node names the parts of a request that its keys are made from. Two callers with one fingerprint only cost forwards.

"use strict"

const { hashOf } = require("./core/holders.cjs")
const { queryValues } = require("./targets.cjs")

/** @typedef {import("./admission.cjs").Incoming} Incoming */
/** @typedef {import("./stint.cjs").Attributes | undefined} Attributes */
/** @typedef {(incoming: Incoming, attributes: Attributes) => unknown} Reader */

class Fingerprint {
  #seed
  #address
  #readers

  /**
   * @param {string | undefined} policy
   * @param {Partial<import("./callers.cjs").Described>} described
   */
  constructor(policy, { fingerprint = [], proxy_headers: proxyHeaders = [] } = {}) {
    this.#seed = hashOf(policy ?? "")
    this.#address = addressReader(proxyHeaders)
    this.#readers = fingerprint.map((part) => (part === "address" ? this.#address : readerOf(part)))
  }

  /**
   * Returns a hash of the parts that a request has, or else of its client's address.
   * @param {Incoming} incoming
   * @param {Attributes} attributes
   */
  of(incoming, attributes) {
    let hash
    for (const read of this.#readers) {
      const value = read(incoming, attributes)
      if (value || value === 0) hash = hashOf(String(value), hash ?? this.#seed)
    }
    return hash ?? hashOf(String(this.#address(incoming, attributes)), this.#seed)
  }
}

/**
 * Its result need not be the true address, so nothing is parsed or verified.
 * @param {string[]} proxyHeaders
 * @returns {Reader}
 */
function addressReader(proxyHeaders) {
  return ({ headers, peer }, attributes) => {
    if (attributes?.ip) return attributes.ip
    for (const name of proxyHeaders) if (headers[name]) return headers[name]
    return peer
  }
}

/**
 * @param {string} part such as header:x-api-key
 * @returns {Reader}
 */
function readerOf(part) {
  const [kind] = part.split(":", 1)
  const name = part.slice(kind.length + 1)
  switch (kind) {
    case "attribute":
      return (_, attributes) => attributes?.[name]
    case "header":
      return ({ headers }) => headers[name]
    case "cookie":
      return ({ headers }) => headers.cookie?.split(/; */).find((pair) => pair.startsWith(`${name}=`))
    case "query":
      return (incoming) => queryValues(incoming, name)[0]
    case "path":
      return ({ path }) => path.split("?", 1)[0]
    default: // from a later release
      return () => undefined
  }
}

module.exports = { Fingerprint }
