// Encodes the entries of a call.

import { randomUUID } from "node:crypto"
import { hasReceipt, textOf, textsOf, wholeOf } from "./check.mjs"

/** @import { Check, Fields } from "./check.mjs" */

// An item's weight is the bytes of a body to read. Its wait adds a turn to each attempt.
/** @typedef {{ fields: Fields, json: string, attached?: Buffer, weight: number, wait?: unknown }} Item */

/**
 * Converts the values of a check to the API's types.
 * @param {Check} check
 * @returns {Item}
 */
export function itemOfCheck(check) {
  /** @type {Fields} */
  const fields = { ...check }
  for (const name of ["key", "id", "tenant", "value"]) if (name in fields) fields[name] = textOf(fields[name])
  for (const name of ["hits", "weight", "pause_ms"]) if (name in fields) fields[name] = wholeOf(fields[name])
  if (fields.attributes) fields.attributes = textsOf(fields.attributes)
  if (fields.charge) fields.id ??= randomUUID() // so that a retry counts once
  if (hasReceipt(fields)) fields.id ||= randomUUID()
  return { fields, json: JSON.stringify(fields), weight: 0 }
}
