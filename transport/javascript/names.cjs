// Names the rule of a limit in code. The Python package follows the same steps.
//
// A name comes from the limit's declaration and its own route, and never from a limit elsewhere:
//
//   1. A limit with the option `name` has that name.
//   2. The first limit without one that the framework shows on a route has the route's name, such as "POST /login".
//   3. Later ones have their position too: "POST /login #2". A position stays taken if a limit there has it as its `name`.
//   4. A limit inside another function has no position. Beside a limit that has one, it has its rates instead:
//      "POST /login (5/1m)". Otherwise it has the route's name.
//   5. If another limit has counted the request under that name, the later one takes the next position. Otherwise the
//      request could be spent twice from one counter.
//
// A limit gets a warning if a change to another could move its name, or if two end up with one name.

"use strict"

const { hash } = process.getBuiltinModule("node:crypto")

/** @typedef {import("./ticket.cjs").Cluster} Cluster */
/** @typedef {import("./trail.cjs").Trail} Trail */

/** @typedef {"whole" | "split"} List the route has all paths of the list, or only one because the framework keeps no list */

/**
 * @typedef {object} Place where a limit runs, as the framework has it from declarations
 * @property {string} route has nothing that a client can vary; "" is the whole application
 * @property {Declaration[]} shown the limits that the framework shows there, in their order
 * @property {boolean} [isVague] the framework does not keep the route's whole pattern, so other routes may have this name
 * @property {List} [list] is absent unless the route is under a list of prefixes
 * @property {string} [prefix] what the request has before the route. A client may vary it, so it is only for warnings.
 */

/**
 * @typedef {object} Passage a limit that a request has reached
 * @property {Declaration} limit
 * @property {string} rule
 * @property {string} [route] is absent for a limit that has a name, and that the framework shows
 */

/**
 * @typedef {object} Usage how one client's limits have used names. It is only for warnings.
 * @property {Map<string, Declaration>} owners the first limit that has used each name
 * @property {Set<string>} reported the clashes that have had their warning
 */

