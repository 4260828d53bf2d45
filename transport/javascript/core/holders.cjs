// Remembers which node holds a key, so that its next check needs no forward. It does no I/O.
//
// A response names the node that sent it, and the holder of each key that is not hot. A wrong entry costs one forward.
// A request for /v1/begin has the fingerprint of its caller in place of a key.

"use strict"

/** @import { DNSNames } from "./dns.cjs" */
/** @import { Item } from "./item.cjs" */

const MAX_HOLDERS = 65_536 // of keys; a power of two
const MIN_PART = 16 // checks on average; for fewer, another request costs this process more than a forward costs the nodes
const ROUTED_FIELDS = new Set(["key", "limits", "hits", "id", "plain_key"])
// A short-lived program should open no further connections. A holder may have no listed address, hence the pause.
const IDENTIFY_AFTER_CHECKS = 100
const IDENTIFY_PAUSE = 5000

class Holders {
  /** @type {Uint8Array | undefined} Has the holder's position among the nodes, from 1. Keys that share a slot take turns. */
  #slots
  #unknown = 0 // checks whose holder had no known address, since the nodes were last identified
  #identifyAt = 0
  #dns

  /** @param {DNSNames} dns */
  constructor(dns) {
    this.#dns = dns
  }

  /**
   * Returns the holder of the first item, if that is healthy and all items have one. It forwards fewer than any other node.
   * @param {Item[]} items
   */
  find(items) {
    let position = 0
    for (const { hash } of items) {
      const own = hash === undefined ? 0 : this.#slots?.[slotOf(hash)]
      if (!own) return undefined
      position ||= own
    }
    const node = this.#dns.positions[position - 1]
    return node?.isHealthy(performance.now()) ? node : undefined
  }

  /**
   * Returns the calls for each request. The checks of a key stay together and in order.
   * @template {{ item: Item }} C
   * @param {C[]} calls
   * @returns {C[][]}
   */
  divide(calls) {
    if (!this.#slots || calls.length < 2 * MIN_PART) return [calls]
    if (calls.some(({ item }) => item.hash === undefined)) return [calls]
    const slots = this.#slots
    const byHolder = Map.groupBy(calls, ({ item }) => slots[slotOf(item.hash ?? 0)])
    return byHolder.size <= calls.length / MIN_PART ? [...byHolder.values()] : [calls]
  }

  /**
   * @param {Item[]} items
   * @param {unknown} names the field `holders` of their response
   */
  learn(items, names) {
    if (!Array.isArray(names)) return
    this.#slots ??= new Uint8Array(MAX_HOLDERS)
    for (let at = 0; at < items.length; at++) {
      const { hash } = items[at]
      const name = names[at]
      if (hash === undefined || name === null) continue // null: no rule has counted the request
      const position = name ? this.#positionOf(name) : 0
      this.#slots[slotOf(hash)] = position
      if (name && position === 0) this.#unknown++
    }
  }

  /** @param {string} name */
  #positionOf(name) {
    const { positions } = this.#dns
    let position = positions.length
    while (position > 0 && positions[position - 1]?.name !== name) position--
    return position
  }

  /** Says whether to ask all nodes for their names now. That also finds one that another has replaced. */
  takeIdentification() {
    if (this.#unknown < IDENTIFY_AFTER_CHECKS || performance.now() < this.#identifyAt) return false
    this.#unknown = 0
    this.#identifyAt = performance.now() + IDENTIFY_PAUSE
    return true
  }
}

/**
 * Returns the hash by which a check finds its holder.
 *
 * Other checks stay with the client's own node. A settlement must not overtake its reservation, a refund or a pause clears
 * what that node has cached, and a waiter would need a poll for wakes at every node.
 * @param {import("./check.cjs").Fields} fields
 */
function hashOfCheck(fields) {
  for (const name in fields) if (fields[name] !== undefined && !ROUTED_FIELDS.has(name)) return undefined
  return typeof fields.key === "string" && (fields.hits ?? 1) >= 0 ? hashOf(fields.key) : undefined
}

/**
 * Hashes with FNV-1a, so that the table keeps no keys.
 * @param {string} text
 * @param {number} hash of the text before it
 */
function hashOf(text, hash = 0x811c9dc5) {
  for (let at = 0; at < text.length; at++) hash = Math.imul(hash ^ text.charCodeAt(at), 0x01000193)
  return hash
}

/** @param {number} hash */
function slotOf(hash) {
  return (hash ^ (hash >>> 16)) & (MAX_HOLDERS - 1)
}

module.exports = { Holders, hashOf, hashOfCheck }
