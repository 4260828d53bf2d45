// Follows a response of Node.js for a request that has a ticket.

"use strict"

const { isReceipt, isShared } = require("./caching.cjs")
const { latin1Headers, setHeaders } = require("./headers.cjs")

/** @typedef {import("./ticket.cjs").Follower} Ticket */

/**
 * Gives the response of an allowed request the policy's headers, and reports it if the request has a ticket.
 * @param {import("node:http").IncomingMessage} req
 * @param {import("node:http").ServerResponse} res
 * @param {import("./ticket.cjs").Verdict} verdict
 * @param {Ticket} [ticket]
 */
function followResponse(req, res, verdict, ticket) {
  if (ticket) new Exchange(ticket, req, res).observe()
  setHeaders(res, verdict.headers)
  if (req.method === "GET" || req.method === "HEAD") removeIfShared(res, verdict.headers, "authorization" in req.headers)
}

/**
 * Takes the policy's headers off a response that turns out to be for all callers, unless the handler has replaced them.
 * @param {import("node:http").ServerResponse} res
 * @param {Record<string, string>} headers
 * @param {boolean} isAuthorized
 */
function removeIfShared(res, headers, isAuthorized) {
  const { writeHead } = res
  Reflect.set(res, "writeHead", (/** @type {any[]} */ ...args) => {
    const given = givenHeaders(args)
    if (!res.headersSent && isShared((name) => given.get(name)?.value ?? res.getHeader(name), isAuthorized)) {
      for (const [name, value] of Object.entries(latin1Headers(headers))) {
        if (!isReceipt(name) && res.getHeader(name) === value) res.removeHeader(name)
      }
    }
    return Reflect.apply(writeHead, res, args)
  })
}

/**
 * Returns the headers that a handler has passed to writeHead, by their names in lower case.
 * @param {any[]} args may have an object, or a list of names and values
 * @returns {Map<string, { name: string, value: any }>}
 */
function givenHeaders(args) {
  const given = args.find((argument) => argument && typeof argument === "object") ?? []
  const pairs = Array.isArray(given) ? given : Object.entries(given)
  const flat = Array.isArray(pairs[0]) ? pairs.flat() : pairs
  const headers = new Map()
  for (let i = 0; i < flat.length; i += 2) {
    const [name, value] = [String(flat[i]), flat[i + 1]]
    const earlier = Array.isArray(given) && headers.get(name.toLowerCase())
    headers.set(name.toLowerCase(), { name, value: earlier ? [earlier.value, value].flat() : value })
  }
  return headers
}

/**
 * Stands between a handler and its response. The node learns the status before the client does, and the end before the
 * client has the last byte. So a client's next request never runs into the reservation of its previous one.
 *
 * A handler's calls do not wait, so they are held, in order, while a report is on its way. Other middleware wraps the same
 * methods. What was added later sees a held call as made. What was added earlier sees nothing of it until it is made.
 */
class Exchange {
  /** @type {"open" | "held" | "passed"} */
  #head = "open"
  /** @type {(() => unknown)[]} */
  #held = []
  #isReporting = false
  #owesDrain = false // a held write has returned false
  /**
   * The listeners for "drain" that earlier middleware has moved to a stream of its own, as `compression` does.
   * @type {Set<() => void>}
   */
  #movedListeners = new Set()
  /**
   * The events that would tell the handler that its client has left.
   * @type {(() => unknown)[]}
   */
  #withheld = []
  #earlierListeners

  #ticket
  #req
  #res

  /**
   * @param {Ticket} ticket
   * @param {import("node:http").IncomingMessage} req
   * @param {import("node:http").ServerResponse} res
   */
  constructor(ticket, req, res) {
    this.#ticket = ticket
    this.#req = req
    this.#res = res
    this.#earlierListeners = ticket.verdict.drain ? disconnectListeners(req) : []
  }

