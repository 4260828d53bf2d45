// Parses the HTTP/1.1 response of a node, or of a proxy in front of it. It does no I/O.
// pool.cjs says what it gains over node:http.

"use strict"

const MAX_HEAD_BYTES = 64 << 10 // also of a line in a chunked body
const MAX_RESPONSE_BYTES = 64 << 20
const MAX_RECENT_HEADS = 8

/**
 * @typedef {object} NodeResponse
 * @property {number} status
 * @property {boolean} isJSON
 * @property {boolean} closes a node that is shutting down closes each connection
 * @property {number} idleFor how many milliseconds the server keeps an idle connection, or Infinity if it does not say
 * @property {string} text
 */

/** @typedef {"head" | "body" | "until close" | "chunk size" | "chunk" | "chunk end" | "trailers" | "done"} ParserState */
/** @typedef {Omit<NodeResponse, "text"> & { next: ParserState, size: number }} Head `size` is the most bytes to read next */

/** @type {{ text: string, head: Head }[]} The newest is first. */
const recentHeads = []

/** Parses one response. Its methods throw a SyntaxError if that is malformed, incomplete or too large. */
class ResponseParser {
  /** @type {ParserState} */
  #state = "head"
  #unread = ""
  #received = 0
  #body = ""
  #missing = 0 // bytes of the body, or of the current chunk
  /** @type {NodeResponse} */
  #response = { status: 0, isJSON: false, closes: false, idleFor: Infinity, text: "" }

  /**
   * Returns the response once it is complete.
   * @param {string} bytes has one character for each byte
   */
  push(bytes) {
    this.#received += bytes.length
    if (this.#received > MAX_RESPONSE_BYTES) throw malformed("it is larger than 64 MiB")
    this.#unread += bytes
    while (this.#state !== "done") {
      if (!this.#advance()) return undefined
    }
    return this.#finish()
  }

  /** Returns the response after the server has closed the connection. */
  end() {
    if (this.#state !== "until close") throw new SyntaxError("the connection closed before the response was complete")
    return this.#finish()
  }

  /** Says whether the connection can carry another request. Further bytes would pass for the response to that. */
  isReusable() {
    return this.#state === "done" && !this.#response.closes && this.#unread === ""
  }

  #finish() {
    this.#response.text = /[\x80-\xff]/.test(this.#body) ? Buffer.from(this.#body, "latin1").toString() : this.#body
    return this.#response
  }

  /** Returns false if it needs more bytes. */
  #advance() {
    const state = this.#state
    if (state === "body" || state === "chunk" || state === "until close") return this.#readContent()
    const ending = state === "head" ? "\r\n\r\n" : "\r\n"
    const at = this.#unread.indexOf(ending)
    const length = at < 0 ? this.#unread.length : at + ending.length
    if (length > MAX_HEAD_BYTES) throw malformed("its headers are larger than 64 KiB")
    if (state === "head" && !"HTTP/1.".startsWith(this.#unread.slice(0, 7))) throw malformed("it is not HTTP/1")
    if (at < 0) return false
    const text = this.#unread.slice(0, at)
    this.#unread = this.#unread.slice(length)
    if (state === "head") this.#readHead(text)
    else this.#readChunkLine(text)
    return true
  }

  #readContent() {
    const part = this.#unread.slice(0, this.#missing)
    this.#body += part
    this.#unread = this.#unread.slice(part.length)
    this.#missing -= part.length
    if (this.#missing > 0) return false
    this.#state = this.#state === "chunk" ? "chunk end" : "done"
    return true
  }

  /** @param {string} text */
  #readHead(text) {
    const { status, isJSON, closes, idleFor, next, size } = headOf(text)
    this.#response = { status, isJSON, closes, idleFor, text: "" }
    this.#expect(next, size)
  }

  /** @param {string} line */
  #readChunkLine(line) {
    if (this.#state === "trailers") {
      if (line === "") this.#state = "done"
    } else if (this.#state === "chunk end") {
      if (line !== "") throw malformed("a chunk is longer than its size")
      this.#state = "chunk size"
    } else {
      if (!/^[\da-f]{1,16}[ \t]*(;|$)/i.test(line)) throw malformed("the size of a chunk is invalid")
      const size = parseInt(line, 16)
      if (size === 0) this.#state = "trailers"
      else this.#expect("chunk", size)
    }
  }

  /**
   * @param {ParserState} state
   * @param {number} size
   */
  #expect(state, size) {
    if (size > MAX_RESPONSE_BYTES) throw malformed("it is larger than 64 MiB")
    this.#state = state
    this.#missing = size
  }
}

/**
 * A node's heads differ in little more than a few lengths, so most need no parsing.
 * @param {string} text
 */
function headOf(text) {
  for (const recent of recentHeads) if (recent.text === text) return recent.head
  const head = parseHead(text.toLowerCase())
  if (recentHeads.length === MAX_RECENT_HEADS) recentHeads.pop()
  recentHeads.unshift({ text, head })
  return head
}

/**
 * @param {string} text in lowercase
 * @returns {Head}
 */
function parseHead(text) {
  if (!/^http\/1\.[01] [1-9]\d\d( |\r|$)/.test(text)) throw malformed("its status line is invalid")
  if (/\r(?!\n)|(?<!\r)\n/.test(text)) throw malformed("a header has a line break")
  const status = Number(text.slice(9, 12))
  const isJSON = headerIn(text, "\r\ncontent-type:").includes("json")
  const connection = headerIn(text, "\r\nconnection:")
  const closes = text.startsWith("http/1.0") ? !connection.includes("keep-alive") : connection.includes("close")
  const idleSeconds = /timeout=(\d+)/.exec(headerIn(text, "\r\nkeep-alive:"))
  const idleFor = idleSeconds ? 1000 * Number(idleSeconds[1]) : Infinity
  /** @type {(next: ParserState, size?: number) => Head} */
  const followedBy = (next, size = 0) => ({ status, isJSON, closes: closes || next === "until close", idleFor, next, size })

  if (status < 200) return followedBy("head") // of the final response
  if (status === 204 || status === 304) return followedBy("done")
  if (headerIn(text, "\r\ntransfer-encoding:").endsWith("chunked")) return followedBy("chunk size")
  const length = headerIn(text, "\r\ncontent-length:")
  if (!length) return followedBy("until close", MAX_RESPONSE_BYTES)
  if (!/^\d{1,16}$/.test(length)) throw malformed("its Content-Length is invalid")
  return followedBy("body", Number(length))
}

/**
 * Returns the value of a header, or "". Repeated ones are joined with commas.
 * @param {string} head
 * @param {string} start of its line, with the line break before it
 */
function headerIn(head, start) {
  let joined = ""
  for (let at = head.indexOf(start); at >= 0; at = head.indexOf(start, at + 1)) {
    const end = head.indexOf("\r\n", at + start.length)
    const value = head.slice(at + start.length, end < 0 ? head.length : end).trim()
    joined = joined ? `${joined},${value}` : value
  }
  return joined
}

/** @param {string} reason */
function malformed(reason) {
  return new SyntaxError(`malformed response: ${reason}`)
}

module.exports = { ResponseParser }
