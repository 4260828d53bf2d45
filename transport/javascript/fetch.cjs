// Reads a Request and follows a Response of the Fetch API, where Node.js has no objects for them.

"use strict"

const { setImmediate: nextTurn } = process.getBuiltinModule("node:timers/promises")
const { isReceipt, isShared } = require("./caching.cjs")
const { latin1Headers } = require("./headers.cjs")

/** @typedef {import("./ticket.cjs").Follower} Ticket */

// How far a response is read ahead of its client. A test that looks only at the status must not keep its slot.
const AHEAD_BYTES = 1 << 20

/**
 * Reads at least `wanted` bytes of the body, or all of it, and leaves them in the request.
 * @param {Request} request
 * @param {number} wanted
 */
async function readFetchBody(request, wanted) {
  const reader = request.clone().body?.getReader()
  const parts = []
  for (let size = 0; reader && size < wanted; ) {
    const { done, value } = await reader.read()
    if (done) break
    parts.push(value)
    size += value.length
  }
  reader?.cancel().catch(() => {}) // it settles only when the application has read its copy
  return Buffer.concat(parts)
}

/**
 * Runs the application, and returns its response with the policy's headers. The ticket ends with the response's body.
 * @param {Request} request
 * @param {import("./ticket.cjs").Verdict} verdict
 * @param {Ticket | undefined} ticket
 * @param {() => Promise<Response | undefined>} respond
 */
async function followFetchResponse(request, verdict, ticket, respond) {
  try {
    const response = await respond()
    if (!response) {
      await finish(ticket, "cut")
      return undefined
    }
    /** @type {ReadableStream | null} */
    let body = response.body
    let revised = {}
    if (ticket) {
      ticket.start(response.status, Object.fromEntries(response.headers))
      if (body && request.method !== "HEAD") body = await followBody(ticket, body.getReader())
      else ticket.end("answered")
      revised = await ticket.report()
    }
    let added = { ...verdict.headers, ...revised }
    if (isShared((name) => response.headers.get(name), request.headers.has("authorization"))) {
      added = Object.fromEntries(Object.entries(added).filter(([name]) => isReceipt(name)))
    }
    return withMissingHeaders(response, added, body)
  } catch (error) {
    await finish(ticket, "cut", error)
    throw error
  }
}

/**
 * Returns a copy of a response, because its headers may be immutable.
 * @param {Response} response
 * @param {Record<string, string>} added
 * @param {ReadableStream | null} body
 */
function withMissingHeaders(response, added, body = response.body) {
  const headers = new Headers(response.headers)
  for (const [name, value] of Object.entries(latin1Headers(added))) if (!headers.has(name)) headers.set(name, value)
  return new Response(body, { status: response.status, statusText: response.statusText, headers })
}

/**
 * Returns a copy of a body that notes its parts in the ticket. It first takes those that are ready, so that one report
 * does for a response that is not streamed.
 * @param {Ticket} ticket
 * @param {ReadableStreamDefaultReader<Uint8Array>} reader
 * @returns {Promise<ReadableStream<Uint8Array>>}
 */
async function followBody(ticket, reader) {
  /** @type {Uint8Array[]} */
  const ready = []
  let reading = reader.read()
  const take = async () => {
    const { done, value } = await reading
    if (done) {
      ticket.end("answered")
      return undefined
    }
    ticket.write(value)
    reading = reader.read()
    reading.catch(() => {}) // the next call reports it
    return value
  }
  const paused = nextTurn(false)
  for (let size = 0; size < AHEAD_BYTES && (await Promise.race([reading.then(() => true), paused])); ) {
    const part = await take()
    if (!part) break
    ready.push(part)
    size += part.length
  }

  /** @type {Promise<Uint8Array | undefined> | undefined} */
  let advancing
  const advance = async () => {
    await nextTurn() // the report of the head goes first, because it revises the headers
    try {
      const part = await take()
      await ticket.report()
      return part
    } catch (error) {
      await finish(ticket, "cut")
      throw error
    }
  }
  const drain = async () => {
    await advancing
    while (!ticket.ending) await advance()
  }

  return new ReadableStream({
    start: (copy) => ready.forEach((part) => copy.enqueue(part)),
    async pull(copy) {
      const part = await (advancing = advance())
      if (ticket.hasClientLeft) return
      if (part) copy.enqueue(part)
      else copy.close()
    },
    async cancel(reason) {
      ticket.hasClientLeft = true
      const abandon = () => Promise.allSettled([finish(ticket, "abandoned"), reader.cancel(reason)])
      if (ticket.verdict.drain && !ticket.ending) { // the token counts come last
        ticket.limitDrain(abandon)
        drain().catch(abandon)
      } else {
        await abandon()
      }
    },
  }, { highWaterMark: AHEAD_BYTES, size: (part) => part.length })
}

/**
 * @param {Ticket | undefined} ticket
 * @param {"cut" | "abandoned"} ending
 * @param {unknown} [error] the application's
 */
async function finish(ticket, ending, error) {
  ticket?.end(ending, error)
  await ticket?.report()
}

module.exports = { readFetchBody, followFetchResponse, withMissingHeaders }