  observe() {
    this.#wrapOutput()
    this.#wrapImplicitHead()
    this.#wrapEvents()
    for (const name of ["setHeader", "appendHeader", "removeHeader"]) {
      this.#wrap(name, (pass, ...args) => {
        if (this.#head !== "held") return pass(...args)
        throw Object.assign(new Error("Cannot change headers after they are sent"), { code: "ERR_HTTP_HEADERS_SENT" })
      })
    }
    this.#wrap("destroy", (pass, ...args) => {
      this.#release()
      const isCausedByClient = this.#withheld.length === 0 && this.#isClosedByClient()
      this.#end(isCausedByClient ? "abandoned" : "cut")
      return pass(...args)
    })
  }

  #wrapOutput() {
    const res = this.#res
    let isImplicit = false
    const commit = () => {
      if (this.#head !== "open") return
      isImplicit = true // Node.js then writes the head itself, and can add a Content-Length
      res.writeHead(res.statusCode) // other middleware has hooks there
    }
    this.#wrap("writeHead", (pass, status, ...rest) => {
      if (this.#head === "passed") return pass(status, ...rest)
      if (this.#head === "open") this.#start(status, rest, isImplicit ? undefined : pass)
      return res
    })
    this.#wrap("flushHeaders", (pass) => {
      commit()
      this.#forward(pass)
    })
    this.#wrap("flush", (pass, ...args) => { // middleware that buffers adds it
      this.#forward(() => pass(...args))
    })
    this.#wrap("write", (pass, ...args) => {
      commit()
      this.#ticket.write(args[0], args[1])
      return this.#write(() => pass(...args), args.at(-1))
    })
    this.#wrap("end", (pass, ...args) => {
      commit()
      if (args[0] && typeof args[0] !== "function") this.#ticket.write(args[0], args[1])
      this.#ticket.end("answered")
      Object.defineProperty(res, "writableEnded", { value: true, configurable: true })
      this.#forward(() => {
        Reflect.deleteProperty(res, "writableEnded")
        return pass(...args)
      })
      return res
    })
  }

  /**
   * Earlier middleware may have kept `write` or `end`, and call it past this class. Node.js then asks for the head, and
   * sends the body at once. Later middleware asks for the head too, but its body comes through this class.
   */
  #wrapImplicitHead() {
    const res = this.#res
    const { write, end } = res
    this.#wrap("_implicitHeader", (pass) => {
      if (this.#head === "passed" || res.write !== write || res.end !== end) return pass()
      pass()
      this.#release()
    })
  }

  #wrapEvents() {
    const res = this.#res
    this.#wrap("emit", (pass, event, ...args) => {
      const emit = () => pass(event, ...args)
      return event === "close" || event === "finish" ? this.#close(emit) : emit() // HTTP/2 emits both if the client leaves
    })
    for (const name of ["on", "addListener"]) {
      this.#wrap(name, (pass, event, listener) => {
        const result = pass(event, listener)
        if (event === "drain" && !res.rawListeners(event).includes(listener)) this.#movedListeners.add(listener)
        return result
      })
    }
    for (const name of ["off", "removeListener"]) {
      this.#wrap(name, (pass, event, listener) => {
        if (event === "drain") this.#movedListeners.delete(listener)
        return pass(event, listener)
      })
    }
  }

  /**
   * @param {string} name a method that the response may have
   * @param {(pass: (...args: any[]) => any, ...args: any[]) => unknown} wrapper
   */
  #wrap(name, wrapper) {
    const pass = Reflect.get(this.#res, name)?.bind(this.#res)
    if (pass) Reflect.set(this.#res, name, (/** @type {any[]} */ ...args) => wrapper(pass, ...args))
  }

  /**
   * @param {number} status
   * @param {any[]} rest the other arguments of writeHead
   * @param {(status: number) => unknown} [writeHead]
   */
  #start(status, rest, writeHead) {
    const res = this.#res
    if (!(status >= 100 && status <= 999)) throw new RangeError(`Invalid status code: ${status}`)
    if (typeof rest[0] === "string") res.statusMessage = rest[0]
    for (const { name, value } of givenHeaders(rest).values()) res.setHeader(name, value)
    res.statusCode = status
    this.#head = "held"
    this.#ticket.start(status, res.getHeaders())
    Object.defineProperty(res, "headersSent", { value: true, configurable: true })
    this.#held.push(() => {
      Reflect.deleteProperty(res, "headersSent")
      res.statusCode = status
      writeHead?.(status)
    })
    this.#reportSoon()
  }

  /**
   * @param {() => boolean} write
   * @param {unknown} callback
   */
  #write(write, callback) {
    const isDiscarded = () => this.#ticket.hasClientLeft && this.#ticket.verdict.drain
    const deliver = () => {
      if (!isDiscarded()) return write()
      if (typeof callback === "function") process.nextTick(callback)
      return true
    }
    const result = this.#forward(deliver)
    this.#owesDrain ||= result === undefined
    return result ?? false
  }

  /**
   * Makes a call now, or returns undefined and makes it when the node knows what it must know first.
   * @template T
   * @param {() => T} call
   */
  #forward(call) {
    if (!this.#isReporting && !this.#ticket.isReportDue()) return call()
    this.#held.push(call)
    this.#reportSoon()
    return undefined
  }

  async #reportSoon() {
    if (this.#isReporting) return
    this.#isReporting = true
    const unguard = this.#guardSocket()
    await undefined // most handlers write the whole response at once, and one report does for all of it
    try {
      while (this.#ticket.isReportDue()) this.#revise(await this.#ticket.report())
      this.#isReporting = false
      unguard()
      this.#release()
    } catch (error) { // the handler would have got it from its own call
      this.#res.destroy(/** @type {Error} */ (error))
    }
  }

  /**
   * Express destroys the socket if a handler fails after its response. What is held would have been sent by then.
   * @returns {() => void} ends the guard
   */
  #guardSocket() {
    if (this.#req.httpVersionMajor > 1) return () => {} // its socket is a stand-in, on which a guard would stay
    const { socket } = this.#req
    const { destroy } = socket
    const guard = (/** @type {Error | undefined} */ error) => {
      if (!error && !socket.destroyed) this.#release()
      return destroy.call(socket, error)
    }
    socket.destroy = guard
    return () => {
      if (socket.destroy === guard) socket.destroy = destroy
    }
  }

  #release() {
    if (this.#head === "held") this.#head = "passed"
    let hasRoom = true
    for (const call of this.#held.splice(0)) if (call() === false) hasRoom = false
    if (this.#ticket.isEndReported) for (const emit of this.#withheld.splice(0)) emit()
    const owesDrain = this.#owesDrain && hasRoom // without room, Node.js emits it
    this.#owesDrain = false
    if (owesDrain) this.#emitDrain()
  }

  #emitDrain() {
    const own = this.#res.rawListeners("drain") // `compression` moves them back if it does not compress
    const moved = [...this.#movedListeners].filter((listener) => !own.includes(listener))
    this.#res.emit("drain")
    for (const listener of moved) listener.call(this.#res)
  }

  /**
   * Updates the policy's headers with the cost of the response, except those that the handler has replaced.
   * @param {Record<string, string>} headers
   */
  #revise(headers) {
    if (this.#head !== "held") return
    const ours = latin1Headers(this.#ticket.verdict.headers)
    const isOurs = (/** @type {string} */ name) => this.#res.getHeader(name) === (ours[name] ?? "")
    this.#head = "passed"
    setHeaders(this.#res, Object.fromEntries(Object.entries(headers).filter(([name]) => isOurs(name))))
    this.#head = "held"
  }

  /**
   * The token counts of a response come last. So its handler is not told that the client has left until it has ended.
   * @param {() => boolean} emit
   */
  #close(emit) {
    const ticket = this.#ticket
    if (this.#withheld.length > 0) {
      this.#withheld.push(emit)
      return true
    }
    if (ticket.ending) return emit()
    if (this.#res.writableEnded) { // by earlier middleware
      this.#end("answered")
      return emit()
    }
    // Express destroys the socket if a handler fails in mid-response. So does a timeout, after which the handler goes on.
    const ending = this.#head === "open" || this.#isClosedByClient() ? "abandoned" : "cut"
    ticket.hasClientLeft = true
    if (!ticket.verdict.drain || !this.#req.complete) {
      this.#end(ending)
      return emit()
    }
    ticket.watchesConnection = disconnectListeners(this.#req).some((listener) => !this.#earlierListeners.includes(listener))
    this.#withheld.push(hideClosedState(this.#res), emit)
    ticket.limitDrain(() => this.#end(ending))
    this.#emitDrain() // the handler may be waiting for the client to read
    return true
  }

  /** Says whether the client has closed or reset its connection, or has not finished its request. */
  #isClosedByClient() {
    const req = this.#req
    if (req.httpVersionMajor > 1) return Boolean(Reflect.get(req, "stream")?.closed)
    return Boolean(req.socket.readableEnded || req.socket.errored || !req.complete)
  }

  /** @param {NonNullable<Ticket["ending"]>} ending */
  #end(ending) {
    if (this.#ticket.ending) return
    this.#ticket.end(ending)
    this.#reportSoon()
  }
}

/**
 * Returns the listeners that learn of a disconnect past the response, where it cannot be hidden.
 * @param {import("node:http").IncomingMessage} req
 * @returns {Function[]}
 */
function disconnectListeners(req) {
  const ofSocket = req.httpVersionMajor > 1 ? [] : req.socket.listeners?.("close") ?? []
  const hasClosed = req.httpVersionMajor === 1 && req.readableEnded
  return hasClosed ? ofSocket : [...ofSocket, ...req.listeners("close"), ...req.listeners("aborted")]
}

/**
 * Makes a response look open. `pipeline` would otherwise neither start to fill it, nor destroy it when its source fails.
 * @param {import("node:http").ServerResponse} res
 * @returns {() => void} shows the real state again
 */
function hideClosedState(res) {
  const names = ["destroyed", "_closed"].filter((name) => Reflect.get(res, name) === true)
  for (const name of names) Reflect.set(res, name, false)
  return () => names.forEach((name) => Reflect.set(res, name, true))
}

module.exports = { followResponse }
