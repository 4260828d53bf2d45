// Encodes the entries of a call.

"use strict"

const { MAX_CHECK_ATTRIBUTES, hasReceipt, textOf, textsOf, wholeOf } = require("./check.cjs")
const { hashOfCheck } = require("./holders.cjs")
const { newID } = require("./id.cjs")

/** @import { Check } from "../stint.cjs" */
/** @import { Fields } from "./check.cjs" */

// An item's weight is the bytes of a body to read. Its wait adds a turn to each attempt. Its JSON may have an automatic ID.
// It has a hash if it may go to a holder.
/** @typedef {{ fields: Fields, json: string, attached?: Buffer, weight: number, wait?: unknown, hash?: number }} Item */

/**
 * Converts the values of a check to the API's types.
 * @param {Check} check
 * @returns {Item}
 */
function itemOfCheck(check) {
  /** @type {Fields} */
  const fields = { ...check }
  for (const name of ["key", "id", "tenant", "value"]) if (name in fields) fields[name] = textOf(fields[name])
  for (const name of ["hits", "weight", "pause_ms"]) if (name in fields) fields[name] = wholeOf(fields[name])
  if (fields.attributes) fields.attributes = textsOf(fields.attributes)
  if (fields.charge) fields.id ??= newID() // so that a retry counts once
  if (hasReceipt(fields)) fields.id ||= newID()
  return { fields, json: encodeCheck(fields), weight: 0, hash: hashOfCheck(fields) }
}

const automaticID = () => `(auto)${newID()}`

/**
 * Adds an automatic ID, by which a check counts once if it is resent. Unlike the application's ID, it costs a hot key no leases.
 * Leaves out the plain key, which may be a secret: a Batch adds it if a node asks.
 * @param {Fields} fields
 */
function encodeCheck(fields) {
  if (fields.plain_key) fields = { ...fields, plain_key: undefined }
  const { key, id, reserve, settle, renew, hits, attributes } = fields
  const isJob = id !== undefined || reserve || settle || renew
  const spends = (key || attributes) && (hits ?? 1) > 0
  if (isJob || !spends) return JSON.stringify(fields)
  if (!attributes) return `${JSON.stringify(fields).slice(0, -1)},"id":"${automaticID()}"}`
  const hasRoom = Object.keys(attributes).length < MAX_CHECK_ATTRIBUTES
  return JSON.stringify(hasRoom ? { ...fields, attributes: { ...attributes, "(id)": automaticID() } } : fields)
}

/**
 * @param {import("./routes.cjs").Route} route
 * @param {string[]} texts the JSON of its items
 * @param {number} time how long the client waits
 */
function encodeCall(route, texts, time) {
  const timeout = Math.min(Math.max(Math.floor(time * 0.9), 1), 10_000) // the node must time out before the client
  return `{"${route.items}":[${texts.join(",")}],"timeout_ms":${timeout}}\n`
}

module.exports = { itemOfCheck, encodeCheck, encodeCall }
