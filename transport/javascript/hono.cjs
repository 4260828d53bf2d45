// With @hono/node-server, the middleware follows the response of Node.js, because only that shows what the client gets.
// Without a server, as with app.request(), it follows the Response that the handler returns.

"use strict"

const { Admission } = require("./admission.cjs")
const { followResponse } = require("./exchange.cjs")
const { followFetchResponse, readFetchBody, withMissingHeaders } = require("./fetch.cjs")
const { followHandshake, incomingHandshake } = require("./handshake.cjs")
const { headOfDenial, latin1Headers, replaceRequestHeaders } = require("./headers.cjs")
const { declarationsOf, mark, routeName } = require("./names.cjs")
const { encodeParsed, incomingRequest } = require("./request.cjs")

/** @type {typeof import("./hono.cjs").rateLimit} */
function rateLimit(client, options = {}) {
  const admission = new Admission(client, options, { proxyHint: "return the address that it sets from `key`", bodyOf })

  /** @type {import("hono").MiddlewareHandler} */
  const middleware = async (/** @type {import("hono").Context} */ c, next) => {
    const { req, res } = nodeObjects(c)
    if (!req && !(admission.declaration && options.key)) {
      admission.warnOnce("a request has not come through @hono/node-server, so its address is taken to be 127.0.0.1")
    }
    const { verdict, ticket } = (await admission.decide(c, incomingOf(c), () => placeOf(c))) ?? {}
    if (!verdict) return new Response(null, { status: 499 }) // nobody reads it
    c.set("stint", verdict)
    if (!verdict.allowed && options.onDenied) {
      const { status, headers } = headOfDenial(verdict)
      c.status(/** @type {any} */ (status))
      for (const [name, value] of Object.entries(headers)) c.header(name, value)
      const own = await options.onDenied(c, verdict)
      if (own) return withMissingHeaders(own, headers)
    }
    if (!verdict.allowed) {
      const { status, headers, body } = verdict.answer()
      return c.newResponse(body ? Buffer.from(body) : null, /** @type {any} */ (status), latin1Headers(headers))
    }
    const proceed = () => {
      if (req) replaceRequestHeaders(req.headers, verdict)
      for (const [name, value] of Object.entries(verdict.request_headers ?? {})) {
        if (value) c.req.raw.headers.set(name, value)
        else c.req.raw.headers.delete(name)
      }
      return next()
    }
    if (req) {
      if (res) followResponse(req, res, verdict, ticket)
      else followHandshake(req.socket, verdict, ticket)
      return proceed()
    }
    const response = await followFetchResponse(c.req.raw, verdict, ticket, async () => {
      await proceed()
      return c.finalized ? c.res : undefined
    })
    if (!response) return undefined // Hono reports the missing response
    c.res = undefined // otherwise Hono copies the old headers over the new ones
    return (c.res = response)
  }
  return mark(middleware, admission.declaration)
}

/**
 * @param {import("hono").Context} c
 * @returns {import("./names.cjs").Place}
 */
function placeOf(c) {
  const matchedRoutes = matchedRoutesOf(c.req)
  const names = matchedRoutes.map(({ method, path }) => (method === "ALL" && path === "/*" ? "" : routeName([method], path)))
  const route = names[c.req.routeIndex] // that with which the middleware was added
  const shown = declarationsOf(matchedRoutes.filter((_, at) => names[at] === route).map(({ handler }) => handler))
  return { route, shown, prefix: prefixOf(c) }
}

/**
 * Hono 5 offers these only through hono/route. Versions before 4.8 lack that module, and a bundler would fail on its
 * import. So this reads what the module reads: the request's only property under a symbol.
 * @param {import("hono").HonoRequest} request
 * @returns {import("hono/types").RouterRoute[]}
 */
function matchedRoutesOf(request) {
  const routes = Reflect.get(request, "matchedRoutes")
  if (routes) return routes
  const [matchResult] = Object.getOwnPropertySymbols(Object.getPrototypeOf(request))
  return Reflect.get(request, matchResult)[0].map((/** @type {any} */ [[, route]]) => route)
}

/**
 * Returns what app.mount has removed from the path. The mounted application cannot learn the pattern of that.
 * @param {import("hono").Context} c
 */
