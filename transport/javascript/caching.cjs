// Keeps one caller's counts out of caches, which would serve them to others.

"use strict"

const CDN_HEADERS = ["cdn-cache-control", "cloudflare-cdn-cache-control", "surrogate-control"] // a CDN then ignores Cache-Control
const SHARES_AUTHORIZED = /public|s-maxage|must-revalidate/i // see RFC 9111, section 3.5

/**
 * Says whether the headers of a response let a CDN serve it to other callers.
 * @param {(name: string) => unknown} header returns the value for a name in lower case
 * @param {boolean} isAuthorized whether the request has an Authorization header
 */
function isShared(header, isAuthorized) {
  if (CDN_HEADERS.some((name) => readCaching(header(name)).isShared)) return true
  if (isAuthorized && !SHARES_AUTHORIZED.test(String(header("cache-control")))) return false
  const { isShared, isStated } = readCaching(header("cache-control"))
  const expires = String(header("expires") ?? "")
  if (isStated || !expires) return isShared
  return expires.endsWith("GMT") && Date.parse(expires) > Date.now() // Date.parse takes 3600 for a year
}

/**
 * Reads directives such as those of Cache-Control. isStated means that they leave nothing to Expires.
 * @param {unknown} lines
 */
function readCaching(lines) {
  if (!lines) return { isShared: false, isStated: false }
  const directives = String(lines).toLowerCase().split(",").map((text) => text.trim())
  if (["private", "no-store", "no-cache"].some((name) => directives.includes(name))) return { isShared: false, isStated: true }
  for (const name of ["s-maxage=", "max-age="]) {
    const age = directives.findLast((text) => text.startsWith(name))?.slice(name.length)
    if (age !== undefined) return { isShared: Number(age.replaceAll('"', "")) > 0, isStated: true }
  }
  return { isShared: directives.includes("public"), isStated: false }
}

/**
 * Says whether one of the policy's headers is the receipt for stint proxy. That has no counts, and the proxy removes it.
 * @param {string} name
 */
function isReceipt(name) {
  return name === "Stint-Counted"
}

module.exports = { isReceipt, isShared }
