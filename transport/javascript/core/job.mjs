// A job between its reservation and its settlement.

import { wholeOf } from "./check.mjs"
import { parseDuration } from "./duration.mjs"
import { warn } from "./warn.mjs"

/** @import { Decision } from "./decision.mjs" */

const MAX_HITS = 2 ** 32 - 1

/** A running job, returned by Client.acquire. End it by calling settle(). */
export class Job {
  #settle
  #timer

  /**
   * @param {() => Promise<Decision>} renew
   * @param {(cost?: number) => Promise<Decision>} settle
   * @param {string[]} limits
   * @param {Decision} decision
   */
  constructor(renew, settle, limits, decision) {
    this.decision = decision
    this.#settle = settle
    const lost = new AbortController()
    /** Aborted if the job's slot has expired and another job may hold it. Stop the work when that happens. */
    this.signal = lost.signal
    const places = [...limits.join("\n").matchAll(/concurrent\s+max=(\S+)/g)]
    const lasts = Math.min(...places.map(([, time]) => parseDuration(time)))
    if (places.length === 0 || ["unavailable", "full"].includes(decision.via)) return
    let ends = performance.now() + lasts
    this.#timer = setInterval(async () => {
      const asked = performance.now()
      const { allowed, via, never } = await renew()
      if (allowed && via !== "unavailable") ends = asked + lasts
      if (never || performance.now() >= ends) lost.abort()
    }, lasts / 3).unref()
  }

  /**
   * Reports the actual cost in hits and releases the slot. The cost defaults to the reserved amount. If no node
   * responds, the client retries for a minute.
   * @param {number} [cost]
   */
  settle(cost) {
    clearInterval(this.#timer)
    return this.#settle(cost)
  }
}

/**
 * Returns the hits of a settlement. An invalid one would leave the job's slot taken.
 * @param {unknown} cost
 */
export function hitsOfCost(cost) {
  const hits = wholeOf(cost)
  if (typeof hits === "number" && hits >= 0) return Math.min(hits, MAX_HITS)
  if (hits !== undefined) warn(`a job's cost must be a number of at least 0, got ${hits}: charging the reserved hits`)
  return undefined
}
