// Writes the keys of middleware as a policy does, so that an operator names a caller in the same way.
// One table of cases tests all clients.

"use strict"

const { hash } = process.getBuiltinModule("node:crypto")
const { isIPv4, isIPv6 } = process.getBuiltinModule("node:net")

/** @typedef {{ bits: 32 | 128, value: bigint }} Address */

const MAX_VALUE_BYTES = 128
const IPV4_PREFIXES = [0xffffn, 0x64ff9bn << 64n] // the first 96 bits of IPv4-mapped and NAT64 addresses
const MAPPED = "::ffff:" // how a server that listens on IPv6 begins the address of an IPv4 client
const PRIVATE = /^ip=(127\.|10\.|192\.168\.|172\.(1[6-9]|2\d|3[01])\.|::1\/|f[cd][\da-f]{2}:)/
const BARE = /^[\w.@~:+/-]+$/ // more than in a policy, so that key=user:42 needs no quotes in a shell
const INVISIBLE = /[\p{Cc}\p{Cs}\u061c\u200b-\u200f\u2028-\u202e\u2060-\u206f\ufeff]/gu
const IN_CODE = "\x01code\x1f"
const PLAIN_CALLER = /^(\p{Cc}code\p{Cc}\P{Cc}*\p{Cc}key=)(?!sha256:[\da-f]{16}$)(?:"(.+)"|(.+))$/u
const ESCAPES = /((?:\\x[\da-f]{2})+)|\\(.)/g

/**
 * Reads an address as proxies write it, with an optional port, brackets and zone.
 * @param {string} text
 * @returns {Address | undefined}
 */
function parseAddress(text) {
  const withPort = /^\[(.*)\](?::\d{1,5})?$/.exec(text) ?? /^([^:]*):\d{1,5}$/.exec(text)
  const [plain] = (withPort?.[1] ?? text).split("%")
  if (isIPv4(plain)) return { bits: 32, value: plain.split(".").reduce((value, byte) => (value << 8n) + BigInt(byte), 0n) }
  if (!isIPv6(plain)) return undefined
  const [head, tail = []] = shortestIPv6(plain).split("::").map((part) => part.split(":").filter(Boolean))
  const groups = [...head, ...Array(8 - head.length - tail.length).fill("0"), ...tail]
  const value = BigInt(`0x${groups.map((group) => group.padStart(4, "0")).join("")}`)
  return IPV4_PREFIXES.includes(value >> 32n) ? { bits: 32, value: value & 0xffffffffn } : { bits: 128, value }
}

/** @param {string} text such as 10.0.0.0/8 */
function parseNetwork(text) {
  const [address, length] = text.split("/")
  return { ...parseAddress(address), length: Number(length) }
}

/**
 * @param {Address} address
 * @param {ReturnType<typeof parseNetwork>} network
 */
function isInNetwork(address, { bits, value, length }) {
  return bits === address.bits && prefixOf(address, length) === value
}

/**
 * Returns the value of an address with only its first bits.
 * @param {Address} address
 * @param {number} length
 */
function prefixOf({ bits, value }, length) {
  const rest = BigInt(bits - length)
  return (value >> rest) << rest
}

/**
 * Returns a key such as ip=203.0.113.9. An IPv6 client has a whole network.
 * @param {string} text
 */
function addressKey(text, ipv6Prefix = 64) {
  if (isIPv4(text)) return `ip=${text}`
  if (text.startsWith(MAPPED) && isIPv4(text.slice(MAPPED.length))) return `ip=${text.slice(MAPPED.length)}`
  const address = parseAddress(text)
  if (!address) return `ip=${written(text || "unknown")}` // a Unix socket has none
  if (address.bits === 32) return `ip=${[24n, 16n, 8n, 0n].map((shift) => (address.value >> shift) & 255n).join(".")}`
  const digits = prefixOf(address, ipv6Prefix).toString(16).padStart(32, "0")
  return `ip=${shortestIPv6(digits.replace(/.{4}(?!$)/g, "$&:"))}/${ipv6Prefix}`
}

/**
 * Says whether an address is a loopback address, or in a private network.
 * @param {string} text
 */
function isPrivate(text) {
  return PRIVATE.test(addressKey(text, 128))
}

/**
 * Returns a key such as key=42 for the result of a key function. An address followed by anything else is no address.
 * An address is never hashed. A client could otherwise send its own as a credential, and get a second counter.
 * @param {string} text
 */
function valueKey(text, isSecret = false) {
  const isAddress = text.includes(":") ? isIPv6(text) && !text.includes("%") : isIPv4(text)
  return isAddress ? addressKey(text) : `key=${isSecret ? hashed(text) : written(text)}`
}

/**
 * Returns the same for the keys of a limit in code that have a value and its hash, because they are one caller.
 * @param {string} key
 */
function countedKey(key) {
  const isInCode = typeof key === "string" && key.startsWith(IN_CODE)
  const [, start, quoted, bare] = (isInCode && PLAIN_CALLER.exec(key)) || []
  if (!start) return key
  const unescaped = quoted?.replace(ESCAPES, (_, bytes, character) => {
    return character ?? Buffer.from(bytes.replaceAll("\\x", ""), "hex").toString()
  })
  return start + hashed(unescaped ?? bare)
}

/** @param {string} value */
function hashed(value) {
  return `sha256:${hash("sha256", value).slice(0, 16)}`
}

/** @param {string} value */
function written(value) {
  const inHex = (/** @type {string} */ character) => Buffer.from(character).toString("hex").replace(/../g, "\\x$&")
  const text = BARE.test(value) ? value : `"${value.replace(/["\\]/g, "\\$&").replace(INVISIBLE, inHex)}"`
  return Buffer.byteLength(text) > MAX_VALUE_BYTES ? hashed(value) : text
}

/** @param {string} address */
function shortestIPv6(address) {
  return new URL(`http://[${address}]`).hostname.slice(1, -1)
}

module.exports = { MAX_VALUE_BYTES, parseAddress, parseNetwork, isInNetwork, addressKey, isPrivate, valueKey, countedKey }
