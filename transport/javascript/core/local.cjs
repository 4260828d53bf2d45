// Decides checks in this process, for onError: "local" and for memory://.

"use strict"

const { createHash } = process.getBuiltinModule("node:crypto")
const { countedKey } = require("../keys.cjs")
const { MAX_HITS, MAX_PAUSE } = require("./check.cjs")
const { FirstHitWindow, FixedWindow, TokenBucket, Window } = require("./counters.cjs")
const { Decision, invalid, unanswered } = require("./decision.cjs")
const { Invalid } = require("./errors.cjs")
const { parseLimit, sharesOf } = require("./share.cjs")

/** @import { Fields } from "./check.cjs" */
/** @import { Share } from "./share.cjs" */

const MAX_LOCAL = 20_000 // counters of onError: "local"; it remembers as many denials, and as many jobs
const EVICTION_SAMPLE = 16
const REPEAT_FOR = 60_000 // how long checks with the same id count once

/** @typedef {{ until: number, hits: number, by: string }} KnownDenial */

/**
 * Decides the checks that no node has decided. It counts only those, and reports them to no node. It keeps digests, so
 * its memory does not depend on the length of a key.
 */
class Local {
  #instances
  #isLikeNode
  #now
  /** @type {Map<string, Window | TokenBucket>} the least recently used first */
  #counters = new Map()
  /** @type {Map<string, KnownDenial>} those of the nodes */
  #denials = new Map()
  /** @type {Map<string, { at: number, hits: number }>} those that were allowed */
  #jobs = new Map()

  /**
   * @param {number} instances
   * @param {object} options
   * @param {boolean} [options.isLikeNode] otherwise windows are coarser, and all of them slide
   * @param {() => number} [options.now] a clock in milliseconds that never runs backward
   */
  constructor(instances, { isLikeNode = false, now = () => performance.now() } = {}) {
    this.#instances = instances
    this.#isLikeNode = isLikeNode
    this.#now = now
  }

