// The types name only what the middleware uses of Express, so the package does not depend on @types/express.

import { Admission } from "./admission.mjs"
import { followResponse } from "./exchange.mjs"
import { expressPlace } from "./express-routes.mjs"
import { replaceRequestHeaders, setHeaders } from "./headers.mjs"
import { mark } from "./names.mjs"
import { incomingRequest } from "./request.mjs"

/**
 * @typedef {import("node:http").IncomingMessage &
 *   { ip?: string | undefined, originalUrl: string, get(name: string): string | undefined } &
 *   { [field in "body" | "params" | "query" | "path" | "hostname" | "cookies" | "session" | "user"]?: any }} Request
 */
/** @typedef {import("node:http").ServerResponse & { locals: Record<string, any> }} Response */
/** @typedef {import("./stint.mjs").Attributes} Attributes */

/**
 * Returns Express middleware that applies `limits` to each request, or else the nodes' policies. Later handlers find
 * the decision in `res.locals.stint`.
 * @template {Request} R
 * @param {Pick<import("./stint.mjs").Client, "check">} client
 * @param {import("./options.mjs").Options<R>} options
 * @returns {(req: R, res: Response, next: (error?: unknown) => void) => void}
 */
export function rateLimit(client, options = {}) {
  const admission = new Admission(client, options, { proxyHint: 'name the proxy in app.set("trust proxy", …)' })

  /**
   * @param {R} req
   * @param {Response} res
   * @param {unknown} next
   * @returns {Promise<boolean>} whether the request may proceed
   */
  async function admit(req, res, next) {
    const incoming = incomingRequest(req, res, { path: req.originalUrl, peer: req.ip, parsed: () => Reflect.get(req, "body") })
    const { verdict, ticket } = (await admission.decide(req, incoming, (limit) => expressPlace(req, limit, next), res)) ?? {}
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
    if (verdict.request_headers) replaceRequestHeaders(req.headers, verdict)
    return true
  }

  /** @type {(req: R, res: Response, next: (error?: unknown) => void) => void} */
  const middleware = (req, res, next) => {
    // Express 4 does not catch a rejected promise.
    const fail = (/** @type {unknown} */ error) => next(error || new Error("attributes has failed")) // next() would admit it
    admit(req, res, next).then((admitted) => admitted && next(), fail)
  }
  return mark(middleware, admission.declaration)
}