const MAX_NAME = 64
const NOT_IN_NAME = /[^ -~]|["\\]/gu

const WHOLE_APPLICATION = "all"
const MAX_REMEMBERED = 10_000 // a program may declare a limit for each request
const DECLARATION = Symbol.for("stint.declaration") // the property of a middleware
const FRAMES_OF_PACKAGE = 5 // "Error", Declaration, Limits, Admission and rateLimit
const ROUTES_COUNT_TOGETHER = "With a name, all routes of a limit count together."

/** @type {WeakMap<Cluster, Usage>} */
const usages = new WeakMap()

/** One call of rateLimit with `limits`. */
class Declaration {
  hasRun = false
  #cluster
  #usage
  #rates
  #hasKey
  #counters
  #site
  #isShown = false
  #hasWarned = false
  /** @type {Map<string, string>} */
  #prefixes = new Map() // the first of each rule

  /**
   * @param {Cluster} cluster
   * @param {{ limits: string[], hasKey: boolean, name?: string }} options
   */
  constructor(cluster, { limits, hasKey, name }) {
    this.name = name
    /** All that tells it from other limits, and is the same on every machine. */
    this.description = limits.join(", ") + (hasKey ? " by key" : "")
    this.#cluster = cluster
    this.#rates = limits.toSorted().join()
    this.#hasKey = hasKey
    this.#counters = limits.map((text) => cluster.local.shareOf(text).counter)
    this.#site = new Error().stack?.split("\n")[FRAMES_OF_PACKAGE]?.replace(/^\s*at (?:.*\()?|\)$/g, "") ?? "an unknown line"
    this.#usage = usages.get(cluster) ?? { owners: new Map(), reported: new Set() }
    usages.set(cluster, this.#usage)
  }

  /**
   * Returns the name of the rule, and warns if that needs the option `name`.
   * @param {Trail} trail
   * @param {() => Place} locate
   */
  ruleFor({ passages }, locate) {
    this.hasRun = true
    const passage = this.name === undefined ? this.#passUnnamed(locate(), passages) : this.#passNamed(this.name, locate)
    passages.push(passage)
    this.#claim(passage.rule)
    return passage.rule
  }

  /**
   * Warns if a limit of the same name has already spent from one of this limit's counters for the request.
   * @param {Trail} trail
   * @param {string} key of the check
   */
  noteCheck({ spent }, key) {
    if (this.name === undefined) return
    if (spent.some((earlier) => earlier.key === key && earlier.counters.some((counter) => this.#counters.includes(counter)))) {
      this.warn(`counts a request that has already counted as "${this.name}", so it spends twice: ` +
        "add the limit only once, or give each its own name")
    }
    spent.push({ key, counters: this.#counters })
  }

  /** @param {string} text */
  warn(text) {
    this.#cluster.warnOnce(`${this} ${text}`)
  }

  /**
   * Only the request can tell a later limit that a wrapped one is on its route.
   * @param {string} rule
   * @param {() => Place} locate
   * @returns {Passage}
   */
  #passNamed(rule, locate) {
    if (this.#isShown) return { limit: this, rule }
    const { route, shown } = locate()
    this.#isShown = shown.includes(this)
    return this.#isShown ? { limit: this, rule } : { limit: this, rule, route: route || WHOLE_APPLICATION }
  }

  /**
   * @param {Place} place
   * @param {Passage[]} passages
   * @returns {Passage}
   */
  #passUnnamed(place, passages) {
    const route = place.route || WHOLE_APPLICATION
    const repeated = passages.find((passage) => passage.limit === this && passage.route === route)
    if (repeated) return repeated
    const rule = place.isVague ? this.#describedAt(route) : this.#ruleAmong(route, place.shown, passages)
    if (place.isVague) this.#askForName("the framework does not keep its route's pattern", keeping(rule))
    if (place.list === "whole") this.#askForName("a change to its list of prefixes renames it", keeping(rule))
    if (place.list === "split") this.#askForName("each path in its list has a counter of its own", keeping(rule))
    if (place.prefix !== undefined) this.#notePrefix(rule, place.prefix)
    return { limit: this, rule, route }
  }

  /**
   * @param {string} route
   * @param {Declaration[]} shown
   * @param {Passage[]} passages
   */
  #ruleAmong(route, shown, passages) {
    const positions = Array.from({ length: shown.length + passages.length + 2 }, (_, at) => numbered(route, at + 1))
    const free = positions.filter((name) => !shown.some((other) => other.name === name))
    const unnamed = shown.filter(({ name }) => name === undefined)
    const hasPosition = (/** @type {Declaration} */ { name }) => name === undefined || positions.includes(name)
    const isTaken = (/** @type {string} */ name) => passages.some((passage) => passage.rule === name)
    const isShown = shown.includes(this)

    let rule = free[Math.max(unnamed.indexOf(this), 0)]
    if (!isShown && shown.some(hasPosition)) rule = this.#describedAt(route)
    else if (isTaken(rule)) rule = free.slice(unnamed.length).find((name) => !isTaken(name)) ?? rule

    const earlier = passages.filter((passage) => passage.route === route || positions.includes(passage.rule))
    const others = [...new Set([...shown, ...earlier.map(({ limit }) => limit)])].filter((other) => other !== this)
    const before = isShown ? shown.slice(0, shown.indexOf(this)) : others
    // Nothing says since when an earlier limit has its name. Without it, this one had the next position, or its rates.
    if (!before.every(hasPosition) && positions.includes(rule)) {
      const former = !isShown && shown.length > 0 ? this.#describedAt(route) : positions[positions.indexOf(rule) + 1]
      this.#askForName(`its route also has ${before.join(" and ")}`, keepingAfterNamed(former, rule))
    } else if (rule !== positions[0]) {
      const isSettled = others.some(({ name }) => name === positions[0])
      const advice = isSettled ? keeping(rule) : keepingEither(positions[0], rule)
      this.#askForName(`its route also has ${others.join(" and ")}`, advice)
    }
    return rule
  }

  /** @param {string} route */
  #describedAt(route) {
    return validName(`${route} (${this.description})`)
  }

  /**
   * @param {string} rule
   * @param {string} prefix
   */
  #notePrefix(rule, prefix) {
    if (!this.#prefixes.has(rule)) this.#prefixes.set(rule, prefix)
    if (this.#prefixes.get(rule) === prefix) return
    this.#askForName(`it counts as "${rule}" under every prefix of its application`,
      `If you mean that, add name: "${rule}". Otherwise declare a limit with its own name for each prefix.`)
  }

  /**
   * @param {string} reason
   * @param {string} advice
   */
  #askForName(reason, advice) {
    if (!this.#hasWarned) this.warn(`needs a name, because ${reason}. ${advice} ${ROUTES_COUNT_TOGETHER}`)
    this.#hasWarned = true
  }

  /**
   * Warns if another limit has the rule, unless the two are meant to count together.
   * @param {string} rule
   */
  #claim(rule) {
    const { owners } = this.#usage
    const owner = owners.get(rule)
    if (!owner && owners.size < MAX_REMEMBERED) owners.set(rule, this)
    if (!owner || owner === this) return
    if (this.name !== undefined && owner.name !== undefined) {
      if (this.#rates === owner.#rates || !this.#hasWindowOf(owner)) return
      owner.warn(`and ${this} have the name "${rule}" and the same window, so they share ${this.#sharedWith(owner)}: ` +
        "give them different names, unless you mean that")
    } else if (String(this) === String(owner)) {
      // An application that is built twice looks the same, and would get a warning for each of its limits.
      if (!this.#isFirstReport("repeated")) return
      this.warn(`is declared more than once, and each counts as "${rule}". If they are one limit, as in an application that ` +
        `is built twice, add name: "${rule}". Otherwise pass each its own name. Only the first such limit is reported.`)
    } else if (this.#isFirstReport(`${rule} ${this.#site}`)) {
      owner.warn(`and ${this} both count as "${rule}", so they share ${this.#sharedWith(owner)}. ` +
        `Give each its own name. The one that was there first keeps its counters and overrides with name: "${rule}". ` +
        ROUTES_COUNT_TOGETHER)
    }
  }

  /** @param {Declaration} other */
  #hasWindowOf(other) {
    return this.#counters.some((counter) => other.#counters.includes(counter))
  }

  /**
   * Says what two limits with one name have in common.
   * @param {Declaration} other
   */
  #sharedWith(other) {
    if (!this.#hasWindowOf(other)) return "their overrides"
    if (this.#hasKey === other.#hasKey) return "a counter"
    return "their overrides, and a counter whenever the key function returns nothing or an address"
  }

  /** @param {string} clash */
  #isFirstReport(clash) {
    const { reported } = this.#usage
    if (reported.has(clash) || reported.size >= MAX_REMEMBERED) return false
    reported.add(clash)
    return true
  }

  toString() {
    return `the limit ${this.description} at ${this.#site}`
  }
}

/** @param {string} rule */
function keeping(rule) {
  return `It keeps its counters and overrides with name: "${rule}".`
}

/**
 * @param {string} route the name of a limit that is alone there
 * @param {string} rule
 */
function keepingEither(route, rule) {
  return `Give each its own name. If one was there first, it keeps its counters and overrides with name: "${route}". ` +
    `Otherwise this one keeps them with name: "${rule}".`
}

/**
 * @param {string} former
 * @param {string} rule
 */
function keepingAfterNamed(former, rule) {
  return `If such a limit has only now got its name, this one keeps its counters and overrides with name: "${former}". ` +
    `Otherwise it keeps them with name: "${rule}".`
}

/**
 * Lets `declarationsOf` recognize a middleware, and returns it.
 * @template {object} F
 * @param {F} middleware
 * @param {Declaration | undefined} declaration
 */
function mark(middleware, declaration) {
  return declaration ? Object.assign(middleware, { [DECLARATION]: declaration }) : middleware
}

/**
 * Returns the limits among functions.
 * @param {any[]} functions
 * @returns {Declaration[]}
 */
function declarationsOf(functions) {
  return functions.map((each) => unwrapped(each)?.[DECLARATION]).filter(Boolean)
}

/**
 * Sees through the wrappers of OpenTelemetry, and those that Hono adds for an error handler.
 * @param {any} handler
 * @returns {any}
 */
function unwrapped(handler) {
  const inner = handler?.__original ?? handler?.__COMPOSED_HANDLER
  return inner && inner !== handler ? unwrapped(inner) : handler
}

/**
 * Returns a name such as "POST /login". The methods are the route's: a client could vary the request's.
 * @param {string[]} methods
 * @param {string} pattern
 */
function routeName(methods, pattern) {
  const [method, ...others] = new Set(methods.map((name) => name.toUpperCase().replace("HEAD", "GET")))
  const path = pattern.replace(/(?<=.)\/$/, "")
  return method && method !== "ALL" && others.length === 0 ? `${method} ${path}` : path
}

/**
 * @param {string} route
 * @param {number} position
 */
function numbered(route, position) {
  return validName(position > 1 ? `${route} #${position}` : route)
}

/** @param {string} text */
function validName(text) {
  const name = text.replace(NOT_IN_NAME, encodeURIComponent)
  return name.length > MAX_NAME ? `${name.slice(0, MAX_NAME - 9)}~${hash("sha256", name).slice(0, 8)}` : name
}

module.exports = { MAX_NAME, NOT_IN_NAME, Declaration, mark, declarationsOf, unwrapped, routeName }
