// The types name only what the middleware uses of Express, so the package does not depend on @types/express.

/**
 * @typedef {import("node:http").IncomingMessage &
 *   { ip?: string, originalUrl: string, get(name: string): string | undefined }} Request
 */
/** @typedef {import("node:http").ServerResponse & { locals: Record<string, unknown> }} Response */
/** @typedef {import("../stint.mjs").Attributes} Attributes */

/**
 * Returns Express middleware that checks each request against the nodes' policy, and responds to a denied one as the
 * policy says. Later handlers find the decision in `res.locals.stint`.
 * @template {Request} R
 * @param {import("../stint.mjs").Client} client
 * @param {object} options
 * @param {string} [options.policy] the policy's name, if the nodes have several
 * @param {(req: R) => Attributes | Promise<Attributes>} [options.attributes] adds to or replaces method, path,
 *   host and ip
 * @returns {(req: R, res: Response, next: (error?: unknown) => void) => void}
 */
export function rateLimit(client, { policy, attributes } = {}) {
  if (typeof client?.check !== "function") throw new TypeError("rateLimit needs a client: use rateLimit(new Client([…]))")

  /**
   * @param {R} req
   * @param {Response} res
   * @returns {Promise<boolean>} whether the request may proceed
   */
  async function admit(req, res) {
    // A closed socket has no address. Without this test, a client could avoid its limit by disconnecting.
    if (req.ip === undefined && req.socket.destroyed) return false
    const request = {
      method: req.method,
      path: req.originalUrl,
      host: req.headers.host,
      ip: req.ip,
      origin: req.headers.origin, // for the CORS headers of a denial
      "content-type": req.headers["content-type"], // a gRPC call is denied in its own protocol
    }
    const decision = await client.check({ ...request, ...(await attributes?.(req)) }, { policy, render: true })
    res.locals.stint = decision
    if (res.headersSent) return false // for example, a timeout middleware has responded
    if (decision.allowed) {
      setHeaders(res, decision.headers)
      return true
    }
    const { status, headers, body } = decision.answer()
    setHeaders(res, headers)
    res.statusCode = status
    res.end(Buffer.from(body))
    return false
  }

  return (req, res, next) => {
    // Express 4 does not catch a rejected promise.
    admit(req, res).then((admitted) => admitted && next(), next)
  }
}

/**
 * Node.js writes a header as Latin-1, and throws on other characters. A policy's headers are UTF-8.
 * @param {Response} res
 * @param {Record<string, string>} headers
 */
function setHeaders(res, headers) {
  for (const [name, value] of Object.entries(headers)) res.setHeader(name, Buffer.from(value).toString("latin1"))
}
