// Generated from transport/javascript/callers.mjs by `.ci/clients/javascript/generate`. Do not edit.
"use strict"

// Tells the callers of the nodes' policy apart while no node can be asked.

const { addressKey, parseAddress, prefixOf } = require("./keys.cjs")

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

  constructor(described = ASSUMED) {
    this.#described = described
    this.#trusted = (described.trusted_proxies ?? []).map((text) => {
      const [address, length] = text.split("/")
      return { ...parseAddress(address), length: Number(length) }
    })
  }

  key(incoming, attributes, by) {
    const ip = addressKey(String(attributes.ip ?? this.#address(incoming)), this.#described.ipv6_prefix)
    const valueOf = (/** @type {string} */ name) => (name === "ip" ? ip : String(attributes[name] ?? ""))
    const keys = by ? [[by]] : this.#described.keys ?? []
    const names = keys.find((parts) => parts.every(valueOf)) ?? ["ip"]
    return JSON.stringify(names.map((name) => [name, valueOf(name)]))
  }

  identity(incoming, attributes) {
    const { method, path, headers } = incoming
    const names = this.#described.reads_headers ?? Object.keys(headers).filter((name) => !DIFFERS_EACH_TIME.test(name)).sort()
    const target = this.#described.reads_query ? path : path.split("?")[0]
    const supplied = Object.entries(attributes).map(([name, value]) => [name, String(value)])
    const sent = [":authority", ...names].map((name) => [name, headers[name]])
    return JSON.stringify([this.key(incoming, attributes, "ip"), method, target, supplied, sent])
  }

  #address({ peer, headers }) {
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

  #trusts(address, hop) {
    if (this.#described.trusted_hops) return hop <= this.#described.trusted_hops
    if (!address) return false
    return this.#trusted.some(({ bits, value, length }) => bits === address.bits && prefixOf(address, length) === value)
  }
}

function forwardedAddresses(headers, name) {
  const entries = String(headers[name] ?? "").split(",").map((entry) => entry.trim()).filter(Boolean)
  return name === "forwarded" ? entries.map(forwardedFor) : entries
}

function forwardedFor(element) {
  const pair = element.split(";").map((text) => text.split("=")).find(([name]) => name.trim().toLowerCase() === "for")
  return (pair?.[1] ?? "").trim().replaceAll('"', "").split(":_")[0] // without an obfuscated port
}

module.exports = { Callers, forwardedAddresses }