  /**
   * Throws Invalid.
   * @param {Fields} check
   */
  validate(check) {
    requireOwnParts([...this.#countersOf(check).values()], check)
  }

  /**
   * Learns from a node's decision on a check by key, or replaces the failure mode's.
   * @param {Fields} check
   * @param {Decision} decision
   */
  complete(check, decision) {
    const isUndecided = decision.via === "unavailable"
    if (check.renew) return this.#renew(check) ? new Decision({ allowed: true, via: "local" }) : decision
    if (check.pause_ms !== undefined) {
      this.#pause(check)
    } else if (check.settle || check.hits < 0) {
      // The job may have begun here, or at a node. So the decision stays, and its caller may retry it.
      this.#giveBack(check, isUndecided)
    } else if (isUndecided) {
      return this.replace(check, decision)
    } else if ((decision.allowed || decision.by) && !check.charge && !decision.repeat) {
      this.learn(check, decision)
    }
    return decision
  }

  /**
   * Applies a refund or a reset to this process's counters.
   * @param {Fields} refund
   */
  giveBack(refund) {
    this.#giveBack(refund, true)
  }

  /**
   * Keeps a node's denial until its retry time, so that an outage frees nobody.
   * @param {Fields} check
   * @param {Pick<Decision, "allowed" | "never" | "paused" | "retry_ms" | "by">} decision
   */
  learn(check, { allowed, never, paused, retry_ms, by }) {
    if (never || (allowed && this.#denials.size === 0)) return
    const [now, hits] = [this.#now(), check.hits || 1]
    const [ofKey, ofCheck] = [digest(check.key), digestOfCheck(check)]
    if (paused) return this.#remember(ofKey, { until: now + retry_ms, hits: 0, by })
    this.#denials.delete(ofKey) // its pause has ended, perhaps by a reset
    const known = this.#denials.get(ofCheck) ?? { until: 0, hits: 0 }
    if (!allowed && (hits <= known.hits || now >= known.until)) this.#remember(ofCheck, { until: now + retry_ms, hits, by })
    if (allowed && (hits >= known.hits || now >= known.until)) this.#denials.delete(ofCheck)
  }

  /** @param {Fields} check */
  knownDenial(check) {
    const [now, none] = [this.#now(), { until: 0, hits: 0, by: "" }]
    const [pause, denial] = [digest(check.key), digestOfCheck(check)].map((name) => this.#denials.get(name) ?? none)
    const { until, by } = (check.hits || 1) < denial.hits || denial.until < pause.until ? pause : denial
    if (now >= until || check.charge) return undefined
    const left = Math.ceil(until - now)
    return new Decision({ via: "local", by, reset_ms: left, retry_ms: left, paused: now < pause.until })
  }

  /**
   * Decides a check that spends or peeks.
   * @param {Fields} check
   * @param {Decision} undecided
   */
  replace(check, undecided) {
    try {
      const decision = this.knownDenial(check) ?? this.#decide(check, this.#now())
      const cause = unanswered.get(undecided)
      if (cause) unanswered.set(decision, cause)
      return Object.assign(decision, { error: undecided.error })
    } catch (error) {
      if (!(error instanceof Invalid)) throw error
      return invalid(error.message)
    }
  }

  /**
   * Throws Invalid.
   * @param {string} text
   * @returns {Share}
   */
  shareOf(text) {
    return parseLimit(String(text), this.#instances)
  }

  /**
   * Extends the slots of a job, and says whether it has begun here.
   * @param {Fields} check
   */
  #renew(check) {
    const name = digest(check.key, check.id)
    const job = this.#jobs.get(name)
    if (!job) return false
    setLast(this.#jobs, name, job)
    for (const [counterName, counter] of this.#countersOf(check)) {
      if (counter.share.kind !== "concurrent") continue
      counter.spend(this.#now(), 1, ownPart(counter.share, check))
      setLast(this.#counters, counterName, counter)
    }
    return true
  }

  /** @param {Fields} check */
  #pause({ key, pause_ms }) {
    const [name, until] = [digest(key), this.#now() + pause_ms]
    const isValid = pause_ms > 0 && pause_ms <= MAX_PAUSE
    if (isValid && until > (this.#denials.get(name)?.until ?? 0)) this.#remember(name, { until, hits: 0, by: "pause" })
  }

  /**
   * @param {string} name
   * @param {KnownDenial} denial
   */
  #remember(name, denial) {
    setLast(this.#denials, name, denial)
    if (this.#denials.size <= MAX_LOCAL) return
    const [a, b] = this.#denials // of the two oldest, the one that lasts longer stays
    const [dropped, kept] = a[1].until < b[1].until ? [a, b] : [b, a]
    this.#denials.delete(dropped[0])
    setLast(this.#denials, ...kept)
  }

  /**
   * Returns the counters of a check by name. New ones are not stored, because a denial must not take memory. Throws
   * Invalid for what would make a local decision wrong.
   * @param {Fields} check
   */
  #countersOf({ key, limits, hits }) {
    if (!key || !Array.isArray(limits) || limits.length === 0) throw new Invalid("a check needs a key and limits")
    if (typeof (hits ?? 1) !== "number") throw new Invalid(`hits must be a number, got ${hits}`)
    return new Map(sharesOf(limits, this.#instances).map((share) => {
      const name = digest(key, share.counter)
      const counter = this.#counters.get(name) ?? this.#newCounter(share)
      counter.share = share // the count may differ from that of its last check
      return [name, counter]
    }))
  }

  /** @param {Share} share */
  #newCounter(share) {
    if (share.kind === "token_bucket") return new TokenBucket(share)
    if (this.#isLikeNode && share.text.includes("first_hit_window")) return new FirstHitWindow(share)
    if (this.#isLikeNode && share.text.includes("fixed_window")) return new FixedWindow(share)
    return new Window(share, this.#isLikeNode)
  }

  /**
   * @param {Fields} check
   * @param {number} now
   */
  #decide(check, now) {
    const [byName, hits] = [this.#countersOf(check), check.hits ?? 1]
    const [counters, spends] = [[...byName.values()], hits > 0 || check.reserve]
    requireOwnParts(counters, check)
    const job = check.id ? digest(check.key, check.id) : ""
    const repeat = now < (this.#jobs.get(job)?.at ?? -Infinity) + REPEAT_FOR
    const denials = counters.flatMap((counter) => {
      const denial = denialBy(counter, check, now)
      return denial ? { counter, denial } : []
    })
    if (denials.length > 0 && !repeat && !check.charge) {
      for (const { counter, denial } of denials) counter.deniedUntil = Math.max(counter.deniedUntil, now + denial.retry_ms)
      return denials.map(({ denial }) => denial).sort((a, b) => Number(b.never) - Number(a.never) || b.retry_ms - a.retry_ms)[0]
    }
    if (spends && !repeat) {
      for (const [name, counter] of byName) {
        counter.spend(now, counter.share.countsHits ? hits : 1, ownPart(counter.share, check))
        setLast(this.#counters, name, counter)
      }
      while (this.#counters.size > MAX_LOCAL) this.#evict(now)
      if (job) setLast(this.#jobs, job, { at: now, hits })
      const [oldest] = this.#jobs.keys()
      if (this.#jobs.size > MAX_LOCAL) this.#jobs.delete(oldest)
    }
    const [tightest] = counters.map((counter) => stateOf(counter, now)).sort((a, b) => a.remaining - b.remaining)
    return Object.assign(tightest, { allowed: true, repeat })
  }

  /**
   * Drops an old counter, if possible one whose key is not waiting out a denial. A counter that is merely used up gets
   * no protection, because with a share of 1 a flood of keys leaves only those.
   * @param {number} now
   */
  #evict(now) {
    let spared = 0
    for (const [name, oldest] of this.#counters) {
      this.#counters.delete(name)
      if (now >= oldest.deniedUntil || spared++ === EVICTION_SAMPLE) return
      this.#counters.set(name, oldest)
    }
  }

  /**
   * @param {Fields} check
   * @param {boolean} isUndecided
   */
  #giveBack(check, isUndecided) {
    let counters
    try {
      counters = [...this.#countersOf(check).values()]
    } catch (error) {
      if (error instanceof Invalid) return // nothing was spent under such a limit
      throw error
    }
    const [now, name, { hits }] = [this.#now(), digest(check.key, check.id), check]
    if (!check.settle || counters.some(({ share }) => share.kind === "concurrent")) this.#denials.delete(digestOfCheck(check))
    const job = check.settle ? this.#jobs.get(name) : undefined
    if (job) this.#jobs.delete(name)
    for (const counter of counters) {
      const { share } = counter
      const refunded = share.countsHits || hits === -MAX_HITS ? -hits : 1
      if (job && share.kind === "concurrent") counter.refund(now, 1, ownPart(share, check))
      else if (job && share.countsHits && hits > job.hits) counter.spend(now, hits - job.hits)
      else if (job && share.countsHits && hits < job.hits && now < job.at + share.ms) counter.refund(now, job.hits - hits)
      else if (isUndecided && hits < 0) counter.refund(now, refunded, ownPart(share, check))
    }
  }
}

/**
 * @template T
 * @param {Map<string, T>} map
 * @param {string} name
 * @param {T} value
 */
function setLast(map, name, value) {
  map.delete(name)
  map.set(name, value)
}

/**
 * @param {string} key
 * @param {unknown[]} parts
 */
function digest(key, ...parts) {
  return createHash("sha256").update(JSON.stringify([countedKey(key), parts])).digest("base64")
}

/**
 * Identifies the checks that a denial applies to.
 * @param {Fields} check
 */
function digestOfCheck({ key, limits, value, tenant }) {
  try {
    limits = sharesOf([limits].flat(), 1).map(({ counter, rate, size }) => `${counter} ${rate} ${size}`).sort()
  } catch (error) {
    if (!(error instanceof Invalid)) throw error // a newer node may take a limit that this client cannot read
  }
  return digest(key, limits, value, tenant)
}

/**
 * Throws Invalid if a check spends, but does not name its slot or its distinct value.
 * @param {(Window | TokenBucket)[]} counters
 * @param {Fields} check
 */
function requireOwnParts(counters, check) {
  const spends = ((check.hits ?? 1) > 0 || check.reserve) && !check.settle && !check.renew
  for (const { share: { kind, text } } of spends ? counters : []) {
    if (kind === "concurrent" && !(check.reserve && check.id)) throw new Invalid(`${text} is a concurrency limit: use acquire`)
    if (kind === "distinct" && !check.value) throw new Invalid(`${text} counts distinct values: set value`)
  }
}

/**
 * Names the slot or the distinct value of a check.
 * @param {Share} share
 * @param {Fields} check
 */
function ownPart({ kind }, check) {
  if (kind === "concurrent") return digest(check.id)
  return kind === "distinct" ? digest(check.value) : undefined
}

/**
 * @param {Window | TokenBucket} counter
 * @param {number} now
 */
function stateOf(counter, now) {
  const [used, { text, size }] = [counter.used(now), counter.share]
  const reset = used > 0 ? counter.timeUntilFreed(now, Math.max(used - size, 0) + 1) : 0
  return new Decision({ via: "local", by: text, limit: size, remaining: Math.max(size - used, 0), reset_ms: Math.ceil(reset) })
}

/**
 * @param {Window | TokenBucket} counter
 * @param {Fields} check
 * @param {number} now
 */
function denialBy(counter, check, now) {
  const { share } = counter
  const cost = share.countsHits ? check.hits || 1 : 1
  const excess = counter.used(now, ownPart(share, check)) + cost - share.size
  if (excess <= 0) return undefined
  if (cost > share.wholeSize) return Object.assign(stateOf(counter, now), { never: true })
  const time = cost <= share.size ? counter.timeUntilFreed(now, excess) : 1000 // only a node can allow it
  return Object.assign(stateOf(counter, now), { retry_ms: Math.max(Math.ceil(time), 1) })
}

module.exports = { Local }
