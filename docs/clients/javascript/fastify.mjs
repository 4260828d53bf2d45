// Generated from transport/javascript/fastify.mjs by `.ci/clients/javascript/generate`. Do not edit.
// The adapter is a hook, so the application chooses where it runs: before or after authentication, for all routes or for one.

import { Admission } from "./admission.mjs"
import { followResponse } from "./exchange.mjs"
import { fastifyPlace, markHook } from "./fastify-routes.mjs"
import { followHandshake, incomingHandshake } from "./handshake.mjs"
import { latin1Headers, replaceRequestHeaders } from "./headers.mjs"
import { incomingRequest } from "./request.mjs"

/** @typedef {import("../stint.mjs").Attributes} Attributes */
/** @typedef {import("fastify").FastifyRequest<any, any, any>} AnyRequest */
/** @typedef {import("fastify").FastifyReply<any, any, any, any>} AnyReply */

const MISPLACED = 'rateLimit returns a hook: use addHook with "onRequest", "preValidation" or "preHandler"'

/**
 * Returns a hook for onRequest, preValidation or preHandler that applies `limits` to each request, or else the
 * nodes' policies. Later hooks and handlers find the decision in `request.stint`.
 * @template {AnyRequest} R
 * @param {Pick<import("../stint.mjs").Client, "check">} client
 * @param {import("./options.mjs").Options<R>} options
 * @returns {(request: AnyRequest, reply: AnyReply, done: (error?: Error) => void) => void}
 */
export function rateLimit(client, options = {}) {
  const admission = new Admission(client, options, { proxyHint: "name the proxy in Fastify({ trustProxy })" })

  /**
   * @param {R} request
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
    Object.assign(request, { stint: verdict })
    if (!verdict.allowed) {
      const { status, headers, body } = verdict.answer()
      reply.code(status).headers(latin1Headers(headers)).send(Buffer.from(body))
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
    admit(/** @type {R} */ (request), reply).then((admitted) => admitted && done(), fail)
  }
  return markHook(hook, admission.declaration)
}
