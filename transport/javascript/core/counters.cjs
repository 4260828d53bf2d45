// The counters of local limits.

"use strict"

const { DAY } = require("./duration.cjs")

/** @import { Share } from "./share.cjs" */

const SLOTS = 20 // of a local window: hits count for up to a twentieth longer
const FINE_SLOTS = 1000 // of a window that stands in for a node's

/** What a key has spent in a sliding window, or its slots, or its distinct values. */
class Window {
  deniedUntil = 0 // the retry time of its latest denial
  /** @type {Map<unknown, { end: number, amount: number }>} the first ends first */
  #parts = new Map()
  #slots

  /** @param {Share} share */
  constructor(share, isFine = false) {
    this.#slots = isFine ? FINE_SLOTS : SLOTS
    this.share = share
  }

  /**
   * @param {number} now
   * @param {string} [own] the check's own slot or value, which is left out
   */
  used(now, own) {
    let used = 0
    for (const [name, { end, amount }] of this.#parts) {
      if (now >= end) this.#parts.delete(name)
      else if (name !== own) used += amount
    }
    return used
  }

  /**
   * @param {number} now
   * @param {number} amount
   */
  timeUntilFreed(now, amount) {
    for (const part of this.#parts.values()) {
      amount -= part.amount
      if (amount <= 0) return Math.min(part.end - now, this.share.kind === "concurrent" ? 1000 : Infinity) // a job may end soon
    }
    return 0
  }

  /**
   * @param {number} now
   * @param {number} amount
   * @param {string} [own]
   */
  spend(now, amount, own) {
    const name = own ?? Math.floor((now * this.#slots) / this.share.ms)
    const earlier = this.#parts.get(name)?.amount ?? 0
    this.#parts.delete(name)
    this.#parts.set(name, { end: now + this.share.ms, amount: own ? 1 : amount + earlier })
  }

  /**
   * @param {number} now
   * @param {number} amount
   * @param {string} [own]
   */
  refund(now, amount, own) {
    if (own) this.#parts.delete(own)
    for (const part of own ? [] : [...this.#parts.values()].reverse()) {
      const taken = Math.min(part.amount, amount)
      part.amount -= taken
      amount -= taken
    }
  }
}

/** A window whose hits all end together. */
class FirstHitWindow extends Window {
  #start = 0

  /**
   * @param {number} now
   * @param {number} amount
   */
  spend(now, amount) {
    if (this.used(now) === 0) this.#start = now
    super.spend(this.#start, amount)
  }
}

/** A window whose hits end when a node's would. */
class FixedWindow extends Window {
  /**
   * @param {number} now
   * @param {number} amount
   */
  spend(now, amount) {
    const date = Date.now()
    super.spend(now + this.#end(date) - date - this.share.ms, amount)
  }

  /** @param {number} date */
  #end(date) {
    const { ms, counter, text } = this.share
    const isMonth = counter.startsWith("month")
    if (!isMonth && ms !== DAY && ms !== 7 * DAY) return (Math.floor(date / ms) + 1) * ms
    const [, zone = "UTC"] = /time_zone=(\S+)/.exec(text) ?? []
    const [, renewsOn = 1] = /renews_on=(\d+)/.exec(text) ?? []
    let midnight = Math.floor(wallTime(date, zone) / DAY) * DAY
    const startsWindow = () => {
      const day = new Date(midnight)
      const daysInMonth = new Date(Date.UTC(day.getUTCFullYear(), day.getUTCMonth() + 1, 0)).getUTCDate()
      return isMonth ? day.getUTCDate() === Math.min(Number(renewsOn), daysInMonth) : ms === DAY || day.getUTCDay() === 1
    }
    do midnight += DAY
    while (!startsWindow())
    // The zone's offset may change near that midnight, which may then come twice or never.
    const offsets = [midnight - DAY, midnight + DAY].map((near) => wallTime(near, zone) - near)
    return Math.min(...offsets.map((offset) => midnight - offset).filter((start) => wallTime(start, zone) >= midnight))
  }
}

/**
 * Returns what the clocks of a zone show at a date, as if that were UTC. Some runtimes lack Temporal.
 * @param {number} date
 * @param {string} timeZone
 */
function wallTime(date, timeZone) {
  if (timeZone === "UTC") return date
  return Date.parse(`${new Date(date).toLocaleString("sv", { timeZone }).replace(" ", "T")}Z`) // Swedish dates follow ISO 8601
}

/** Has the methods of Window. */
class TokenBucket {
  deniedUntil = 0
  #missing = 0
  #at = 0

  /** @param {Share} share */
  constructor(share) {
    this.share = share
  }

  /** @param {number} now */
  used(now) {
    this.#missing = Math.max(this.#missing - ((now - this.#at) * this.share.rate) / this.share.ms, 0)
    this.#at = now
    return Math.ceil(this.#missing)
  }

  /**
   * @param {number} now
   * @param {number} amount
   */
  timeUntilFreed(now, amount) {
    const used = this.used(now)
    return ((this.#missing - Math.max(used - amount, 0)) * this.share.ms) / this.share.rate
  }

  /**
   * @param {number} now
   * @param {number} amount
   */
  spend(now, amount) {
    this.used(now)
    this.#missing = Math.max(this.#missing + amount, 0)
  }

  /**
   * @param {number} now
   * @param {number} amount
   */
  refund(now, amount) {
    this.spend(now, -amount)
  }
}

module.exports = { Window, FirstHitWindow, FixedWindow, TokenBucket }
