// Generated from transport/javascript/websocket.mjs by `.ci/clients/javascript/generate`. Do not edit.
// Node.js passes a WebSocket handshake to the server's "upgrade" listeners, where no middleware sees it.

import { Admission } from "./admission.mjs"
import { followHandshake, incomingHandshake, refuseHandshake } from "./handshake.mjs"
import { replaceRequestHeaders } from "./headers.mjs"

/** @typedef {import("../stint.mjs").Attributes} Attributes */

/** @type {import("./names.mjs").Place} */
const PLACE = { route: "websocket", shown: [] }

/**
 * Returns a function that applies `limits` or the nodes' policies to a handshake. Call it in the server's "upgrade" listener.
 * If the handshake may proceed, it returns the decision, and concurrency slots are held until the socket closes.
 * Otherwise it responds, closes the socket and returns undefined.
 * @template {import("node:http").IncomingMessage} R
 * @param {Pick<import("../stint.mjs").Client, "check">} client
 * @param {import("./options.mjs").Options<R>} options
 * @returns {(req: R, socket: import("node:stream").Duplex) => Promise<import("../stint.mjs").Decision | undefined>}
 */
export function rateLimit(client, options = {}) {
  const admission = new Admission(client, options, { proxyHint: "return the address that it sets from `key`" })

  return async (req, socket) => {
    if (typeof socket?.read !== "function") throw new TypeError('pass the request and the socket of an "upgrade" event')
    const path = String(Reflect.get(req, "originalUrl") ?? req.url)
    const incoming = incomingHandshake(req, socket, { path, peer: req.socket.remoteAddress })
    const admitted = await admission.decide(req, incoming, () => PLACE).catch((error) => {
      // The listener has no error handler, so a rejection would end the process.
      process.emitWarning(`a WebSocket handshake got status 500: ${error?.stack ?? error}`, "Stint")
      refuseHandshake(socket, { status: 500, headers: { "Content-Type": "text/plain" }, body: "internal server error\n" })
    })
    if (!admitted) return undefined
    const { verdict, ticket } = admitted
    if (!verdict.allowed) {
      refuseHandshake(socket, verdict.answer())
      return undefined
    }
    followHandshake(socket, verdict, ticket)
    replaceRequestHeaders(req.headers, verdict)
    return verdict
  }
}
