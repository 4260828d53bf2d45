// Writes a library's key as the rule and the caller of a limit in code, so that the operator's commands apply to it.

"use strict"

const { AsyncLocalStorage } = process.getBuiltinModule("node:async_hooks")
const { subscribe } = process.getBuiltinModule("node:diagnostics_channel")
const { isIP, isIPv6 } = process.getBuiltinModule("node:net")
const { keyInCode } = require("./code-keys.cjs")
const { isCredential, isGuessable } = require("./credentials.cjs")
const { addressKey, valueKey } = require("./keys.cjs")

const MAX_SHOWN = 10_000

// The library passes no request, but Node.js announces each one before Express gets it.
/** @type {import("node:async_hooks").AsyncLocalStorage<import("node:http").ServerResponse>} */
const responses = new AsyncLocalStorage()
subscribe("http.server.request.start", (/** @type {any} */ { response }) => responses.enterWith(response))

/** The keys of one store. In doubt it hides a key. */
class StoreKeys {
  #prefix
  #secret
  /** @type {Set<string>} Keys that were no credentials of their requests. */
  #shown = new Set()

  /**
   * @param {string} prefix becomes the rule
   * @param {boolean | undefined} secret
   */
  constructor(prefix, secret) {
    this.#prefix = prefix
    this.#secret = secret
  }

  /**
   * Returns the fields of a check that name its caller.
   * @param {string} key the library's
   * @returns {{ key: string, plain_key?: string }}
   */
  of(key) {
    const address = addressIn(key)
    const mayBeSecret = !address && this.#secret === undefined && !this.#shown.has(key) && !isGuessable(key)
    const whole = keyInCode(this.#prefix, address ?? valueKey(key, this.#secret || mayBeSecret))
    return mayBeSecret ? { key: whole, plain_key: valueKey(key) } : { key: whole }
  }

  /**
   * Compares a key with the current request. That is the key's own only for an increment, and not in an admin's route.
   * @param {string} key
   */
  learn(key) {
    const response = responses.getStore()
    // The callbacks of a pooled connection keep the context of the request that has opened it.
    if (this.#secret !== undefined || isIP(key) || !response || response.writableEnded || response.destroyed) return
    const { req } = response
    if (this.#shown.size >= MAX_SHOWN) this.#shown.clear()
    if (isCredential(key, { headers: req.headers, path: req.url ?? "" }, req)) this.#shown.delete(key)
    else this.#shown.add(key)
  }
}

/**
 * The library has chosen which addresses count together, so an IPv6 address or network keeps its length.
 * @param {string} key
 */
function addressIn(key) {
  if (key.includes("%")) return undefined
  if (isIP(key)) return addressKey(key, 128).replace(/\/128$/, "")
  const [, address = "", length] = /^(.+)\/([1-9]\d?|1[01]\d|12[0-7])$/.exec(key) ?? []
  const network = isIPv6(address) ? addressKey(address, Number(length)) : ""
  return network === `ip=${key}` ? network : undefined
}

module.exports = { StoreKeys }
