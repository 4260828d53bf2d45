// The middleware for Express.

"use strict"

const { Admission } = require("./admission.cjs")
const { followResponse } = require("./exchange.cjs")
const { expressPlace } = require("./express-routes.cjs")
const { headOfDenial, replaceRequestHeaders, setHeaders } = require("./headers.cjs")
const { mark } = require("./names.cjs")
const { respondUnlessAnswered } = require("./own-denial.cjs")
const { incomingRequest } = require("./request.cjs")

/** @import { Request, Response } from "./express.cjs" */

/** @type {typeof import("./express.cjs").rateLimit} */
function rateLimit(client, options = {}) {
  /** @type {Admission<any>} */
  const admission = new Admission(client, options, { proxyHint: 'name the proxy in app.set("trust proxy", …)' })

  /**
   * @param {Request} req
   * @param {Response} res
   * @param {unknown} next
   * @returns {Promise<boolean>} whether the request may proceed
   */
  async function admit(req, res, next) {
    const incoming = incomingRequest(req, res, { path: req.originalUrl, peer: req.ip, parsed: () => Reflect.get(req, "body") })
    const { verdict, ticket } = (await admission.decide(req, incoming, (limit) => expressPlace(req, limit, next), res)) ?? {}
    if (!verdict) return false
    res.locals.stint = verdict
    if (!verdict.allowed && options.onDenied) {
      const { status, headers } = headOfDenial(verdict)
      setHeaders(res, headers)
      res.statusCode = status
      await options.onDenied(/** @type {any} */ (req), res, verdict)
      respondUnlessAnswered(res, admission, () => deny(res, verdict))
      return false
    }
    if (!verdict.allowed) {
      deny(res, verdict)
      return false
    }
    followResponse(req, res, verdict, ticket)
    if (verdict.request_headers) replaceRequestHeaders(req.headers, verdict)
    return true
  }

  /** @type {(req: Request, res: Response, next: (error?: unknown) => void) => void} */
  const middleware = (req, res, next) => {
    // Express 4 does not catch a rejected promise.
    const fail = (/** @type {unknown} */ error) => next(error || new Error("attributes has failed")) // next() would admit it
    admit(req, res, next).then((admitted) => admitted && next(), fail)
  }
  return mark(middleware, admission.declaration)
}

/**
 * @param {Response} res
 * @param {import("./ticket.cjs").Verdict} verdict
 */
function deny(res, verdict) {
  const { status, headers, body } = verdict.answer()
  setHeaders(res, headers)
  res.statusCode = status
  res.end(Buffer.from(body))
}

module.exports = { rateLimit }
