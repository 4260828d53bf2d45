// The types name only what the middleware uses of Express, so the package does not depend on @types/express.

import { Admission } from "./admission.mjs"
import { followResponse } from "./exchange.mjs"
import { replaceRequestHeaders, setHeaders } from "./headers.mjs"
import { incomingRequest } from "./request.mjs"

/**
 * @typedef {import("node:http").IncomingMessage &
 *   { ip?: string | undefined, originalUrl: string, get(name: string): string | undefined }} Request
 */
/** @typedef {import("node:http").ServerResponse & { locals: Record<string, unknown> }} Response */
/** @typedef {import("../stint.mjs").Attributes} Attributes */

/**
 * Returns Express middleware that applies the nodes' policies to each request, as stint proxy does. Later handlers find
 * the decision in `res.locals.stint`.
 * @template {Request} R
 * @param {Pick<import("../stint.mjs").Client, "check">} client
 * @param {object} options
 * @param {string} [options.policy] the name of the policy to apply; by default, all of them
 * @param {string | string[]} [options.fallback] the limits that apply while no node can decide
 * @param {string} [options.fallbackBy] the attribute by which they count; by default, the client's address
 * @param {(req: R) => Attributes | null | undefined | Promise<Attributes | null | undefined>} [options.attributes]
 *   supplies what only the application knows, such as the user
 * @returns {(req: R, res: Response, next: (error?: unknown) => void) => void}
 */
export function rateLimit(client, { policy, attributes, fallback, fallbackBy } = {}) {
  const admission = new Admission(client, policy, attributes, fallback, fallbackBy)

  /**
   * @param {R} req
   * @param {Response} res
   * @returns {Promise<boolean>} whether the request may proceed
   */
  async function admit(req, res) {
    const incoming = incomingRequest(req, res, { path: req.originalUrl, peer: req.ip, parsed: () => Reflect.get(req, "body") })
    const { verdict, ticket } = (await admission.decide(req, incoming)) ?? {}
    if (!verdict) return false
    res.locals.stint = verdict
    if (!verdict.allowed) {
      const { status, headers, body } = verdict.answer()
      setHeaders(res, headers)
      res.statusCode = status
      res.end(Buffer.from(body))
      return false
    }
    followResponse(req, res, verdict, ticket)
    replaceRequestHeaders(req.headers, verdict)
    return true
  }

  return (req, res, next) => {
    // Express 4 does not catch a rejected promise.
    const fail = (/** @type {unknown} */ error) => next(error || new Error("attributes has failed")) // next() would admit it
    admit(req, res).then((admitted) => admitted && next(), fail)
  }
}
