// A decrement names only its key. So a store notes the hits whose decrement needs other treatment.

const MAX_KEYS = 4096

/** The hits of each key that the library may still decrement. */
export class ExpectedDecrements {
  /** @type {Map<string, { hits: number, until: number }>} */
  #byKey = new Map()

  /**
   * @param {string} key
   * @param {number} ms for how long the decrements of this key are expected
   */
  add(key, ms) {
    const hits = this.#hitsOf(key) + 1
    if (hits === 1 && this.#byKey.size >= MAX_KEYS) this.#byKey.clear()
    this.#byKey.set(key, { hits, until: performance.now() + ms })
  }

  /**
   * Reports whether a decrement was expected, and then expects one less.
   * @param {string} key
   */
  take(key) {
    const entry = this.#byKey.get(key)
    const isExpected = this.#hitsOf(key) > 0
    if (entry && (!isExpected || --entry.hits === 0)) this.#byKey.delete(key)
    return isExpected
  }

  /** @param {string} key */
  clear(key) {
    this.#byKey.delete(key)
  }

  /** @param {string} key */
  #hitsOf(key) {
    const entry = this.#byKey.get(key)
    return entry && performance.now() < entry.until ? entry.hits : 0
  }
}
