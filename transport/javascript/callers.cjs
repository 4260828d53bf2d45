// Tells the callers of the nodes' policy apart while no node can be asked.

"use strict"

const { addressKey, isInNetwork, parseAddress, parseNetwork } = require("./keys.cjs")

/** @typedef {import("./stint.cjs").Attributes} Attributes */
/** @typedef {import("./admission.cjs").Incoming} Incoming */
/**
 * @typedef {{ trusted_proxies?: string[], trusted_hops?: number, proxy_headers?: string[], ipv6_prefix: number,
 *   keys?: string[][], reads_headers?: string[], reads_query?: boolean, fails_closed?: boolean, fingerprint?: string[],
 *   closed?: import("./closed-routes.cjs").ClosedPolicy[], closed_version?: string }} Described
 *   the field `callers` of a verdict
 */

// What is assumed until a node has described its policy.
const ASSUMED = {
  trusted_proxies: "10.0.0.0/8 172.16.0.0/12 192.168.0.0/16 127.0.0.0/8 169.254.0.0/16 ::1/128 fe80::/10 fc00::/7".split(" "),
  proxy_headers: ["x-forwarded-for"],
  ipv6_prefix: 64,
  reads_query: true,
}
const DIFFERS_EACH_TIME = /trace|span|request-?(id|start)|correlation|retry|baggage|^cf-ray$|^content-length$/

class Callers {
  #described
  #trusted

  /** @param {Described} described */
  constructor(described = ASSUMED) {
    this.#described = described
    this.#trusted = (described.trusted_proxies ?? []).map(parseNetwork)
  }

  /**
   * Returns the first of the policy's keys that the application supplies, or else the client's address.
   * @param {Incoming} incoming
   * @param {Attributes} attributes
   * @param {string | undefined} by
   */
  key(incoming, attributes, by) {
    const ip = addressKey(String(attributes.ip ?? this.address(incoming)), this.#described.ipv6_prefix)
    const valueOf = (/** @type {string} */ name) => (name === "ip" ? ip : String(attributes[name] ?? ""))
    const keys = by ? [[by]] : this.#described.keys ?? []
    const names = keys.find((parts) => parts.every(valueOf)) ?? ["ip"]
    return JSON.stringify(names.map((name) => [name, valueOf(name)]))
  }

  /**
   * Returns all that the policy can have read of a request, except its body. The client does not know by what a denying
   * rule counts, or which other routes it matches.
   * @param {Incoming} incoming
   * @param {Attributes} attributes
   */
  identity(incoming, attributes) {
    const { method, path, headers } = incoming
    const names = this.#described.reads_headers ?? Object.keys(headers).filter((name) => !DIFFERS_EACH_TIME.test(name)).sort()
    const target = this.#described.reads_query ? path : path.split("?")[0]
    const supplied = Object.entries(attributes).map(([name, value]) => [name, String(value)])
    const sent = [":authority", ...names].map((name) => [name, headers[name]])
    return JSON.stringify([this.key(incoming, attributes, "ip"), method, target, supplied, sent])
  }

  /** @param {Incoming} incoming */
  trustsPeer({ peer }) {
    return this.#trusts(parseAddress(peer || "127.0.0.1"), 1)
  }

  /**
   * Reads the proxies' list from the right, as a node does. A client can forge what stands left of its own address.
   * @param {Incoming} incoming
   */
  address({ peer, headers }) {
    let client = peer || "127.0.0.1" // the peer of a Unix socket is local
    if (!this.#trusts(parseAddress(client), 1)) return client
    const lists = (this.#described.proxy_headers ?? []).map((name) => forwardedAddresses(headers, name))
    const entries = lists.find((list) => list.length > 0) ?? []
    for (const [n, entry] of entries.reverse().entries()) {
      const address = parseAddress(entry)
      if (address) client = entry
      if (!this.#trusts(address, n + 2)) break
    }
    return client
  }

  /**
   * @param {import("./keys.cjs").Address | undefined} address
   * @param {number} hop the peer is 1
   */
  #trusts(address, hop) {
    if (this.#described.trusted_hops) return hop <= this.#described.trusted_hops
    if (!address) return false
    return this.#trusted.some((network) => isInNetwork(address, network))
  }
}

/**
 * Returns the entries of a header such as x-forwarded-for.
 * @param {import("node:http").IncomingHttpHeaders} headers
 * @param {string} name
 */
function forwardedAddresses(headers, name) {
  const entries = String(headers[name] ?? "").split(",").map((entry) => entry.trim()).filter(Boolean)
  return name === "forwarded" ? entries.map(forwardedFor) : entries
}

/** @param {string} element */
function forwardedFor(element) {
  const pair = element.split(";").map((text) => text.split("=")).find(([name]) => name.trim().toLowerCase() === "for")
  return (pair?.[1] ?? "").trim().replaceAll('"', "").split(":_")[0] // without an obfuscated port
}

module.exports = { Callers, forwardedAddresses }
