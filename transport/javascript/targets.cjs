// Reads a request's method, host and path in every way that a node does, and matches a policy's patterns.

"use strict"

const { unzipSync } = process.getBuiltinModule("node:zlib")

/** @typedef {Pick<import("./admission.cjs").Incoming, "method" | "path" | "headers" | "size" | "form">} Request */
/**
 * Routers disagree. Some take more characters for separators, and some of those do not resolve `..`.
 * @typedef {"standard" | "lenient" | "unresolved"} Reading
 */
/** @typedef {{ segments: string[], hasFinalSlash: boolean, hasDotDot: boolean }} Path */
/**
 * One way to read a request. One that is respelled only adds rules.
 * @typedef {{ method: string, host: string, path?: Path, isRespelled?: boolean }} Target
 */
/**
 * How a policy reads requests. A node that reads no other spellings sends none.
 * @typedef {{ ignore_case?: boolean, method_override?: boolean, spellings?: { any_case?: boolean, assets: string[] } }} Routing
 */
/**
 * @typedef {object} Pattern
 * @property {string[]} [methods]
 * @property {string} [host]
 * @property {string[][]} segments each is a literal, or what stands before and after a wildcard
 * @property {"exact" | "subtree" | "slash" | "rest"} end
 */

/** @type {Reading[]} */
const READINGS = ["standard", "lenient", "unresolved"]
const AMBIGUOUS_PATH = /[;#\\]|%(2f|5c|0a)/i
const SEPARATORS = /\\|%2f|%5c/gi
const ABSOLUTE = /^[a-z][a-z\d+.-]*:(?:\/\/([^/]*))?(\/.*)?$/is
const IPV6 = /^\[[^\]]*\]/
const TOKEN = /^[A-Z\d!#$%&'*+.^_`|~-]+$/
const OVERRIDE_HEADERS = ["x-http-method-override", "x-http-method", "x-method-override"]
const USUAL_OVERRIDES = ["GET", "PUT", "PATCH", "DELETE"]
const MAX_OTHER_OVERRIDES = 3
const COMPRESSION = /gzip|deflate|br|zstd/g
const METHOD_FIELD = /^[[ ]*[_. ]method(?:[[\]\0]|$)/i // as leniently as a node
const METHOD_PART = /;\s*name\s*=\s*"?\[?_method\b.*?(?:\n\r?\n([^\r\n]*)|$)/gis
const READING_METHODS = ["GET", "HEAD"]
const SMALL_FORM_BYTES = 16 << 10
const SCRIPT = "index.php"

/**
 * @param {Request} request
 * @param {Routing} routing
 * @returns {Target[]}
 */
function targetsOf(request, { method_override: hasMethodOverride, spellings }) {
  const [hostHeader = ""] = headerLines(request, "host")
  const uri = request.path === "*" ? "/" : request.path.split("?", 1)[0]
  /** @type {Omit<Target, "method">[]} */
  const readings = []
  for (const reading of READINGS) {
    const hasDotDot = readings.some(({ path }) => path?.hasDotDot)
    const differs = { standard: true, lenient: AMBIGUOUS_PATH.test(uri), unresolved: hasDotDot }[reading]
    if (!differs && !isAmbiguous(hostHeader)) continue
    const { host, path } = parse(uri, reading)
    const name = plainHost(host || hostAs(hostHeader, reading))
    readings.push({ host: name, path })
    const routed = spellings && path && withoutScript(path)
    if (routed) readings.push({ host: name, path: routed, isRespelled: true })
  }
  const methods = hasMethodOverride && request.method === "POST" ? methodsOfPost(request) : [String(request.method).toUpperCase()]
  const targets = methods.flatMap((method) => readings.map((reading) => ({ method, ...reading })))
  if (!spellings || !hasMethodOverride) return targets
  for (const method of withOverrides(methods, methodsInForm(request)).slice(methods.length)) {
    targets.push(...readings.map((reading) => ({ ...reading, method, isRespelled: true })))
  }
  return targets
}

/**
 * @param {Pattern} pattern
 * @param {Target} target
 * @param {Routing} routing
 * @param {boolean} exactly if false, it also accepts the other spellings under which frameworks serve a route
 */
function matches(pattern, target, { ignore_case: ignoresCase = false, spellings }, exactly) {
  const { methods, host } = pattern
  const { method, path } = target
  const isHeadOfGet = method === "HEAD" && methods?.includes("GET")
  if (methods && !methods.includes(method) && !isHeadOfGet) return false
  const isSubdomain = host?.startsWith("*") && target.host.endsWith(host.slice(1)) && target.host.length >= host.length
  if (!path || (host && host !== target.host && !isSubdomain)) return false
  if (exactly || !spellings) return matchesPath(pattern, path, ignoresCase)
  const isRead = READING_METHODS.includes(method)
  return matchesPath(pattern, respelled(pattern, path, isRead ? spellings.assets : []), Boolean(spellings.any_case))
}

/**
 * @param {Pattern} pattern
 * @param {Path} path
 * @param {boolean} ignoresCase
 */
function matchesPath({ segments, end }, path, ignoresCase) {
  const deeper = path.segments.length - segments.length
  const isTooDeep = deeper > 0 && (end === "exact" || end === "slash")
  const lacksSlash = deeper === 0 && !path.hasFinalSlash && (end === "slash" || end === "subtree")
  if (deeper < 0 || isTooDeep || lacksSlash) return false
  const fold = (/** @type {string} */ text) => (ignoresCase ? text.toLowerCase() : text)
  return segments.every((texts, at) => matchesSegment(texts.map(fold), fold(path.segments[at])))
}

/**
 * Adds a final slash, and removes a format suffix after the pattern's last literal.
 * @param {Pattern} pattern
 * @param {Path} path
 * @param {string[]} assets the suffixes that are no format
 * @returns {Path}
 */
function respelled(pattern, path, assets) {
  const segments = [...path.segments]
  const at = segments.length - 1
  if (segments.length === pattern.segments.length && pattern.segments[at]?.length === 1) {
    const [{ length }, last] = [pattern.segments[at][0], segments[at]]
    const isAsset = assets.includes(last.slice(last.lastIndexOf(".") + 1).toLowerCase())
    const isVersion = /\d\.\d/.test(last.slice(length - 1, length + 2)) // gpt-4.1 is no format of gpt-4
    if (last.slice(length, -1).startsWith(".") && !isAsset && !isVersion) segments[at] = last.slice(0, length)
  }
  return { ...path, segments, hasFinalSlash: true }
}

/**
 * Returns the path that a PHP application routes, if it names the script.
 * @param {Path} path
 * @returns {Path | undefined}
 */
function withoutScript(path) {
  const at = path.segments.findIndex((segment) => segment.toLowerCase().startsWith(SCRIPT))
  if (at < 0) return undefined
  const segments = path.segments.map((segment, index) => (index === at ? segment.slice(SCRIPT.length) : segment))
  return { ...path, segments: segments.filter(Boolean) }
}

/**
 * Returns the values of `_method`. A form that cannot be decompressed has "?", which may be any method.
 * @param {Request} request
 */
function methodsInForm(request) {
  const { form } = request
  if (!form || form.length > SMALL_FORM_BYTES || !hasSmallForm(request)) return []
  const text = inflated(form, headerLines(request, "content-encoding").join().toLowerCase().match(COMPRESSION)?.join())
  if (text === undefined) return ["?"]
  const [media] = headerLines(request, "content-type")
  return [...methodsIn(form, media), ...methodsIn(text, media)] // not every application decompresses
}

/**
 * Returns "" for a form that is not compressed, and nothing for one that a node could not read either.
 * @param {string} form
 * @param {string | undefined} codings separated by commas
 */
function inflated(form, codings) {
  if (!codings || (codings === "gzip" && !form.startsWith("\x1f\x8b"))) return ""
  if (codings !== "gzip" && codings !== "deflate") return undefined
  try {
    return unzipSync(Buffer.from(form, "latin1"), { maxOutputLength: SMALL_FORM_BYTES }).toString("latin1")
  } catch {
    return undefined
  }
}

/**
 * @param {string} form
 * @param {string} media
 */
function methodsIn(form, media) {
  const isMultipart = /^\s*multipart\//i.test(media) && form.includes("\n") // or encoded anew
  if (isMultipart) return [...form.matchAll(METHOD_PART)].map(([, method = ""]) => method)
  const fields = [...new URLSearchParams(form.replaceAll(";", "&"))]
  return fields.filter(([name]) => METHOD_FIELD.test(name)).map(([, method]) => method)
}

/** @param {Request} request */
function hasSmallForm(request) {
  const { method, size } = request
  if (method !== "POST" || !size || size > SMALL_FORM_BYTES) return false
  const media = (headerLines(request, "content-type")[0] ?? "").trim().toLowerCase()
  return media.startsWith("application/x-www-form-urlencoded") || (size > 0 && (!media || media.startsWith("multipart/")))
}

/**
 * @param {Request} request
 * @param {string} name
 */
function headerLines({ headers }, name) {
  const value = name === "host" ? headers[":authority"] ?? headers.host : headers[name]
  return [value ?? []].flat().map((line) => Buffer.from(String(line), "latin1").toString())
}

/**
 * @param {Request} request
 * @param {string} name
 */
function queryValues({ path }, name) {
  return new URLSearchParams(/\?[^#]*/.exec(path)?.[0]).getAll(name)
}

/** @param {Request} request */
function methodsOfPost(request) {
  const named = [...OVERRIDE_HEADERS.flatMap((name) => headerLines(request, name)), ...queryValues(request, "_method")]
  return withOverrides(["POST"], named)
}

/**
 * Returns the methods that a value may name. An item that is no method at all could be read as any.
 * @param {string} value
 */
function methodsOfValue(value) {
  const items = value.split(",").map((item) => item.trim()).filter(Boolean)
  return items.flatMap((item) => (TOKEN.test(item) ? [item.toUpperCase()] : USUAL_OVERRIDES))
}

/**
 * @param {string[]} earlier
 * @param {string[]} named
 */
function withOverrides(earlier, named) {
  const methods = [...earlier]
  for (const method of named.flatMap(methodsOfValue)) {
    const others = methods.slice(1).filter((known) => !USUAL_OVERRIDES.includes(known))
    const hasRoom = USUAL_OVERRIDES.includes(method) || others.length < MAX_OTHER_OVERRIDES
    if (!methods.includes(method) && hasRoom) methods.push(method)
  }
  return methods
}

/**
 * Returns the host of an absolute URI, and the path if there is one.
 * @param {string} uri
 * @param {Reading} reading
 * @returns {{ host?: string, path?: Path }}
 */
function parse(uri, reading) {
  let host
  if (reading !== "standard") uri = uri.split("#", 1)[0]
  if (!uri.startsWith("/")) {
    const absolute = ABSOLUTE.exec(uri)
    if (!absolute) return {}
    host = afterUser(absolute[1] ?? "")
    uri = absolute[2] ?? ""
  }
  if (reading !== "standard") {
    while (uri.slice(-3).toLowerCase() === "%0a") uri = uri.slice(0, -3)
    uri = uri.replace(SEPARATORS, "/")
  }
  /** @type {Path} */
  const path = { segments: [], hasFinalSlash: false, hasDotDot: false }
  for (const text of uri.replace(/^\//, "").split("/")) {
    const segment = unescaped(reading === "standard" ? text : text.split(";", 1)[0])
    const goesUp = segment === ".." && reading !== "unresolved"
    path.hasFinalSlash = goesUp || segment === "" || segment === "."
    path.hasDotDot ||= goesUp
    if (goesUp) path.segments.pop()
    else if (!path.hasFinalSlash) path.segments.push(segment)
  }
  return { host, path }
}

/**
 * Unlike decodeURIComponent, it keeps an invalid escape.
 * @param {string} text has the bytes of the request as Latin-1
 */
function unescaped(text) {
  return Buffer.from(text.replace(/%([\da-f]{2})/gi, (_, hex) => String.fromCharCode(parseInt(hex, 16))), "latin1").toString()
}

/** @param {string} host */
function afterUser(host) {
  return host.slice(host.lastIndexOf("@") + 1)
}

/** @param {string} host */
function plainHost(host) {
  return host.replace(/:[^:\]]*$/, "").replace(/\.$/, "").toLowerCase()
}

/**
 * Says whether a Host header has user information or a malformed port.
 * @param {string} host
 */
function isAmbiguous(host) {
  return host.includes("@") || /:.*[:\]]/s.test(host.replace(IPV6, ""))
}

/**
 * Express ends the name at the first colon. A URL parser begins it after the last at sign.
 * @param {string} host
 * @param {Reading} reading
 */
function hostAs(host, reading) {
  if (reading === "standard" || !isAmbiguous(host)) return host
  if (reading === "unresolved") host = afterUser(host)
  const address = IPV6.exec(host)?.[0] ?? ""
  return afterUser(address + host.slice(address.length).split(":", 1)[0])
}

/**
 * @param {string[]} texts
 * @param {string} segment
 */
function matchesSegment([before, after], segment) {
  if (after === undefined) return segment === before
  return segment.length > before.length + after.length && segment.startsWith(before) && segment.endsWith(after)
}

module.exports = { SMALL_FORM_BYTES, targetsOf, matches, hasSmallForm, methodsInForm, headerLines, queryValues }
