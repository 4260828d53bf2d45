// Finds out whether a key is a credential of its request. Nodes keep such a key only as a hash.
//
// A user can hide most IDs by sending them as X-Api-Key. The counter stays the same, but a bill may lack the ID.
// Wildcards still apply, because the nodes ask for the readable key while they have one.

"use strict"

const { unescape } = process.getBuiltinModule("node:querystring")
const { MAX_VALUE_BYTES } = require("./keys.cjs")

/** @typedef {Generator<[name: string, value: unknown]>} Values */

// The names are those that a policy takes for a credential's. One table of cases tests all clients.
const KNOWN_NAMES = [
  "accesskey", "accesstoken", "apikey", "apisecret", "apitoken", "appkey", "authkey", "authtoken", "authorization",
  "clientsecret", "cookie", "googapikey", "idtoken", "key", "ocpapimsubscriptionkey", "password", "privatetoken",
  "proxyauthorization", "rapidapikey", "refreshtoken", "sessiontoken", "shopifyaccesstoken", "subscriptionkey", "token",
]
const LAST_WORDS = ["apikey", "apitoken", "authtoken", "credential", "jwt", "passphrase", "password", "secret"]
const BEFORE_KEY = [
  "access", "admin", "api", "app", "application", "auth", "client", "functions", "ingest", "licence", "license", "master",
  "private", "secret", "service", "session", "subscription", "write",
]
const BEFORE_HARMLESS_TOKEN = ["continuation", "cursor", "idempotency", "max", "next", "page", "pagination", "per", "sync"]
const QUESTIONS = ["has", "is", "no", "with"]
const SESSION_COOKIE = /sess|(^|[^a-z])sid$/i
const SIGNED_ID = /^s:([^.]{16,})\./ // express-session's s:ID.SIGNATURE; a shorter ID is rather a user's
const NUMBER_OR_EMAIL = /^(\d{1,10}|[\w.+'-]+@[\w.-]+\.[A-Za-z]{2,})$/
const MIN_PART = 8 // a shorter value may be a part of the key by chance

/**
 * A hash would not protect such a key, so only the option `secret` hides it.
 * @param {string} key
 */
function isGuessable(key) {
  return key.length <= MAX_VALUE_BYTES && NUMBER_OR_EMAIL.test(key)
}

/**
 * Says whether a key is or contains a credential.
 * @param {string} key
 * @param {Pick<import("./admission.cjs").Incoming, "headers" | "path">} head
 * @param {any} request the framework's
 * @param {unknown} body what the application has parsed
 */
function isCredential(key, { headers, path }, request, body = request.body) {
  if (isGuessable(key)) return false
  if (key.length > MAX_VALUE_BYTES) return true // it is hashed anyway, and slow to search
  const isInKey = (/** @type {unknown} */ secret) =>
    typeof secret === "string" && (secret === key || (secret.length >= MIN_PART && key.includes(secret)))
  const query = path.includes("?") ? new URLSearchParams(path.slice(path.indexOf("?"))) : []
  for (const values of [headerValues(headers), query, bodyFields(body)]) {
    for (const [name, value] of values) if (isInKey(value) && namesCredential(name)) return true
  }
  for (const [name, value] of cookieValues(headers.cookie)) {
    if (isInKey(value) && (SESSION_COOKIE.test(name) || namesCredential(name))) return true
  }
  // A new session of express-session or @fastify/session is in no cookie yet.
  return isInKey(request.sessionID ?? request.session?.sessionId)
}

/**
 * The last words decide, so api_key_id, max_tokens, sort_key and page_token are none.
 * @param {string} name
 */
function namesCredential(name) {
  const words = (name.match(/[A-Z]+[a-z]*|[a-z]+/g) ?? []).map((word) => word.toLowerCase())
  if (words[0] === "x") words.shift()
  if (QUESTIONS.includes(words[0])) return false
  if (KNOWN_NAMES.includes(words.join(""))) return true
  const [last, before] = words.toReversed()
  if (last === "key") return BEFORE_KEY.includes(before)
  if (last === "token") return !BEFORE_HARMLESS_TOKEN.includes(before)
  return LAST_WORDS.includes(last)
}

/**
 * Yields the value of each header, what follows its scheme, and the secret of Basic authentication.
 * @param {import("node:http").IncomingHttpHeaders} headers
 * @returns {Values}
 */
function* headerValues(headers) {
  for (const [name, line] of Object.entries(headers)) {
    yield [name, line]
    const [, scheme, token] = /^(\S+) +(.+)/.exec(String(line)) ?? []
    if (!scheme || name === "cookie") continue
    yield [name, token]
    if (scheme.toLowerCase() !== "basic") continue
    const [user, ...password] = Buffer.from(token, "base64").toString().split(":")
    yield [name, password.join(":") || user]
  }
}

/**
 * Yields the value of each cookie as it was sent, decoded, and without its signature.
 * @returns {Values}
 */
function* cookieValues(line = "") {
  for (const pair of line ? String(line).split(";") : []) {
    const [name, ...parts] = pair.trim().split("=")
    const sent = parts.join("=")
    const decoded = unescape(sent.replace(/^"|"$/g, ""))
    for (const value of [sent, decoded, SIGNED_ID.exec(decoded)?.[1]]) yield [name, value]
  }
}

/**
 * @param {unknown} body
 * @returns {Values}
 */
function* bodyFields(body) {
  if (!body || typeof body !== "object" || Array.isArray(body) || ArrayBuffer.isView(body)) return
  const objects = new Set([body]) // a parser's own objects can refer to each other
  for (const object of objects) {
    for (const [name, value] of Object.entries(object)) {
      yield [name, value]
      if (value && [Object.prototype, null].includes(Object.getPrototypeOf(value))) objects.add(value)
    }
  }
}

module.exports = { isCredential, isGuessable }
