// Generated from transport/javascript/attributes.mjs by `.ci/clients/javascript/generate`. Do not edit.
"use strict"

// What the application's `attributes` callback supplies, and what it leaves without a value.

const MAX_ATTRIBUTES = 64 // that a node accepts for one request
const VALID_NAME = /^[a-z][a-z0-9_-]{0,31}$/
const REQUEST_FIELDS = ["method", "path", "host", "ip"] // without a value from the callback, the request's own applies

class SuppliedAttributes {
  #names = new Set()

  complete(returned) {
    const names = Object.keys(returned ?? {}).filter((name) => VALID_NAME.test(name))
    for (const name of names) if (this.#names.size < MAX_ATTRIBUTES) this.#names.add(name)

    const sent = valuesOf(returned)
    const isMissing = (/** @type {string} */ name) => !Object.hasOwn(sent, name)
    const hasRoom = () => Object.keys(sent).length < MAX_ATTRIBUTES
    const undefinedNames = names.filter((name) => isMissing(name) && !REQUEST_FIELDS.includes(name))
    const leftOut = [...this.#names].filter((name) => isMissing(name) && !undefinedNames.includes(name))
    if (undefinedNames.length > 0 && hasRoom()) sent["(undefined)"] = undefinedNames.join(" ")
    if (hasRoom()) sent["(left out)"] = leftOut.join(" ")
    return sent
  }
}

function valuesOf(returned) {
  const entries = Object.entries(returned ?? {}).filter(([, value]) => value !== undefined)
  const values = entries.map(([name, value]) => /** @type {const} */ ([name, value ?? ""]))
  return Object.fromEntries(values.filter(([name, value]) => value !== "" || !REQUEST_FIELDS.includes(name)))
}

function nameOfObject(returned) {
  const hasNoText = (/** @type {unknown} */ value) => Object(value).toString === Object.prototype.toString
  return Object.entries(returned ?? {}).find(([, value]) => value && hasNoText(value))?.[0]
}

module.exports = { SuppliedAttributes, valuesOf, nameOfObject }
