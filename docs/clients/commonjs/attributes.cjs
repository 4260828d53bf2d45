// Generated from the ES module by `.ci/clients/lint --write`. Do not edit.
"use strict"

// What the application's `attributes` callback supplies, and what it leaves absent.

const MAX_ATTRIBUTES = 64 // that a node accepts for one request
const VALID_NAME = /^[a-z][a-z0-9_-]{0,31}$/
const REQUEST_FIELDS = ["method", "path", "host", "ip"] // without a value from the callback, the request's own applies

class SuppliedAttributes {
  #names = new Set()

  complete(returned, others = {}) {
    const entries = Object.entries(returned ?? {}).filter(([name, value]) => !REQUEST_FIELDS.includes(name) || hasText(value))
    const names = entries.map(([name]) => name).filter((name) => VALID_NAME.test(name) && !REQUEST_FIELDS.includes(name))
    for (const name of names) if (this.#names.size < MAX_ATTRIBUTES) this.#names.add(name)

    const values = new Map(entries.filter(([, value]) => hasValue(value)))
    const absent = [...names, ...this.#names].filter((name) => !values.has(name))
    const sent = new Map([...Object.entries(others).filter(([, value]) => hasValue(value)), ...values])
    for (const name of absent) if (sent.has(name) || sent.size < MAX_ATTRIBUTES) sent.set(name, "")
    return Object.fromEntries(sent)
  }
}

function hasValue(value) {
  return value !== undefined && value !== null
}

function hasText(value) {
  return hasValue(value) && value !== ""
}

module.exports = { SuppliedAttributes }
