// Converts headers between the API, which has UTF-8, and Node.js, which has Latin-1.

"use strict"

const NOT_ASCII = /[\x80-\xff]/

/**
 * Returns headers in the API's format, without the pseudo-headers of HTTP/2.
 * @param {import("node:http").OutgoingHttpHeaders} headers
 * @returns {Record<string, unknown>}
 */
function headerObject(headers) {
  /** @type {Record<string, unknown>} */
  const all = { ...headers }
  for (const name in all) {
    const value = all[name]
    if (name[0] === ":" || value === undefined || value === null) delete all[name]
    else if (typeof value !== "string" || NOT_ASCII.test(value)) all[name] = Array.isArray(value) ? value.map(utf8) : utf8(value)
  }
  return all
}

/** @param {unknown} value */
function utf8(value) {
  const text = String(value)
  if (!NOT_ASCII.test(text)) return text
  const bytes = Buffer.from(text, "latin1")
  return Buffer.from(bytes.toString()).equals(bytes) ? bytes.toString() : { latin1: bytes.toString("latin1") }
}

/**
 * Returns a policy's headers with one character for each byte. Node.js throws on other characters.
 * @param {Record<string, string>} headers
 */
function latin1Headers(headers) {
  return Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, latin1(value)]))
}

/** @param {string} text */
function latin1(text) {
  return /[\x80-\uffff]/.test(text) ? Buffer.from(text).toString("latin1") : text
}

/**
 * @param {import("node:http").ServerResponse} res
 * @param {Record<string, string>} headers a policy's
 */
function setHeaders(res, headers) {
  for (const name of Object.keys(headers)) res.setHeader(name, latin1(headers[name]))
}

/**
 * Returns the status and the headers that the application's own response to a denial has by default.
 * @param {import("./stint.cjs").Decision} verdict
 */
function headOfDenial(verdict) {
  const { status, headers } = verdict.answer()
  return { status, headers: Object.fromEntries(Object.entries(headers).filter(([name]) => name !== "Content-Type")) }
}

/**
 * Replaces the headers of a request as a verdict says.
 * @param {import("node:http").IncomingHttpHeaders} headers
 * @param {import("./ticket.cjs").Verdict} verdict
 */
function replaceRequestHeaders(headers, verdict) {
  if (!verdict.request_headers) return
  for (const [name, value] of Object.entries(verdict.request_headers)) {
    if (value) headers[name.toLowerCase()] = value
    else delete headers[name.toLowerCase()]
  }
}

module.exports = { headOfDenial, headerObject, latin1Headers, setHeaders, replaceRequestHeaders }
