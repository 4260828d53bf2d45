// Generated from transport/javascript/fetch.mjs by `.ci/clients/javascript/generate`. Do not edit.
"use strict"

// Reads a Request and follows a Response of the Fetch API, where Node.js has no objects for them.

const { setImmediate: nextTurn } = require("node:timers/promises")
const { latin1Headers } = require("./headers.cjs")

// How far a response is read ahead of its client. A test that looks only at the status must not keep its slot.
const AHEAD_BYTES = 1 << 20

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

async function followFetchResponse(method, verdict, ticket, respond) {
  try {
    const response = await respond()
    if (!response) {
      await finish(ticket, "cut")
      return undefined
    }
    let body = response.body
    let revised = {}
    if (ticket) {
      ticket.start(response.status, Object.fromEntries(response.headers))
      if (body && method !== "HEAD") body = await followBody(ticket, body.getReader())
      else ticket.end("answered")
      revised = await ticket.report()
    }
    const headers = new Headers(response.headers)
    for (const [name, value] of Object.entries(latin1Headers({ ...verdict.headers, ...revised }))) {
      if (!headers.has(name)) headers.set(name, value)
    }
    return new Response(body, { status: response.status, statusText: response.statusText, headers })
  } catch (error) {
    await finish(ticket, "cut")
    throw error
  }
}

async function followBody(ticket, reader) {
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

async function finish(ticket, ending) {
  ticket?.end(ending)
  await ticket?.report()
}

module.exports = { readFetchBody, followFetchResponse }
