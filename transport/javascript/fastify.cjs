// The adapter is a hook, so the application chooses where it runs: before or after authentication, for all routes or for one.

"use strict"

const { Admission } = require("./admission.cjs")
const { followResponse } = require("./exchange.cjs")
const { fastifyPlace, markHook } = require("./fastify-routes.cjs")
const { followHandshake, incomingHandshake } = require("./handshake.cjs")
const { headOfDenial, latin1Headers, replaceRequestHeaders } = require("./headers.cjs")
const { respondUnlessAnswered } = require("./own-denial.cjs")
const { incomingRequest } = require("./request.cjs")

/** @import { AnyReply, AnyRequest } from "./fastify.cjs" */

const MISPLACED = 'rateLimit returns a hook: use addHook with "onRequest", "preValidation" or "preHandler"'

/** @type {typeof import("./fastify.cjs").rateLimit} */
function rateLimit(client, options = {}) {
  /** @type {Admission<any>} */
  const admission = new Admission(client, options, { proxyHint: "name the proxy in Fastify({ trustProxy })" })

  /**
   * @param {AnyRequest} request
   * @param {AnyReply} reply
   * @returns {Promise<boolean>} whether the request may proceed
   */
  async function admit(request, reply) {
    const [req, res] = [request.raw, reply.raw]
    const isInjectedUpgrade = !req.socket // by injectWS of @fastify/websocket
    const socket = req.upgrade || isInjectedUpgrade ? res.socket : undefined
    const known = { path: request.originalUrl, peer: isInjectedUpgrade ? "127.0.0.1" : request.ip, parsed: () => request.body }
    const incoming = socket ? incomingHandshake(req, socket, known) : incomingRequest(req, res, known)
    // @fastify/websocket closes the socket after a response only if its own hook has run before this one.
    if (socket) res.once("finish", () => socket.destroy())
    const { verdict, ticket } = (await admission.decide(request, incoming, () => fastifyPlace(request), reply)) ?? {}
    if (!verdict) return false
    Reflect.set(request, "stint", verdict)
    if (!verdict.allowed && options.onDenied) {
      const { status, headers } = headOfDenial(verdict)
      reply.code(status).headers(headers)
      Reflect.set(reply, "then", undefined) // a function that returns the reply would otherwise wait for its end
      const payload = await Promise.try(options.onDenied, /** @type {any} */ (request), reply, verdict)
        .then((result) => (result === reply ? undefined : result))
        .finally(() => Reflect.deleteProperty(reply, "then"))
      if (payload !== undefined && !reply.sent) reply.send(payload) // as for a route's handler
      else respondUnlessAnswered(res, admission, () => deny(reply, verdict))
      return false
    }
    if (!verdict.allowed) {
      deny(reply, verdict)
      return false
    }
    if (socket) followHandshake(socket, verdict, ticket)
    else followResponse(req, res, verdict, ticket)
    replaceRequestHeaders(req.headers, verdict)
    return true
  }

  // After an async hook, Fastify would run the handler of a denied request whose client leaves before the denial is sent.
  /** @type {(request: AnyRequest, reply: AnyReply, done: (error?: Error) => void) => void} */
  const hook = (request, reply, done) => {
    if (typeof done !== "function") throw new TypeError(MISPLACED) // it is a hook that gets a payload
    if (!request.raw) return done(new TypeError(MISPLACED)) // it is registered as a plugin
    const fail = (/** @type {Error} */ error) => done(error || new Error("attributes has failed")) // done() would admit it
    admit(request, reply).then((admitted) => admitted && done(), fail)
  }
  return markHook(hook, admission.declaration)
}

/**
 * @param {AnyReply} reply
 * @param {import("./ticket.cjs").Verdict} verdict
 */
function deny(reply, verdict) {
  const { status, headers, body } = verdict.answer()
  reply.code(status).headers(latin1Headers(headers)).send(Buffer.from(body))
}

module.exports = { rateLimit }
