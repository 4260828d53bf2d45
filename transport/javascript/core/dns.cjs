// Follows the addresses of each listed DNS name.

"use strict"

const nodeDNS = process.getBuiltinModule("node:dns")
const { TICKS, startTimer, stopTimer } = require("./timers.cjs")

/** @import { LookupAddress } from "node:dns" */

/** @import { Node } from "./node.cjs" */

const MAX_NODES = 255 // a position must fit into a byte
const MAX_LOOKUPS = 2 // of one name at once: a late one, and its replacement. Node.js runs no more than two.
const LATE_SHARE = 0.75 // of the timeout. The only replacement starts late, so that a short outage of DNS is over.
const SILENT_SHARE = 4.5 // of the timeout, since that replacement. A slow resolver has responded by then.
const LOOKUP_PAUSE = 5000
const URGENT_LOOKUP_PAUSE = 1000 // while a node fails, because its replacement may have another address
const STALE_AFTER = 2 * LOOKUP_PAUSE // without a lookup, which means that the client was idle or the process frozen
const GRACE_SHARE = 0.1 // of the timeout
const MAX_GRACE = 250

/**
 * @typedef {object} Name
 * @property {Node[]} nodes
 * @property {number} startedAt of its latest lookup, by the wall clock, which goes on in a suspended machine
 * @property {number} running its lookups
 * @property {number} started the number of its latest lookup
 * @property {number} applied the number of the lookup that its addresses are from: an older one is ignored
 * @property {boolean} [isSilent] a call has waited in vain for all its lookups, and none has ended since
 * @property {boolean} [isSlow] it has had a grace period, and no lookup since has been quick enough for one
 */

/**
 * A client connects to the addresses that it last resolved. Calls start the lookups, and one that fails changes nothing.
 * After an idle time, the addresses may be out of date. So that lookup gets a grace period, in which calls wait for it.
 *
 * A name with several addresses stands for a node at each. One with a single address in each family stays one node.
 */
class DNSNames {
  version = 0 // rises when an address changes
  lookups = 0 // of all names so far. It orders calls and lookups, of which several can start in one millisecond.
  /** @type {Map<Node, Name>} by the listed node */
  names = new Map()
  /** @type {Set<() => void>} they run after each lookup */
  #listeners = new Set()
  #listed
  #graceEnds = -Infinity
  #lateAfter
  #silentAfter

  /**
   * @param {Node[]} listed
   * @param {number} timeout
   */
  constructor(listed, timeout) {
    this.grace = Math.min(timeout * GRACE_SHARE, MAX_GRACE)
    this.#lateAfter = timeout * LATE_SHARE
    this.#silentAfter = timeout * SILENT_SHARE
    this.#listed = listed
    this.nodes = listed
    for (const node of listed.filter(({ dnsName }) => dnsName)) {
      this.names.set(node, { nodes: [node], startedAt: -Infinity, running: 0, started: 0, applied: 0 })
    }
    /** @type {(Node | undefined)[]} Each node keeps its index, so there may be gaps. */
    this.positions = listed.slice(0, MAX_NODES)
  }

  /** Starts the lookups that are due. */
  refresh() {
    for (const [listed, name] of this.names) {
      const pause = this.nodes.some((node) => node.failures > 0) ? URGENT_LOOKUP_PAUSE : LOOKUP_PAUSE
      if (ageOf(name) > pause && name.running < MAX_LOOKUPS) this.#resolve(listed, name)
    }
  }

  /**
   * Starts a lookup of each name that has had none since then, or whose lookup is late.
   * @param {number} unlessSince an earlier value of `lookups`
   */
  lookUp(unlessSince) {
    for (const [listed, name] of this.names) {
      const isLate = name.running < MAX_LOOKUPS && ageOf(name) >= this.#lateAfter
      if (name.running > 0 ? isLate : name.started <= unlessSince) this.#resolve(listed, name)
    }
  }

