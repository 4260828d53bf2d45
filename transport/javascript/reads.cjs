// Withholds from the nodes what their policy does not read. Names are sent without their values, so that a node can
// report a mistyped one, and can tell whether it lacks something.

"use strict"

const { SMALL_FORM_BYTES, hasSmallForm, headerLines } = require("./targets.cjs")

/** @typedef {import("./admission.cjs").Incoming} Incoming */
/** @typedef {import("node:http").IncomingHttpHeaders} Headers */
/**
 * @typedef {{ version?: string, headers?: string[], cookies?: string[], parameters?: string[], whole_query?: boolean,
 *   fields?: string[], nested_fields?: string[], field_routes?: string[], method_paths?: string[] }} Described
 *   the field `reads` of a verdict
 */

const MAX_SEPARATORS = 100_000 // of a form or JSON. More values would take too long to replace.
const MAX_PARTS = 1000 // of a multipart form, for the same reason
const MULTIPART = /^multipart\/form-data; *(?:charset=utf-8; *)?boundary=("?)([\w'()+,./:=?-]+)\1$/i
const DISPOSITION = /content-disposition: *form-data; *name=("[^"\\\r\n]{0,999}"|[^\s";]{1,999})(?:;.*)?/
const PART_HEAD = new RegExp(String.raw`^(?:\r\n.+){0,4}\r\n${DISPOSITION.source}(?:\r\n.+){0,4}\r\n\r\n`, "i")
const JSON_TYPE = /^(?:(?:application|text)\/|[^;]*\+)json *(?:;|$)/i
// A string ends at a quote after an even number of backslashes. A loop over its escapes could overflow the stack.
const JSON_TOKEN = /("[^]*?(?<!\\)(?:\\\\)*")(\s*:)?|[{}[\]]|-?\d[\d.eE+-]*/g
const NO_PLAIN_FORM = /^(?:\xef\xbb\xbf)?\s*(?:[{[]|$)|[^\s -\xff]/
const OWN_PARAMETERS = ["_method", "stint-verify"] // a node reads them under any policy

class Reads {
  #described
  #headers
  #cookies
  #parameters
  #fields
  #formFields
  #nestedFields

  /** @param {Described} described */
  constructor(described) {
    this.version = described.version ?? ""
    this.#described = described
    this.#headers = described.headers && new Set(described.headers)
    this.#cookies = new Set(described.cookies?.map(folded))
    this.#parameters = new Set([...(described.parameters ?? []), ...OWN_PARAMETERS].map(folded))
    this.#fields = new Set(described.fields?.map(folded))
    this.#formFields = new Set([...this.#fields, folded("_method")]) // a node looks for it in any form that it gets
    this.#nestedFields = new Set(described.nested_fields?.map(folded))
  }

  /**
   * Returns what either reads. A request's next call may reach either node.
   * @param {Reads} other
   */
  and(other) {
    const [a, b] = [this.#described, other.#described]
    if (!a.headers || !b.headers) return EVERYTHING
    const names = /** @type {const} */ (["headers", "cookies", "parameters", "fields", "nested_fields"])
    const lists = Object.fromEntries(names.map((name) => [name, [...(a[name] ?? []), ...(b[name] ?? [])]]))
    return new Reads({ ...a, ...b, ...lists, version: `${a.version} ${b.version}` })
  }

  /**
   * Says whether a node would probably ask for the `_method` of a form.
   * @param {Incoming} incoming
   */
  wantsMethodOf(incoming) {
    return hasSmallForm(incoming) && this.#described.method_paths?.some((start) => incoming.path.startsWith(start))
  }

  /**
   * Says whether a node would probably ask for the fields of a small body.
   * @param {Incoming} incoming
   */
  wantsFieldsOf({ method, path, size }) {
    const isSmall = size > 0 && size <= SMALL_FORM_BYTES
    return isSmall && this.#described.field_routes?.some((route) => `${method} ${path}`.startsWith(route))
  }

  /**
   * Returns a path or a URL with only the values in its query that the policy reads.
   * @param {string} target
   */
  targetOf(target) {
    if (!target.includes("?") || this.#described.whole_query) return target
    return target.replace(/(?<=\?)[^#]+/, (query) => withholdPairs(query, /[^&;]+/g, this.#parameters, "x"))
  }

  /** @param {Headers} headers */
  headersOf(headers) {
    if (!this.#headers) return headers
    /** @type {Headers} */
    const sent = {}
    for (const name of Object.keys(headers)) sent[name] = this.#headers.has(name) ? headers[name] : ""
    if (headers.cookie && !sent.cookie) sent.cookie = withholdPairs(headers.cookie, /[^;]+/g, this.#cookies)
    return sent
  }

  /**
   * Returns a body with only the values that the policy reads. Its structure and its repeated fields stay, so a node
   * judges it like the whole. Returns nothing for a body that parsers may read in different ways.
   * @param {Incoming} incoming
   * @param {Buffer} bytes
   */
  excerptOf(incoming, bytes) {
    if (this === EVERYTHING || incoming.headers["content-encoding"]) return undefined
    const type = headerLines(incoming, "content-type").join("\n")
    const boundary = MULTIPART.exec(type)?.[2]
    const text = bytes.toString("latin1")
    if (!boundary && text.split(/[,:[{&;]/, MAX_SEPARATORS + 2).length > MAX_SEPARATORS + 1) return undefined
    let excerpt
    if (boundary) {
      const parts = text.split(`--${boundary}`, MAX_PARTS + 2)
      if (parts.length > MAX_PARTS + 1) return undefined
      excerpt = parts.map((part) => this.#withholdPart(part)).join(`--${boundary}`)
    } else if ((JSON_TYPE.test(type) || !text.includes("=")) && isJSON(text)) {
      excerpt = this.#withholdJSON(text)
    } else if (/^application\/x-www-form-urlencoded/i.test(type) && !NO_PLAIN_FORM.test(text)) {
      excerpt = withholdPairs(text, /[^&;]+/g, this.#formFields)
    }
    return excerpt === undefined ? undefined : Buffer.from(excerpt, "latin1")
  }

  /** @param {string} part */
  #withholdPart(part) {
    const head = PART_HEAD.exec(part)
    return !head || isAmong(head[1].replaceAll('"', ""), this.#formFields) ? part : head[0] + part.slice(head[0].length).slice(-2)
  }

  /** @param {string} text */
  #withholdJSON(text) {
    const enclosing = [false] // whether each open object or list is read as a whole
    let isRead = false // the next value, if it is a scalar
    let isReadWhole = false // the next value, if it is an object or a list
    return text.replace(JSON_TOKEN, (token, quoted, colon) => {
      if (colon) {
        const name = folded(JSON.parse(Buffer.from(quoted, "latin1").toString()).split(".").at(-1))
        isReadWhole = enclosing.at(-1) || this.#nestedFields.has(name)
        isRead = isReadWhole || this.#fields.has(name)
      } else if (token === "{" || token === "[") {
        enclosing.push(isReadWhole)
        isRead = isReadWhole
      } else if (token === "}" || token === "]") {
        enclosing.pop()
        isRead = isReadWhole = Boolean(enclosing.at(-1))
      } else if (!isRead && token !== '""') {
        return quoted ? '"x"' : "0"
      }
      return token
    })
  }
}

/**
 * @param {string} text
 * @param {RegExp} pairs
 * @param {Set<string>} names those to keep
 */
function withholdPairs(text, pairs, names, standIn = "") {
  return text.replace(pairs, (pair) => {
    const [name] = pair.split("=", 1)
    if (isAmong(name, names) || pair === `${name}=`) return pair
    return name === pair ? "x" : `${name}=${standIn}`
  })
}

/**
 * Accepts each spelling under which a node finds a name, such as User%5BEmail%5D[0] for user[email].
 * @param {string} sent as Latin-1
 * @param {Set<string>} names
 */
function isAmong(sent, names) {
  if (names.size === 0) return false
  if (/^[\w .-]*$/.test(sent)) return names.has(folded(sent))
  const text = Buffer.from(sent, "latin1").toString()
  const [name] = (new URLSearchParams(`n=${text}`).get("n") ?? "").split("\0")
  const spellings = [text, name, name.replace(/\][^\]]*$/, "]")]
  return spellings.some((spelling) => names.has(folded(spelling)) || names.has(folded(spelling.replace(/[[\]]\d+[[\]]*$/, ""))))
}

/** @param {string} name */
function folded(name) {
  return name.toLowerCase().toUpperCase().replace(/[^A-Z0-9\x80-\uffff]/g, "")
}

/** @param {string} text as Latin-1. A node skips its byte order mark. */
function isJSON(text) {
  try {
    return typeof JSON.parse(text.replace(/^\xef\xbb\xbf/, "")) === "object"
  } catch {
    return false
  }
}

/** What is sent until a node has answered. It has no secrets, and is enough for many policies. */
const UNKNOWN = new Reads({
  version: "",
  headers: [
    "host", "accept", "accept-encoding", "content-type", "content-encoding", "transfer-encoding", "origin", "user-agent",
    "x-forwarded-for", "traceparent",
  ],
})
/** What a node gets that names nothing, as those of 0.12.0 do. */
const EVERYTHING = new Reads({ version: "*", whole_query: true })

module.exports = { Reads, UNKNOWN, EVERYTHING }