function prefixOf(c) {
  const segmentsOf = (/** @type {string} */ path) => path.split("?")[0].split("/").filter(Boolean)
  const sent = nodeObjects(c).req?.url
  if (!sent?.startsWith("/") || /\/(\.|%2e)/i.test(sent)) return undefined // Hono resolves dot segments
  const segments = segmentsOf(sent)
  return segments.slice(0, Math.max(segments.length - segmentsOf(c.req.path).length, 0)).join("/")
}

/**
 * Returns what @hono/node-server passes. A WebSocket handshake has no response.
 * @param {import("hono").Context} c
 * @returns {{ req?: import("node:http").IncomingMessage, res?: import("node:http").ServerResponse }}
 */
function nodeObjects(c) {
  const { incoming, outgoing } = c.env?.server?.incoming ? c.env.server : c.env ?? {}
  const isReal = typeof incoming?.read === "function" // a test may pass a mock that has only an address
  return isReal ? { req: incoming, res: outgoing } : {}
}

/**
 * @param {import("hono").Context} c
 * @returns {import("./admission.cjs").Incoming}
 */
function incomingOf(c) {
  const { req, res } = nodeObjects(c)
  // The URL of the context lacks the prefix of a mounted application.
  const known = req && { path: String(Reflect.get(req, "originalUrl") ?? req.url), peer: req.socket.remoteAddress }
  // Hono routes a handshake as a GET request, whatever method the client has sent.
  if (req && known && !res) return { ...incomingHandshake(req, req.socket, known), method: c.req.method }
  const head = req && known && res ? incomingRequest(req, res, { ...known, parsed: () => undefined }) : incomingWithoutServer(c)
  let readSize = 0
  return {
    ...head,
    async readAhead(wanted) {
      const body = await readBody(c.req, wanted).catch((error) => {
        if (head.hasClientLeft()) return undefined
        throw error
      })
      readSize = body?.bytes?.length ?? 0
      return body
    },
    isParsed: () => c.req.raw.bodyUsed,
    received: () => Math.max(head.received(), readSize),
  }
}

/**
 * @param {import("hono").Context} c
 * @returns {Omit<import("./admission.cjs").Incoming, "readAhead">}
 */
function incomingWithoutServer(c) {
  const { raw } = c.req
  const url = new URL(raw.url)
  const length = Number(raw.headers.get("content-length") ?? NaN)
  const size = Number.isSafeInteger(length) && length >= 0 ? length : raw.body ? -1 : 0
  return {
    method: raw.method,
    path: url.pathname + url.search,
    headers: { host: url.host, ...c.req.header() },
    peer: c.env?.incoming?.socket?.remoteAddress ?? "127.0.0.1",
    size,
    received: () => Math.max(size, 0),
    hasClientLeft: () => raw.signal.aborted,
    isAnswered: () => false,
  }
}

/**
 * Returns the form or the JSON that the application has read.
 * @param {import("hono").Context} c
 */
async function bodyOf({ req }) {
  if (Object.keys(req.bodyCache).length === 0) return undefined
  const isForm = req.bodyCache.formData || req.header("content-type")?.includes("form")
  return (isForm ? req.parseBody() : req.json()).catch(() => undefined)
}

/**
 * Reads the body through Hono, because @hono/node-server refuses one that was read from the request of Node.js.
 * @param {import("hono").HonoRequest} request
 * @param {number} wanted
 * @returns {Promise<import("./admission.cjs").Body>}
 */
async function readBody(request, wanted) {
  if (!request.raw.bodyUsed) return { bytes: await readFetchBody(request.raw, wanted) }
  const [cachedAs] = Object.keys(request.bodyCache)
  if (!cachedAs) return {}
  if (cachedAs !== "formData") return { bytes: Buffer.from(await request.arrayBuffer()) }
  // Hono would encode the form with a boundary that the Content-Type does not name.
  const fields = Object.entries(await request.parseBody({ all: true }))
  const texts = fields.map(([name, values]) => [name, [values].flat().filter((value) => typeof value === "string")])
  return encodeParsed(Object.fromEntries(texts), undefined)
}

module.exports = { rateLimit }
