// Generated from transport/javascript/store-decrements.mjs by `.ci/clients/javascript/generate`. Do not edit.
"use strict"

// A decrement names only its key. So a store notes the hits whose decrement needs other treatment.

const MAX_KEYS = 4096

class ExpectedDecrements {
  #byKey = new Map()

  add(key, ms) {
    const hits = this.#hitsOf(key) + 1
    if (hits === 1 && this.#byKey.size >= MAX_KEYS) this.#byKey.clear()
    this.#byKey.set(key, { hits, until: performance.now() + ms })
  }

  take(key) {
    const entry = this.#byKey.get(key)
    const isExpected = this.#hitsOf(key) > 0
    if (entry && (!isExpected || --entry.hits === 0)) this.#byKey.delete(key)
    return isExpected
  }

  clear(key) {
    this.#byKey.delete(key)
  }

  #hitsOf(key) {
    const entry = this.#byKey.get(key)
    return entry && performance.now() < entry.until ? entry.hits : 0
  }
}

module.exports = { ExpectedDecrements }
