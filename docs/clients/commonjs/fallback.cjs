// Generated from the ES module by `.ci/clients/lint --write`. Do not edit.
"use strict"

// The limit that middleware enforces by itself while no node can decide. The policy is at the nodes.

const { randomUUID } = require("node:crypto")
const { isIPv6 } = require("node:net")

class Fallback {
  #cluster
  #limits
  #by
  #name = randomUUID() // each middleware has its own counters

  constructor(cluster, limits, by, hasAttributes) {
    this.#cluster = cluster
    this.#limits = [limits ?? []].flat()
    this.#by = by || "ip"
    for (const text of this.#limits) {
      if (["concurrent", "distinct"].includes(cluster.local.shareOf(text).kind)) {
        throw new TypeError(`fallback must be a rate such as 100/1m, got ${text}`)
      }
    }
    if (this.#by !== "ip" && !(this.#limits.length > 0 && hasAttributes)) {
      throw new TypeError(`fallbackBy needs a fallback, and an attributes function that returns ${by}`)
    }
  }

  complete({ method, path, peer }, attributes, verdict) {
    if (this.#limits.length === 0 && !this.#cluster.isLocal) return verdict
    const { local } = this.#cluster
    const value = this.#by === "ip" ? "" : String(attributes[this.#by] ?? "")
    const caller = `${this.#name} ${value ? `${this.#by}=${value}` : `ip=${networkOf(String(attributes.ip ?? peer ?? ""))}`}`
    // The client does not know which other routes the denying rule matches.
    const route = { key: `${caller} ${method} ${path.split("?")[0]}`, limits: [] }
    if (verdict.via !== "unavailable") {
      if (verdict.allowed || verdict.by) local.learn(route, { ...verdict, paused: false })
      return verdict
    }
    if (verdict.ticket || (verdict.status && !verdict.allowed)) return verdict // a node follows it, or its policy fails closed
    const denial = local.knownDenial(route)
    if (denial) return Object.assign(denial, { error: verdict.error })
    if (this.#limits.length > 0) return local.replace({ key: caller, limits: this.#limits }, verdict)
    this.#cluster.warnOnce('onError: "local" knows no limit for middleware, so requests pass: give it a fallback')
    return verdict
  }
}

function networkOf(address) {
  if (!isIPv6(address)) return address
  if (address.includes(".")) return address.slice(address.lastIndexOf(":") + 1)
  const [head, tail = []] = address.split("%")[0].split("::").map((part) => part.split(":").filter(Boolean))
  const groups = [...head, ...Array(8 - head.length - tail.length).fill("0"), ...tail]
  return groups.slice(0, 4).map((group) => parseInt(group, 16)).join(":")
}

module.exports = { Fallback }
