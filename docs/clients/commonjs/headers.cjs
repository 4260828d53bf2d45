// Generated from transport/javascript/headers.mjs by `.ci/clients/javascript/generate`. Do not edit.
"use strict"

// Converts headers between the API, which has UTF-8, and Node.js, which has Latin-1.

function headerObject(headers) {
  const present = Object.entries(headers).filter(([name, value]) => name[0] !== ":" && value !== undefined && value !== null)
  return Object.fromEntries(present.map(([name, value]) => [name, Array.isArray(value) ? value.map(utf8) : utf8(value)]))
}

function utf8(value) {
  const text = String(value)
  if (!/[\x80-\xff]/.test(text)) return text
  const bytes = Buffer.from(text, "latin1")
  return Buffer.from(bytes.toString()).equals(bytes) ? bytes.toString() : { latin1: bytes.toString("latin1") }
}

function latin1Headers(headers) {
  return Object.fromEntries(Object.entries(headers).map(([name, value]) => [name, latin1(value)]))
}

function latin1(text) {
  return /[\x80-\uffff]/.test(text) ? Buffer.from(text).toString("latin1") : text
}

function setHeaders(res, headers) {
  for (const name of Object.keys(headers)) res.setHeader(name, latin1(headers[name]))
}

function replaceRequestHeaders(headers, verdict) {
  for (const [name, value] of Object.entries(verdict.request_headers ?? {})) {
    if (value) headers[name.toLowerCase()] = value
    else delete headers[name.toLowerCase()]
  }
}

module.exports = { headerObject, latin1Headers, setHeaders, replaceRequestHeaders }
