// Sends requests to one node over kept connections.
//
// With its own parser, a call takes this process 40 µs of CPU time. With node:http and a keep-alive agent it takes 170 µs,
// which would double what the middleware adds to a request. tests/pool-benchmark.mjs measures both in turn against one
// node on loopback; these are its medians with Node.js 26.

"use strict"

const { validateHeaderName, validateHeaderValue } = process.getBuiltinModule("node:http")
const net = process.getBuiltinModule("node:net")
const nodeTLS = process.getBuiltinModule("node:tls")
const { Failure, StaleConnection, Unreachable } = require("./errors.cjs")
const { ResponseParser } = require("./response-parser.cjs")
const { LATE_TICKS, TICKS, inNextTurn, startTimer, stopTimer } = require("./timers.cjs")

/** @import { LookupFunction, Socket, TcpNetConnectOpts } from "node:net" */

/** @import { NodeResponse } from "./response-parser.cjs" */

const IDLE_FOR = 60_000 // an idle connection is closed after this time
const IDLE_MARGIN = 1000 // and this long before the time that its server has announced
const IS_NODE = !process.versions.bun && !process.versions.deno // those mishandle onread, and may lack resetAndDestroy

// All connections read into this buffer, and copy the bytes out at once.
const readBuffer = Buffer.allocUnsafe(64 << 10)

/**
 * @typedef {object} Clock
 * @property {number} timeout
 * @property {number} spent
 * @property {boolean} [isBackground] the request does not keep the process alive
 * @property {() => void} [onLate] runs if a quarter of the timeout passes without a response
 */

/**
 * @typedef {object} InFlight a request that awaits its response
 * @property {ResponseParser} parser
 * @property {Clock} clock
 * @property {number} ticks
 * @property {(response: NodeResponse) => void} resolve
 * @property {(failure: Failure) => void} reject
 */

/** The connections to one node. The client bounds how many are in use. */
class Pool {
  /** @type {string[]} What to connect to if it has a dnsName. TLS and the Host header keep the name. */
  ips = []
  /** @type {Connection[]} */
  #idle = []
  /** @type {{ headers?: Record<string, string>, lines: string }} Most requests have the same object of headers. */
  #latest = { lines: "" }
  #options
  #ownLines

  /**
   * @param {URL} url
   * @param {import("node:https").AgentOptions} [tls]
   */
  constructor(url, tls) {
    const host = url.hostname.replace(/^\[|\]$/g, "")
    this.isTLS = url.protocol === "https:"
    const port = Number(url.port || (this.isTLS ? 443 : 80))
    this.#options = { host, port, servername: net.isIP(host) ? undefined : host, ...tls }
    const isRedirected = ["host", "path", "socket", "lookup"].some((option) => option in (tls ?? {}))
    /** Is empty for an IP address, and if the options decide where connections go. */
    this.dnsName = net.isIP(host) || isRedirected ? "" : host
    this.#ownLines = `Host: ${url.host}\r\n`
    if (url.username || url.password) { // for a proxy in front of the node
      const credentials = Buffer.from(decodeURIComponent(`${url.username}:${url.password}`))
      this.#ownLines += `Authorization: Basic ${credentials.toString("base64")}\r\n`
    }
  }

