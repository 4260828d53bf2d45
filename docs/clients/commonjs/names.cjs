// Generated from transport/javascript/names.mjs by `.ci/clients/javascript/generate`. Do not edit.
"use strict"

// Names the rule of a limit in code. The Python package follows the same steps.
//
// A name comes from declarations, and never from what a request has passed, so all processes agree on it:
//
//   1. A limit with the option `name` has that name.
//   2. The first limit that the framework shows on a route has the route's name, such as "POST /login".
//   3. Later ones have their position too: "POST /login #2". Removing an earlier one moves them, so they get a warning.
//   4. A limit inside another function has no position. If it could share a counter with another, it has its rates
//      instead, and gets a warning: "POST /login (5/1m)".
//
// If two different limits still arrive at one name, they get a warning too.

const { sha256 } = require("./keys.cjs")

const MAX_NAME = 64
const NOT_IN_NAME = /[^ -~]|["\\]/gu

const WHOLE_APPLICATION = "all"
const MAX_REMEMBERED = 10_000 // a program may declare a limit for each request
const DECLARATION = Symbol.for("stint.declaration") // the property of a middleware
const FRAMES_OF_PACKAGE = 5 // "Error", Declaration, Limits, Admission and rateLimit

const registries = new WeakMap()

class Declaration {
  #cluster
  #registry
  #framework
  #rates
  #counters
  #kind
  #site
  #hasWarned = false
  #isTaken = false
  #rival = { version: 0, exists: false } // as of that version of the registry

  constructor(cluster, framework, { limits, hasKey, name }) {
    this.name = name
    this.description = limits.join(", ") + (hasKey ? " by key" : "")
    this.#cluster = cluster
    this.#framework = framework
    this.#rates = [...limits].sort().join()
    this.#counters = limits.map((text) => cluster.local.shareOf(text).counter)
    this.#kind = `${framework} ${this.description}`
    this.#site = new Error().stack?.split("\n")[FRAMES_OF_PACKAGE]?.replace(/^\s*at (?:.*\()?|\)$/g, "") ?? "an unknown line"
    this.#registry = registries.get(cluster) ?? { version: 0, unnamed: new Map(), owners: new Map() }
    registries.set(cluster, this.#registry)
    const { unnamed } = this.#registry
    if (name === undefined && unnamed.size < MAX_REMEMBERED) {
      unnamed.set(this.#kind, { example: this, hidden: (unnamed.get(this.#kind)?.hidden ?? 0) + 1 })
      this.#registry.version++
    }
  }

  noteTaken() {
    const entry = this.#registry.unnamed.get(this.#kind)
    if (this.#isTaken || this.name !== undefined || !entry) return
    this.#isTaken = true
    entry.hidden--
    this.#registry.version++
  }

  ruleAt(locate) {
    if (this.name !== undefined) return this.#claim(this.name, true)
    const place = locate()
    const route = place.route || WHOLE_APPLICATION
    const position = place.shown.indexOf(this) + 1
    const isShown = position > 0
    const described = `${route} (${this.description})`
    if (place.isVague) return this.#claim(this.#unstable(described, "the framework does not keep its route's pattern"), false)
    if (position > 1) return this.#claim(this.#unstable(`${route} #${position}`, "its route has another limit"), true)
    if (isShown || (place.shown.length === 0 && !this.#hasRival())) return this.#claim(validName(route), isShown)
    return this.#claim(this.#unstable(described, "a function wraps it, and its route may have another limit"), false)
  }

  #hasRival() {
    const { version, unnamed } = this.#registry
    if (this.#rival.version !== version) {
      const others = [...unnamed].filter(([kind, { hidden }]) => hidden > 0 && kind !== this.#kind)
      const exists = others.some(([, { example }]) => example.#framework === this.#framework && this.#sharesCounterWith(example))
      this.#rival = { version, exists }
    }
    return this.#rival.exists
  }

  #sharesCounterWith(other) {
    return this.#counters.some((counter) => other.#counters.includes(counter))
  }

  #unstable(text, reason) {
    const rule = validName(text)
    if (!this.#hasWarned) {
      this.#cluster.warnOnce(`${this} needs a name, because ${reason}. ` +
        `A deploy can otherwise move its counters and overrides. To keep them, add name: "${rule}"`)
    }
    this.#hasWarned = true
    return rule
  }

  #claim(rule, isShown) {
    const { owners } = this.#registry
    const owner = owners.get(rule)
    if (!owner && owners.size < MAX_REMEMBERED) owners.set(rule, this)
    if (!owner || owner === this) return rule
    if (this.name !== undefined && owner.name !== undefined) {
      if (this.#rates === owner.#rates || !this.#sharesCounterWith(owner)) return rule
      this.#cluster.warnOnce(`${owner} and ${this} have the name "${rule}" and the same window, so they share a counter: ` +
        "give them different names, unless you mean that")
    } else if (!isShown || this.#site !== owner.#site || this.#kind !== owner.#kind) {
      this.#cluster.warnOnce(`${owner} and ${this} both count as "${rule}": give each its own, as in name: "login"`)
    }
    return rule
  }

  toString() {
    return `the limit ${this.description} at ${this.#site}`
  }
}

function mark(middleware, declaration) {
  return declaration ? Object.assign(middleware, { [DECLARATION]: declaration }) : middleware
}

function declarationsOf(functions) {
  return functions.map((each) => unwrapped(each)?.[DECLARATION]).filter((found) => found && found.name === undefined)
}

function unwrapped(handler) {
  const inner = handler?.__original ?? handler?.__COMPOSED_HANDLER
  return inner && inner !== handler ? unwrapped(inner) : handler
}

function routeName(methods, pattern) {
  const [method, ...others] = new Set(methods.map((name) => name.toUpperCase().replace("HEAD", "GET")))
  const path = pattern.replace(/(?<=.)\/$/, "")
  return method && method !== "ALL" && others.length === 0 ? `${method} ${path}` : path
}

function validName(text) {
  const name = text.replace(NOT_IN_NAME, encodeURIComponent)
  return name.length > MAX_NAME ? `${name.slice(0, MAX_NAME - 9)}~${sha256(name).slice(0, 8)}` : name
}

module.exports = { MAX_NAME, NOT_IN_NAME, Declaration, mark, declarationsOf, unwrapped, routeName }
