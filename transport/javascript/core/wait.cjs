// Keeps the place of a check in a node's queue.

"use strict"

const { newID } = require("./id.cjs")
const { itemOfCheck } = require("./item.cjs")
const { ROUTES } = require("./routes.cjs")
const { warn } = require("./warn.cjs")

/** @import { Cluster } from "./cluster.cjs" */
/** @import { Decision } from "./decision.cjs" */
/** @import { Item } from "./item.cjs" */
/** @import { Node } from "./node.cjs" */

const MAX_WAIT_MS = 300_000 // the longest wait_ms that a node accepts
const MAX_WAITED_MS = 3_600_000
const MAX_SLEEP = 3_600_000 // a timer of more than 24 days would fire at once
const TURN_PAUSE = 250 // the longest pause between two checks that keep a place
const TURN_GRACE = 50 // a turn may come at the very end, and each waiter ahead takes its own a little late

/**
 * One check that waits for its turn. It holds no connection. The check is repeated with the API's `turn`, so it fails
 * over like any other, and keeps its place at the next node.
 */
class Wait {
  #cluster
  #arrived = performance.now()
  #deadline
  /** @type {number | undefined} the predicted turn, while the check has a place */
  #due
  #wasQueued = false
  #failures = 0 // attempts in a row that no node has decided
  #isWoken = false // since the latest attempt began
  #endSleep = () => {}

  /**
   * @param {Cluster} cluster
   * @param {Item} item
   * @param {number} time
   */
  constructor(cluster, item, time) {
    /** @type {string} */
    this.id = item.fields.id || newID() // the checks of one job count once, so they share a place
    /** @type {Item} */
    this.item = { ...item, wait: this, hash: undefined }
    this.#cluster = cluster
    this.#deadline = this.#arrived + time
    cluster.waits.add(this)
  }

  /** Returns the check for an attempt that starts now. */
  encode() {
    const now = performance.now()
    const turn = {
      id: this.id,
      wait_ms: Math.ceil(Math.min(Math.max(this.#deadline - now, 0), MAX_WAIT_MS)),
      waited_ms: Math.floor(Math.min(now - this.#arrived, MAX_WAITED_MS)),
      listener: this.#cluster.listener,
    }
    return `${this.item.json.slice(0, -1)},"turn":${JSON.stringify(turn)}}`
  }

  /**
   * Applies onError: "local" to an attempt, unless `record` will keep the check's place through the failure.
   * @param {Decision} decision
   */
  complete(decision) {
    const now = performance.now()
    if (decision.via === "unavailable" && this.#due !== undefined) {
      if (now < this.#due || (this.#failures === 0 && now < this.#deadline)) return decision
    }
    return this.#cluster.complete(this.item.fields, decision)
  }

  /**
   * Returns the time until the next attempt, or undefined if the decision is final.
   * @param {Decision & { queued?: boolean, owner?: Node }} decision
   */
  record(decision) {
    const [now, pause] = [performance.now(), decision.retry_ms || 1000]
    this.#failures = decision.via === "unavailable" ? this.#failures + 1 : 0
    if (decision.queued && decision.owner) {
      if (!this.#wasQueued) this.#deadline += TURN_GRACE
      this.#due = now + pause
      this.#wasQueued = true
      this.#cluster.listen(decision.owner)
      return Math.min(pause, TURN_PAUSE)
    }
    delete decision.queued
    if (this.#failures === 0) this.#due = undefined
    // If its node was also the holder, the attempt has ended during the failover.
    if (this.#due !== undefined && this.#failures === 1 && now < this.#deadline) return 0
    // If onError applied before the predicted turn, it would release all waiters at once.
    if (this.#due !== undefined && now < this.#due) return Math.min(this.#due - now, TURN_PAUSE)
    if (this.#wasQueued) decision.waited_ms = Math.ceil(now - this.#arrived)
    if (decision.allowed || decision.never || now + pause > this.#deadline) return undefined
    if (decision.via === "local") return Math.min(pause, TURN_PAUSE) // a node may allow it sooner
    return pause > MAX_WAIT_MS ? pause - MAX_WAIT_MS + 1000 : pause // it can then get a place
  }

  wake = () => {
    this.#isWoken = true
    this.#endSleep()
  }

  /**
   * Waits for a wake, or until the pause is over.
   * @param {number} pause
   */
  async sleep(pause) {
    const timer = setTimeout(this.wake, Math.min(pause, MAX_SLEEP))
    if (!this.#isWoken) await new Promise((resolve) => (this.#endSleep = () => resolve(undefined)))
    clearTimeout(timer)
    this.#isWoken = false
  }

  /** Gives up the check's place in the background, if it has one. If that fails, the place lasts a second. */
  end() {
    this.#cluster.waits.delete(this)
    if (this.#due === undefined) return
    const { key, limits, attributes, policy } = this.item.fields
    this.item = { ...itemOfCheck({ key, limits, attributes, policy, hits: 0 }), wait: this, hash: undefined }
    this.#deadline = 0
    this.#cluster.submit(ROUTES.check, this.item, {}).catch((error) => warn(`cannot leave a queue: ${error}`))
  }
}

module.exports = { Wait }