  /** Returns the time for which a call may still wait before its first attempt. */
  graceLeft() {
    return this.names.size === 0 ? 0 : Math.max(this.#graceEnds - performance.now(), 0)
  }

  /**
   * Waits until the version is another, or no lookup runs. Returns the time spent, counted as a connection does.
   * @param {number} version
   * @param {number} time
   * @param {number} [unlessSince] makes it start lookups meanwhile, as `lookUp` does
   * @returns {Promise<number>}
   */
  awaitChange(version, time, unlessSince) {
    const isOver = () => {
      if (this.version !== version) return true
      if (unlessSince !== undefined) this.lookUp(unlessSince)
      return !this.names.values().some((name) => name.running > 0 && !name.isSilent)
    }
    return new Promise((resolve) => {
      let ticks = 0
      const endIfOver = () => {
        if (ticks < TICKS && !isOver()) return
        // Slow lookups are no reason for later calls to fail at once, because each of those would pass unchecked.
        for (const name of ticks === TICKS ? this.names.values() : []) {
          name.isSilent = name.running >= MAX_LOOKUPS && ageOf(name) >= this.#silentAfter
        }
        stopTimer(timer)
        this.#listeners.delete(endIfOver)
        resolve((time * ticks) / TICKS)
      }
      const timer = startTimer(() => {
        ticks++
        timer.refresh()
        endIfOver()
      }, time / TICKS)
      this.#listeners.add(endIfOver)
      endIfOver()
    })
  }

  /**
   * It never rejects.
   * @param {Node} listed
   * @param {Name} name
   */
  async #resolve(listed, name) {
    const now = performance.now()
    if (name.nodes[0].hasAddress() && !name.isSlow && ageOf(name) > STALE_AFTER) {
      this.#graceEnds = now + this.grace
      name.isSlow = true
    }
    const number = ++this.lookups
    name.started = number
    name.running++
    name.startedAt = Date.now()
    const families = await addressesOf(listed.dnsName).catch((error) => {
      if (!name.nodes[0].hasAddress()) listed.fail(`${listed.address} failed: ${error?.message}`)
      return []
    })
    const isNewest = families.length > 0 && number > name.applied
    if (isNewest) name.applied = number
    if (isNewest && update(listed, name, families)) {
      this.#replaceNodes()
      this.version++
    }
    if (performance.now() < now + this.grace) name.isSlow = false
    name.isSilent = false
    name.running--
    for (const listener of this.#listeners) listener()
  }

  #replaceNodes() {
    const nodes = this.#listed.flatMap((listed) => this.names.get(listed)?.nodes ?? listed)
    for (const gone of this.nodes.filter((node) => !nodes.includes(node))) {
      gone.moveTo([])
      gone.closeIdle()
      this.positions = this.positions.map((node) => (node === gone ? undefined : node))
    }
    for (const added of nodes.filter((node) => !this.nodes.includes(node))) {
      const vacant = [...this.positions, undefined].indexOf(undefined)
      if (vacant < MAX_NODES) this.positions[vacant] = added
    }
    this.nodes = nodes
  }
}

/** @param {Name} name */
function ageOf(name) {
  return Math.abs(Date.now() - name.startedAt)
}

/**
 * Returns whether an address has changed. The nodes that stay keep their order.
 * @param {Node} listed
 * @param {Name} name
 * @param {string[][]} families
 */
function update(listed, name, families) {
  const ips = families.flat()
  const before = name.nodes.flatMap((node) => node.ips)
  if (before.length === ips.length && before.every((ip) => ips.includes(ip))) return false
  if (name.nodes[0] === listed && ips.length === families.length) {
    listed.moveTo(ips)
    listed.recover() // its failures were those of other addresses
    return true
  }
  const kept = name.nodes.filter((node) => node !== listed && ips.includes(node.ips[0]))
  const added = ips.filter((ip) => !kept.some((node) => node.ips[0] === ip))
  name.nodes = [...kept, ...added.map((ip) => listed.at(ip))]
  return true
}

/**
 * Returns the addresses of each family in a random order. The family that the system prefers stays first.
 * @param {string} name
 */
async function addressesOf(name) {
  /** @type {LookupAddress[]} */
  const all = await new Promise((resolve, reject) => {
    nodeDNS.lookup(name, { all: true }, (error, result) => (error ? reject(error) : resolve(result)))
  })
  /** @type {Map<number, string[]>} */
  const byFamily = new Map()
  for (const { family, address } of all) {
    const ips = byFamily.get(family) ?? []
    if (!ips.includes(address)) ips.splice(Math.floor(Math.random() * (ips.length + 1)), 0, address)
    byFamily.set(family, ips)
  }
  return [...byFamily.values()]
}

module.exports = { DNSNames }