  closeIdle() {
    closeAll(this.#idle)
  }

  /**
   * Rejects with a Failure. Throws a TypeError if a header is invalid.
   * @param {string} path
   * @param {string | Buffer} body
   * @param {Record<string, string>} headers must not change afterward
   * @param {Clock} clock
   * @param {string} [callID]
   */
  post(path, body, headers, clock, callID) {
    if (headers !== this.#latest.headers) this.#latest = { headers, lines: this.#ownLines + linesOf(headers) }
    const lines = callID ? `${this.#latest.lines}Stint-Call: ${callID}\r\n` : this.#latest.lines
    const head = `POST ${path} HTTP/1.1\r\n${lines}Content-Length: ${Buffer.byteLength(body)}\r\n\r\n`
    const connection = this.#reuse() ?? this.#connect()
    return connection.exchange(typeof body === "string" ? head + body : Buffer.concat([Buffer.from(head), body]), clock)
  }

  #reuse() {
    for (let connection = this.#idle.pop(); connection; connection = this.#idle.pop()) {
      if (connection.isReusable()) return connection
      connection.close()
    }
  }

  #connect() {
    const { ips } = this
    if (this.dnsName && ips.length === 0) throw new Unreachable("the name has no address", "unsent")
    /** @type {TcpNetConnectOpts} */
    const options = { ...this.#options }
    if (ips.length === 1) options.host = ips[0]
    if (ips.length > 1) options.lookup = lookupOf(ips)
    return new Connection(this.isTLS, options, this.#idle, () => this.ips !== ips)
  }
}

/**
 * Returns a lookup that finds these addresses, among which a socket then chooses.
 * @param {string[]} ips
 * @returns {LookupFunction}
 */
function lookupOf(ips) {
  const all = ips.map((address) => ({ address, family: net.isIP(address) }))
  return (_, options, done) => inNextTurn(() => (options.all ? done(null, all) : done(null, all[0].address, all[0].family)))
}

/** @param {Connection[]} idle */
function closeAll(idle) {
  for (const connection of idle.splice(0)) connection.close()
}

/** @param {Record<string, string>} headers */
function linesOf(headers) {
  let lines = ""
  for (const [name, value] of Object.entries(headers)) {
    validateHeaderName(name)
    validateHeaderValue(name, value)
    lines += `${name}: ${value}\r\n`
  }
  return lines
}

/** Carries one request at a time. Between two, it is in its pool's list of idle connections. */
class Connection {
  /** @type {InFlight | undefined} */
  #inFlight
  #isConnected = false // until then, no node can have got the request
  #isKept = false // it has carried an earlier request
  #idleUntil = 0 // by the wall clock, which goes on in a suspended machine
  #isExpiring = false // its timer is set for #idleUntil
  /** @type {NodeJS.Timeout | undefined} It outlasts a request, because restarting it is cheaper than making one. */
  #timer
  #timerDelay = 0
  #idle
  #hasMoved
  #socket
  /** @type {Socket | undefined} below #socket or the same, if it can be reset */
  #tcp

  /**
   * @param {boolean} isTLS
   * @param {TcpNetConnectOpts} options
   * @param {Connection[]} idle
   * @param {() => boolean} hasMoved whether a lookup has replaced the addresses in the options
   */
  constructor(isTLS, options, idle, hasMoved) {
    const callback = (/** @type {number} */ size) => {
      this.#receive(readBuffer.toString("latin1", 0, size))
      return true
    }
    this.#idle = idle
    this.#hasMoved = hasMoved
    // To try a name's next address, a socket replaces its handle, and TLS would not follow.
    const keepsHandle = !isTLS || net.isIP(options.host ?? "") !== 0
    if (IS_NODE && keepsHandle && !("socket" in options) && !("path" in options)) {
      this.#tcp = net.connect(isTLS ? options : { ...options, onread: { buffer: readBuffer, callback } })
    }
    /** @type {Socket} */
    const socket = isTLS ? nodeTLS.connect({ socket: this.#tcp, ...options }) : this.#tcp ?? net.connect(options)
    socket.setNoDelay(true).setKeepAlive(true, 1000)
    socket.once(isTLS ? "secureConnect" : "connect", () => (this.#isConnected = true))
    socket.on("data", (part) => this.#receive(part.toString("latin1"))) // without onread
    socket.on("end", () => this.#receive(undefined))
    socket.on("error", (/** @type {NodeJS.ErrnoException} */ error) => this.#fail(error.message || String(error.code)))
    socket.on("close", () => this.#fail("the connection closed"))
    this.#socket = socket
  }

  /** Its timer is not enough, because a process that was frozen may get a request before its timers run. */
  isReusable() {
    return Date.now() < this.#idleUntil && !this.#hasMoved()
  }

  /**
   * @param {string | Buffer} request
   * @param {Clock} clock
   * @returns {Promise<NodeResponse>}
   */
  exchange(request, clock) {
    return new Promise((resolve, reject) => {
      this.#inFlight = { parser: new ResponseParser(), clock, ticks: 0, resolve, reject }
      this.#socket.write(request)
      if (clock.isBackground) this.#socket.unref()
      else this.#socket.ref()
      this.#tickIn(clock.timeout / TICKS)
    })
  }

  /** @param {string | undefined} bytes is undefined if the server has closed the connection */
  #receive(bytes) {
    if (!this.#inFlight) return this.close() // the next request must not take them for its response
    const { parser, resolve } = this.#inFlight
    let response
    try {
      response = bytes === undefined ? parser.end() : parser.push(bytes)
    } catch (error) {
      return this.#fail(/** @type {Error} */ (error).message)
    }
    if (!response) return
    const isIdleTimeout = this.#isKept && response.status === 408 && !response.isJSON // a proxy's, sent before it closes
    if (isIdleTimeout) return this.#fail("the connection was idle for too long")
    this.#inFlight = undefined
    resolve(response)
    const idleFor = Math.min(response.idleFor - IDLE_MARGIN, IDLE_FOR)
    // A server may refuse a body before it has read that. TLS reports a finished write late, so the status goes first.
    const isRequestSent = response.status < 300 || this.#socket.writableLength === 0
    if (!parser.isReusable() || !isRequestSent || idleFor <= 0) return this.close()
    this.#isKept = true
    this.#isExpiring = false
    this.#idleUntil = Date.now() + idleFor
    this.#socket.unref()
    this.#idle.push(this)
  }

  /** @param {number} delay */
  #tickIn(delay) {
    if (this.#timer && delay === this.#timerDelay) {
      this.#timer.refresh()
      return
    }
    stopTimer(this.#timer)
    this.#timer = startTimer(() => this.#tick(), delay).unref()
    this.#timerDelay = delay
  }

  /**
   * A timeout counts only time in which the event loop runs. After a stall, a plain timer would fire before the loop has
   * read the response that arrived long ago.
   */
  #tick() {
    if (!this.#inFlight) {
      if (this.#isExpiring) return this.close()
      this.#isExpiring = true
      return this.#tickIn(Math.min(Math.max(this.#idleUntil - Date.now(), 1), IDLE_FOR))
    }
    const { clock } = this.#inFlight
    const ticks = ++this.#inFlight.ticks
    clock.spent += clock.timeout / TICKS
    if (ticks === TICKS) return this.#fail("request timed out", true)
    const mayGiveUp = !this.#isConnected || ticks > LATE_TICKS // a node that has left its name may still respond
    if (mayGiveUp && this.#hasMoved()) return this.#fail("its address has changed")
    if (ticks === LATE_TICKS) clock.onLate?.()
    this.#tickIn(clock.timeout / TICKS)
  }

  /** @param {string} message */
  #fail(message, hasTimedOut = false) {
    const FirstFailure = this.#isConnected ? Failure : Unreachable
    const Kind = this.#isKept ? StaleConnection : FirstFailure
    if (this.#inFlight && this.#isKept) closeAll(this.#idle) // most are older, so they have probably met the same fate
    this.#inFlight?.reject(new Kind(message, this.#isConnected ? "unknown" : "unsent", hasTimedOut))
    this.#inFlight = undefined
    // After a plain close, the kernel could deliver the request when its retry has long counted.
    if (hasTimedOut && this.#isConnected) this.#tcp?.resetAndDestroy()
    this.close()
  }

  close() {
    stopTimer(this.#timer)
    this.#socket.destroy()
    const at = this.#idle.indexOf(this)
    if (at >= 0) this.#idle.splice(at, 1)
  }
}

module.exports = { Pool }
